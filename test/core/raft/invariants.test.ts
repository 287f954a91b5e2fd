/** Corrupts a valid node in one way at a time and checks that `checkInvariants` reports it. */

import { InvariantError, MemStorage } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { resolveOptions } from '../../../src/core/options.ts'
import { checkInvariants, observe, type ObservedState } from '../../../src/core/raft/invariants.ts'
import { startRaft } from '../../../src/core/raft/start.ts'
import type { Raft } from '../../../src/core/raft/state.ts'
import { becomeCandidate, becomeFollower, becomeLeader } from '../../../src/core/raft/transitions.ts'
import { confState, entry } from '../../support/entries.ts'

function follower(): Raft {
  return startRaft(resolveOptions({ id: 1, storage: MemStorage.bootstrap({ voters: [1, 2, 3] }) }))
}

function leader(): Raft {
  const raft = follower()
  becomeCandidate(raft)
  becomeLeader(raft)
  raft.log.append([entry(2, 1)])
  return raft
}

/** Returns the message of the violated invariant, or null if all invariants hold. */
function violationOf(raft: Raft, before: ObservedState = observe(raft)): string | null {
  try {
    checkInvariants(raft, before)
  } catch (error) {
    expect(error).toBeInstanceOf(InvariantError)
    return (error as Error).message
  }
  return null
}

describe('state invariants', () => {
  test('a valid node passes in each role', () => {
    const candidate = follower()
    becomeCandidate(candidate)
    for (const raft of [follower(), candidate, leader()]) expect(violationOf(raft)).toBeNull()
  })

  test('a candidate and a leader have voted for themselves (§5.2)', () => {
    const candidate = follower()
    becomeCandidate(candidate)
    candidate.vote = 2
    expect(violationOf(candidate)).toMatch(/a candidate votes for itself/)
    const raft = leader()
    raft.vote = 2
    expect(violationOf(raft)).toMatch(/a candidate votes for itself/)
  })

  test('the last entry of a leader is of its own term (§8)', () => {
    const raft = leader()
    raft.term = 2
    expect(violationOf(raft)).toMatch(/has the current term/)
  })

  test('no follower’s match exceeds the leader’s last index', () => {
    const raft = leader()
    if (raft.role.name === 'leader') raft.role.progress.get(2)?.maybeUpdate(3)
    expect(violationOf(raft)).toMatch(/match 3 < next 4 <= lastIndex \+ 1 for node 2/)
  })

  test('a pending membership change is in the log', () => {
    const raft = leader()
    if (raft.role.name === 'leader') raft.role.pendingConfIndex = 3
    expect(violationOf(raft)).toMatch(/pendingConfIndex <= lastIndex/)
  })

  test('the configuration is valid', () => {
    const raft = follower()
    const before = observe(raft)
    raft.config = confState({ voters: [1, 1] })
    expect(violationOf(raft, before)).toMatch(/voters contains a node twice/)
    raft.config = confState({ autoLeave: true })
    expect(violationOf(raft, before)).toMatch(/joint configuration/)
  })
})

describe('monotonicity invariants', () => {
  const rollbacks: readonly (readonly [string, Partial<ObservedState>, RegExp])[] = [
    ['the term', { term: 9 }, /term never decreases, but went from 9 to 1/],
    ['the commit index', { committed: 9 }, /committed never decreases, but went from 9/],
    ['the applied index', { applied: 9 }, /applied never decreases, but went from 9/],
    ['the log of a leader', { lastIndex: 9 }, /a leader deletes no entries/],
    ['a vote', { vote: 3 }, /votes at most once per term/],
  ]
  test.each(rollbacks)('a rollback of %s is reported', (_, before, message) => {
    const raft = leader()
    expect(violationOf(raft, { ...observe(raft), ...before })).toMatch(message)
  })

  test('a follower may truncate entries and clear its vote in a new term', () => {
    const raft = follower()
    const before = { ...observe(raft), lastIndex: 9, vote: 3 }
    becomeFollower(raft, 5, 2)
    expect(violationOf(raft, before)).toBeNull()
  })
})
