/** Records: the key-value form in which snapshots and on-disk state machines store the node's own replicated state. */

export type StateRecord = readonly [key: string, value: Uint8Array]

/** The records that changed since the last commit. A `null` value deletes the record. */
export type RecordChanges = Map<string, Uint8Array | null>

/** Returns the records whose keys are `<type>/<number>/...`, with those numbers, sorted by the first. */
export function recordsOfType(
  records: readonly StateRecord[],
  type: string,
): readonly (readonly [ids: readonly number[], value: Uint8Array])[] {
  return records
    .filter(([key]) => key.startsWith(`${type}/`))
    .map(([key, value]) => [key.split('/').slice(1).map(Number), value] as const)
    .sort(([[a = 0]], [[b = 0]]) => a - b)
}
