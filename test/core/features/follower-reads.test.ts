import { expect, test } from 'vitest'
import { withDeviations } from '../../../src/core/deviations.ts'
import { Cluster } from '../../support/cluster.ts'
import { bytes } from '../../support/entries.ts'

/** Returns whether a read is confirmed although all heartbeats are lost. With them, it must be. */
function needsNoRound(c: Cluster, reader: number): boolean {
  const stopDropping = c.drop((m) => m.type === 'MsgHeartbeat')
  c.server(reader).node.readIndex(bytes('r'), true)
  c.stabilize()
  const isConfirmed = c.reads(reader).length > 0

  stopDropping()
  c.run(1)
  expect(c.reads(reader)).toHaveLength(1)
  return isConfirmed
}

test.each([
  ['one of two voters', true, { voters: 2 }],
  ['one of three voters', true, {}],
  ['one of four voters', false, { voters: 4 }],
  ['one of five voters', false, { voters: 5 }],
  ['a learner', false, { voters: [1, 3, 4], learners: [2] }],
  ['a voter without the deviation', false, withDeviations({ readerCompletesQuorum: false })],
])('the read of %s needs no heartbeat round: %s', (_, expected, options) => {
  const c = new Cluster(options)
  c.elect(1)
  expect(needsNoRound(c, 2)).toBe(expected)
})

test.each([
  [3, [true, false, false]],
  [1, [false, false, false]],
])(
  'while node 4 replaces node %i, the leader and the reader must be in both majorities',
  (removed, expected) => {
    const c = new Cluster({ learners: [4] })
    c.elect(1)
    const changes = [
      { type: 'AddNode', nodeId: 4 },
      { type: 'RemoveNode', nodeId: removed },
    ] as const
    c.proposeChange(1, { version: 2, transition: 'explicit', changes, context: null })
    c.stabilize()
    expect([2, 3, 4].map((reader) => needsNoRound(c, reader))).toEqual(expected)
  },
)

test('a follower that has voted for a later leader ignores the response of the deposed one (§5.1)', () => {
  const c = new Cluster({ checkQuorum: false, preVote: false })
  c.elect(1)
  c.partition([1], [2, 3])
  c.elect(3)
  c.heal()

  c.deliverMessage({ type: 'MsgReadIndex', from: 2, to: 1, context: bytes('r') })
  c.stabilize()
  expect(c.sentOf('MsgReadIndexResp')).toMatchObject([{ from: 1, to: 2 }])
  expect(c.reads(2)).toEqual([])
})
