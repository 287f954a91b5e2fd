/** An in-memory cluster: nodes, a network and a shared logical clock. */

import { MemStorage, type NodeId, type Random, type RaftOptions, seededRandom } from 'quorate-raft'
import { invariants } from 'quorate-raft/testing'
import type { Report } from './activity.ts'
import { Elections } from './elections.ts'
import { EventFeed, type Events } from './events.ts'
import { ExpectationError } from './expect.ts'
import { networkPublisher } from './network-events.ts'
import { Network } from './network.ts'
import { DemoNode } from './node.ts'
import { tracePublisher } from './trace-events.ts'

export interface ClusterOptions {
  /** The initial voters. */
  readonly ids: readonly NodeId[]
  /** Seeds all randomness, which makes a run reproducible. */
  readonly seed: number
  /** Overrides the library's defaults on every node. */
  readonly raft?: Pick<RaftOptions, 'preVote' | 'checkQuorum'>
}

/** Time advances only when the caller invokes {@link tick}. */
export class Cluster {
  readonly network: Network
  readonly elections = new Elections()
  readonly #feed = new EventFeed()
  readonly #nodes = new Map<NodeId, DemoNode>()
  readonly #storages = new Map<NodeId, MemStorage>()
  readonly #options: ClusterOptions
  readonly #random: Random
  #now = 0
  #incarnations = 0

  constructor(options: ClusterOptions) {
    this.#options = options
    this.#random = seededRandom(options.seed)
    this.network = new Network(
      networkPublisher(this.#feed, (node) => ({
        tick: this.#now,
        node,
        term: this.#nodes.get(node)?.status().term ?? 0,
      })),
    )
    this.#feed.on('trace', (event, tick) => this.elections.record(event, tick))
    for (const id of options.ids) this.#start(id, MemStorage.bootstrap({ voters: options.ids }))
  }

  get events(): Events {
    return this.#feed
  }

  /** Ticks since the start. */
  get now(): number {
    return this.#now
  }

  /** The running nodes, sorted by ID. */
  get nodes(): readonly DemoNode[] {
    return [...this.#nodes.values()].sort((a, b) => a.id - b.id)
  }

  node(id: NodeId): DemoNode {
    const node = this.#nodes.get(id)
    if (node === undefined) throw new ExpectationError(`node ${id} is running`)
    return node
  }

  /** Returns the leader with the highest term. A deposed leader may not have stepped down yet (§5.1). */
  leader(): DemoNode | null {
    const leaders = this.nodes.filter((node) => node.status().role === 'leader')
    return leaders.sort((a, b) => b.status().term - a.status().term)[0] ?? null
  }

  /** Picks a node at random. */
  pick(nodes: readonly DemoNode[]): DemoNode {
    const node = nodes[Math.floor(this.#random() * nodes.length)]
    if (node === undefined) throw new ExpectationError('there is a node to pick')
    return node
  }

  /** Ticks every node, then delivers the messages that are due. */
  tick(): void {
    this.#now++
    for (const node of this.nodes) this.act(node, () => node.tick())
    this.network.deliver(this.#now, (id) => {
      const node = this.#nodes.get(id)
      return node && ((message) => this.act(node, () => node.step(message)))
    })
    for (const { from, to, outcome } of this.network.takeSnapshotReports()) {
      const sender = this.#nodes.get(from)
      if (sender !== undefined) this.act(sender, () => sender.reportSnapshot(to, outcome))
    }
  }

  /** Runs `action`, then the node's Ready loop. */
  act<Result>(node: DemoNode, action: () => Result): Result {
    const result = action()
    node.drainReady((messages) => {
      for (const message of messages) this.network.send(node.id, message, this.#now)
    })
    return result
  }

  /** Starts a node with empty storage. It stays idle until a leader adds it to the configuration. */
  add(id: NodeId): DemoNode {
    return this.#start(id, new MemStorage())
  }

  /** Stops a node and discards its storage. */
  remove(id: NodeId): void {
    this.#nodes.delete(id)
    this.#storages.delete(id)
  }

  /** Stops a node and keeps its storage. */
  crash(id: NodeId): void {
    this.node(id) // Throws if the node is not running.
    this.#nodes.delete(id)
  }

  /** The IDs of crashed nodes, sorted. */
  get crashed(): readonly NodeId[] {
    return [...this.#storages.keys()].filter((id) => !this.#nodes.has(id)).sort((a, b) => a - b)
  }

  /** Restarts a crashed node from its storage. */
  restart(id: NodeId): DemoNode {
    return this.#start(id, this.storage(id))
  }

  /** Returns the storage of a running or crashed node. */
  storage(id: NodeId): MemStorage {
    const storage = this.#storages.get(id)
    if (storage === undefined) throw new ExpectationError(`node ${id} exists`)
    return storage
  }

  #start(id: NodeId, storage: MemStorage): DemoNode {
    const trace = tracePublisher(this.#feed, () => this.#now)
    // `invariants` enables the core's internal checks, which are cheap at this scale.
    const common = { id, random: this.#random, trace, invariants }
    const report: Report = (activity) => this.#feed.publishActivity(activity, id, this.#now)
    const node = new DemoNode(storage, { ...this.#options.raft, ...common }, ++this.#incarnations, report)
    this.#nodes.set(id, node)
    this.#storages.set(id, storage)
    return node
  }
}
