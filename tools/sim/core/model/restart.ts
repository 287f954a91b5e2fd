/** Model rules for persistence and restarts (figure 2, §5.5). */

import type { ConfState, LogIndex, NodeId } from '../../../../src/core/types.ts'
import type { DiskImage } from '../env/disk-image.ts'
import type { Disk } from '../env/disk.ts'
import { AbstractLog, formatEntryId } from './abstract-log.ts'
import { formatConfig, isSameConfig } from './configuration.ts'
import { fail, type Server, type ModelState } from './state.ts'

const emptyConfig: ConfState = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
}

/** Checks the state that a server starts with, and returns its model state. */
export function started(
  state: ModelState,
  id: NodeId,
  disk: Disk,
  confState: ConfState,
  applied: LogIndex,
): Server {
  const { visible } = disk
  const before = state.server(id)
  if (before?.isUp === true) fail('Restart', id, `starts while already running`)
  const log = AbstractLog.of(visible)
  if (before !== undefined) checkRecovered(before, visible, log, applied)
  const commit = Math.max(
    visible.hardState?.commit ?? 0,
    applied,
    visible.snapshot?.index ?? 0,
    log.baseIndex,
  )
  checkIndexes(state, id, log, commit, applied)
  const config = state.configAt(applied) ?? emptyConfig
  if (!isSameConfig(config, confState))
    fail(
      'Restart',
      id,
      `starts with ${formatConfig(confState)}, but the configuration at ${applied} is ${formatConfig(config)} (thesis §4.1)`,
    )
  // The disk can hold a snapshot whose term is above the stored term. A leader has existed in that term, so
  // the server starts in it, without the vote that it cast in the earlier term. Term 1 is exempt, because the
  // bootstrap snapshot has that term before any election (ADR 0009).
  const stored = visible.hardState?.term ?? 0
  const term = log.lastTerm > 1 ? Math.max(stored, log.lastTerm) : stored
  const vote = term === stored ? (visible.hardState?.vote ?? null) : null
  const { hardState } = disk.durable
  return {
    id,
    disk,
    isUp: true,
    role: 'follower',
    term,
    vote,
    log,
    commit,
    applied,
    config,
    configIndex: applied,
    appliedConfig: config,
    configured: null,
    pendingSnapshot: null,
    requiredStep: null,
    campaignedAs: 'follower',
    mayBecomeFollower: false,
    granted: new Set(),
    rejected: new Set(),
    campaignLogs: new Map(),
    leadership: null,
    needsNoOp: false,
    votes: new Map(vote === null ? [] : [[term, vote]]),
    durable: { term: hardState?.term ?? 0, vote: hardState?.vote ?? null },
    tails: [log.last],
  }
}

/**
 * Checks that the durable term, vote and log survived the crash, and that no new state appeared
 * (figure 2).
 */
function checkRecovered(before: Server, visible: DiskImage, log: AbstractLog, applied: LogIndex): void {
  const { id, durable, votes, tails } = before
  const { term, vote, commit } = visible.hardState ?? { term: 0, vote: null, commit: 0 }
  if (term < durable.term || term > before.term)
    fail('Restart', id, `restarts in term ${term}, expected ${durable.term} to ${before.term} (figure 2)`)
  if (term === durable.term && durable.vote !== null && vote !== durable.vote)
    fail('Restart', id, `has forgotten in term ${term} that it voted for ${durable.vote} (figure 2)`)
  if (vote !== null && votes.get(term) !== vote && !(term === durable.term && vote === durable.vote))
    fail('Restart', id, `restarts with a vote for ${vote} in term ${term} that it never cast (figure 2)`)
  const { last } = log
  if (!tails.some((tail) => tail.index === last.index && tail.term === last.term))
    fail(
      'Restart',
      id,
      `restarts with last entry ${formatEntryId(last)}, expected one of ${tails.map(formatEntryId).join(' ')} (figure 2)`,
    )
  if (commit > before.commit || applied > before.commit)
    fail(
      'Restart',
      id,
      `restarts with commit index ${commit} and applied index ${applied}, but had committed ${before.commit} (figure 2)`,
    )
}

function checkIndexes(
  state: ModelState,
  id: NodeId,
  log: AbstractLog,
  commit: LogIndex,
  applied: LogIndex,
): void {
  if (applied < log.baseIndex)
    fail(
      'Restart',
      id,
      `starts with applied index ${applied}, but its log is compacted up to ${log.baseIndex} (§7)`,
    )
  if (commit > log.lastIndex)
    fail('Restart', id, `starts with commit index ${commit}, but its log ends at ${log.lastIndex} (figure 2)`)
  const [localTerm, committedTerm] = [log.term(commit), state.committedTerm(commit)]
  if (commit > 0 && localTerm !== null && localTerm !== committedTerm)
    fail(
      'Restart',
      id,
      `starts with ${localTerm}/${commit} committed, but the committed term there is ${committedTerm ?? 'none'} (figure 3)`,
    )
}

/** Checks that the durable state is one that the server had in memory, and that it never regresses. */
export function synced(s: Server, disk: Disk): void {
  const { durable } = disk
  const { term, vote } = durable.hardState ?? { term: 0, vote: null }
  const previous = s.durable
  if (term < previous.term || (term === previous.term && previous.vote !== null && vote !== previous.vote))
    fail(
      'Persist',
      s.id,
      `writes term ${term} and vote ${vote ?? '-'} over term ${previous.term} and vote ${previous.vote ?? '-'} (figure 2)`,
    )
  if (term > s.term || (vote !== null && vote !== previous.vote && s.votes.get(term) !== vote))
    fail('Persist', s.id, `writes term ${term} and vote ${vote ?? '-'}, which it never had (figure 2)`)
  if (durable.firstIndex - 1 > (durable.snapshot?.index ?? 0))
    fail(
      'Compact',
      s.id,
      `keeps its log from ${durable.firstIndex}, but its snapshot is at ${durable.snapshot?.index ?? 0} (§7)`,
    )
  s.durable = { term, vote }
  const index = durable.lastIndex
  const lastTerm = durable.term(index)
  const { tails } = s
  const first = tails.findIndex((tail) => tail.index === index && tail.term === lastTerm)
  if (first < 0)
    fail(
      'Persist',
      s.id,
      `persists last entry ${lastTerm}/${index}, expected one of ${tails.map(formatEntryId).join(' ')} (figure 2)`,
    )
  if (first > 0) tails.splice(0, first)
  for (const old of s.votes.keys()) if (old < term) s.votes.delete(old)
}
