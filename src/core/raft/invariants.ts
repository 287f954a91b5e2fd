/**
 * Invariants of a single node, checked after every call when the `invariants` option is set. The simulator
 * checks the invariants that span several nodes.
 */

import { invariant, InvariantError } from '../../base/errors.ts'
import type { ConfState, LogIndex, NodeId, RoleName, Term } from '../types.ts'
import { validateConfState } from '../validate.ts'
import type { Leader } from './role.ts'
import type { Raft } from './state.ts'

/** The state that is compared between consecutive checks. */
export interface ObservedState {
  readonly term: Term
  readonly vote: NodeId | null
  readonly role: RoleName
  readonly committed: LogIndex
  readonly applied: LogIndex
  readonly lastIndex: LogIndex
  readonly config: ConfState
}

/** Captures the baseline for the next check. */
export function observe({ term, vote, role, log, config }: Raft): ObservedState {
  const { committed, applied, lastIndex } = log
  return { term, vote, role: role.name, committed, applied, lastIndex, config }
}

/** Throws InvariantError if an invariant is violated. Returns the baseline for the next check. */
export function checkInvariants(raft: Raft, before: ObservedState): ObservedState {
  const now = observe(raft)
  checkState(raft, now)
  if (raft.role.name === 'leader') checkLeader(raft, raft.role)
  checkTransition(now, before)
  return now
}

function checkState({ id, log, appliedConfigIndex, configIndex }: Raft, { role, vote }: ObservedState): void {
  invariant(log.applied <= log.applying, 'applied <= applying')
  invariant(log.applying <= log.committed, 'applying <= committed (§5.3)')
  invariant(log.committed <= log.lastIndex, 'committed <= lastIndex')
  invariant(log.firstIndex <= log.lastIndex + 1, 'firstIndex <= lastIndex + 1')
  invariant(appliedConfigIndex <= configIndex, 'appliedConfigIndex <= configIndex')
  const votesForItself = role === 'candidate' || role === 'leader'
  invariant(!votesForItself || vote === id, 'a candidate votes for itself (§5.2)')
}

function checkLeader({ log, term }: Raft, { pendingConfIndex, progress }: Leader): void {
  const { lastIndex } = log
  const endsInCurrentTerm = log.lastTerm === term || log.unstable.snapshot !== null
  invariant(endsInCurrentTerm, 'the last entry of a leader has the current term (§8)')
  invariant(pendingConfIndex <= lastIndex, 'pendingConfIndex <= lastIndex')
  for (const { id, match, next } of progress.all)
    if (match >= next || next > lastIndex + 1)
      throw new InvariantError(`match ${match} < next ${next} <= lastIndex + 1 for node ${id}`)
}

function checkTransition(now: ObservedState, before: ObservedState): void {
  for (const name of ['term', 'committed', 'applied'] as const)
    if (now[name] < before[name])
      throw new InvariantError(`${name} never decreases, but went from ${before[name]} to ${now[name]}`)
  if (now.term === before.term) {
    invariant(before.vote === null || now.vote === before.vote, 'a node votes at most once per term (§5.2)')
    const stayedLeader = now.role === 'leader' && before.role === 'leader'
    invariant(!stayedLeader || now.lastIndex >= before.lastIndex, 'a leader deletes no entries (§5.3)')
  }
  // Configurations are immutable and the initial one was validated on load, so only a new one needs checking.
  const problem = now.config === before.config ? null : validateConfState(now.config)
  if (problem !== null) throw new InvariantError(`the configuration must be valid, but ${problem}`)
}
