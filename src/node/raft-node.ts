/** The public, promise-based API of a Raft node. */

import { argumentError, assertValid, OptionsError, unexpectedArgumentError } from '../core/errors.ts'
import type { ConfState, EntryId, LogIndex, NodeId } from '../core/types.ts'
import { assertInteger, assertPositive, checkId, checkInteger, isBytes } from '../core/validate.ts'
import { Admin } from './admin.ts'
import type { Applied } from './applier.ts'
import { Driver, type NodeStatus } from './driver.ts'
import type { RequestId, SessionId } from './envelope.ts'
import type { EventStream, Listener, NodeEvents } from './events.ts'
import { addressesOf, type MembershipChange, validateChange } from './membership.ts'
import { assertKnownOptions, type RaftNodeOptions, resolveNodeOptions } from './options.ts'
import { serveRequest } from './rpc-server.ts'
import { abortCancellation, refusalError, type RequestContext } from './waiters.ts'

/** Limits how long a request waits. */
export interface CallOptions {
  /** Stops waiting when aborted. A proposal that was already submitted may still be applied. */
  readonly signal?: AbortSignal | undefined
  /**
   * Timeout in milliseconds. Must be greater than 0.
   * @defaultValue {@link RaftNodeOptions.timeoutMs}
   */
  readonly timeoutMs?: number | undefined
}

/** The consistency level of a read. */
export type Consistency =
  /** Reflects every write that completed before the read started, on any node (thesis §6.4). */
  | 'linearizable'
  /** Uses the leader's lease instead of a quorum round trip. Same as `linearizable` unless `leases` is enabled. */
  | 'lease'
  /** Reads this node's state without contacting the leader. It reflects this node's own completed writes, but may be stale. */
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
 * Every method rejects unknown options and invalid values with an {@link OptionsError} or a {@link UsageError}.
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
  readonly #driver: Driver
  readonly #admin: Admin

  private constructor(driver: Driver, admin: Admin) {
    this.#driver = driver
    this.#admin = admin
  }

  /**
   * Starts a node, restoring any state in its storage. Does not wait for peers or for a leader.
   * @throws OptionsError if an option is unknown, out of range or contradicts another, or the storage belongs to another node
   * @throws StorageError if the storage fails or its contents are inconsistent
   * @throws StateMachineError if the state machine cannot be restored
   * @throws WipedNodeError if the node has already stopped with this error on this storage
   */
  static async start<Command, Result, Query = never, QueryResult = never>(
    options: RaftNodeOptions<Command, Result, Query, QueryResult>,
  ): Promise<RaftNode<Command, Result, Query, QueryResult>> {
    const driver = await Driver.open(resolveNodeOptions(options))
    const admin = new Admin(driver)
    await driver.start((peer, request) => serveRequest(driver, admin, peer, request))
    return new RaftNode(driver, admin)
  }

  /** The id of this node. */
  get id(): NodeId {
    return this.#driver.options.id
  }

  /** The leader known to this node, or `null`. */
  get leader(): NodeId | null {
    return this.#driver.leader
  }

  /** Resolves after {@link RaftNode.stop}. Rejects if a fatal error stops the node. */
  get stopped(): Promise<void> {
    return this.#driver.stopped
  }

  /**
   * Replicates a command, and resolves with its result once this node has applied it. A follower forwards the command. If
   * the leader changes and the command did not commit, it is submitted again.
   * @throws RefusedError if the command was not applied and is safe to retry
   * @throws OutcomeUnknownError if the command may have been applied or may be applied later
   * @throws ResultCodecError if the command was applied, but the result codec cannot serialize its result
   * @throws UsageError if the command is `undefined`, cannot be encoded or is larger than `maxCommandBytes`
   */
  async propose(command: Command, options: ProposeOptions = noOptions): Promise<Applied<Result>> {
    const context = this.#begin(options, proposeOptions)
    const requestId = options.requestId === undefined ? null : checkRequestId(options.requestId)
    const operation = { type: 'command', requestId, command: this.#encode(command) } as const
    return (await this.#driver.propose(operation, context)) as Applied<Result>
  }

  /** Opens a client session and returns its id, for use in a {@link RequestId} (thesis §6.3). */
  async openSession(options: CallOptions = noOptions): Promise<SessionId> {
    return (await this.#driver.propose({ type: 'openSession' }, this.#begin(options))).index
  }

  /** Closes a session and discards its cached results. Above 10,000 sessions, the least recently used one is evicted. */
  async closeSession(session: SessionId, options: CallOptions = noOptions): Promise<void> {
    checkInteger('session', session, 1)
    await this.#driver.propose({ type: 'closeSession', session }, this.#begin(options))
  }

  /**
   * Runs a query on the local state machine once it satisfies the consistency level.
   * @throws RefusedError if the read times out or is aborted, or the node has stopped or was removed
   * @throws the exception of the state machine's `query` method
   */
  async read(query: Query, options: ReadOptions = noOptions): Promise<QueryResult> {
    const context = this.#begin(options, readOptions)
    const { consistency = 'linearizable' } = options
    if (!['linearizable', 'lease', 'local'].includes(consistency))
      throw new OptionsError('consistency', '"linearizable", "lease" or "local"', consistency)
    return (await this.#driver.query(
      consistency === 'local' ? 0 : consistency,
      context,
      query,
    )) as QueryResult
  }

  /** Waits until this node has applied every write that completed before the call. Returns the read index. */
  async barrier(options: CallOptions = noOptions): Promise<LogIndex> {
    return this.#driver.barrier('linearizable', this.#begin(options))
  }

  /** Waits until this node has applied all entries up to `index`. */
  async waitForApplied(index: LogIndex, options: CallOptions = noOptions): Promise<void> {
    checkInteger('index', index, 0)
    await this.#driver.barrier(index, this.#begin(options))
  }

  /** Waits until this node knows a leader, and returns the leader's id. */
  async waitForLeader(options: CallOptions = noOptions): Promise<NodeId> {
    return this.#admin.waitForLeader(this.#begin(options))
  }

  /**
   * Changes the membership and waits for all steps, such as a new voter catching up as a learner. Keep a removed node
   * running until it is absent from `status().confState` on all remaining members: until then they may need its vote.
   * The timeout covers all steps. A change that is already in effect, such as removing a non-member, succeeds.
   * @returns the new configuration
   * @throws RefusedError if nothing changed
   * @throws IncompleteChangeError if only some steps completed
   * @throws OutcomeUnknownError if the change may or may not take effect
   */
  async changeMembership(change: MembershipChange, options: ChangeOptions = noOptions): Promise<ConfState> {
    const context = this.#begin(options, [...callOptions, 'expectedConfIndex'])
    const { expectedConfIndex = null } = options
    if (expectedConfIndex !== null) assertInteger('expectedConfIndex', expectedConfIndex, 0)
    const advice = 'Pass { add }, { promote }, { remove } or { replace }'
    assertValid(validateChange(change), 'a membership change', advice, change)
    for (const [id, address] of addressesOf(change))
      this.#driver.options.transport.validateAddress?.(id, address)
    return this.#admin.changeMembership(change, expectedConfIndex, context)
  }

  /**
   * Transfers leadership to `target`, by default the first voter that confirms that it is ready (thesis §3.10).
   * @returns the new leader
   * @throws RefusedError if the transfer was not started, for example because the target is restoring a snapshot
   * @throws OutcomeUnknownError if the transfer was started but did not complete in time. It may still complete
   */
  async transferLeadership(target?: NodeId, options: CallOptions = noOptions): Promise<NodeId> {
    if (target !== undefined) checkId('target', target)
    return this.#admin.transferLeadership(target ?? null, this.#begin(options))
  }

  /**
   * Takes a snapshot, unless the latest one is current. By default there is no timeout. A timeout or abort does not cancel
   * the snapshot.
   * @returns the position of the latest snapshot, or `null` if nothing is applied
   * @throws the error of the state machine or the snapshot store. The node keeps running
   */
  async snapshot(options: CallOptions = noOptions): Promise<EntryId | null> {
    const snapshot = await this.#driver.snapshot(this.#begin(options, callOptions, Infinity))
    return snapshot && { index: snapshot.index, term: snapshot.term }
  }

  /** Returns the node's status. `confIndex` is the index of the last requested membership change. */
  status(): NodeStatus {
    return this.#driver.status()
  }

  /** Returns the member addresses recorded by `bootstrap` and by membership changes. */
  addresses(): ReadonlyMap<NodeId, string> {
    return new Map(this.#driver.membership.addresses)
  }

  /** Adds a listener. Exceptions thrown by listeners are logged and do not affect the node. */
  on<Type extends keyof NodeEvents>(type: Type, listener: Listener<Type>): this {
    this.#driver.events.listen('on', type, listener)
    return this
  }

  /** Adds a one-time listener. */
  once<Type extends keyof NodeEvents>(type: Type, listener: Listener<Type>): this {
    this.#driver.events.listen('once', type, listener)
    return this
  }

  /** Removes a listener. */
  off<Type extends keyof NodeEvents>(type: Type, listener: Listener<Type>): this {
    this.#driver.events.listen('off', type, listener)
    return this
  }

  /** Returns a stream of all future events, in order. */
  events(options: EventOptions = noOptions): EventStream {
    assertKnownOptions('options', options, ['buffer', 'signal'])
    const { buffer = 1024, signal } = options
    if (buffer !== Infinity) assertInteger('buffer', buffer, 1)
    return this.#driver.events.stream(buffer, this.stopped, checkSignal(signal))
  }

  /**
   * Stops the node and its transport. Refuses new requests, gives pending requests `timeoutMs` to complete, and waits
   * for storage writes in flight. The caller closes the storage afterwards.
   * @throws ShutdownTimeoutError if a write exceeds `writeTimeoutMs`. The node is stopped regardless.
   */
  async stop(options: StopOptions = noOptions): Promise<void> {
    assertKnownOptions('options', options, ['transfer', 'timeoutMs', 'writeTimeoutMs'])
    const { transfer = true, timeoutMs = 1000, writeTimeoutMs = 10_000 } = options
    if (typeof transfer !== 'boolean') throw new OptionsError('transfer', 'true or false', transfer)
    if (timeoutMs !== 0) assertPositive('timeoutMs', timeoutMs)
    assertPositive('writeTimeoutMs', writeTimeoutMs)
    const driver = this.#driver
    // If no voter can take over, the remaining ones hold an ordinary election.
    if (transfer && timeoutMs > 0 && driver.isServing && driver.leader === this.id)
      await this.#admin.transferAsLeader(null, driver.context(timeoutMs)).catch(() => {})
    await driver.stop(timeoutMs, writeTimeoutMs)
  }

  /** Validates the options of a call, and throws RefusedError if the call cannot be served. */
  #begin(
    options: CallOptions,
    names: readonly string[] = callOptions,
    defaultTimeoutMs = this.#driver.options.timeoutMs,
  ): RequestContext {
    assertKnownOptions('options', options, names)
    const { timeoutMs = defaultTimeoutMs } = options
    assertPositive('timeoutMs', timeoutMs)
    const signal = checkSignal(options.signal)
    if (signal?.aborted === true)
      throw refusalError('The request was not submitted', abortCancellation(signal))
    this.#driver.assertServing()
    return this.#driver.context(timeoutMs, signal)
  }

  #encode(command: Command): Uint8Array {
    const { codecs, maxCommandBytes } = this.#driver.options
    // A state machine that throws on a missing command would stop every node, again after each restart.
    if (command === undefined)
      throw unexpectedArgumentError('command', 'a value', 'Pass the command to apply', command)
    const bytes: unknown = codecs.command.encode(command)
    if (!isBytes(bytes))
      throw unexpectedArgumentError(
        'codecs.command.encode()',
        'a Uint8Array',
        'Check the command and the codec',
        bytes,
      )
    if (bytes.length <= maxCommandBytes) return bytes
    const problem = `The encoded command has ${bytes.length} bytes, and the limit is ${maxCommandBytes}`
    throw argumentError(problem, 'Split the command, or raise `maxCommandBytes`', bytes.length)
  }
}

const noOptions = {}
const callOptions = ['signal', 'timeoutMs']
const proposeOptions = ['signal', 'timeoutMs', 'requestId']
const readOptions = ['signal', 'timeoutMs', 'consistency']

function checkSignal(signal: AbortSignal | undefined): AbortSignal | null {
  if (signal === undefined) return null
  if (typeof (signal as Partial<AbortSignal> | null)?.addEventListener === 'function') return signal
  throw new OptionsError('signal', 'an AbortSignal', signal)
}

function checkRequestId(requestId: RequestId): RequestId {
  assertKnownOptions('requestId', requestId, ['session', 'sequence', 'acknowledged'])
  assertInteger('requestId.session', requestId.session, 1)
  assertInteger('requestId.acknowledged', requestId.acknowledged, 0)
  // An acknowledged request would never be applied.
  assertInteger('requestId.sequence', requestId.sequence, requestId.acknowledged + 1)
  return requestId
}
