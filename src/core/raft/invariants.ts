/**
 * What is always true of a node, in itself and from one moment to the next. Checked after every call with the option
 * `invariants`, in tests and in the simulator. What takes several nodes to tell is the simulator's business.
 */

import { InvariantError } from '../errors.ts'
import { invariant } from '../invariant.ts'
import type { ConfState, LogIndex, NodeId, RoleName, Term } from '../types.ts'
import { validateConfState } from '../validity.ts'
import type { Leader } from './role.ts'
import type { Raft } from './state.ts'

/** What is remembered of a node to compare it with later. */
export interface Observed {
  readonly term: Term
  readonly vote: NodeId | null
  readonly role: RoleName
  readonly committed: LogIndex
  readonly applied: LogIndex
  readonly lastIndex: LogIndex
  readonly config: ConfState
}

/** What to compare the next check with. */
export function observe({ term, vote, role, log, config }: Raft): Observed {
  const { committed, applied, lastIndex } = log
  return { term, vote, role: role.name, committed, applied, lastIndex, config }
}

/** Throws InvariantError, naming the property, if this node is what no node can be. Answers what to compare the next check with. */
export function checkInvariants(raft: Raft, before: Observed): Observed {
  const now = observe(raft)
  checkState(raft, now)
  if (raft.role.name === 'leader') checkLeader(raft, raft.role)
  checkChange(now, before)
  return now
}

function checkState({ id, log, appliedConfigIndex, configIndex }: Raft, { role, vote }: Observed): void {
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
  const isOfTerm = log.lastTerm === term || log.unstable.snapshot !== null
  invariant(isOfTerm, 'the last entry of a leader is of its own term (§8)')
  invariant(pendingConfIndex <= lastIndex, 'pendingConfIndex <= lastIndex')
  for (const { id, match, next } of progress.all)
    if (match >= next || next > lastIndex + 1)
      throw new InvariantError(`match ${match} < next ${next} <= lastIndex + 1 for node ${id}`)
}

function checkChange(now: Observed, before: Observed): void {
  for (const name of ['term', 'committed', 'applied'] as const)
    if (now[name] < before[name])
      throw new InvariantError(`${name} does not go back from ${before[name]} to ${now[name]}`)
  if (now.term === before.term) {
    invariant(before.vote === null || now.vote === before.vote, 'a vote is given once in a term (§5.2)')
    const led = now.role === 'leader' && before.role === 'leader'
    invariant(!led || now.lastIndex >= before.lastIndex, 'a leader deletes no entries (§5.3)')
  }
  // Only a new one: configurations are frozen, and the first is from storage, whose answer was looked at.
  const flaw = now.config === before.config ? null : validateConfState(now.config)
  if (flaw !== null) throw new InvariantError(`the configuration is a proper one, but ${flaw}`)
}
