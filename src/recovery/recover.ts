import { RawNode } from '../core/raw-node.ts'
import { UsageError } from '../core/errors.ts'
import type { ConfChangeSingle, ConfState, Entry, LogIndex, NodeId, Term } from '../core/types.ts'
import { isNodeId } from '../core/validate.ts'
import type { AsyncStorage, Storage } from '../storage/storage.ts'
import { asAsync } from '../node/snapshots.ts'

/** Summary of a stopped node's log. Recover from the node with the highest `lastTerm`, then `lastIndex` (§5.4.1). */
export interface LogSummary {
  readonly lastTerm: number
  readonly lastIndex: LogIndex
  /** The configuration after all changes in the log, including uncommitted ones. */
  readonly confState: ConfState
}

/** Summarizes the log of a stopped node, so that an operator can choose the node to recover from. */
export function inspectLog(storage: AsyncStorage | Storage): LogSummary {
  const lastIndex = storage.lastIndex()
  return { lastIndex, lastTerm: lastTermOf(storage), confState: membershipAtEnd(storage) }
}

/**
 * Forces a new configuration onto the storage of a stopped node. Use it only if a quorum cannot be restored: entries
 * stored only on the lost nodes are lost, and those nodes must never be started again.
 *
 * Marks the whole log as committed and appends the configuration change in a new term. Run it on the node with the most
 * up-to-date log, with that node as the only voter. Then start the node, and add empty nodes under new ids.
 *
 * @param options.acceptDataLoss - must be `true`
 * @returns the previous configuration
 * @throws UsageError if data loss is not acknowledged, `voters` is invalid, or the storage has no configuration
 * @example
 * ```ts
 * await recoverCluster(storage, { voters: [1], acceptDataLoss: true })
 * ```
 */
export async function recoverCluster(
  storage: AsyncStorage | Storage,
  options: { readonly voters: readonly NodeId[]; readonly acceptDataLoss: boolean },
): Promise<ConfState> {
  const { voters, acceptDataLoss } = options
  if ((acceptDataLoss as unknown) !== true)
    throw new UsageError(
      'ERR_INVALID_ARGUMENT',
      'recoverCluster may lose acknowledged writes',
      'Pass `acceptDataLoss: true` if the quorum is permanently lost',
      acceptDataLoss,
    )
  if (
    !Array.isArray(voters) ||
    voters.length === 0 ||
    !voters.every(isNodeId) ||
    new Set(voters).size < voters.length
  )
    throw new UsageError(
      'ERR_INVALID_ARGUMENT',
      'Expected `voters` to be a non-empty array of distinct node ids',
      'Pass the id of the node being recovered',
      voters,
    )
  const before = membershipAtEnd(storage)
  if (before.voters.length === 0)
    throw new UsageError(
      'ERR_INVALID_ARGUMENT',
      'Cannot recover from a storage that has no configuration',
      'Use inspectLog to choose another node',
      before,
    )
  const term = Math.max(storage.hardState()?.term ?? 0, lastTermOf(storage)) + 1
  const entries = changesTo(voters, before, { term, index: storage.lastIndex() })
  const commit = storage.lastIndex() + entries.length
  const hardState = { term, vote: null, commit }
  await asAsync(storage).write({ hardState, entries, snapshot: null, mustSync: true })
  // Without this, the node would use the old configuration until it has applied the change.
  await asAsync(storage).writeConfState(
    { voters: [...voters], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
    commit,
  )
  return before
}

/** Returns the entries that replace the configuration through joint consensus (thesis §4.3). */
function changesTo(
  voters: readonly NodeId[],
  before: ConfState,
  last: { readonly term: Term; readonly index: LogIndex },
): readonly Entry[] {
  const members = new Set([...before.voters, ...before.votersOutgoing, ...before.learners])
  const changes: ConfChangeSingle[] = voters.map((nodeId) => ({ type: 'AddNode', nodeId }))
  for (const nodeId of members) if (!voters.includes(nodeId)) changes.push({ type: 'RemoveNode', nodeId })
  const leave = null
  const enter = { version: 2, transition: 'explicit', changes, context: null } as const
  const steps = before.votersOutgoing.length > 0 ? [leave, enter, leave] : [enter, leave]
  return steps.map((change, i) => ({
    type: 'EntryConfChangeV2',
    term: last.term,
    index: last.index + 1 + i,
    change,
  }))
}

/** Computes the final configuration with a temporary RawNode that treats the whole log as applied. */
function membershipAtEnd(storage: AsyncStorage | Storage): ConfState {
  return new RawNode({ id: 1, storage, applied: storage.lastIndex() }).status().confState
}

function lastTermOf(storage: AsyncStorage | Storage): Term {
  const term = storage.term(storage.lastIndex())
  return typeof term === 'number' ? term : 0
}
