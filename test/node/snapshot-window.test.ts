/** A snapshot over TCP, with small queues and a follower whose disk stalls. */

import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { FileSnapshotStore } from '../../src/storage/file-snapshot-store.ts'
import { generousTimeouts } from '../support/tcp-network.ts'
import { counter, Member, secret } from './nodes.ts'

const KIB = 1024

test('a snapshot that is larger than `maxQueueBytes` arrives although the disk stalls', async () => {
  const tcp = { ...generousTimeouts, maxMessageBytes: 256 * KIB, maxQueueBytes: 512 * KIB }
  const options = { secret, tcp, maxCommandBytes: KIB, electionTimeoutMs: 2000 }
  const a = await Member.create('a', options)
  await a.found({ stateMachine: { ...counter(), snapshot: () => Buffer.from('7'.padEnd(4096 * KIB)) } })

  // By the middle of the transfer, the window has its full size. The stall outlasts the sender's retries.
  async function* stalling(
    chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  ): AsyncGenerator<Uint8Array> {
    let bytes = 0
    for await (const chunk of chunks) {
      if (bytes < 2048 * KIB && bytes + chunk.length >= 2048 * KIB) await sleep(500)
      bytes += chunk.length
      yield chunk
    }
  }
  // oxlint-disable-next-line typescript/unbound-method -- It is called with the store as `this`.
  const { save } = FileSnapshotStore.prototype
  const spy = vi.spyOn(FileSnapshotStore.prototype, 'save').mockImplementation(function (
    this: FileSnapshotStore,
    chunks,
  ) {
    return save.call(this, stalling(chunks))
  })
  onTestFinished(() => spy.mockRestore())

  const b = await (await Member.create('b', { ...options, join: [a.address] })).open()
  expect(await b.read(null)).toBe(7)
  expect([...a.logs.info, ...a.logs.warn].join()).not.toMatch(/is overloaded|queue is full/)
})
