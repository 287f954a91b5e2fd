/** The public, promise-based API of a Raft node. */

import { assertInteger, isBytes } from '../core/validate.ts'
import { unexpectedArgumentError } from '../core/errors.ts'
import type { Status } from '../core/status.ts'
import type { ConfState, LogIndex, NodeId, Term } from '../core/types.ts'
import type { Outcome } from './applier.ts'
import type { Call, CallOptions } from './call.ts'
import { Changes } from './changes.ts'
import { Engine } from './engine.ts'
import { type RequestId, sealClose, sealCommand, sealOpen, type SessionId } from './envelope.ts'
import { OutcomeUnknownError } from './errors.ts'
import { type EventStream, eventStream, type NodeEvent, type NodeEvents } from './events.ts'
import type { MembershipChange } from './membership.ts'
import { type RaftNodeOptions, resolveNodeOptions } from './options.ts'
import { answerQuestion } from './answers.ts'
import { type Done, Proposal } from './proposal.ts'
import { Requests } from './requests.ts'

/** The result of a command and the position of its log entry. */
export interface Applied<Result> {
  readonly result: Result
  readonly index: LogIndex
  readonly term: Term
}

/** The consistency level of a read. */
export type Consistency =
  /** Reflects every write that completed before the read started, on any node (thesis §6.4). */
  | 'linearizable'
  /** Uses the leader's lease instead of a quorum round trip. Same as `linearizable` unless `leases` is enabled. */
  | 'lease'
  /** Reads this node's state immediately. The result may be stale. */
  | 'local'

/** Options of {@link RaftNode.propose}. */
export interface ProposeOptions extends CallOptions {
  /** Deduplicates retries: the command is applied at most once per request id. */
  readonly requestId?: RequestId | undefined
}

/** Options of {@link RaftNode.read}. */
export interface ReadOptions extends CallOptions {
  /** @defaultValue 'linearizable' */
  readonly consistency?: Consistency | undefined
}

/** Options of {@link RaftNode.changeMembership}. */
export interface ChangeOptions extends CallOptions {
  /** Refuses the change with `membership-changed` unless `status().confIndex` still has this value. */
  readonly expectedConfIndex?: LogIndex | null | undefined
}

/** Options of {@link RaftNode.stop}. */
export interface StopOptions {
  /**
   * Whether a leader transfers leadership first, so that the cluster does not wait for an election timeout.
   * @defaultValue true
   */
  readonly transfer?: boolean | undefined
  /**
   * Timeout in milliseconds, applied first to the transfer and then to pending requests. 0 skips both.
   * @defaultValue 1,000
   */
  readonly timeoutMs?: number | undefined
  /**
   * Timeout in milliseconds for storage writes in flight. May be `Infinity`.
   * @defaultValue 10,000
   */
  readonly writeTimeoutMs?: number | undefined
}

/** Options of {@link RaftNode.events}. */
export interface EventOptions {
  /**
   * Number of events buffered for a slow reader. On overflow the oldest are dropped, leaving a gap in `sequence`.
   * @defaultValue 1,024
   */
  readonly buffer?: number | undefined
  readonly signal?: AbortSignal | undefined
}

/**
 * A member of a Raft cluster. It drives a `RawNode` with timers, storage and a transport, and applies committed
 * commands to a {@link StateMachine}.
 *
 * @example
 * ```ts
 * const node = await RaftNode.start({ id: 1, stateMachine, storage, transport, bootstrap: { voters: [1, 2, 3] } })
 * const { result } = await node.propose({ key: 'greeting', value: 'hello' })
 * const value = await node.read('greeting')
 * await node.stop()
 * ```
 */
export class RaftNode<Command, Result, Query = never, QueryResult = never> {
  readonly #engine: Engine<Command, Result, Query, QueryResult>
  readonly #requests: Requests<Command, Result, Query, QueryResult>
  readonly #changes: Changes<Command, Result, Query, QueryResult>

  private constructor(engine: Engine<Command, Result, Query, QueryResult>) {
    this.#engine = engine
    this.#requests = new Requests(engine)
    this.#changes = new Changes(engine, this.#requests)
    engine.handleRequest = (peer, question) => answerQuestion(peer, question, engine, this.#changes)
  }

  /**
   * Starts a node, restoring any state in its storage. Does not wait for a leader.
   * @throws OptionsError if an option is unknown, out of range or contradicts another
   * @throws StorageError if the storage fails or its contents are inconsistent
   * @throws StateMachineError if the state machine cannot be restored
   */
  static async start<Command, Result, Query = never, QueryResult = never>(
    options: RaftNodeOptions<Command, Result, Query, QueryResult>,
  ): Promise<RaftNode<Command, Result, Query, QueryResult>> {
    return new RaftNode(await Engine.start(resolveNodeOptions(options)))
  }

  /** The id of this node. */
  get id(): NodeId {
    return this.#engine.options.id
  }

  /** The leader known to this node, or `null`. */
  get leader(): NodeId | null {
    return this.#engine.leader
  }

  /** Resolves after {@link RaftNode.stop}. Rejects if a fatal error stops the node. */
  get stopped(): Promise<void> {
    return this.#engine.stopped
  }

  /**
   * Replicates a command and resolves with its result once the leader has applied it. A follower forwards the command.
   * @throws RefusedError if the command was not applied and is safe to retry
   * @throws OutcomeUnknownError if the command may have been applied or may be applied later
   * @throws UsageError if the command is `undefined` or larger than `maxCommandBytes`
   * @throws OptionsError if `requestId` is invalid
   */
  async propose(command: Command, options: ProposeOptions = {}): Promise<Applied<Result>> {
    const { codecs, maxCommandBytes } = this.#engine.options
    // What no state machine expects would be in the log for good, and stop each node that applies it.
    const bytes = command === undefined ? null : codecs.command.encode(command)
    if (!isBytes(bytes) || bytes.length > maxCommandBytes)
      throw unexpectedArgumentError(
        'command',
        `at most ${maxCommandBytes} bytes`,
        'Raise `maxCommandBytes`',
        bytes?.length,
      )
    const requestId = options.requestId ?? null
    const { outcome, index, term } = await this.#propose(sealCommand(bytes, requestId), options)
    if (outcome.type === 'result') return { result: outcome.result, index, term }
    const what = `Session ${requestId?.session} has expired or no longer caches the result of request ${requestId?.sequence}`
    throw new OutcomeUnknownError(what, undefined, 'session-expired')
  }

  /** Opens a client session and returns its id, for use in a {@link RequestId} (thesis §6.3). */
  async openSession(options: CallOptions = {}): Promise<SessionId> {
    return (await this.#propose(sealOpen(), options)).index
  }

  /** Closes a session and discards its cached results. Above 10,000 sessions, the least recently used one is evicted. */
  async closeSession(session: SessionId, options: CallOptions = {}): Promise<void> {
    await this.#propose(sealClose(session), options)
  }

  /**
   * Runs a query on the local state machine once it satisfies the consistency level.
   * @throws RefusedError if the read times out or is aborted, or the node stops
   */
  async read(
    query: Query,
    { consistency = 'linearizable', ...options }: ReadOptions = {},
  ): Promise<QueryResult> {
    this.#engine.enter()
    const call = this.#engine.calls.begin(options)
    if (consistency !== 'local') await this.#seeing(consistency, call)
    return this.#engine.applier.query(query)
  }

  /** Waits until this node has applied every write that completed before the call. Returns the read index. */
  async barrier(options: CallOptions = {}): Promise<LogIndex> {
    return this.#seeing('linearizable', this.#engine.calls.begin(options))
  }

  /** Waits until this node has applied all entries up to `index`. */
  async waitForApplied(index: LogIndex, options: CallOptions = {}): Promise<void> {
    this.#engine.enter()
    await this.#requests.applied(index, this.#engine.calls.begin(options))
  }

  /** Waits until this node knows a leader, and returns the leader's id. */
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
   * Changes the membership and waits for all steps, such as a new voter catching up as a learner. Keep a removed node
   * running until it is absent from `status().confState` on all remaining members: until then they may need its vote.
   * @returns the new configuration
   * @throws RefusedError if nothing changed
   * @throws IncompleteChangeError if only some steps completed
   * @throws OutcomeUnknownError if the change may or may not take effect
   */
  async changeMembership(
    change: MembershipChange,
    { expectedConfIndex = null, ...options }: ChangeOptions = {},
  ): Promise<ConfState> {
    return this.#changes.change(change, expectedConfIndex, this.#engine.calls.begin(options))
  }

  /** Transfers leadership to `target`, by default the most up-to-date voter, and returns the new leader (thesis §3.10). */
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
   * Takes a snapshot, unless the latest one is current.
   * @param options - if omitted, there is no timeout. A timeout or abort does not cancel the snapshot.
   * @returns the snapshot's position, or `null` if nothing is applied, a snapshot is in progress, or the leader sent a newer one
   */
  async snapshot(options?: CallOptions): Promise<{ readonly index: LogIndex; readonly term: Term } | null> {
    this.#engine.enter()
    const call = options && this.#engine.calls.begin(options)
    const taking = this.#engine.taker.take()
    const taken = await (call?.after(taking, 'A snapshot was started') ?? taking)
    return taken && { index: taken.index, term: taken.term }
  }

  /** Returns the node's status. `confIndex` is the index of the last requested membership change. */
  status(): Status {
    return this.#engine.status()
  }

  /** Returns the member addresses recorded by `bootstrap` and by membership changes. */
  addresses(): ReadonlyMap<NodeId, string> {
    return new Map(this.#engine.addresses)
  }

  /** Adds a listener. Exceptions thrown by listeners are logged and do not affect the node. */
  on<Type extends keyof NodeEvents>(
    type: Type,
    listener: (event: Extract<NodeEvent, { readonly type: Type }>) => void,
  ): this {
    this.#engine.announcer.listen('on', type, listener)
    return this
  }

  /** Adds a one-time listener. */
  once<Type extends keyof NodeEvents>(
    type: Type,
    listener: (event: Extract<NodeEvent, { readonly type: Type }>) => void,
  ): this {
    this.#engine.announcer.listen('once', type, listener)
    return this
  }

  /** Removes a listener. */
  off<Type extends keyof NodeEvents>(
    type: Type,
    listener: (event: Extract<NodeEvent, { readonly type: Type }>) => void,
  ): this {
    this.#engine.announcer.listen('off', type, listener)
    return this
  }

  /** Returns a stream of all future events, in order. */
  events({ buffer = 1024, signal }: EventOptions = {}): EventStream {
    return eventStream(this.#engine.announcer, buffer, this.#engine.stopped, signal)
  }

  /**
   * Stops the node and its transport. Refuses new requests, gives pending requests `timeoutMs` to complete, and waits
   * for storage writes in flight. The caller closes the storage afterwards.
   * @throws ShutdownTimeoutError if a write exceeds `writeTimeoutMs`. The node is stopped regardless.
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
