// A counter replicated across three nodes in one process.
import { MemStorage, RaftNode } from 'quorate'
import { MemNetwork, MemTransport } from 'quorate/testing'

class Counter {
  value = 0
  apply(amount: number) {
    this.value += amount
    return this.value
  }
  query() {
    return this.value
  }
  snapshot() {
    return new TextEncoder().encode(String(this.value))
  }
  restore(snapshot: Uint8Array) {
    this.value = Number(new TextDecoder().decode(snapshot))
  }
}

const network = new MemNetwork()
const start = (id: number) =>
  RaftNode.start<number, number, void, number>({
    id,
    stateMachine: new Counter(),
    storage: new MemStorage(),
    transport: new MemTransport(network),
    bootstrap: { voters: [1, 2, 3] },
  })
const nodes = await Promise.all([start(1), start(2), start(3)])

await nodes[0].propose(5) // Any node accepts a command; followers forward it to the leader.
for (const node of nodes) console.log(`node ${node.id} reads ${await node.read()}`)
await Promise.all(nodes.map((node) => node.stop({ transfer: false })))
