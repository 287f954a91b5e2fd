import { setImmediate as turn } from 'node:timers/promises'
import type { MsgSnap, PeerMessage } from 'quorate-raft'
import { MessageCodec } from 'quorate-raft/codec'
import { expect, test } from 'vitest'
import { patternBytes } from '../../../src/testing/assert.ts'
import type { TcpProxy } from '../../../tools/support/tcp-proxy.ts'
import { append, heartbeat, snap, until } from '../../support/recorder.ts'
import { local, startNode, startProxy, startPair, type TestNode } from './nodes.ts'

const data = patternBytes(3_000_000)

/** Connects node 1 to node 2 through a proxy. */
async function startWithProxy(): Promise<{ node1: TestNode; node2: TestNode; proxy: TcpProxy }> {
  const options = { pingIntervalMs: 100, requestTimeoutMs: 50 }
  const node2 = await startNode(2, options)
  const proxy = await startProxy(node2.port)
  const node1 = await startNode(1, { ...options, peers: new Map([[2, local(proxy.port)]]) })
  await until(() => node1.transport.status()[0]?.isConnected === true, 'a connection')
  return { node1, node2, proxy }
}

async function outcomesOf({ recorder }: TestNode, count = 1): Promise<string[]> {
  await until(() => recorder.snapshots.length >= count, 'a report')
  // Reports are deferred by one turn, so this reveals a duplicate.
  await turn()
  return recorder.snapshots.map(({ outcome }) => outcome)
}

test('delivers a snapshot of exactly maxSnapshotBytes, above the limits for other messages', async () => {
  const codec = new MessageCodec()
  const message = snap(1, 2, data)
  const limits = {
    maxMessageBytes: 1024,
    maxQueueBytes: 1024,
    maxSnapshotBytes: codec.encode(message).length,
  }
  const [node1, node2] = await startPair(() => ({ codec, ...limits }))
  node1.transport.send([message])
  expect(await outcomesOf(node1)).toEqual(['finish'])
  expect(Buffer.compare((node2.recorder.received[0] as MsgSnap).snapshot.data, data)).toBe(0)
})

test('a slow transfer neither times out nor delays other messages', async () => {
  const { node1, node2, proxy } = await startWithProxy()
  proxy.bytesPerSecond = 6_000_000
  node1.transport.send([snap(1, 2, data), append(1, 2, 10), heartbeat(1, 2)])
  expect(await outcomesOf(node1)).toEqual(['finish'])
  expect(node2.recorder.received.map(({ type }) => type).indexOf('MsgSnap')).toBe(2)
})

test('cancels snapshots from an earlier term without reporting them', async () => {
  const { node1, node2, proxy } = await startWithProxy()
  proxy.bytesPerSecond = 1_000_000
  node1.transport.send([snap(1, 2, data), snap(1, 2, data)])
  await until(() => proxy.forwardedBytes > 10_000, 'the transfer to start')
  const newer = { ...snap(1, 2, new Uint8Array(100)), term: 4 } as PeerMessage
  node1.transport.send([newer])
  expect(await outcomesOf(node1)).toEqual(['finish'])
  expect(node2.recorder.received).toEqual([newer])
})

test.each([0, 500, 1_500_000])(
  'reports one failure if the connection is cut after %i bytes',
  async (offset) => {
    const { node1, node2, proxy } = await startWithProxy()
    proxy.cutAfterBytes = proxy.forwardedBytes + offset
    node1.transport.send([snap(1, 2, data)])
    expect(await outcomesOf(node1)).toEqual(['failure'])
    expect(node2.recorder.received).toEqual([])
  },
)

test('reports a failure if the peer stops responding during the transfer', async () => {
  const { node1, proxy } = await startWithProxy()
  proxy.bytesPerSecond = 1_000_000
  node1.transport.send([snap(1, 2, data)])
  await until(() => proxy.forwardedBytes > 10_000, 'the transfer to start')
  proxy.setState({ mode: 'stalled' })
  expect(await outcomesOf(node1)).toEqual(['failure'])
})

test('reports a failure for each snapshot that overflows the queue', async () => {
  const [node1] = await startPair(() => ({ maxSnapshotBytes: 25_000 }))
  node1.transport.send(Array.from({ length: 4 }, () => snap(1, 2, new Uint8Array(10_000))))
  expect(await outcomesOf(node1, 4)).toEqual(['failure', 'failure', 'finish', 'finish'])
})

test.each([
  ['sender', 1, /Cannot send a MsgSnap of \d+ bytes; the limit is 1000/],
  ['receiver', 2, /has \d+ bytes; the limit is 1004/],
])('reports a snapshot above the maxSnapshotBytes of the %s', async (_, id, error) => {
  const nodes = await startPair((self) => (self === id ? { maxSnapshotBytes: 1000 } : {}))
  nodes[0].transport.send([snap(1, 2, new Uint8Array(1001))])
  expect(await outcomesOf(nodes[0])).toEqual(['failure'])
  expect(nodes[id - 1]!.errors[0]?.message).toMatch(error)
  expect(nodes[1].recorder.received).toEqual([])
})

test('reports a failure if the receiver rejects the sender', async () => {
  const [node1, node2] = await startPair()
  node1.transport.send([snap(3, 2, new Uint8Array(10))])
  expect(await outcomesOf(node1)).toEqual(['failure'])
  expect(node2.errors[0]?.message).toMatch(/claims to be from node 3/)
  expect(node2.recorder.received).toEqual([])
})

test('reports a failure if the handler of the receiver throws', async () => {
  const [node1, node2] = await startPair()
  node2.recorder.onReceive = () => {
    throw new Error('handler failed')
  }
  node1.transport.send([snap(1, 2, new Uint8Array(10))])
  expect(await outcomesOf(node1)).toEqual(['failure'])
})
