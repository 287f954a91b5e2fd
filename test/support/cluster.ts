/**
 * A deterministic in-memory cluster of RawNodes. The test drives every tick, Ready and message delivery.
 *
 * By default there are three voters without pre-vote or checkQuorum, and every election timeout is the
 * maximum (19 ticks). Each log starts with a bootstrap snapshot at index 1, so the first leader's no-op has
 * index 2 and its first proposal index 3.
 */

import {
  type ConfChange,
  type ConfChangeEntry,
  type Entry,
  MemStorage,
  type Message,
  type NodeId,
  type PeerMessage,
  type RawNode,
  type Ready,
  type Snapshot,
} from 'quorate-raft'
import { invariants } from 'quorate-raft/testing'
import { bytes, commands, confChange } from './entries.ts'
import { type CrashPoint, type NodeOptions, type Observer, Server } from './server.ts'

export interface ClusterOptions extends NodeOptions {
  /** The ids of the voters, or their number. */
  readonly voters?: number | readonly NodeId[]
  readonly learners?: readonly NodeId[]
  /** Replaces the bootstrapped storage of some servers. */
  readonly storages?: ReadonlyMap<NodeId, MemStorage>
  /** Overrides options for one node. Called at each start. */
  readonly perNode?: (id: NodeId) => NodeOptions
  /** Calls `reportSnapshot` on the sender whenever a MsgSnap is delivered or lost, as a transport would. */
  readonly reportSnapshots?: boolean
  readonly observer?: Observer
}

type Filter<M = PeerMessage> = (message: M) => boolean
type PeerMessageOf<T extends PeerMessage['type']> = Extract<PeerMessage, { type: T }>

const matchAll = () => true
const defaults = { preVote: false, checkQuorum: false, random: () => 0.99, invariants }

export class Cluster {
  readonly observer: Observer | undefined
  /** Messages awaiting delivery, in send order. */
  inFlight: PeerMessage[] = []
  /** Every message sent, including dropped and held ones. */
  sent: PeerMessage[] = []
  /** Handles each committed configuration change. Tests may replace it. */
  onConfChange = (node: RawNode, entry: ConfChangeEntry): unknown => node.applyConfChange(entry)
  readonly #options: NodeOptions
  readonly #perNode: ClusterOptions['perNode']
  readonly #reportSnapshots: boolean
  readonly #servers = new Map<NodeId, Server>()
  readonly #drops = new Set<Filter>()
  readonly #holds = new Map<Filter, PeerMessage[]>()
  #partitions: readonly (readonly NodeId[])[] = []

  constructor({
    voters = 3,
    learners = [],
    storages,
    perNode,
    reportSnapshots = false,
    observer,
    ...options
  }: ClusterOptions = {}) {
    this.observer = observer
    this.#options = { ...defaults, ...options }
    this.#perNode = perNode
    this.#reportSnapshots = reportSnapshots
    const voterIds = typeof voters === 'number' ? Array.from({ length: voters }, (_, i) => i + 1) : voters
    for (const id of [...voterIds, ...learners])
      this.add(id, storages?.get(id) ?? MemStorage.bootstrap({ voters: voterIds, learners }))
  }

  // Servers

  get servers(): Server[] {
    return [...this.#servers.values()]
  }

  server(id: NodeId): Server {
    const server = this.#servers.get(id)
    if (server === undefined) throw new Error(`server ${id} does not exist`)
    return server
  }

  /** Starts a server, replacing any with the same id. Does not change the configuration. */
  add(id: NodeId, storage = new MemStorage()): void {
    this.#servers.set(id, new Server(id, storage, this))
    this.restart(id)
  }

  /** Starts an empty server and adds it to the configuration through `leader`. */
  join(id: NodeId, leader: NodeId, type: 'AddNode' | 'AddLearnerNode' = 'AddLearnerNode'): void {
    this.add(id)
    this.proposeChange(leader, confChange(type, id))
    this.stabilize()
  }

  crash(id: NodeId, point?: CrashPoint): void {
    this.server(id).crash(point)
  }

  restart(id: NodeId, overrides: NodeOptions = {}): void {
    this.server(id).start({ ...this.#options, ...this.#perNode?.(id), ...overrides })
  }

  // State. These are arrow functions so that tests can write `ids.map(cluster.role)`.

  node = (id: NodeId) => this.server(id).node
  storage = (id: NodeId) => this.server(id).storage
  status = (id: NodeId) => this.node(id).status()
  role = (id: NodeId) => this.status(id).role
  term = (id: NodeId) => this.status(id).term
  progress = (leader: NodeId, peer: NodeId) => this.status(leader).progress.find(({ id }) => id === peer)
  applied = (id: NodeId): readonly string[] => this.server(id).applied
  reads = (id: NodeId): readonly string[] => this.server(id).reads
  trace = (id: NodeId) => this.server(id).trace
  stalled = (id: NodeId) => this.server(id).stalled
  /** Returns the terms of the persisted entries. */
  terms = (id: NodeId) => this.entries(id).map(({ term }) => term)
  /** Returns the commands in the persisted entries. */
  log = (id: NodeId) => commands(this.entries(id))

  /** Returns the persisted entries that have not been compacted. */
  entries(id: NodeId): readonly Entry[] {
    const storage = this.storage(id)
    if (storage.lastIndex() < storage.firstIndex()) return []
    return storage.entries(storage.firstIndex(), storage.lastIndex() + 1, Infinity) as readonly Entry[]
  }

  /** Returns the running leader with the highest term. */
  leader(): Server | undefined {
    const leaders = this.servers.filter(({ id, isUp }) => isUp && this.role(id) === 'leader')
    return leaders.sort((a, b) => this.term(b.id) - this.term(a.id))[0]
  }

  /** Returns the sent messages of one type. */
  sentOf<T extends PeerMessage['type']>(
    type: T,
    filter: Filter<PeerMessageOf<T>> = matchAll,
  ): readonly PeerMessageOf<T>[] {
    return this.sent.filter((m): m is PeerMessageOf<T> => m.type === type).filter((m) => filter(m))
  }

  // Input

  propose(id: NodeId, command: string) {
    return this.server(id).call((node) => node.propose(bytes(command)))
  }

  proposeChange(id: NodeId, change: ConfChange) {
    return this.server(id).call((node) => node.proposeConfChange(change))
  }

  read(id: NodeId, context: string, requireQuorum = false) {
    this.observer?.readRequested(this.server(id), bytes(context), requireQuorum)
    return this.server(id).call((node) => node.readIndex(bytes(context), requireQuorum))
  }

  tick(id: NodeId, times = 1): void {
    for (let i = 0; i < times; i++) this.server(id).tick()
  }

  /**
   * Elects `id` or throws. With checkQuorum, first ticks the reachable followers until their leader lease
   * expires.
   */
  elect(id: NodeId): void {
    if (this.#options.checkQuorum === true)
      for (const peer of this.#runningIds())
        if (this.#isConnected(id, peer) && this.role(peer) === 'follower')
          this.tick(peer, this.#options.electionTick ?? 10)
    this.node(id).campaign()
    this.stabilize()
    if (this.role(id) !== 'leader') throw new Error(`node ${id} was not elected`)
  }

  /** Snapshots the state machine and compacts the log up to `compactTo`. */
  snapshot(id: NodeId, compactTo = this.status(id).applied): Snapshot {
    const snapshot = this.server(id).createSnapshot()
    this.storage(id).compact(compactTo)
    return snapshot
  }

  // Processing. See Server for the individual steps.

  process = (id: NodeId) => this.server(id).process()
  processAppend = (id: NodeId) => this.server(id).processJob('appends')
  processApply = (id: NodeId) => this.server(id).processJob('applies')
  handleReady = (id: NodeId, ready: Ready) => this.server(id).handleReady(ready)

  /** Processes all pending work on `ids`, then delivers their messages. Returns false if they were idle. */
  round(ids: readonly NodeId[] = [...this.#servers.keys()]): boolean {
    let progressed = false
    for (const id of ids) {
      for (let jobs = 1; this.process(id); jobs++) {
        if (jobs > 10_000) throw new Error(`server ${id} never runs out of Readys`)
        progressed = true
      }
    }
    return this.deliver((m) => ids.includes(m.to)) > 0 || progressed
  }

  /** Runs rounds until `ids` (default: all servers) are idle. */
  stabilize(...ids: NodeId[]): void {
    for (let i = 0; i < 1000; i++) if (!this.round(ids.length > 0 ? ids : undefined)) return
    throw new Error('the cluster did not stabilize in 1000 rounds')
  }

  /**
   * Ticks `ids` (default: all running servers) `ticks` times, stabilizing the whole cluster after each tick.
   */
  run(ticks: number, ids: readonly NodeId[] = this.#runningIds()): void {
    for (let i = 0; i < ticks; i++) {
      for (const id of ids) this.tick(id)
      this.stabilize()
    }
  }

  // Network

  /** Allows messages only within each group. A server that is in no group is isolated. */
  partition(...groups: readonly (readonly NodeId[])[]): void {
    this.#partitions = groups
  }

  heal(): void {
    this.#partitions = []
  }

  /** Drops matching messages sent from now on. Returns a function that stops dropping. */
  drop(filter: Filter): () => void {
    this.#drops.add(filter)
    return () => void this.#drops.delete(filter)
  }

  /**
   * Holds matching messages sent from now on. `release` ends the hold and puts the selected messages in
   * flight.
   */
  hold(filter: Filter) {
    const messages: PeerMessage[] = []
    this.#holds.set(filter, messages)
    const release = (select: Filter = matchAll) => {
      this.#holds.delete(filter)
      this.inFlight.push(...messages.filter((m) => select(m)))
    }
    return { messages, release }
  }

  send(message: PeerMessage): void {
    this.sent.push(message)
    if (!this.#isConnected(message.from, message.to)) return this.lose(message)
    for (const filter of this.#drops) if (filter(message)) return this.lose(message)
    const [, queue = this.inFlight] = [...this.#holds].find(([filter]) => filter(message)) ?? []
    queue.push(message)
  }

  /** Removes and returns the matching messages in flight. */
  take(filter: Filter): readonly PeerMessage[] {
    const taken: PeerMessage[] = []
    for (const message of this.inFlight.splice(0)) {
      if (filter(message)) taken.push(message)
      else this.inFlight.push(message)
    }
    return taken
  }

  /** Delivers the matching messages in flight and returns their number. */
  deliver(filter: Filter = matchAll): number {
    const messages = this.take(filter)
    for (const message of messages) this.deliverMessage(message)
    return messages.length
  }

  /** Delivers a message unless its recipient is down or partitioned from the sender. */
  deliverMessage(message: PeerMessage): void {
    if (!this.server(message.to).isUp || !this.#isConnected(message.from, message.to))
      return this.lose(message)
    this.#reportSnapshot(message, 'finish')
    this.step(message)
  }

  /** Handles a message that will never be delivered. */
  lose(message: PeerMessage): void {
    this.#reportSnapshot(message, 'failure')
  }

  /** Steps a message into its recipient, bypassing the network. */
  step(message: Message): void {
    this.server(message.to).step(message)
  }

  #reportSnapshot({ type, from, to }: PeerMessage, status: 'finish' | 'failure'): void {
    if (type === 'MsgSnap' && this.#reportSnapshots && this.server(from).isUp)
      this.server(from).call((node) => node.reportSnapshot(to, status))
  }

  #isConnected(a: NodeId, b: NodeId): boolean {
    return (
      this.#partitions.length === 0 ||
      this.#partitions.some((group) => group.includes(a) && group.includes(b))
    )
  }

  #runningIds(): NodeId[] {
    return this.servers.filter(({ isUp }) => isUp).map(({ id }) => id)
  }
}
