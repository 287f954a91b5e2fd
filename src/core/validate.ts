/**
 * Validation of Raft's data from peers, storage and callers. A `validate*` function returns a description of
 * the problem, or `null` if the value is valid.
 */

import { argumentError, assertValid, describeValue } from '../base/errors.ts'
import { checkId, isBytes, isIndex, isNodeId, isObject, isUint } from '../base/validate.ts'
import { entrySize } from './entry-size.ts'
import type { ByteCount, ConfChange, ConfState, Entry, HardState, LogIndex, Snapshot, Term } from './types.ts'

/** Validates the shape of a configuration and the consistency of its lists. */
export function validateConfState(value: unknown): string | null {
  if (!isObject(value)) return 'the configuration is not an object'
  const config = value as ConfState
  for (const list of ['voters', 'votersOutgoing', 'learners', 'learnersNext'] as const) {
    const ids: unknown = config[list]
    if (!Array.isArray(ids)) return `${list} is not an array`
    for (const id of ids) if (!isNodeId(id)) return `${list} contains an invalid node ID`
    if (new Set(ids).size !== ids.length) return `${list} contains a node twice`
  }
  const { voters, votersOutgoing, learners, learnersNext, autoLeave } = config
  if (typeof autoLeave !== 'boolean') return 'autoLeave is not a boolean'
  for (const id of learners) {
    if (voters.includes(id) || votersOutgoing.includes(id)) return `node ${id} is both voter and learner`
  }
  for (const id of learnersNext) {
    if (!votersOutgoing.includes(id)) return `node ${id} is in learnersNext and is not an outgoing voter`
    if (voters.includes(id)) return `node ${id} is in learnersNext and is an incoming voter`
  }
  if (voters.length === 0 && learners.length > 0) return 'there are learners and no voter'
  if (votersOutgoing.length > 0)
    return voters.length === 0 ? 'a joint configuration has no incoming voters' : null
  return autoLeave ? 'autoLeave is set outside of a joint configuration' : null
}

/** Validates a snapshot, including its configuration. */
export function validateSnapshot(value: unknown): string | null {
  if (!isObject(value)) return 'the snapshot is not an object'
  const snapshot = value as Snapshot
  if (!isIndex(snapshot.index)) return 'the index is not an integer from 0 to 2^53 - 2'
  if (!isUint(snapshot.term) || (snapshot.index > 0 && snapshot.term === 0))
    return 'the term is not a safe integer >= 1'
  if (!isBytes(snapshot.data)) return 'the data is not a Uint8Array'
  return validateConfState(snapshot.confState)
}

/** Validates the shape of a hard state. */
export function validateHardState(value: unknown): string | null {
  if (!isObject(value)) return 'the hard state is not an object'
  const { term, vote, commit } = value as HardState
  if (!isUint(term)) return 'the term is not a safe integer >= 0'
  if (vote !== null && !isNodeId(vote)) return 'the vote is neither null nor a node ID'
  return isUint(commit) ? null : 'the commit index is not a safe integer >= 0'
}

/**
 * Validates that entries are well formed, with consecutive indexes and non-decreasing terms.
 * @param minTerm - the term of the preceding entry
 * @param firstIndex - the required index of the first entry, if known
 */
export function validateEntries(entries: unknown, minTerm: Term = 1, firstIndex?: LogIndex): string | null {
  if (!Array.isArray(entries)) return 'entries is not an array'
  if (entries.length === 0) return null
  let term = Math.max(minTerm, 1)
  // `|| 1` makes an entry with index 0 fail the comparison below.
  let index = firstIndex ?? ((entries[0] as Partial<Entry> | null | undefined)?.index || 1)
  for (let i = 0; i < entries.length; i++, index++) {
    const entry = entries[i] as Partial<Entry> | null | undefined
    if (entry?.index !== index || !isIndex(index) || !isUint(entry.term) || entry.term < term)
      return describeMisplacedEntry(entry, i, index, term)
    const problem = validateEntryPayload(entry)
    if (problem !== null) return `entry ${index} is invalid: ${problem}`
    term = entry.term
  }
  return null
}

function describeMisplacedEntry(
  entry: Partial<Entry> | null | undefined,
  i: number,
  index: LogIndex,
  term: Term,
): string {
  if (!isObject(entry)) return `entries[${i}] is ${describeValue(entry)}`
  const expected = isIndex(index) ? `index ${index}` : 'an index below the largest safe integer'
  return `entries[${i}] has index ${describeValue(entry.index)} and term ${describeValue(entry.term)} instead of ${expected} and term ${term} or later`
}

/** Validates the type and payload of an entry or proposal, ignoring its index and term. */
export function validateEntryPayload(value: unknown): string | null {
  if (!isObject(value)) return 'it is not an object'
  const entry = value as { type: unknown; data: unknown; change: unknown }
  if (entry.type === 'EntryNormal')
    return entry.data === null || isBytes(entry.data) ? null : 'its data is not a Uint8Array'
  if (entry.type === 'EntryConfChange') return validateConfChange(entry.change, 1)
  if (entry.type === 'EntryConfChangeV2')
    return entry.change === null ? null : validateConfChange(entry.change, 2)
  return 'its type is not one of EntryNormal, EntryConfChange, EntryConfChangeV2'
}

const transitions: ReadonlySet<unknown> = new Set(['auto', 'implicit', 'explicit'])
const changeTypes: ReadonlySet<unknown> = new Set(['AddNode', 'RemoveNode', 'UpdateNode', 'AddLearnerNode'])

/** Validates the shape of a configuration change, optionally requiring a specific version. */
export function validateConfChange(value: unknown, expectedVersion?: 1 | 2): string | null {
  if (!isObject(value)) return 'the change is not an object'
  const { version, context, transition, changes } = value as Record<string, unknown>
  if (expectedVersion !== undefined && version !== expectedVersion)
    return `the change is not version ${expectedVersion}`
  if (context !== null && !isBytes(context)) return 'the context is neither null nor a Uint8Array'
  if (version === 1) return validateConfChangeSingle(value)
  if (version !== 2) return 'the version is neither 1 nor 2'
  if (!transitions.has(transition)) return 'the transition is not one of auto, implicit, explicit'
  if (!Array.isArray(changes)) return 'changes is not an array'
  for (const single of changes) {
    const problem = validateConfChangeSingle(single)
    if (problem !== null) return problem
  }
  return null
}

function validateConfChangeSingle(value: unknown): string | null {
  const single = value as { type?: unknown; nodeId?: unknown } | null | undefined
  if (!changeTypes.has(single?.type))
    return 'a type is not one of AddNode, RemoveNode, UpdateNode, AddLearnerNode'
  // The application sets nodeId to 0 to skip a step when it applies the change. copyConfChange rejects 0 in
  // proposals.
  return isUint(single?.nodeId) ? null : 'a nodeId is not a safe integer >= 0'
}

/** Validates a proposed configuration change and returns a frozen copy with defaults applied. */
export function copyConfChange(proposal: unknown): ConfChange {
  const resolved = isObject(proposal) ? withConfChangeDefaults(proposal) : proposal
  assertValid(
    validateConfChange(resolved),
    'a valid configuration change',
    'See the ConfChangeProposal type',
    proposal,
  )
  const change = resolved as ConfChange
  for (const { nodeId } of change.version === 1 ? [change] : change.changes) checkId('nodeId', nodeId)
  return frozenConfChange(change)
}

/** Applies the defaults of a ConfChangeProposal and rejects unknown fields. */
function withConfChangeDefaults(proposal: object): object {
  const {
    version,
    type,
    nodeId,
    transition = 'auto',
    changes,
    context = null,
  } = proposal as Record<string, unknown>
  const resolved =
    version === 1 ? { version, type, nodeId, context } : { version, transition, changes, context }
  const unknownField = Object.keys(proposal).find((name) => !Object.hasOwn(resolved, name))
  if (unknownField !== undefined && (version === 1 || version === 2)) {
    throw argumentError(
      `Unknown field \`${unknownField}\` in a version ${version} configuration change`,
      `The valid fields are ${Object.keys(resolved).join(', ')}`,
      proposal,
    )
  }
  return resolved
}

/** Returns a frozen deep copy of a valid configuration change. */
export function frozenConfChange(change: ConfChange): ConfChange {
  // Buffer.prototype.slice would return a view, not a copy.
  const context = change.context === null ? null : new Uint8Array(change.context)
  if (change.version === 1)
    return Object.freeze({ version: 1, type: change.type, nodeId: change.nodeId, context })
  const changes = Object.freeze(change.changes.map(({ type, nodeId }) => Object.freeze({ type, nodeId })))
  return Object.freeze({ version: 2, transition: change.transition, changes, context })
}

/**
 * Returns the size of an entry's raftpb encoding, in bytes. This size counts toward `maxSize` and
 * `maxSizePerMsg`.
 * @throws UsageError (`ERR_INVALID_ARGUMENT`) if `entry` is malformed
 * @example
 * ```ts
 * import { entrySize } from 'quorate-raft'
 *
 * const size = entrySize({ type: 'EntryNormal', index: 2, term: 1, data: Uint8Array.of(7) })
 * ```
 */
export function checkedEntrySize(entry: Entry): ByteCount {
  assertValid(validateEntries([entry]), 'an entry', 'Pass a log entry', entry)
  return entrySize(entry)
}
