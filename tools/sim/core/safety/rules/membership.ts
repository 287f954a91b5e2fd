/**
 * Quorums are guaranteed to overlap only between consecutive configurations, so no server may decide anything
 * in a configuration that is two changes behind (thesis §4.1). In this core, a change takes effect when it is
 * applied (ADR 0004).
 */

import type { Status } from '../../../../../src/core/status.ts'
import type { Entry, LogIndex, NodeId } from '../../../../../src/core/types.ts'
import {
  formatConfiguration,
  formatVoters,
  hasQuorum,
  isMember,
  isValidChange,
  isVoter,
} from '../configuration.ts'
import { formatEntry, isNoOp } from '../log-copy.ts'
import type { ObservedNode } from '../observed-node.ts'

/**
 * A leader appends a change only after it has applied all earlier changes, including those of past leaders.
 */
export function oneChangeAtATime(node: ObservedNode, entry: Entry): void {
  if (entry.type === 'EntryNormal') return
  const pending = firstUnappliedChange(node)
  if (pending === undefined) return
  throw node.violation(
    'One configuration change at a time (thesis §4.1)',
    `appends a change at index ${entry.index} before it has applied the change at ${pending.index}`,
  )
}

/** Every server would have to skip an invalid change, so a leader refuses it unless validation is off. */
export function proposesOnlyValidChanges(node: ObservedNode, entry: Entry): void {
  if (entry.type === 'EntryNormal' || node.server.options.disableConfChangeValidation === true) return
  if (isValidChange(node.configuration, entry.change)) return
  throw node.violation(
    'Propose only valid changes (thesis §4.3)',
    `appends ${formatEntry(entry)} in ${formatConfiguration(node.configuration)}`,
  )
}

/** A removed leader only finishes its removal. */
export function acceptsProposalsOnlyAsMember(node: ObservedNode, entry: Entry): void {
  if (isNoOp(entry) || isMember(node.configuration, node.id)) return
  throw node.violation(
    'A removed leader accepts no proposal (thesis §4.2.2)',
    `appends ${formatEntry(entry)}`,
  )
}

/** A candidate that has not applied a committed change would count its votes in an outdated configuration. */
export function campaignsInLatestConfiguration(node: ObservedNode): void {
  const pending = firstUnappliedChange(node)
  if (pending === undefined || pending.index > node.commit) return
  throw node.violation(
    'Apply committed changes before an election (thesis §4.1, ADR 0004)',
    `is a candidate, but has not applied the committed change at index ${pending.index}`,
  )
}

/** A learner may still be catching up, and a removed server is about to be shut down, so neither may lead. */
export function campaignsOnlyAsVoter(node: ObservedNode): void {
  const { id, configuration } = node
  if (isVoter(configuration, id)) return
  throw node.violation(
    'Only voters campaign (thesis §4.2.1)',
    `campaigns, but the voters are ${formatVoters(configuration)}`,
  )
}

/**
 * A leader steps down for its removal or demotion only with `stepDownOnRemoval`, and only once a quorum of
 * the remaining voters has stored a commit index that covers the change. Suppose that the leader of {1,2}
 * removes itself, steps down at once and is shut down. Server 2 does not know that the change is committed,
 * so it needs the vote of server 1 and is never elected. A later term or a lost quorum may still end the
 * leadership earlier.
 */
export function leadsUntilRemovalIsStored(
  node: ObservedNode,
  nodes: ReadonlyMap<NodeId, ObservedNode>,
): void {
  const violation = (problem: string) =>
    node.violation(
      'Step down once a quorum has stored the removal (thesis §4.2.2)',
      `steps down in its own term ${problem}`,
    )
  if (node.server.options.stepDownOnRemoval === false) throw violation('without `stepDownOnRemoval`')

  const index = latestRemoval(node)
  if (index === undefined) throw violation('without a committed removal or demotion')

  const hasStoredCommit = (id: NodeId) => (nodes.get(id)?.syncedCommit ?? 0) >= index
  if (hasQuorum(node.configuration, hasStoredCommit)) return
  throw violation(
    `before a quorum of ${formatVoters(node.configuration)} has stored the commit index ${index}`,
  )
}

/** A server's configuration results from its snapshot and the changes that it has applied since. */
export function usesCommittedConfiguration(node: ObservedNode, { applied, confIndex }: Status): void {
  const index = Math.max(applied, confIndex, node.log.base.index)
  const actual = formatConfiguration(node.configuration)
  const expected = formatConfiguration(node.history.configurationAt(index))
  if (actual === expected) return
  throw node.violation(
    'The log determines the configuration (§6, ADR 0004)',
    `has ${actual} at index ${index} instead of ${expected}`,
  )
}

/**
 * The application stores the reported configuration in its snapshots, from which other servers take theirs.
 */
export function reportsAppliedConfiguration(node: ObservedNode, { confState, confIndex }: Status): void {
  const actual = formatConfiguration(confState)
  const expected = formatConfiguration(node.history.configurationAt(confIndex))
  if (actual === expected) return
  throw node.violation(
    'The status has the applied configuration (§7, ADR 0004)',
    `reports ${actual} for index ${confIndex} instead of ${expected}`,
  )
}

function firstUnappliedChange({ log, server }: ObservedNode): Entry | undefined {
  return log.entriesAfter(server.node.status().confIndex).find(({ type }) => type !== 'EntryNormal')
}

/** Returns the index of the last change that the node has committed, and that took its vote away. */
function latestRemoval({ id, history, commit }: ObservedNode): LogIndex | undefined {
  const isVoterAt = (index: LogIndex) => isVoter(history.configurationAt(index), id)
  for (let index = commit; index > 0; index--) if (isVoterAt(index - 1) && !isVoterAt(index)) return index
  return undefined
}
