// A counter replicated across three nodes in one process.
import { startTestCluster } from 'quorate/testing'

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

const cluster = await startTestCluster({ stateMachine: () => new Counter() })

// Any node accepts a command; followers forward it to the leader.
for (const node of cluster.nodes) await node.propose(5)
for (const node of cluster.nodes) console.log(`${node.name} reads ${await node.read()}`)
await cluster.stop()
