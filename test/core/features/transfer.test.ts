import { describe, expect, test } from 'vitest'
import { withDeviations } from '../../../src/core/deviations.ts'
import { Cluster } from '../../support/cluster.ts'
import { confChange, confChangeV2 } from '../../support/entries.ts'

const abortedTransfers = (c: Cluster) =>
  c.trace(1).flatMap((e) => (e.type === 'transferAborted' ? [[e.target, e.reason]] : []))

test('a follower forwards a transfer request to the leader', () => {
  const c = new Cluster()
  c.elect(1)

  expect(c.node(2).transferLeadership(3)).toEqual({ forwarded: 1 })
  c.stabilize()

  expect(c.role(3)).toBe('leader')
})

test('a repeated transfer is rejected, and a new target replaces the current one', () => {
  const c = new Cluster()
  c.elect(1)
  c.drop((m) => m.type === 'MsgTimeoutNow' && m.to === 2)

  expect(c.node(1).transferLeadership(2)).toEqual({ started: 2 })
  expect(c.node(1).transferLeadership(2)).toEqual({ refused: 'in-progress' })
  c.stabilize()
  expect(c.status(1).transferee).toBe(2)
  expect(c.node(1).transferLeadership(3)).toEqual({ started: 3 })
  expect(abortedTransfers(c)).toEqual([[2, 'replaced']])
  c.stabilize()

  expect(c.role(3)).toBe('leader')
})

test('a transfer is aborted when its target is removed or demoted', () => {
  for (const change of [confChange('RemoveNode', 3), confChangeV2('auto', ['AddLearnerNode', 3])]) {
    const c = new Cluster()
    c.elect(1)
    c.drop((m) => m.type === 'MsgTimeoutNow')
    c.proposeChange(1, change)
    c.node(1).transferLeadership(3)
    c.stabilize()

    expect(abortedTransfers(c)).toEqual([[3, 'removed']])
    expect(c.status(1).transferee).toBe(null)
    expect(c.propose(1, 'x')).not.toHaveProperty('dropped')
  }
})

test('a transfer first catches up its target with a snapshot if necessary', () => {
  const c = new Cluster({ electionTick: 10 })
  c.elect(1)
  c.partition([1, 2], [3])
  for (const command of 'abc') c.propose(1, command)
  c.stabilize()
  c.snapshot(1)
  c.heal()
  c.node(1).reportUnreachable(3)

  c.node(1).transferLeadership(3)
  c.stabilize()

  expect(c.sentOf('MsgSnap').map(({ to }) => to)).toEqual([3])
  expect(c.role(3)).toBe('leader')
  expect(c.applied(3)).toEqual(['a', 'b', 'c'])
})

test('a transfer times out if the target has an unapplied configuration change', () => {
  const c = new Cluster({ asyncStorageWrites: true, learners: [4], electionTick: 10 })
  c.elect(1)
  c.stalled(2).add('applies')
  c.proposeChange(1, confChange('AddNode', 4))
  c.stabilize()

  c.node(1).transferLeadership(2)
  c.stabilize()
  expect(c.role(2)).toBe('follower')
  expect(c.trace(2)).toContainEqual({
    node: 2,
    term: 1,
    type: 'electionSkipped',
    reason: 'unapplied-conf-change',
  })

  c.tick(1, 10)
  expect(abortedTransfers(c)).toEqual([[2, 'timeout']])
  expect(c.role(1)).toBe('leader')
})

test('a transfer completes one heartbeat after its target has applied its own promotion', () => {
  const c = new Cluster({ asyncStorageWrites: true, voters: 2, learners: [3], electionTick: 10 })
  c.elect(1)
  c.stalled(3).add('applies')
  c.proposeChange(1, confChange('AddNode', 3))
  c.stabilize()
  c.node(1).transferLeadership(3)
  c.run(2, [1])
  expect(c.role(1)).toBe('leader')

  c.stalled(3).clear()
  c.stabilize()
  c.run(1, [1])

  expect(c.role(3)).toBe('leader')
})

describe('a transfer during an uncommitted configuration change', () => {
  describe.each([false, true])('with asyncStorageWrites: %s', (asyncStorageWrites) => {
    test.each([
      ['adds a learner', confChange('AddLearnerNode', 5)],
      ['removes another voter', confChange('RemoveNode', 3)],
      ['enters a joint configuration', confChangeV2('implicit', ['AddNode', 4], ['RemoveNode', 3])],
    ])('completes one heartbeat after the commit if the change %s', (_, change) => {
      const c = new Cluster({ asyncStorageWrites, learners: [4] })
      c.add(5)
      c.elect(1)

      c.proposeChange(1, change)
      c.node(1).transferLeadership(2)
      c.stabilize()
      expect(c.status(1)).toMatchObject({ role: 'leader', term: 1, transferee: 2 })
      expect(c.trace(2)).toContainEqual({
        node: 2,
        term: 1,
        type: 'electionSkipped',
        reason: 'uncommitted-conf-change',
      })

      c.run(1, [1])
      expect(c.status(2)).toMatchObject({ role: 'leader', term: 2, confState: { votersOutgoing: [] } })
    })
  })

  /** Node 2 has a change, and does not know that the change is committed. */
  function withUncommittedChange(options: object = {}): Cluster {
    const c = new Cluster({ learners: [4], electionTick: 10, ...options })
    c.elect(1)
    c.drop((m) => m.to === 2 && 'commit' in m && m.commit >= 3)
    c.proposeChange(1, confChange('RemoveNode', 4))
    c.stabilize()
    expect(c.status(2)).toMatchObject({ commit: 2, lastIndex: 3 })
    return c
  }

  test('times out and keeps the leader if the target does not learn of the commit', () => {
    const c = withUncommittedChange()

    c.node(1).transferLeadership(2)
    c.run(10, [1])

    expect(abortedTransfers(c)).toEqual([[2, 'timeout']])
    expect(c.status(1)).toMatchObject({ role: 'leader', term: 1 })
  })

  // If the leader has crashed, only an election can commit the change.
  test('is the only election that waits for the commit', () => {
    expect(withUncommittedChange().node(2).campaign()).toEqual({ started: true })
  })

  // Without the first, no vote carries the commit. Without the second, the target gets no second request.
  test.each(['commitByVote', 'repeatTransferMessages'])('does not wait without %s', (deviation) => {
    const c = withUncommittedChange(withDeviations({ [deviation]: false }))

    c.node(1).transferLeadership(2)
    c.round()

    expect(c.status(2)).toMatchObject({ role: 'candidate', term: 2 })
  })
})

test('a transfer does not wait for the commit of a command', () => {
  const c = new Cluster()
  c.elect(1)

  c.propose(1, 'x')
  c.node(1).transferLeadership(2)
  c.stabilize()

  expect(c.role(2)).toBe('leader')
})

test('a transfer completes one heartbeat after MsgTimeoutNow was lost', () => {
  const c = new Cluster({ electionTick: 10 })
  c.elect(1)
  const stopDropping = c.drop((m) => m.type === 'MsgTimeoutNow')
  c.node(1).transferLeadership(2)
  c.stabilize()
  stopDropping()

  c.run(1, [1])

  expect(c.role(2)).toBe('leader')
})

test('MsgTimeoutNow is repeated only to a target that has caught up, and only until the transfer is aborted', () => {
  const c = new Cluster({ electionTick: 10 })
  c.elect(1)
  c.drop((m) => m.type === 'MsgTimeoutNow')
  const stopDropping = c.drop((m) => m.type === 'MsgApp' && m.to === 2)
  c.propose(1, 'x')
  c.stabilize()
  c.node(1).transferLeadership(2)
  c.run(3, [1])
  expect(c.sentOf('MsgTimeoutNow')).toEqual([])

  stopDropping()
  c.run(20, [1])

  // One for each of the ticks 4 to 9.
  expect(c.sentOf('MsgTimeoutNow').map(({ to }) => to)).toEqual([2, 2, 2, 2, 2, 2])
})

test('the target of a transfer repeats its vote requests to the voters that have not responded', () => {
  const c = new Cluster({ electionTick: 10 })
  c.elect(1)
  const stopDropping = c.drop((m) => m.type === 'MsgVote')
  c.node(1).transferLeadership(2)
  c.stabilize()
  const { role, term } = c.status(2)
  expect(role).toBe('candidate')

  stopDropping()
  c.run(1, [2])

  expect(c.status(2)).toMatchObject({ role: 'leader', term })
})

// Starting a transfer must not reset the checkQuorum timer.
test('a leader without a quorum steps down despite repeated transfers', () => {
  const c = new Cluster({ checkQuorum: true, electionTick: 10 })
  c.elect(1)
  c.partition([1], [2, 3])
  for (let i = 0; i < 100; i++) {
    c.tick(1)
    if (i % 5 === 0) c.node(1).transferLeadership(i % 2 === 0 ? 2 : 3)
    c.stabilize()
  }

  expect(c.role(1)).not.toBe('leader')
})
