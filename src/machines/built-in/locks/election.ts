/**
 * Leader election among the processes of a service, which is unrelated to the election of Raft's leader. The
 * leader is the holder of an exclusive lock. client.ts creates the election, and supplies that lock.
 */

import { argumentError, describeCause } from '../../../base/errors.ts'
import { RefusedError } from '../../../common/api/errors.ts'
import { refuseGenerator } from '../../../common/api/generators.ts'
import { onAbort, sleep } from '../../../common/time/async.ts'
import type { ClientContext } from '../../api/client.ts'
import { LockLostError } from '../../api/errors.ts'
import { copyFence, type Fence } from '../../api/fence.ts'
import { checkCallback } from '../shared/callback.ts'
import { checkOnRead } from '../shared/renewal.ts'
import { refuseOptions } from '../shared/writes.ts'
import type { Lock } from './lease.ts'
import type { ObserveOptions } from './observe.ts'
import type { Leader } from './table.ts'

/**
 * The part of one process in an election, from {@link LocksClient.election}. The election makes one process
 * the leader for a name, and another takes over about `ttlMs` after that leader fails. A paused leader may
 * resume after its successor has started, so pass the fencing token with each write.
 *
 * @remarks
 * Failures have these effects:
 *
 * - **The leader is killed.** Another process takes over after about `ttlMs`. A restart under the same name
 *   does not shorten the wait.
 * - **The leader is cut off.** Its `signal` is aborted about a tenth of `ttlMs` before another process takes
 *   over. It takes part again once it reaches the cluster.
 * - **The leader is paused for longer than its lease.** Another process takes over. When the paused one
 *   resumes, `isLeader()` returns `false`, and `signal.aborted` is `true`.
 * - **A majority of the voters is down.** The leader keeps working until its lease ends, so it can outlast a
 *   short outage. After a longer one, the next leader starts up to twice `ttlMs` after the majority has
 *   returned.
 *
 * An election differs from `RaftNode.whileLeader`, whose task runs on the cluster's one Raft leader, and has
 * the `term` as its fencing token. That task moves whenever the Raft leader changes, and is replaced within a
 * second or two, but may be aborted only after its successor has started. An election has one leader for each
 * name, whose work continues through a change of the Raft leader.
 *
 * To test a failover in a test cluster, pass the leader's {@link Leader.member} to `cluster.network.isolate`,
 * and advance the clock by well over `ttlMs`. Do not take the name from `cluster.leader()`, which returns the
 * Raft leader.
 *
 * Any number of clients can take part, as in the example. The members need `locks` in their `machines`, but
 * need not run the election themselves.
 *
 * @example
 * ```ts
 * // leader-client.ts
 * import { setTimeout } from 'node:timers/promises'
 * import { connect } from 'quorate-raft/client'
 * import { locks } from 'quorate-raft/machines'
 *
 * const client = await connect({
 *   endpoints: ['127.0.0.1:7100', '127.0.0.1:7101', '127.0.0.1:7102'],
 *   machines: { locks: locks() },
 * })
 *
 * const shutdown = new AbortController()
 * for (const event of ['SIGINT', 'SIGTERM']) process.once(event, () => shutdown.abort())
 *
 * const election = client.machines.locks.election('consumer', { signal: shutdown.signal })
 * await election.run(async ({ token, signal }) => {
 *   while (!signal.aborted) {
 *     console.log(`working with token ${token}`) // Pass the token with each write.
 *     await setTimeout(1000, null, { signal })
 *   }
 * })
 *
 * await client.close()
 * ```
 */
export interface Election<Value = unknown> {
  /**
   * Takes part in the election, and calls `callback` each time this process becomes the leader. The callback
   * must stop its work when its `signal` is aborted. The call resolves once the election's `signal` is
   * aborted or `stop()` or `close()` is called, and the callback has finished.
   * @throws UsageError if `callback` is not a function, is a generator or has a second parameter, or if
   * `run` has been called before
   * @throws RefusedError if the member is removed or shut out, or if the client can never work again. After
   * a fatal error of the member, the reason is `stopped`, and the `cause` is that error
   * @throws CommandRejectedError (`too-many-waiters`) if the lock already has 10,000 requests
   *
   * @remarks
   * The callback gets a fencing `token`, which is higher for each later leader, and a `signal`, which is
   * aborted when the leadership ends. Reading `signal.aborted` checks the lease. If the callback returns, the
   * process remains the leader. If the callback throws, the error is logged, the leadership ends, and the
   * process takes part again after one second. Pass the callback's argument as the `fence` of its commands.
   * Omit the callback if you only need `isLeader`.
   *
   * Once the signal is aborted, the lock passes on as soon as the callback has finished. Without a majority,
   * releasing the lock takes up to `ttlMs` more. A process cannot lead again until its callback has finished.
   */
  run(callback?: (leadership: Fence) => unknown): Promise<void>
  /**
   * Returns whether this process is the leader. Each call compares the lease with the clock, whereas a stored
   * result is stale after a pause of the process.
   */
  isLeader(): boolean
  /**
   * Streams the present leader, and then each change, without taking part in the election. An item is `null`
   * while there is no leader, as between two leaders. A leader that has died remains until its lease expires.
   * A holder from `request` or `acquire` is not a leader.
   *
   * The stream waits through outages. If it falls behind the retained history, it continues with the present
   * leader. It ends when its own `signal` or that of the election is aborted, or the process is stopped.
   * @throws OptionsError if an option is unknown or invalid
   * @throws RefusedError, from the stream, like `watch`
   * @example
   * ```ts
   * import { locks } from 'quorate-raft/machines'
   * import { startTestCluster } from 'quorate-raft/testing'
   *
   * const cluster = await startTestCluster({ seed: 1, machines: { locks: locks() } })
   * const [first, second] = [await cluster.connect(), await cluster.connect()]
   * const running = first.machines.locks.election('consumer', { value: '10.0.0.1:8080' }).run()
   * await cluster.advance(1000)
   *
   * for await (const leader of second.machines.locks.election<string>('consumer').observe()) {
   *   console.log(leader === null ? 'no leader' : `${leader.member} at ${leader.value}`)
   *   break
   * }
   *
   * await cluster.stop()
   * await running
   * ```
   *
   * ```text
   * client-1 at 10.0.0.1:8080
   * ```
   */
  observe(options?: ObserveOptions): AsyncIterableIterator<Leader<Value> | null>
}

type Callback = NonNullable<Parameters<Election['run']>[0]>

/** Waits for the lock until `signal` is aborted, and holds the lock until `hold` has settled. */
type RequestLock = (signal: AbortSignal, hold: (lock: Lock) => Promise<void>) => Promise<unknown>

/** Without a delay, a callback that always throws would flood the cluster with requests. */
const retryDelayMs = 1000

/**
 * The part of one process in an election. Three signals end three nested lifetimes. A **stop** is the
 * shutdown of the member or client.
 *
 * ```text
 * Signal         Lifetime                           Aborted by
 * -------------  ---------------------------------  ------------------------------------------
 * `#ended`       the candidacy, which `run` awaits  the caller's signal, or a stop
 * `lock.signal`  one grant of the lock              the loss or release of the lock, or a stop
 * `#leadership`  the callback's work in that grant  either of the other two
 * ```
 */
export class Candidacy {
  readonly #context: ClientContext
  readonly #name: string
  readonly #requestLock: RequestLock
  readonly #ended = new AbortController()
  #hasRun = false
  /** The error that has ended the candidacy, such as the member's removal. `run` throws it. */
  #failure: Error | null = null
  /** The signal of the present or latest leadership of this process. */
  #leadership: AbortSignal | null = null
  #loggedLoss: LockLostError | null = null

  constructor(context: ClientContext, name: string, requestLock: RequestLock) {
    this.#context = context
    this.#name = name
    this.#requestLock = requestLock
  }

  get #subject(): string {
    return `the election ${JSON.stringify(this.#name)}`
  }

  isLeader(): boolean {
    return this.#leadership?.aborted === false
  }

  /** Implements `Election.run`, whose arguments are `args`. */
  async run(callerSignal: AbortSignal | undefined, args: Parameters<Election['run']>): Promise<void> {
    refuseOptions(['run', 1, 'Pass the options to election()'], args)
    const [callback = () => {}] = args
    checkCallback(`run ${this.#subject}`, callback)
    if (this.#hasRun)
      throw argumentError(`Cannot run ${this.#subject} twice`, 'Call `election` again', this.#name)
    this.#hasRun = true

    const subscriptions = [
      forwardAbort(callerSignal, this.#ended),
      this.#context.beforeStop(() => this.#ended.abort()),
      this.#context.onStop((error) => this.#endAtStop(error)),
    ]
    try {
      while (!this.#ended.signal.aborted) await this.#waitAndLead(callback)
    } finally {
      for (const unsubscribe of subscriptions) unsubscribe()
    }
    if (this.#failure !== null) throw this.#failure
  }

  #endAtStop(error: Error): void {
    if (!isOrdinaryStop(error) && !this.#ended.signal.aborted) this.#failure = error
    this.#ended.abort(error)
  }

  /** Waits for the lock, and leads until the leadership ends. */
  async #waitAndLead(callback: Callback): Promise<void> {
    const { signal } = this.#ended
    try {
      await this.#requestLock(signal, (lock) => this.#lead(lock, callback))
    } catch (error) {
      if (signal.aborted) return
      // The request itself waits through outages, so a retry would not help with any other error.
      if (!(error instanceof LockLostError)) throw error
      this.#logLoss(error)
    }
    await sleep(this.#context.clock, retryDelayMs, signal)
  }

  /** Calls `callback`, and resolves when the leadership has ended. The caller then releases the lock. */
  async #lead(lock: Lock, callback: Callback): Promise<void> {
    // A stop first waits for running jobs, and only then ends the election. A lock that is granted during
    // that wait passes on unused.
    if (this.#context.isStopping()) return

    // `requestLock` reports a loss only after the callback has finished, which a hung callback never does.
    lock.signal.addEventListener('abort', () => this.#logLoss(lock.signal.reason))
    const controller = new AbortController()
    const { signal } = controller
    const aborted = new Promise((resolve) => signal.addEventListener('abort', resolve))
    const unsubscribe = this.#beginLeadership(controller, lock)

    try {
      signal.throwIfAborted()
      refuseGenerator(await callback(copyFence({ token: lock.token, signal }, lock)))
      // The callback may have started work that continues until the signal is aborted.
      await aborted
    } catch (err) {
      if (isCausedByAbort(err, signal)) return
      this.#context.log('error', `the callback of ${this.#subject} has failed: ${describeCause(err)}`, {
        err,
      })
    } finally {
      unsubscribe()
    }
  }

  /**
   * Makes this process the leader until the lock or the candidacy ends, either of which aborts `controller`.
   * Returns a function that removes the listener for the candidacy.
   */
  #beginLeadership(controller: AbortController, lock: Lock): () => void {
    // The release aborts the lock's signal, so the leadership also ends if the callback throws.
    forwardAbort(lock.signal, controller)
    const unsubscribe = forwardAbort(this.#ended.signal, controller)
    // Reading `lock.signal.aborted` compares the lease with the clock.
    checkOnRead(controller.signal, () => lock.signal.aborted)
    this.#leadership = controller.signal
    return unsubscribe
  }

  /**
   * Logs the loss of the lock once, although both the lock's signal and `requestLock` report it. A release
   * and a stop also abort the lock's signal, but are not losses.
   */
  #logLoss(reason: unknown): void {
    const isStop = this.#ended.signal.aborted && this.#context.isStopping()
    if (!(reason instanceof LockLostError) || reason === this.#loggedLoss || isStop) return
    this.#loggedLoss = reason
    this.#context.log('warn', reason.message, { err: reason })
  }
}

/** A fatal error has the same `reason` as a call of `stop()`, and differs only in having a `cause`. */
function isOrdinaryStop(error: Error): boolean {
  return error instanceof RefusedError && error.reason === 'stopped' && error.cause === undefined
}

/** Some functions, such as `stream.pipeline`, throw an `AbortError` that lacks the signal's reason. */
function isCausedByAbort(error: unknown, signal: AbortSignal): boolean {
  const { name, cause } = Object(error) as Partial<Error>
  return signal.aborted && (error === signal.reason || cause === signal.reason || name === 'AbortError')
}

/** Aborts `target` with the reason of `source`. Returns a function that removes the listener. */
function forwardAbort(source: AbortSignal | undefined, target: AbortController): () => void {
  const abort = (): void => target.abort(source?.reason)
  if (source?.aborted === true) abort()
  return onAbort(source, abort)
}
