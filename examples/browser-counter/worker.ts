/**
 * The node of one tab. It runs in a worker, because a browser delays the timers of a hidden page, and so its
 * heartbeats.
 */

import { RaftNode } from 'quorate-raft/cluster'
import { BroadcastTransport } from './broadcast-transport.ts'
import { IndexedDbStorage } from './indexed-db-storage.ts'

const voters = [1, 2, 3]

/** Has the page set the text of an element. */
function show(element: 'count' | 'status' | 'error', text: unknown): void {
  postMessage({ element, text: String(text) })
}

class Counter {
  #count = 0

  apply(amount: number): void {
    this.#count += amount
    show('count', this.#count)
  }

  snapshot(): Uint8Array {
    return new TextEncoder().encode(String(this.#count))
  }

  restore(snapshot: Uint8Array): void {
    this.#count = Number(new TextDecoder().decode(snapshot))
    show('count', this.#count)
  }
}

async function runNode(id: number): Promise<void> {
  const storage = await IndexedDbStorage.open(`counter-${id}`)
  const node = await RaftNode.start({
    id,
    bootstrap: { voters },
    stateMachine: new Counter(),
    storage,
    transport: new BroadcastTransport('counter'),
    onStopped: () => storage.close(),
  })
  addEventListener('message', () => {
    show('error', '')
    node.propose(1).catch((error: unknown) => show('error', error))
  })
  setInterval(() => {
    if (node.leader === null) show('status', `Node ${id} has no leader. Open this page in three tabs.`)
    else show('status', `Node ${id} is ${node.leader === node.name ? 'the leader' : 'a follower'}.`)
  }, 100)
  await node.stopped
}

try {
  // Two nodes on one database would overwrite each other's votes and entries, so a tab takes the first id
  // that is free.
  for (const id of voters)
    await navigator.locks.request(`counter-${id}`, { ifAvailable: true }, (lock) => lock && runNode(id))
  show('status', 'Three other tabs are open. Close one, and reload this page.')
} catch (error) {
  show('error', error)
}
