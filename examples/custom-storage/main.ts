/** Replicates a sum across three nodes on LMDB, restarts them, and reads the recovered value. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { MemNetwork, MemTransport } from 'quorate'
import { RaftNode, type StateMachine } from 'quorate/cluster'
import { LmdbStorage } from './lmdb-storage.ts'

class Sum implements StateMachine<number, number, void, number> {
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

const directory = mkdtempSync(join(tmpdir(), 'quorate-lmdb-'))
// On a MemNetwork, any unique string is an address.
const members = { a: 'address-a', b: 'address-b', c: 'address-c' }

function start(network: MemNetwork): Promise<RaftNode<number, number, void, number>[]> {
  return Promise.all(
    Object.entries(members).map(([name, address]) => {
      const storage = LmdbStorage.open(join(directory, name))
      return RaftNode.start({
        name,
        members,
        storage,
        transport: new MemTransport(network, { address }),
        stateMachine: new Sum(),
        logger: false,
        onStopped: () => storage.close(),
        heartbeatIntervalMs: 50,
        electionTimeoutMs: 150,
      })
    }),
  )
}

const first = await start(new MemNetwork())
for (let number = 1; number <= 10; number++) await first[number % 3]?.propose(number)
await first[0]?.snapshot()
await first[0]?.propose(45)
await Promise.all(first.map((node) => node.stop({ transfer: false })))

const second = await start(new MemNetwork())
for (const node of second) console.log(`node ${node.name} reads ${await node.read()}`)
await Promise.all(second.map((node) => node.stop({ transfer: false })))
rmSync(directory, { recursive: true })
