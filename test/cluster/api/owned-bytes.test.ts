import { deserialize, serialize } from 'node:v8'
import { MemStorage } from 'quorate-raft'
import { bytesCodec, type Codec, jsonCodec } from 'quorate-raft/cluster'
import { describe, expect } from 'vitest'
import { clusterTest, ListMachine } from '../../support/node-cluster.ts'
import { range } from '../helpers.ts'

/** Detaches the ArrayBuffer, as a byte stream or `postMessage` does, and returns all that it held. */
function transfer(bytes: unknown): string {
  const { buffer } = bytes as Uint8Array<ArrayBuffer>
  return Buffer.from(structuredClone(buffer, { transfer: [buffer] })).toString()
}

clusterTest('a change to a decoded command does not reach a lagging follower', async (cluster) => {
  class Counters extends ListMachine {
    values: Uint8Array = new Uint8Array(1)
    override apply(command: unknown): void {
      if (command === 'increment') this.values[0] = this.query() + 1
      else this.values = command as Uint8Array
    }
    override query(): number {
      return this.values[0] as number
    }
  }
  const codecs = { command: { encode: serialize, decode: deserialize } }
  const leader = await cluster.bootstrap(3, { machine: () => new Counters(), codecs })
  cluster.crash(3)
  await leader.propose(new Uint8Array(4096))
  for (const _ of range(5)) await leader.propose('increment')
  await cluster.start(3)
  expect(await cluster.converged()).toBe(5)
})

clusterTest('a codec may transfer its input and reuse its output', async (cluster) => {
  const output = Buffer.alloc(1)
  const command = { encode: (value: unknown) => output.fill(value as string), decode: transfer }
  await cluster.bootstrap(3, { codecs: { command } })
  await Promise.all(['a', 'b'].map((value) => cluster.node(1).propose(value)))
  await Promise.all(['c', 'd'].map((value) => cluster.node(2).propose(value)))
  expect(await cluster.converged()).toEqual(['a', 'b', 'c', 'd'])
})

describe.each<[string, Codec<Uint8Array>]>([
  ['bytesCodec', bytesCodec],
  ['a codec that calls bytesCodec', { ...bytesCodec }],
  ['a codec that returns its input', { encode: (bytes) => bytes, decode: (bytes) => bytes }],
  ['the default codec', jsonCodec()],
])('with %s', (_, result) => {
  class Blobs extends ListMachine {
    override apply(command: unknown): unknown {
      super.apply(command)
      return command
    }
  }

  clusterTest('a caller may transfer a result, including a cached one', async (cluster) => {
    await cluster.bootstrap(3, { machine: () => new Blobs(), codecs: { command: bytesCodec, result } })
    for (const id of [1, 1, 1, 2, 2]) {
      const applied = await cluster.node(id).propose(Buffer.from('a'), { idempotencyKey: 'key' })
      expect(transfer(applied.result)).toBe('a')
    }
    expect(await cluster.converged()).toEqual([Uint8Array.of(97)])
  })
})

clusterTest('restoreFrom may transfer the chunks of a snapshot that is in memory', async (cluster) => {
  class Streaming extends ListMachine {
    async restoreFrom(chunks: AsyncIterable<Uint8Array>): Promise<void> {
      let text = ''
      for await (const chunk of chunks) text += transfer(chunk)
      this.items = JSON.parse(text) as unknown[]
    }
  }
  const node = await cluster.bootstrap(1, { machine: () => new Streaming(), storage: new MemStorage() })
  await node.propose('a')
  await node.snapshot()
  for (const _ of range(2)) {
    await cluster.stop(1)
    await cluster.start(1)
    expect(await cluster.converged()).toEqual(['a'])
  }
})
