import { expect, test } from 'vitest'
import { withDeviations } from '../../../src/core/deviations.ts'
import { Cluster } from '../../support/cluster.ts'
import { bytes, confChange } from '../../support/entries.ts'
import { msgHeartbeatResp } from '../../support/messages.ts'

test('the next heartbeat confirms a read whose round was lost', () => {
  const c = new Cluster()
  c.elect(1)
  const stopDropping = c.drop((m) => m.type === 'MsgHeartbeat')
  c.read(1, 'r')
  c.stabilize()
  stopDropping()
  expect(c.reads(1)).toEqual([])

  c.tick(1)
  c.stabilize()

  expect(c.reads(1)).toEqual(['r@2'])
})

test('a round goes to the quorum that confirmed the last one, and the next heartbeat to all', () => {
  const c = new Cluster()
  c.elect(1)
  for (const silent of [3, 2]) {
    const stopDropping = c.drop((m) => m.from === silent)
    c.sent = []
    c.read(1, `without ${silent}`)
    c.stabilize()
    stopDropping()
  }
  expect(c.sentOf('MsgHeartbeat').map(({ to }) => to)).toEqual([2])
  c.tick(1)
  c.stabilize()
  expect(c.reads(1)).toEqual(['without 3@2', 'without 2@2'])
})

test('pending reads are reported as dropped when the leader steps down', () => {
  const c = new Cluster({ checkQuorum: true })
  c.elect(1)
  c.partition([1], [2, 3])
  c.read(1, 'r')
  c.run(30, [1])

  expect(c.role(1)).toBe('follower')
  expect(c.reads(1)).toEqual(['r dropped'])
  expect(c.trace(1)).toContainEqual({
    node: 1,
    term: 1,
    type: 'readDropped',
    context: bytes('r'),
    reason: 'leadership-lost',
  })
})

test('a read waiting for the first commit of a term is not served in a later term', () => {
  const c = new Cluster()
  c.elect(1)
  const stopDropping = c.drop((m) => m.type === 'MsgAppResp')
  c.elect(2)
  c.read(2, 'early')
  stopDropping()
  c.elect(3)
  expect(c.role(2)).toBe('follower')

  c.elect(2)
  c.stabilize()

  expect(c.reads(2)).toEqual(['early dropped'])
})

test('a forwarded read gets no result if the leader changes', () => {
  const c = new Cluster()
  c.elect(1)
  c.hold((m) => m.type === 'MsgReadIndex')
  expect(c.read(3, 'r')).toEqual({ leader: 1 })
  c.stabilize()
  c.elect(2)
  expect(c.reads(3)).toEqual([])
  expect(c.read(3, 'retry')).toEqual({ leader: 2 })
})

test('a single voter serves a read only after committing an entry in its term', () => {
  const c = new Cluster({ voters: 1 })
  c.elect(1)
  c.propose(1, 'x')
  c.stabilize()
  c.crash(1)
  c.restart(1)

  c.node(1).campaign()
  c.handleReady(1, c.node(1).ready())
  expect(c.role(1)).toBe('leader')
  c.read(1, 'r')
  const ready = c.node(1).ready()
  expect(ready.readStates).toEqual([])
  c.handleReady(1, ready)
  c.stabilize()

  expect(c.reads(1)).toEqual(['r@4'])
})

test('without coalesceAppends, each read starts a round, and a response confirms all earlier rounds', () => {
  const c = new Cluster(withDeviations({ coalesceAppends: false }))
  c.elect(1)
  c.sent = []

  c.read(1, 'a')
  c.read(1, 'b')
  c.process(1)
  expect(c.sentOf('MsgHeartbeat', (m) => m.to === 2).map(({ context }) => context)).toEqual([1, 2])

  c.step(msgHeartbeatResp([3, 1, 1], 2))
  c.process(1)
  expect(c.reads(1)).toEqual(['a@2', 'b@2'])
})

test('a removed leader does not count itself when confirming reads', () => {
  const c = new Cluster({ stepDownOnRemoval: false })
  c.elect(1)
  c.proposeChange(1, confChange('RemoveNode', 1))
  c.stabilize()

  c.partition([1, 2])
  c.read(1, 'r')
  c.stabilize()
  expect(c.reads(1)).toEqual([])

  c.heal()
  c.tick(1)
  c.stabilize()
  expect(c.reads(1)).toEqual(['r@3'])
})

test('a follower accepts a read response from a leader that is not yet in its configuration', () => {
  const c = new Cluster({ asyncStorageWrites: true })
  c.elect(1)
  c.stalled(3).add('applies')
  c.join(9, 1, 'AddNode')
  c.elect(9)
  expect(c.status(3)).toMatchObject({ leader: 9, confState: { voters: [1, 2, 3] } })

  c.read(3, 'r')
  c.stabilize()

  expect(c.reads(3)).toEqual(['r@4'])
})
