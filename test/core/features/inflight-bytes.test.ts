import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { msgAppResp } from '../../support/messages.ts'

const hundredBytes = 'x'.repeat(100)

/**
 * Returns a cluster whose leader, node 1, sends one entry per message and gets no acknowledgments from node 2.
 */
function electedCluster(maxInflightBytes: number, options = {}): Cluster {
  const c = new Cluster({ maxSizePerMsg: 0, maxInflightBytes, ...options })
  c.elect(1)
  c.drop((m) => m.type === 'MsgAppResp' && m.from === 2)
  c.sent = []
  return c
}

const inflight = (c: Cluster) => c.progress(1, 2)?.inflight
const indexesSentToNode2 = (c: Cluster) =>
  c.sentOf('MsgApp', (m) => m.to === 2 && m.entries.length > 0).map(({ prevLogIndex }) => prevLogIndex + 1)

test('maxInflightBytes limits the payload bytes in flight', () => {
  const c = electedCluster(300)

  for (let i = 0; i < 10; i++) c.propose(1, hundredBytes)
  c.stabilize()

  expect(indexesSentToNode2(c)).toEqual([3, 4, 5])
  expect(inflight(c)).toEqual({ count: 3, bytes: 300, full: true })
})

test('an acknowledgment frees the bytes that it covers', () => {
  const c = electedCluster(300)
  for (let i = 0; i < 10; i++) c.propose(1, hundredBytes)
  c.stabilize()

  c.step(msgAppResp([2, 1, 1], 4))
  c.stabilize()

  expect(indexesSentToNode2(c)).toEqual([3, 4, 5, 6, 7])
  expect(inflight(c)).toEqual({ count: 3, bytes: 300, full: true })
})

test('empty entries are limited only by maxInflightMsgs', () => {
  const c = electedCluster(10, { maxInflightMsgs: 8 })

  for (let i = 0; i < 20; i++) c.propose(1, '')
  c.stabilize()

  expect(indexesSentToNode2(c).length).toBe(8)
  expect(inflight(c)).toEqual({ count: 8, bytes: 0, full: true })
})

test('with a full window, each heartbeat response triggers one empty append to detect loss', () => {
  const c = electedCluster(300)
  for (let i = 0; i < 10; i++) c.propose(1, hundredBytes)
  c.stabilize()
  c.sent = []

  c.run(3, [1])

  const probes = c.sentOf('MsgApp', (m) => m.to === 2)
  expect(probes.map(({ entries, prevLogIndex }) => [entries.length, prevLogIndex])).toEqual([
    [0, 5],
    [0, 5],
    [0, 5],
  ])
})
