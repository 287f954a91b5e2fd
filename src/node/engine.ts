/** A running node, from the inside: the core with its clock, its disk, its network and its state machine. */

import { describeCause, isRaftError, MessageError } from '../core/errors.ts'
import type { PeerMessage } from '../core/messages.ts'
import { RawNode } from '../core/raw-node.ts'
import type { Ready } from '../core/ready.ts'
import type { Status } from '../core/status.ts'
import type { Entry, LogIndex, NodeId, Snapshot } from '../core/types.ts'
import type { AsyncStorage } from '../storage/storage.ts'
import type { TransportHandler } from '../transport/transport.ts'
import { announceTrace } from './announce-trace.ts'
import { Admission } from './admission.ts'
import { Applier, type Outcome } from './applier.ts'
import { attempt } from './attempt.ts'
import { bootstrap } from './bootstrap.ts'
import { Calls } from './call.ts'
import { coreOptions } from './core-options.ts'
import { RefusedError, ShutdownTimeoutError } from './errors.ts'
import { Announcer } from './events.ts'
import { isDiskStuck } from './disk-watch.ts'
import { Members } from './members.ts'
import type { LogRecord, ResolvedNodeOptions } from './options.ts'
import type { Proposal } from './proposal.ts'
import { Outgoing } from './outgoing.ts'
import { ProposalQueue } from './proposal-queue.ts'
import { Proposals } from './proposals.ts'
import { Reads } from './reads.ts'
import { ReadyLoop } from './ready-loop.ts'
import { type Participants, RollCall } from './roll-call.ts'
import { Sessions } from './sessions.ts'
import { SnapshotTaker } from './snapshot-taker.ts'
import { type Addresses, asAsync, isWhole, type LastChange, Snapshots } from './snapshots.ts'
import { Signal } from './signal.ts'
import { within } from './within.ts'
import { Ticker } from './ticker.ts'

/** After so many ticks what nobody has taken is tried again, though nobody else leads. */
const retryTicks = 2

/** What a node is made of while it runs. */
export class Engine<Command, Result, Query, QueryResult> implements TransportHandler {
  readonly options: ResolvedNodeOptions<Command, Result, Query, QueryResult>
  readonly raw: RawNode
  readonly calls: Calls
  readonly proposals: Proposals<Outcome<Result>> = new Proposals()
  /** Up to where the log is, and those who wait, each for an index: only they are woken whose index is reached. */
  readonly applied: { index: LogIndex; readonly waiting: Map<() => void, LogIndex> } = {
    index: 0,
    waiting: new Map(),
  }
  /** Who leads, as far as this node knows. */
  leader: NodeId | null = null
  /** Somebody else leads, or nobody; or a moment has passed, so that who has given up waiting is not kept for long. */
  readonly leaderChange: Signal = new Signal()
  readonly reads: Reads = new Reads()
  readonly applier: Applier<Command, Result, Query, QueryResult>
  readonly announcer: Announcer
  readonly sessions: Sessions = new Sessions()
  readonly addresses: Addresses = new Map()
  readonly lastChange: LastChange = { index: 0 }
  readonly participants: Participants = new Set()
  readonly rollCall: RollCall
  readonly storage: AsyncStorage
  readonly snapshots: Snapshots
  /** Resolves when the node has stopped because it was asked to; rejects when something made it stop. */
  readonly stopped: Promise<void>
  /** What peers ask beside the protocol. Set by whoever can answer it. */
  handleRequest: (peer: NodeId, question: Uint8Array) => Promise<Uint8Array> = () =>
    Promise.reject(new Error('The node is still starting'))
  readonly #loop: ReadyLoop
  readonly #outgoing: Outgoing
  readonly #ticker: Ticker
  readonly #admission: Admission
  readonly #queue: ProposalQueue<Result>
  readonly #members: Members
  readonly taker: SnapshotTaker
  readonly #batch: (() => void)[] = []
  #ticks = 0
  #said = ''
  /** What is left to be ended after a failure. */
  #down: Promise<void> = Promise.resolve()
  #state: 'running' | 'draining' | 'stopped' = 'running'
  #end!: { resolve: () => void; reject: (error: Error) => void }

  private constructor(options: ResolvedNodeOptions<Command, Result, Query, QueryResult>) {
    this.options = options
    const { id, now } = options
    this.storage = asAsync(options.storage)
    this.calls = new Calls(now, options.timeoutMs)
    this.applier = new Applier(options, this)
    this.snapshots = new Snapshots(options, this)
    this.announcer = new Announcer(id, now, (error) => {
      this.log('error', `a listener threw: ${describeCause(error)}`, error)
    })
    this.#outgoing = new Outgoing(options.transport, this.announcer)
    this.stopped = new Promise((resolve, reject) => (this.#end = { resolve, reject }))
    // Whoever does not look at it has been told by an event and by every call.
    this.stopped.catch(() => {})
    this.raw = new RawNode({
      ...coreOptions(options),
      storage: this.storage,
      trace: (event) => {
        if (event.type === 'snapshotWithheld') this.taker.want()
        announceTrace(this.announcer, event)
      },
    })
    this.rollCall = new RollCall(this)
    this.#admission = new Admission(this)
    this.#queue = new ProposalQueue(this)
    this.#members = new Members(this)
    this.taker = new SnapshotTaker(this)
    this.#loop = new ReadyLoop(this)
    this.#ticker = new Ticker(
      now,
      options.tickMs,
      () => this.#tick(),
      // A leader must not miss a tick: its lease and its look at the quorum rest on them. Everybody else has been asleep, and first
      // looks at what has come in meanwhile before it takes the leader for dead.
      () => (this.leader === options.id ? 2 * options.electionTick : Math.ceil(options.electionTick / 2)),
    )
  }

  /** Brings a node up: what its storage holds, then its clock and its network. */
  static async start<C, R, Q, A>(options: ResolvedNodeOptions<C, R, Q, A>): Promise<Engine<C, R, Q, A>> {
    if (options.bootstrap !== null) await bootstrap(options)
    const engine = new Engine(options)
    const snapshot = engine.storage.snapshot()
    if (snapshot !== 'temporarily-unavailable' && snapshot.index > 0) {
      await engine.#install(snapshot)
      engine.#reach(snapshot.index)
    }
    engine.#members.tellAddresses()
    await options.transport.start(options.id, engine)
    engine.#ticker.start()
    engine.#admission.begin()
    engine.wake()
    return engine
  }

  get isRunning(): boolean {
    return this.#state === 'running'
  }

  status(): Status {
    return { ...this.raw.status(), confIndex: this.lastChange.index }
  }

  log(level: LogRecord['level'], message: string, error?: unknown): void {
    // What goes on and on is said once.
    if (message === this.#said) return
    this.#said = message
    const { id, logger } = this.options
    // Where it would be told that this fails there is nobody left to tell.
    attempt(() => logger({ level, message, node: id, ...(error === undefined ? {} : { error }) })).catch(
      () => {},
    )
  }

  wake(): void {
    this.#loop.wake()
  }

  /** Before anything of a caller is looked at: has the node an ear for it, and what time is it? */
  enter(): void {
    if (this.#state !== 'running') throw new RefusedError('stopped', `Node ${this.options.id} has stopped`)
    this.#ticker.catchUp()
  }

  /** Is called at the beginning of the next pass, once for all who ask until then. */
  beforeNextPass(act: () => void): void {
    this.#batch.push(act)
    this.wake()
  }

  /** Has an entry replicated and applied, wherever the leader is. */
  propose(proposal: Proposal<Outcome<Result>>): void {
    try {
      this.enter()
    } catch (error) {
      proposal.fail(error as RefusedError)
      return
    }
    this.#queue.add(proposal)
  }

  /**
   * Ends it. Nothing new is taken; who waits already is served for a while longer; what is being written is finished.
   * @param patience - milliseconds for those who wait
   * @param writePatience - milliseconds for what is being written
   */
  async stop(patience: number, writePatience: number): Promise<void> {
    if (this.#state !== 'running') return this.#ended(writePatience)
    this.#state = 'draining'
    const end = this.options.now() + patience
    while (this.#isDraining() && this.calls.size > 0 && this.options.now() < end)
      await new Promise((resolve) => setTimeout(resolve, this.options.tickMs))
    if (!this.#isDraining()) return this.#ended(writePatience)
    this.#ticker.stop()
    this.#finish(new RefusedError('stopped', `Node ${this.options.id} has stopped`))
    // The answers that this has brought about leave before the network ends.
    const isWritten = await within(writePatience, this.#endWrites())
    this.#outgoing.release()
    try {
      await this.options.transport.stop()
    } finally {
      // Whoever waits for its end need not know how the network has ended.
      this.#end.resolve()
    }
    if (!isWritten) throw new ShutdownTimeoutError(this.options.id, writePatience)
  }

  /** When somebody else has stopped it, or a failure. */
  async #ended(writePatience: number): Promise<void> {
    await this.stopped.catch(() => {})
    if (!(await within(writePatience, Promise.all([this.#down, this.#endWrites()]))))
      throw new ShutdownTimeoutError(this.options.id, writePatience)
  }

  /** It may have failed while it was waited for something. */
  #isDraining(): boolean {
    return this.#state === 'draining'
  }

  // What the network tells.

  receive(message: PeerMessage): void {
    if (this.#state === 'stopped') return
    if (!this.#admission.isOpen) return this.#admission.heard(message.from)
    if (this.#members.isStranger(message)) return
    try {
      this.#ticker.catchUp()
      this.announcer.note('messageReceived', { message })
      this.raw.step(message)
    } catch (error) {
      if (!(error instanceof MessageError)) return this.fail(error)
      if (error.code !== 'ERR_UNKNOWN_PEER') this.log('warn', error.message, error)
    }
    this.wake()
  }

  unreachable(peer: NodeId): void {
    if (this.#state !== 'stopped') this.raw.reportUnreachable(peer)
  }

  snapshotSent(peer: NodeId, outcome: 'finish' | 'failure'): void {
    if (this.#state === 'stopped') return
    this.raw.reportSnapshot(peer, outcome)
    this.wake()
  }

  // What the Ready loop has to have done.

  send(messages: readonly PeerMessage[]): void {
    this.#outgoing.send(messages)
  }

  prepare(): void {
    if (this.#batch.length > 0) {
      // Since they were asked the process may have stood still, and the lease be over.
      this.#ticker.catchUp()
      for (const act of this.#batch.splice(0)) act()
    }
    if (!this.#queue.isEmpty && !this.#isHeldBack()) this.#queue.handOver()
  }

  /**
   * A leader that writes could not write more now anyway: what comes in meanwhile waits, and becomes one write and one message to each
   * follower. For no longer than a tick, or a disk that stands still would keep the followers from it, too.
   */
  #isHeldBack(): boolean {
    const since = this.#loop.writingSince
    const { id, now, tickMs } = this.options
    return since !== null && this.leader === id && now() - since < tickMs
  }

  apply(entries: readonly Entry[]): void {
    let bytes = 0
    for (const entry of entries) {
      const { index, term } = entry
      const isNormal = entry.type === 'EntryNormal'
      if (isNormal) bytes += entry.data?.length ?? 0
      this.proposals.applied(index, term, isNormal ? this.applier.apply(entry) : this.#members.apply(entry))
    }
    const last = entries[entries.length - 1] as Entry
    this.taker.applied(entries.length, bytes)
    this.#reach(last.index)
    this.announcer.note('applied', { index: last.index })
  }

  /** So much is applied. */
  #reach(applied: LogIndex): void {
    this.applied.index = applied
    for (const [tell, index] of this.applied.waiting) if (index <= applied) tell()
  }

  async #install(snapshot: Snapshot): Promise<void> {
    await this.snapshots.restore(snapshot)
    // One from before there was a store cannot be sent from it.
    if (this.options.snapshotStore !== null && isWhole(snapshot.data)) this.taker.want()
  }

  async restore(snapshot: Snapshot): Promise<void> {
    await this.#install(snapshot)
    this.#members.tellAddresses(snapshot.confState)
    this.proposals.replacedTo(snapshot.index, snapshot.term)
    this.#reach(snapshot.index)
    this.announcer.note('snapshotInstalled', { index: snapshot.index, term: snapshot.term })
  }

  readStates({ readStates, droppedReads }: Pick<Ready, 'readStates' | 'droppedReads'>): void {
    for (const { context, index } of readStates) this.reads.settle(context, index)
    for (const context of droppedReads) this.reads.settle(context, null)
  }

  softState({ leader }: Pick<NonNullable<Ready['softState']>, 'leader'>): void {
    if (leader === this.leader) return
    this.leader = leader
    this.leaderChange.give()
    this.reads.dropAll()
  }

  settled(): void {
    this.announcer.flush()
    this.taker.takeIfDue()
  }

  /** Something has happened after which nothing can be relied on. */
  fail(error: unknown): void {
    if (this.#state === 'stopped') return
    this.#state = 'stopped'
    const cause = isRaftError(error) ? error : new Error(describeCause(error), { cause: error })
    this.log('error', `node ${this.options.id} stopped: ${cause.message}`, error)
    this.#ticker.stop()
    this.#down = this.#shutDown()
    this.announcer.note('fatal', { error: cause })
    this.announcer.flush()
    this.#finish(
      new RefusedError('stopped', `Node ${this.options.id} has stopped: ${cause.message}`, null, cause),
    )
    this.#end.reject(cause)
  }

  /** Whatever else goes wrong on the way down is less than what was the reason for it. */
  async #shutDown(): Promise<void> {
    await Promise.allSettled([this.#endWrites(), this.options.transport.stop()])
  }

  async #endWrites(): Promise<void> {
    await Promise.all([this.#loop.stop(), this.taker.stop()])
  }

  #finish(why: RefusedError): void {
    this.#state = 'stopped'
    this.calls.stop(why)
    this.softState({ leader: null })
  }

  #tick(): void {
    try {
      const { options } = this
      const now = options.now()
      this.#outgoing.release()
      this.calls.expire()
      this.reads.askAgain(now, options.electionTimeoutMs, options.timeoutMs)
      if (++this.#ticks % retryTicks === 0) this.leaderChange.give()
      if (this.#ticks % options.heartbeatTick === 0) this.rollCall.write()
      if (this.#admission.isOpen) {
        // Its own clock goes on: a leader that nobody answers has to know when its lease is over (thesis §6.4.1).
        this.#outgoing.isSilent = isDiskStuck(this, now - (this.#loop.writingSince ?? now))
        this.raw.tick()
      }
      this.wake()
    } catch (error) {
      this.fail(error)
    }
  }
}
