/** Role transitions (§5.1, figure 4). Only this module assigns `raft.role`. It sends no messages. */

import { invariant, InvariantError } from '../../base/errors.ts'
import type { ElectionReason } from '../trace.ts'
import { ProgressMap } from '../tracker/progress-map.ts'
import type { NodeId, Term } from '../types.ts'
import { ReadOnly } from './read-only.ts'
import type { Leader, Role } from './role.ts'
import { leaderOf, type Raft, trace } from './state.ts'

/** Converts to follower in `term`. `leader` is null if the leader is unknown. */
export function becomeFollower(raft: Raft, term: Term, leader: NodeId | null): void {
  if (term < raft.term) throw new InvariantError(`the term went from ${raft.term} to ${term} (§5.1)`)
  // A higher term alone does not reset the election timer (figure 2). Suppose that a node with a stale log
  // times out first, again and again. It cannot win, but if each of its requests reset the timers of the
  // others, a node that can win would never campaign.
  const keepTimer = leader === null && term > raft.term && raft.role.name !== 'leader'
  setTerm(raft, term)
  if (!keepTimer || !raft.options.deviations.keepElectionTimer) resetTimers(raft)
  setRole(raft, { name: 'follower', leader })
}

/**
 * Converts to pre-candidate. The term and vote stay the same, so there is nothing to persist (thesis §9.6).
 */
export function becomePreCandidate(raft: Raft, reason: ElectionReason): void {
  invariant(raft.role.name !== 'leader', 'a leader does not campaign')
  // The new role has no known leader, on purpose. A node ignores vote requests while it knows of a recent
  // leader, and its election timer has just restarted. If pre-candidates remembered a crashed leader, they
  // would keep ignoring each other's requests (etcd#8334).
  setRole(raft, { name: 'pre-candidate', votes: new Map(), reason })
}

/** Converts to candidate: increments the term and votes for itself (§5.2). */
export function becomeCandidate(raft: Raft, reason: ElectionReason = 'timeout'): void {
  invariant(raft.role.name !== 'leader', 'a leader does not campaign')
  setTerm(raft, raft.term + 1)
  resetTimers(raft)
  raft.vote = raft.id
  setRole(raft, { name: 'candidate', reason, votes: new Map() })
}

/** Converts a candidate that has won its election to leader. */
export function becomeLeader(raft: Raft): Leader {
  invariant(raft.role.name === 'candidate', 'only a candidate becomes leader (§5.2)')
  resetTimers(raft)

  const last = raft.log.lastIndex
  const leader: Leader = {
    name: 'leader',
    progress: new ProgressMap(
      raft.config,
      last + 1,
      raft.options,
      raft.options.deviations.replicationSessions,
    ),
    reads: new ReadOnly(),
    transferee: null,
    transferElapsed: 0,
    timeoutNowSent: false,
    // The log may contain an unapplied configuration change. Waiting for the whole log to be applied is cheap
    // and simpler than scanning for one (thesis §4.1).
    pendingConfIndex: last,
    uncommittedSize: 0,
    stepDownIndex: null,
    appendsDue: false,
    selfAckDue: false,
  }

  const own = leader.progress.get(raft.id)
  if (own !== undefined) {
    own.maybeUpdate(last)
    own.becomeReplicate()
    own.recentActive = true
  }

  setRole(raft, leader)
  return leader
}

/** Picks a new random election timeout, which makes split votes unlikely (§5.2). */
export function randomizeElectionTimeout(raft: Raft): void {
  const { electionTick, random } = raft.options
  // Clamp to [electionTick, 2 * electionTick - 1], whatever the injected function returns.
  const fraction: unknown = random()
  const jitter = typeof fraction === 'number' ? Math.floor(fraction * electionTick) : 0
  raft.randomizedElectionTimeout = electionTick + (jitter > 0 ? Math.min(jitter, electionTick - 1) : 0)
}

function setTerm(raft: Raft, term: Term): void {
  // A node can change roles within a term, as when a candidate loses. If that cleared its vote, it could vote
  // for a second candidate, and both could reach a quorum in the same term (etcd#2461).
  if (term === raft.term) return
  const from = raft.term
  raft.term = term
  raft.vote = null
  trace(raft, { type: 'termChanged', from })
}

function resetTimers(raft: Raft): void {
  raft.electionElapsed = 0
  raft.heartbeatElapsed = 0
  randomizeElectionTimeout(raft)
}

function setRole(raft: Raft, role: Role): void {
  const before = raft.role
  const leaderBefore = leaderOf(raft)
  raft.role = role
  if (before.name === 'leader') dropReads(raft, before)
  if (raft.options.trace === null) return
  if (before.name !== role.name) trace(raft, { type: 'roleChanged', from: before.name, to: role.name })
  if (leaderBefore !== leaderOf(raft)) trace(raft, { type: 'leaderChanged', leader: leaderOf(raft) })
}

/** Reports the pending local reads of a former leader as dropped, because they can no longer be confirmed. */
function dropReads(raft: Raft, leader: Leader): void {
  for (const { from, context } of leader.reads.pending()) {
    if (from !== raft.id) continue
    raft.droppedReads.push(context)
    trace(raft, { type: 'readDropped', context, reason: 'leadership-lost' })
  }
}
