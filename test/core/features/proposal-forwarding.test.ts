import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { bytes, confChange } from '../../support/entries.ts'

test('a batch is forwarded in one message', () => {
  const c = new Cluster()
  c.elect(1)

  c.node(2).proposeBatch([bytes('a'), bytes('b')])
  c.stabilize()

  expect(c.sentOf('MsgProp').length).toBe(1)
  expect(c.applied(2)).toEqual(['a', 'b'])
})

test('a follower forwards configuration changes', () => {
  const c = new Cluster()
  c.elect(1)

  expect(c.proposeChange(3, confChange('RemoveNode', 2))).toEqual({ forwarded: 1 })
  c.stabilize()

  expect(c.status(3).confState.voters).toEqual([1, 3])
})

test('with disableProposalForwarding, a follower drops proposals and reports the reason', () => {
  const c = new Cluster({ disableProposalForwarding: true })
  c.elect(1)

  expect(c.propose(2, 'x')).toEqual({ dropped: 'not-leader' })
  expect(c.proposeChange(2, confChange('RemoveNode', 3))).toEqual({ dropped: 'not-leader' })
  c.stabilize()

  expect(c.sentOf('MsgProp')).toEqual([])
  expect(c.trace(2)).toContainEqual({
    node: 2,
    term: 1,
    type: 'proposalDropped',
    reason: 'not-leader',
  })
  expect(c.propose(1, 'x')).toEqual({ index: 3, term: 1 })
})

test('a former leader forwards a proposal again and keeps the original sender', () => {
  const c = new Cluster()
  c.elect(1)
  const delayed = c.hold((m) => m.type === 'MsgProp')
  c.propose(3, 'x')
  c.process(3)
  c.elect(2)

  delayed.release()
  c.stabilize()

  expect(c.sentOf('MsgProp').map(({ from, to }) => [from, to])).toEqual([
    [3, 1],
    [3, 2],
  ])
  expect(c.applied(3)).toEqual(['x'])
})

test('a delayed proposal is appended in the term in which it arrives', () => {
  const c = new Cluster()
  c.elect(1)
  const delayed = c.hold((m) => m.type === 'MsgProp')
  c.propose(3, 'x')
  c.process(3)
  c.elect(2)
  c.elect(1)

  delayed.release()
  c.stabilize()

  expect(c.entries(1).at(-1)).toMatchObject({ term: 3, data: bytes('x') })
})
