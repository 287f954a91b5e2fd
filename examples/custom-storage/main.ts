/** Replicates a sum across three nodes on LMDB, restarts them, and reads the recovered value. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { RaftNode, type StateMachine } from 'quorate'
import { MemNetwork, MemTransport } from 'quorate/testing'
import { LmdbStorage } from './lmdb-storage.ts'

class Sum implements StateMachine<number, number, null, number> {
  #sum = 0
  apply(number: number): number {
    return (this.#sum += number)
  }
  query(): number {
    return this.#sum
  }
  snapshot(): Uint8Array {
    return new TextEncoder().encode(String(this.#sum))
  }
  restore(snapshot: Uint8Array): void {
    this.#sum = Number(new TextDecoder().decode(snapshot))
  }
}

interface Replica {
  readonly node: RaftNode<number, number, null, number>
  readonly storage: LmdbStorage
}

const directory = mkdtempSync(join(tmpdir(), 'quorate-lmdb-'))
const voters = [1, 2, 3]

async function start(network: MemNetwork): Promise<readonly Replica[]> {
  return Promise.all(
    voters.map(async (id) => {
      const storage = LmdbStorage.open(join(directory, `node-${id}`))
      const transport = new MemTransport(network)
      const options = { id, storage, transport, stateMachine: new Sum(), bootstrap: { voters } }
      return { node: await RaftNode.start(options), storage }
    }),
  )
}

async function stop(replicas: readonly Replica[]): Promise<void> {
  for (const { node, storage } of replicas) {
    await node.stop()
    await storage.close()
  }
}

const first = await start(new MemNetwork())
for (let number = 1; number <= 10; number++) await first[number % 3]?.node.propose(number)
await first[0]?.node.snapshot()
await first[0]?.node.propose(45)
await stop(first)

const second = await start(new MemNetwork())
for (const { node } of second) console.log(`node ${node.id} reads ${await node.read(null)}`)
await stop(second)
rmSync(directory, { recursive: true })
