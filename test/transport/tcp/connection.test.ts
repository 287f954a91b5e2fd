import { Socket } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { TcpProxy } from '../../../tools/support/tcp-proxy.ts'
import { append, heartbeat, until } from '../../support/recorder.ts'
import { local, startNode, startProxy, startPair, type TestNode } from './nodes.ts'

test('coalesces the messages sent in one tick into one socket write', async () => {
  const [node1, node2] = await startPair()
  node1.transport.send([heartbeat(1, 2, 1)])
  await until(() => node2.recorder.heartbeatTerms.includes(1), 'a connection')
  const write = vi.spyOn(Socket.prototype, 'write')
  onTestFinished(() => write.mockRestore())
  for (let i = 2; i <= 50; i++) node1.transport.send([heartbeat(1, 2, i)])
  // Resume before any timer fires, so that no ping is counted.
  await new Promise((resolve) => process.nextTick(resolve))
  expect(write).toHaveBeenCalledTimes(1)
  await until(() => node2.recorder.heartbeatTerms.length === 50, 'all messages')
})

const mebibyte = 2 ** 20
/** Gives an idle timeout of 200 ms. */
const options = { pingIntervalMs: 50 }

/** Connects node 1 to node 2 through a proxy limited to 8 MiB/s. */
async function overSlowNetwork(): Promise<{ node1: TestNode; node2: TestNode; proxy: TcpProxy }> {
  const node2 = await startNode(2, options)
  const proxy = await startProxy(node2.port)
  proxy.bytesPerSecond = 8 * mebibyte
  const node1 = await startNode(1, { ...options, peers: new Map([[2, local(proxy.port)]]) })
  await until(() => node1.transport.status()[0]?.isConnected === true, 'a connection')
  return { node1, node2, proxy }
}

test.each([
  ['one large message', [12 * mebibyte]],
  ['many messages', Array.from({ length: 24 }, () => mebibyte / 2)],
])('does not time out while sending %s over a slow link', async (_, sizes) => {
  const { node1, node2 } = await overSlowNetwork()
  node1.transport.send(sizes.map((size, i) => append(1, 2, size, i + 1)))
  await until(() => node2.recorder.received.length === sizes.length, 'all messages')
  expect(node1.recorder.unreachables).toEqual([])
  expect(node1.transport.status()[0]?.lastError).toBeNull()
})

test('detects a dead peer while sending a large message', async () => {
  const { node1, node2, proxy } = await overSlowNetwork()
  node1.transport.send([append(1, 2, 12 * mebibyte)])
  await until(() => proxy.forwardedBytes > mebibyte, 'the first MiB')
  proxy.setState({ mode: 'stalled' })
  await until(() => node1.recorder.unreachables.length > 0, 'a report')
  expect(node1.transport.status()[0]?.lastError).toMatch(/No data received for 200 ms/)
  expect(node2.recorder.received).toEqual([])
})
