import { expect, test } from 'vitest'
import { ChunkQueue } from '../../../src/transport/tcp/chunk-queue.ts'

test('a queue that was full says so until it has room again, and then that it has', async () => {
  let rooms = 0
  const queue = new ChunkQueue(() => rooms++)
  const piece = new Uint8Array(256 * 1024)
  expect([1, 2, 3, 4].map(() => queue.push(piece))).toEqual([true, true, true, false])
  const reader = queue[Symbol.asyncIterator]()
  await reader.next()
  await reader.next()
  // Half of it is read, and something is on its way that was sent before the pause was heard of.
  expect(queue.push(new Uint8Array(1))).toBe(false)
  await reader.next()
  expect(rooms).toBe(0)
  await reader.next()
  expect(rooms).toBe(1)
})
