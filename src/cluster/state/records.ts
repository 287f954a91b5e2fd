/**
 * Records: the key-value form in which snapshots and on-disk state machines store the node's own replicated
 * state, such as the membership and the sessions (`system-state.ts`).
 */

import { describeValue, unsupportedFormatError } from '../../base/errors.ts'

export type StateRecord = readonly [key: string, value: Uint8Array]

/** The records that changed since the last commit. A `null` value deletes the record. */
export type RecordChanges = Map<string, Uint8Array | null>

/** The key of the record that binds a database to one log. */
export const ownerKey = 'owner'

/**
 * The part of each key before its first slash. A revision is a command's position. An effect is a command's
 * outcome, which the leader logs in its place. It is applied only if it follows `head`.
 *
 * | Type                | Value                                                                          |
 * |---------------------|--------------------------------------------------------------------------------|
 * | `applied`           | Varints: last applied index and term, timestamp, elapsed time, revision        |
 * | `membership`        | JSON (`membership.ts`)                                                         |
 * | `version`           | The version of the application in decimal, if it is above 1                    |
 * | `formatLevel`       | The version of quorate's formats in decimal, if it is above 1                  |
 * | `head`              | JSON: the term and the counter of the last applied effect, if there is one     |
 * | `session`, `result` | Client sessions (`session-table.ts`)                                           |
 * | `outcomes`, `keys`  | Blocks of idempotency keys (`idempotency-keys.ts`, `key-table.ts`)             |
 * | `digests`           | From format level 2 on, a truncated SHA-256 of each command in the named block |
 */
const recordTypes = /* @__PURE__ */ new Set([
  ownerKey,
  'applied',
  'membership',
  'version',
  'formatLevel',
  'head',
  'session',
  'result',
  'keys',
  'outcomes',
  'digests',
])

/**
 * A node that skipped a record of a later release would continue with another state than its peers, and would
 * omit the record from its own snapshots.
 * @throws RaftError (`ERR_UNSUPPORTED_FORMAT`) if a record has an unknown type
 */
export function assertKnownRecords(records: readonly StateRecord[]): void {
  for (const [key] of records) {
    if (!recordTypes.has(key.split('/', 1)[0] as string)) {
      throw unsupportedFormatError(
        `Cannot load the replicated state: it has the unknown record ${describeValue(key)}`,
      )
    }
  }
}

/**
 * Returns the records whose keys are `<type>/<number>/...`, as pairs of the numbers in the key and the value.
 * The pairs are sorted by the first number.
 */
export function recordsOfType(
  records: readonly StateRecord[],
  type: string,
): readonly (readonly [ids: readonly number[], value: Uint8Array])[] {
  return records
    .filter(([key]) => key.startsWith(`${type}/`))
    .map(([key, value]) => [key.split('/').slice(1).map(Number), value] as const)
    .sort(([[a = 0]], [[b = 0]]) => a - b)
}
