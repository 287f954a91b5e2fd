/** A connection that is slow is not one that is dead. */

import { expect, test } from 'vitest'
import { append, until } from '../../support/recorder.ts'
import { Proxy } from '../../support/tcp-proxy.ts'
import { local, type Running, startNode } from './nodes.ts'

const mebibyte = 2 ** 20
/** Silence of 200 ms ends a connection. */
const options = { pingInterval: 50 }

/** Node 1, whose way to node 2 carries 8 MiB in a second, which is five times as long as silence may last. */
async function overSlowNetwork(): Promise<{ one: Running; other: Running; proxy: Proxy }> {
  const other = await startNode(2, options)
  const proxy = await Proxy.to(other.port)
  proxy.bytesPerSecond = 8 * mebibyte
  const one = await startNode(1, { ...options, peers: new Map([[2, local(proxy.port)]]) })
  await until(() => one.transport.status()[0]?.isConnected === true, 'a connection')
  return { one, other, proxy }
}

test.each([
  ['one long message', [12 * mebibyte]],
  ['many messages', Array.from({ length: 24 }, () => mebibyte / 2)],
])('%s over a slow network, which takes longer than silence may last, arrives', async (_, sizes) => {
  const { one, other } = await overSlowNetwork()
  one.transport.send(sizes.map((size, at) => append(1, 2, size, at + 1)))
  await until(() => other.recorder.received.length === sizes.length, 'all of it', 15_000)
  expect(one.recorder.unreachables).toEqual([])
  expect(one.transport.status()[0]?.lastError).toBeNull()
})

test('a node that dies while a long message is on its way to it is noticed as soon as any other', async () => {
  const { one, other, proxy } = await overSlowNetwork()
  one.transport.send([append(1, 2, 12 * mebibyte)])
  await until(() => proxy.carried > mebibyte, 'a part of it to have left')
  proxy.isBlack = true
  await until(() => one.recorder.unreachables.length > 0, 'a report', 2000)
  expect(one.transport.status()[0]?.lastError).toMatch(/Nothing has been heard for 200 ms/)
  expect(other.recorder.received).toEqual([])
})
