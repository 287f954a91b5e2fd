/** A peer that has completed the handshake, such as a removed node, must not crash a node or exhaust it. */

import { expect, test } from 'vitest'
import { FrameType } from '../../../src/transport/tcp/framing.ts'
import { heartbeat, until } from '../../support/recorder.ts'
import { testCodec } from '../../support/test-codec.ts'
import { fuzzDialer, fuzzListener } from './frame-fuzzer.ts'
import { connectAsPeer, frame, local, type RawClient, startNode } from './nodes.ts'

const lastFrame = (term: number, from = 2): Buffer =>
  frame(FrameType.message, testCodec.encode(heartbeat(from, 1, term)))

test('the listener survives arbitrary frames', () => fuzzListener(200))

test('the dialer survives arbitrary frames', () => fuzzDialer(150))

test('reconnecting does not reset the limit on active requests', async () => {
  const peers = new Map([2, 3].map((id) => [id, local(1)]))
  const node = await startNode(1, { peers, maxMessageBytes: 1024, maxQueueBytes: 4096 })
  const responders: (() => void)[] = []
  node.recorder.handleRequest = (_, request) =>
    new Promise((resolve) => void responders.push(() => resolve(request)))
  const sendRequests = async (term: number, from = 2): Promise<void> => {
    const client = await connectAsPeer(node, { from, name: String(from) })
    for (let i = 0; i < 5; i++) client.write(frame(FrameType.request, new Uint8Array(1024)))
    client.write(lastFrame(term, from))
    await until(() => node.recorder.heartbeatTerms.includes(term), 'the requests')
  }
  await sendRequests(1)
  await sendRequests(2)
  expect(responders).toHaveLength(4)
  // Each peer has its own limit, and a response frees capacity.
  await sendRequests(3, 3)
  responders[0]!()
  await sendRequests(4)
  expect(responders).toHaveLength(9)
  // Peers that are not configured share one limit.
  await sendRequests(5, 100)
  await sendRequests(6, 101)
  expect(responders).toHaveLength(13)
})

test('a peer has at most 4,096 unanswered requests, however small they are', async () => {
  const node = await startNode(1, { peers: new Map([[2, local(1)]]) })
  let started = 0
  node.recorder.handleRequest = () => new Promise(() => void started++)
  const client = await connectAsPeer(node)
  const request = frame(FrameType.request, new Uint8Array(4))
  client.write(Buffer.concat([...Array.from({ length: 4100 }, () => request), lastFrame(1)]))
  await until(() => node.recorder.heartbeatTerms.includes(1), 'the requests')
  expect(started).toBe(4096)
})

test('a fourth process with the same id disconnects the third', async () => {
  const node = await startNode(1, { peers: new Map([[2, local(1)]]), pingIntervalMs: 60_000 })
  const clients: RawClient[] = []
  for (const instanceId of [1, 2, 3, 4]) clients.push(await connectAsPeer(node, { instanceId }))
  await until(() => clients.some(({ isClosed }) => isClosed), 'a connection to be closed')
  expect(clients.map(({ isClosed }) => isClosed)).toEqual([false, false, true, false])
})

const mib = 2 ** 20
const partialFrame = frame(FrameType.request, new Uint8Array(mib)).subarray(0, 0.9 * mib)

test.each([
  ['incomplete frames', 10, 2, { data: partialFrame }],
  ['incomplete snapshots', 5, 1, { data: partialFrame, stream: 'snapshot' }],
  ['ids under one name', 5, 1, { name: 'removed' }],
  ['connections', 140, 128, {}],
] as const)('strangers share a limit on %s', async (_, count, limit, attack) => {
  const { data = Buffer.alloc(0), ...hello } = attack as { readonly data?: Buffer }
  const timeouts = { frameTimeoutMs: 60_000, pingIntervalMs: 60_000 }
  const node = await startNode(1, { peers: new Map([[2, local(1)]]), maxMessageBytes: mib, ...timeouts })
  const member = await connectAsPeer(node)
  const last = lastFrame(7)
  member.write(last.subarray(0, 12))
  let open = count
  for (let from = 100; from < 100 + count; from++) {
    const { socket } = await connectAsPeer(node, { from, name: String(from), ...hello })
    socket.once('close', () => open--).write(data)
  }
  await until(() => open <= limit, 'the connections to be closed')
  member.write(last.subarray(12))
  await until(() => node.recorder.heartbeatTerms.includes(7), 'the message of the member')
  expect(open).toBe(limit)
})

test('limits the rate of distinct error reports for each peer', async () => {
  const node = await startNode(1)
  for (const from of [2, 3]) {
    const client = await connectAsPeer(node, { from })
    for (let size = 1; size <= 200; size++) client.write(frame(FrameType.message, new Uint8Array(size)))
    client.write(lastFrame(from, from))
    await until(() => node.recorder.heartbeatTerms.includes(from), 'the messages')
  }
  expect(node.errors).toHaveLength(2 * 64)
})

test('responses to forged node ids do not accumulate state', async () => {
  const node2 = await startNode(2)
  const node1 = await startNode(1, { peers: new Map([[2, local(node2.port)]]) })
  // A leader responds to the `from` of a MsgReadIndex, which the transport cannot verify.
  node1.transport.send(Array.from({ length: 5000 }, (_, i) => heartbeat(1, 100 + i)))
  const ids = node1.transport.status().map(({ id }) => id)
  expect(ids.length).toBeLessThanOrEqual(4096)
  expect(ids).toContain(2)
})

test.each(['a\0b', 'a b', 'é'])('ignores the invalid advertised host %j', async (host) => {
  const node = await startNode(1, { insecure: true })
  await connectAsPeer(node, { host, port: 7000 })
  await expect(node.transport.request(2, new Uint8Array())).rejects.toThrow(/no address for node 2/)
})
