import { describe, expect, test } from 'vitest'
import { etcdCompat } from '../../../src/core/deviations.ts'
import { abortTransfer, continueTransfer, startTransfer } from '../../../src/core/raft/transfer.ts'
import { entriesOf } from '../../support/entries.ts'
import { type FixtureOptions, leaderFixture, drainOutbox } from '../../support/raft-fixture.ts'

/** Returns a leader with last index 4. Voter 2 and learner 4 are up-to-date; voter 3 lacks one entry. */
function setup(options: FixtureOptions = {}) {
  const fixture = leaderFixture({ learners: [4], log: entriesOf([1, 1], 2), ...options })
  for (const [id, match] of [
    [2, 4],
    [3, 3],
    [4, 4],
  ] as const) {
    fixture.leader.progress.get(id)?.maybeUpdate(match)
    fixture.leader.progress.get(id)?.becomeReplicate()
  }
  fixture.leader.transferElapsed = 5
  return fixture
}

const timeoutNow = (to: number) => ({ type: 'MsgTimeoutNow', from: 1, to, term: 1 })
const event = (type: string, fields: object) => ({ node: 1, term: 1, type, ...fields })

describe('startTransfer (thesis §3.10)', () => {
  test('sends MsgTimeoutNow immediately to an up-to-date voter', () => {
    const { raft, leader, events } = setup()
    expect(startTransfer(raft, leader, 2)).toBeNull()
    expect([leader.transferee, leader.transferElapsed, leader.timeoutNowSent]).toEqual([2, 0, true])
    expect(drainOutbox(raft)).toEqual({ immediate: [timeoutNow(2)], afterPersist: [] })
    expect(events).toEqual([event('transferStarted', { target: 2 })])
  })

  test('sends an empty append if the missing entries are already in flight', () => {
    const { raft, leader } = setup()
    leader.progress.get(3)?.sentEntries(1, 1, 0)
    startTransfer(raft, leader, 3)
    expect(drainOutbox(raft).immediate).toMatchObject([
      { type: 'MsgApp', to: 3, prevLogIndex: 4, entries: [] },
    ])
  })

  test.each([
    ['a nonmember', 9, 'not-a-voter'],
    ['a learner', 4, 'not-a-voter'],
    ['the leader itself', 1, 'already-leader'],
  ] as const)('rejects %s as the target', (_, target, reason) => {
    const { raft, leader, events } = setup()
    expect(startTransfer(raft, leader, target)).toBe(reason)
    expect([leader.transferee, leader.transferElapsed, leader.timeoutNowSent]).toEqual([null, 5, false])
    expect([drainOutbox(raft).immediate, events]).toEqual([[], []])
  })

  test('does not reset the checkQuorum timer, except with etcdCompat', () => {
    for (const [compat, elapsed] of [
      [false, 7],
      [true, 0],
    ] as const) {
      const { raft, leader } = setup(compat ? etcdCompat : {})
      raft.electionElapsed = 7
      startTransfer(raft, leader, 3)
      expect(raft.electionElapsed).toBe(elapsed)
    }
  })
})

describe('during a transfer to node 3', () => {
  function setupTransfer() {
    const fixture = setup()
    startTransfer(fixture.raft, fixture.leader, 3)
    drainOutbox(fixture.raft)
    fixture.events.length = 0
    fixture.leader.transferElapsed = 5
    return fixture
  }

  test('a repeated request does not restart the timer', () => {
    const { raft, leader, events } = setupTransfer()
    expect(startTransfer(raft, leader, 3)).toBe('in-progress')
    expect([leader.transferElapsed, drainOutbox(raft).immediate, events]).toEqual([5, [], []])
  })

  test('a transfer to the leader itself cancels the transfer', () => {
    const { raft, leader, events } = setupTransfer()
    expect(startTransfer(raft, leader, 1)).toBe('already-leader')
    expect(leader.transferee).toBeNull()
    expect(events).toEqual([event('transferAborted', { target: 3, reason: 'replaced' })])
  })

  test('an invalid target changes nothing', () => {
    const { raft, leader, events } = setupTransfer()
    expect(startTransfer(raft, leader, 4)).toBe('not-a-voter')
    expect([leader.transferee, events]).toEqual([3, []])
  })

  test.each([
    ['the up-to-date target triggers MsgTimeoutNow', 3, 4, true],
    ['the lagging target triggers nothing', 3, 3, false],
    ['another voter triggers nothing', 2, 4, false],
  ] as const)('an acknowledgment from %s', (_, from, match, triggers) => {
    const { raft, leader } = setupTransfer()
    const progress = leader.progress.get(from)!
    progress.maybeUpdate(match)
    continueTransfer(raft, leader, progress)
    expect(drainOutbox(raft).immediate).toEqual(triggers ? [timeoutNow(3)] : [])
    expect(leader.timeoutNowSent).toBe(triggers)
  })

  test.each(['timeout', 'replaced', 'removed'] as const)('abortTransfer is idempotent: %s', (reason) => {
    const { raft, leader, events } = setupTransfer()
    for (let i = 0; i < 2; i++) abortTransfer(raft, leader, reason)
    expect(leader.transferee).toBeNull()
    expect(events).toEqual([event('transferAborted', { target: 3, reason })])
  })
})
