/**
 * One server of a test cluster: a RawNode, storage that survives crashes, and a state machine that records
 * commands.
 */

import {
  type ConfChangeEntry,
  type ConfState,
  type Entry,
  type HardState,
  type InvariantCheck,
  type LogIndex,
  type MemStorage,
  type Message,
  type NodeId,
  type PeerMessage,
  type RaftOptions,
  RawNode,
  type Ready,
  type Snapshot,
  type TraceEvent,
  type WriteBatch,
} from 'quorate-raft'
import type { Raft } from '../../src/core/raft/state.ts'
import { bytes, commands, text } from './entries.ts'

/** The RawNode options that a test may set. */
export type NodeOptions = Partial<Omit<RaftOptions, 'id' | 'storage' | 'trace'>>

/** Hooks through which a checker such as SafetyChecker observes the servers. */
export interface Observer {
  started(server: Server): void
  /** Runs before the node handles a message from a peer. */
  received(server: Server, message: PeerMessage): void
  traced(server: Server, event: TraceEvent): void
  /** Runs after each {@link Server.call}. */
  called(server: Server): void
  /** Runs when {@link Server.process} finds that a running server has no work in any queue. */
  idle(server: Server): void
  /** Runs before a batch is written. */
  writing(server: Server, batch: WriteBatch): void
  /** Runs after a batch that must be synced was written. */
  synced(server: Server): void
  sent(server: Server, message: PeerMessage): void
  applied(server: Server, entry: Entry): void
  restored(server: Server, snapshot: Snapshot): void
  readRequested(server: Server, context: Uint8Array, requireQuorum: boolean): void
  readConfirmed(server: Server, context: Uint8Array, index: LogIndex): void
}

/** The parts of the cluster that a server uses. */
interface Environment {
  readonly observer: Observer | undefined
  send(message: PeerMessage): void
  onConfChange(node: RawNode, entry: ConfChangeEntry): unknown
}

/** `appends` and `applies` are used only with `asyncStorageWrites`. */
const queueNames = ['ready', 'appends', 'applies'] as const
export type QueueName = (typeof queueNames)[number]

/**
 * The remaining steps of a Ready or storage request. A crash, tick or message can occur between any two
 * steps.
 */
type Job = (() => void)[]

/**
 * When to crash: before the next Ready (`idle`), after sending its `messages` (`before-write`), or after
 * persisting it.
 */
export type CrashPoint = 'idle' | 'before-write' | 'after-write'

/** Returns the commands in a snapshot. The bootstrap snapshot has no data. */
function snapshotCommands({ data }: Snapshot): string[] {
  return data.length === 0 ? [] : (JSON.parse(text(data)) as string[])
}

export class Server {
  readonly id: NodeId
  readonly storage: MemStorage
  readonly trace: TraceEvent[] = []
  /** The queues that {@link process} skips. */
  readonly stalled = new Set<QueueName>()
  /** Read results since the last start, as `context@index` or `context dropped`. */
  reads: string[] = []
  /** The state machine: all applied commands, in order. */
  applied: string[] = []
  appliedIndex: LogIndex = 0
  /** The options of the last start. */
  options: NodeOptions = {}
  /** The number of calls to {@link tick}, across restarts. */
  ticks = 0
  #appliedConfState: ConfState | null = null
  readonly #env: Environment
  readonly #queues: Record<QueueName, Job[]> = { ready: [], appends: [], applies: [] }
  #node: RawNode | null = null
  /** The internal state of the node, which the `invariants` option receives. */
  #raft: Raft | null = null
  #syncedHardState: HardState | null = null

  constructor(id: NodeId, storage: MemStorage, env: Environment) {
    this.id = id
    this.storage = storage
    this.#env = env
  }

  get isUp(): boolean {
    return this.#node !== null
  }

  get #isAsync(): boolean {
    return this.options.asyncStorageWrites ?? false
  }

  get node(): RawNode {
    if (this.#node === null) throw new Error(`server ${this.id} is down`)
    return this.#node
  }

  /** Overrides the election timeout, in ticks, until the node next randomizes it. */
  setElectionTimeout(ticks: number): void {
    this.#raft!.randomizedElectionTimeout = ticks
  }

  /**
   * Starts a node from storage. Keeps the state machine if `options.applied` is set, and otherwise restores
   * the snapshot.
   */
  start(options: NodeOptions): void {
    const { id, storage } = this
    const trace = (event: TraceEvent) => {
      this.trace.push(event)
      this.#env.observer?.traced(this, event)
    }
    const invariants: InvariantCheck = (state) => {
      this.#raft = state as Raft
      return options.invariants?.(state) ?? (() => {})
    }
    this.#node = new RawNode({ ...options, id, storage, trace, invariants })
    this.options = options
    this.#syncedHardState = storage.hardState()
    this.reads = []
    this.#env.observer?.started(this)

    const snapshot = storage.snapshot()
    if (options.applied !== undefined) this.appliedIndex = options.applied
    else if (snapshot === 'temporarily-unavailable') {
      this.applied = []
      this.appliedIndex = 0
      this.#appliedConfState = null
    } else this.#restore(snapshot)
  }

  /** Stops the node and discards all queued work. */
  crash(point: CrashPoint = 'idle'): void {
    if (point !== 'idle') {
      const ready = this.node.ready()
      this.#send(ready.messages)
      if (point === 'after-write') {
        for (const [persist] of this.#queues.appends) persist?.()
        this.#persist(ready)
      }
    }
    this.#node = null
    for (const name of queueNames) this.#queues[name] = []
  }

  /**
   * Simulates power loss after a crash by reverting to the last synced hard state. Entries are always synced.
   */
  discardUnsynced(): void {
    this.storage.append({ hardState: this.#syncedHardState, entries: [], snapshot: null, mustSync: true })
  }

  /** Calls the node, then notifies the observer. */
  call<T>(action: (node: RawNode) => T): T {
    const result = action(this.node)
    this.#env.observer?.called(this)
    return result
  }

  tick(): void {
    this.ticks++
    this.call((node) => node.tick())
  }

  step(message: Message): void {
    const isFromStorage = message.type === 'MsgStorageAppendResp' || message.type === 'MsgStorageApplyResp'
    if (!isFromStorage) this.#env.observer?.received(this, message)
    this.call((node) => node.step(message))
  }

  /** Completes one job from each queue that is not stalled. Returns false if there was none. */
  process(): boolean {
    let progressed = false
    for (const name of queueNames) if (!this.stalled.has(name) && this.processJob(name)) progressed = true
    if (!progressed && this.isUp && this.stalled.size === 0) this.#env.observer?.idle(this)
    return progressed
  }

  /** Completes the next job in a queue, even if the queue is stalled. Returns false if there was none. */
  processJob(name: QueueName): boolean {
    if (name === 'ready') this.#takeReady()
    const job = this.#queues[name].shift()
    for (const step of job ?? []) step()
    return job !== undefined
  }

  /** Runs a single step, trying the queues in rotation from `firstQueue`, including stalled ones. */
  processStep(firstQueue: number): void {
    for (let i = 0; i < queueNames.length; i++) {
      const name = queueNames[(firstQueue + i) % queueNames.length]!
      if (name === 'ready' && this.#takeReady()) return
      const [job] = this.#queues[name]
      if (job === undefined) continue
      job.shift()?.()
      if (job.length === 0) this.#queues[name].shift()
      return
    }
  }

  /** Processes a Ready that the test took itself. */
  handleReady(ready: Ready): void {
    for (const step of this.#readySteps(ready)) step()
  }

  /** Stores a snapshot of the state machine. */
  createSnapshot(): Snapshot {
    const confState = this.#appliedConfState ?? this.node.status().confState
    return this.storage.createSnapshot(this.appliedIndex, confState, bytes(JSON.stringify(this.applied)))
  }

  /** Returns whether a snapshot holds the commands of these entries. */
  isSnapshotOf(snapshot: Snapshot, entries: readonly Entry[]): boolean {
    return snapshotCommands(snapshot).join() === commands(entries).join()
  }

  #takeReady(): boolean {
    if (!this.isUp || this.#queues.ready.length > 0 || !this.node.hasReady()) return false
    this.#queues.ready.push(this.#readySteps(this.call((node) => node.ready())))
    return true
  }

  #readySteps(ready: Ready): Job {
    if (this.#isAsync) return [() => this.#dispatch(ready)]
    return [
      () => this.#send(ready.messages),
      () => this.#persist(ready),
      () => this.#send(ready.persistedMessages),
      () => {
        if (ready.snapshot !== null) this.#restore(ready.snapshot)
        this.#apply(ready.committedEntries)
        this.#recordReads(ready)
      },
      () => this.call((node) => node.advance(ready)),
    ]
  }

  /** Sends the messages of an asynchronous Ready and queues its storage requests. */
  #dispatch(ready: Ready): void {
    const { storageAppend: append, storageApply: apply } = ready
    this.#send(ready.messages)
    this.#recordReads(ready)
    if (append !== null)
      this.#queues.appends.push([
        () => {
          this.#persist(append)
          if (append.snapshot !== null) this.#restore(append.snapshot)
        },
        () => this.#respond(append.responses),
      ])
    if (apply !== null)
      this.#queues.applies.push([() => this.#apply(apply.entries), () => this.#respond(apply.responses)])
  }

  #persist(batch: WriteBatch): void {
    this.#env.observer?.writing(this, batch)
    this.storage.append(batch)
    if (!batch.mustSync) return
    this.#syncedHardState = this.storage.hardState()
    this.#env.observer?.synced(this)
  }

  #respond(responses: readonly Message[]): void {
    for (const response of responses) {
      if (response.to === this.id) this.call((node) => node.step(response))
      else this.#send([response as PeerMessage])
    }
  }

  #send(messages: readonly PeerMessage[]): void {
    for (const message of messages) {
      this.#env.observer?.sent(this, message)
      this.#env.send(message)
    }
  }

  #recordReads({ readStates, droppedReads }: Ready): void {
    for (const { context, index } of readStates) {
      this.#env.observer?.readConfirmed(this, context, index)
      this.reads.push(`${text(context)}@${index}`)
    }
    for (const context of droppedReads) this.reads.push(`${text(context)} dropped`)
  }

  #restore(snapshot: Snapshot): void {
    this.#env.observer?.restored(this, snapshot)
    this.applied = snapshotCommands(snapshot)
    this.appliedIndex = snapshot.index
    this.#appliedConfState = snapshot.confState
  }

  #apply(entries: readonly Entry[]): void {
    for (const entry of entries) {
      if (entry.type !== 'EntryNormal') this.call((node) => this.#env.onConfChange(node, entry))
      // The append queue may have installed a snapshot that covers this entry.
      if (this.#isAsync && entry.index <= this.appliedIndex) continue
      if (entry.index !== this.appliedIndex + 1)
        throw new Error(`server ${this.id} applied entry ${entry.index} after entry ${this.appliedIndex}`)
      this.#env.observer?.applied(this, entry)
      this.applied.push(...commands([entry]))
      this.appliedIndex = entry.index
      if (entry.type !== 'EntryNormal') this.#appliedConfState = this.node.status().confState
    }
  }
}
