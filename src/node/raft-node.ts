/** RaftNode: a node that runs by itself, with promises in front and the synchronous core inside. */

import { assertInteger } from '../core/check-option.ts'
import { wrongArgument } from '../core/errors.ts'
import type { Status } from '../core/status.ts'
import type { ConfState, LogIndex, NodeId, Term } from '../core/types.ts'
import { isBytes } from '../core/validity.ts'
import type { Outcome } from './applier.ts'
import type { Call, CallOptions } from './call.ts'
import { Changes } from './changes.ts'
import { Engine } from './engine.ts'
import { type SessionId, type RequestId, sealClose, sealCommand, sealOpen } from './envelope.ts'
import { OutcomeUnknownError } from './errors.ts'
import { type EventStream, eventStream, type NodeEvent, type NodeEvents } from './events.ts'
import type { MembershipChange } from './membership.ts'
import { type RaftNodeOptions, resolveNodeOptions } from './options.ts'
import { answerQuestion } from './answers.ts'
import { type Done, Proposal } from './proposal.ts'
import { Requests } from './requests.ts'

/** A command that is applied, and the state machine's answer. */
export interface Applied<Result> {
  readonly result: Result
  /** Where in the log the command stands. */
  readonly index: LogIndex
  readonly term: Term
}

/** How a read is answered. */
export type Consistency =
  /** Sees every write that was finished before the read began, whoever asks whom (thesis §6.4). */
  | 'linearizable'
  /** The same as long as clocks run equally fast, without a message: option `leases`, else it is `linearizable`. */
  | 'lease'
  /** Whatever this node has applied: it may be old. */
  | 'local'

/** How a command is proposed. */
export interface ProposeOptions extends CallOptions {
  /** Its place in a session: with it the command is applied once, however often it is proposed. */
  readonly mark?: RequestId | undefined
}

/** How a query is read. */
export interface ReadOptions extends CallOptions {
  /** @defaultValue 'linearizable' */
  readonly consistency?: Consistency | undefined
}

/** How the membership is changed. */
export interface ChangeOptions extends CallOptions {
  /** Only if the membership is still that of this index: `status().confIndex`. */
  readonly expectedConfIndex?: LogIndex | null | undefined
}

/** How a node is stopped. */
export interface StopOptions {
  /**
   * First hand leadership over, if this node has it, so that nobody has to wait for an election.
   * @defaultValue true
   */
  readonly transfer?: boolean | undefined
  /**
   * Milliseconds for that, and again for those who wait; 0 for neither.
   * @defaultValue 1,000
   */
  readonly timeoutMs?: number | undefined
  /**
   * Milliseconds for a write that is under way then. > 0; `Infinity` for as long as it takes.
   * @defaultValue 10,000
   */
  readonly writeTimeoutMs?: number | undefined
}

/** How events are read. */
export interface EventOptions {
  /**
   * Events that are kept for a reader that is slower than the node; beyond, the oldest are lost, which shows in `sequence`.
   * @defaultValue 1,024
   */
  readonly buffer?: number | undefined
  readonly signal?: AbortSignal | undefined
}

/** A node of a group. Make it with {@link RaftNode.start}. */
export class RaftNode<Command, Result, Query = never, Answer = never> {
  readonly #engine: Engine<Command, Result, Query, Answer>
  readonly #requests: Requests<Command, Result, Query, Answer>
  readonly #changes: Changes<Command, Result, Query, Answer>

  private constructor(engine: Engine<Command, Result, Query, Answer>) {
    this.#engine = engine
    this.#requests = new Requests(engine)
    this.#changes = new Changes(engine, this.#requests)
    engine.handleRequest = (peer, question) => answerQuestion(peer, question, engine, this.#changes)
  }

  /**
   * Starts a node: for the first time, or on what its storage holds.
   * @throws OptionsError if an option is unknown, out of range or contradicts another
   * @throws StorageError if the storage fails, or holds what does not fit together
   * @throws StateMachineError if the state machine cannot be restored
   */
  static async start<Command, Result, Query = never, Answer = never>(
    options: RaftNodeOptions<Command, Result, Query, Answer>,
  ): Promise<RaftNode<Command, Result, Query, Answer>> {
    return new RaftNode(await Engine.start(resolveNodeOptions(options)))
  }

  /** This node's identity. */
  get id(): NodeId {
    return this.#engine.options.id
  }

  /** Who leads, as far as this node knows; `null` if it does not. */
  get leader(): NodeId | null {
    return this.#engine.leader
  }

  /** Resolves when the node has stopped; rejects with the reason if it was not asked to. */
  get stopped(): Promise<void> {
    return this.#engine.stopped
  }

  /**
   * Has a command replicated and applied. Resolves with the answer of the state machine: of this node's if it leads, else of the
   * leader's.
   * @throws RefusedError if nothing has happened, so that it may be tried again
   * @throws OutcomeUnknownError if it may have been applied, or may be yet
   * @throws UsageError if it is `undefined`, or larger than `maxCommandBytes`; OptionsError if its mark cannot be
   */
  async propose(command: Command, options: ProposeOptions = {}): Promise<Applied<Result>> {
    const { codecs, maxCommandBytes } = this.#engine.options
    // What no state machine expects would be in the log for good, and stop each node that applies it.
    const bytes = command === undefined ? null : codecs.command.encode(command)
    if (!isBytes(bytes) || bytes.length > maxCommandBytes)
      throw wrongArgument(
        'command',
        `at most ${maxCommandBytes} bytes`,
        'Raise `maxCommandBytes`',
        bytes?.length,
      )
    const mark = options.mark ?? null
    const { outcome, index, term } = await this.#propose(sealCommand(bytes, mark), options)
    if (outcome.type === 'result') return { result: outcome.result, index, term }
    const what = `Session ${mark?.session} is not open, or has that answer`
    throw new OutcomeUnknownError(what, undefined, 'session-expired')
  }

  /** Opens a session, in which commands are applied once, however often they are proposed (thesis §6.3). */
  async openSession(options: CallOptions = {}): Promise<SessionId> {
    return (await this.#propose(sealOpen(), options)).index
  }

  /** Closes a session: its commands are not recognised any more. Those that are never closed are forgotten, the oldest first. */
  async closeSession(session: SessionId, options: CallOptions = {}): Promise<void> {
    await this.#propose(sealClose(session), options)
  }

  /**
   * Asks this node's state machine, once it is as far as the read has to see.
   * @throws RefusedError if no leader confirms in time
   */
  async read(query: Query, { consistency = 'linearizable', ...options }: ReadOptions = {}): Promise<Answer> {
    this.#engine.enter()
    const call = this.#engine.calls.begin(options)
    if (consistency !== 'local') await this.#seeing(consistency, call)
    return this.#engine.applier.query(query)
  }

  /** Resolves when this node's state machine has seen every write that was finished before the call; with the index of the last. */
  async barrier(options: CallOptions = {}): Promise<LogIndex> {
    return this.#seeing('linearizable', this.#engine.calls.begin(options))
  }

  /** Resolves when this node has applied everything up to `index`. */
  async waitForApplied(index: LogIndex, options: CallOptions = {}): Promise<void> {
    this.#engine.enter()
    await this.#requests.applied(index, this.#engine.calls.begin(options))
  }

  /** Resolves with who leads, as soon as somebody does. */
  async waitForLeader(options: CallOptions = {}): Promise<NodeId> {
    const call = this.#engine.calls.begin(options)
    for (;;) {
      this.#engine.enter()
      const { leader } = this.#engine
      if (leader !== null) return leader
      await call.before(this.#engine.leaderChange.next(), 'No leader has been elected')
    }
  }

  /**
   * Changes who belongs to the group. What takes several steps, such as a new voter that first catches up as a learner, is done when this
   * resolves, and this node knows of it if it stays. Those who have left can be stopped when all
   * who stay know: their `status().confState` goes without them.
   * @returns the membership then
   * @throws RefusedError if nothing has changed
   * @throws IncompleteChangeError if some of its steps are in force, and no more will be
   * @throws OutcomeUnknownError if it is not known which
   */
  async changeMembership(
    change: MembershipChange,
    { expectedConfIndex = null, ...options }: ChangeOptions = {},
  ): Promise<ConfState> {
    return this.#changes.change(change, expectedConfIndex, this.#engine.calls.begin(options))
  }

  /** Hands leadership to `target`, or to the voter that is furthest. @returns who leads then */
  async transferLeadership(target?: NodeId, options: CallOptions = {}): Promise<NodeId> {
    const call = this.#engine.calls.begin(options)
    const chosen = target ?? null
    if (chosen !== null) assertInteger('target', chosen, 1)
    return this.#requests.onLeader(
      call,
      () => ({ type: 'transfer', target: chosen, timeoutMs: call.share }),
      () => this.#changes.transferHere(chosen, call),
    )
  }

  /**
   * Makes a snapshot now, unless the last one is of the present state.
   * @param options - without them it is waited for as long as it takes. One that was begun is finished, whoever gives up waiting
   * @returns of which index; `null` if nothing is applied, one is being made already, or the leader sent a newer one meanwhile
   */
  async snapshot(options?: CallOptions): Promise<{ readonly index: LogIndex; readonly term: Term } | null> {
    this.#engine.enter()
    const call = options && this.#engine.calls.begin(options)
    const taking = this.#engine.taker.take()
    const taken = await (call?.after(taking, 'A snapshot was begun') ?? taking)
    return taken && { index: taken.index, term: taken.term }
  }

  /** The node at a glance. `confIndex` is that of the last change that was asked for, the same on every node. */
  status(): Status {
    return this.#engine.status()
  }

  /** Where members can be reached, as far as it came with changes of the membership. */
  addresses(): ReadonlyMap<NodeId, string> {
    return new Map(this.#engine.addresses)
  }

  /** Calls `listener` for each event of a type, between two pieces of work. What it throws is logged. */
  on<Type extends keyof NodeEvents>(
    type: Type,
    listener: (event: Extract<NodeEvent, { readonly type: Type }>) => void,
  ): this {
    this.#engine.announcer.listen('on', type, listener)
    return this
  }

  /** Calls `listener` for the next event of a type. */
  once<Type extends keyof NodeEvents>(
    type: Type,
    listener: (event: Extract<NodeEvent, { readonly type: Type }>) => void,
  ): this {
    this.#engine.announcer.listen('once', type, listener)
    return this
  }

  /** Takes a listener away. */
  off<Type extends keyof NodeEvents>(
    type: Type,
    listener: (event: Extract<NodeEvent, { readonly type: Type }>) => void,
  ): this {
    this.#engine.announcer.listen('off', type, listener)
    return this
  }

  /** Every event from now on, in order. */
  events({ buffer = 1024, signal }: EventOptions = {}): EventStream {
    return eventStream(this.#engine.announcer, buffer, this.#engine.stopped, signal)
  }

  /**
   * Stops the node. Nothing new is taken, and who waits already has a second; what waits then is refused, or its outcome is
   * unknown. What is being written is finished.
   * @throws ShutdownTimeoutError if that takes too long: the node has stopped all the same, and is heard no more
   */
  async stop({
    transfer = true,
    timeoutMs = 1000,
    writeTimeoutMs = 10_000,
  }: StopOptions = {}): Promise<void> {
    if (transfer && timeoutMs > 0 && this.#engine.isRunning && this.#engine.leader === this.id) {
      const call = this.#engine.calls.begin({ timeoutMs })
      // If nobody can take over, the others elect somebody all the same.
      await this.#changes.transferHere(null, call).catch(() => null)
    }
    await this.#engine.stop(timeoutMs, writeTimeoutMs)
  }

  async #seeing(consistency: Consistency, call: Call): Promise<LogIndex> {
    const index = await this.#requests.readIndex(call, consistency !== 'lease')
    await this.#requests.applied(index, call)
    return index
  }

  #propose(data: Uint8Array, options: CallOptions): Promise<Done<Outcome<Result>>> {
    const engine = this.#engine
    return new Promise((done, failed) => {
      engine.propose(new Proposal(data, engine.calls.begin(options), { done, failed, lost: null }))
    })
  }
}
