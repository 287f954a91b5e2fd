/**
 * The methods of locks that an application calls, on a member or in a client. They check their arguments, and
 * pass each call to the lock's {@link RequestOrder}, which obtains the lock from the cluster.
 */

import { argumentError, OptionsError, redacted } from '../../../base/errors.ts'
import { withoutFix } from '../../../common/api/errors.ts'
import { encodeRow, jsonCodec } from '../../../common/encoding/codecs.ts'
import { copyValue } from '../../../common/encoding/plain-data.ts'
import type { ClientContext } from '../../api/client.ts'
import { copyFence } from '../../api/fence.ts'
import { checkCallback, runCallback } from '../shared/callback.ts'
import { defaultLeaseMs } from '../shared/renewal.ts'
import {
  abortSignal,
  boolean,
  checkOptions,
  leaseTime,
  positiveInteger,
  type Rule,
} from '../shared/schemas.ts'
import { guardWrite, refuseOptions, secondArgumentFix } from '../shared/writes.ts'
import { AbortedRequests } from './aborted-requests.ts'
import { Candidacy, type Election } from './election.ts'
import { LockEvents } from './events.ts'
import type { HeldLock, Lock } from './lease.ts'
import { LongWaits } from './long-waits.ts'
import { observe } from './observe.ts'
import { RequestOrder } from './request-order.ts'
import type { LockMachine, LockMode, RequestPage, Variant } from './table.ts'

/** Options of a request for a lock. */
export interface LockOptions {
  /**
   * Shared requests hold the lock together, as readers may, but never together with an exclusive request. A
   * shared request does not overtake a waiting exclusive request, so readers cannot keep a writer waiting
   * forever.
   *
   * Each shared holder has its own fencing token. Have the resource check every token, but store only those
   * of exclusive holders. If it stored the token 12 of one reader, it would refuse a reader with the token 7,
   * although both hold the lock.
   * @defaultValue 'exclusive'
   */
  readonly mode?: LockMode | undefined
  /**
   * Makes the lock a semaphore: up to this many requests hold it together, each with its own token and lease.
   * If the limits differ, a request waits until the number of holders, including itself, is within its own
   * limit and that of every holder. Later requests wait behind it. Requests with a limit never hold the lock
   * together with shared requests, and `mode: 'shared'` cannot have a limit.
   * @defaultValue 1
   */
  readonly limit?: number | undefined
  /**
   * Gives up waiting, with the signal's reason. The signal has no effect once the lock is granted. A request
   * that is aborted or fails rejects at once. It leaves the queue when its process can reach the cluster, or
   * when its lease expires if that is sooner.
   */
  readonly signal?: AbortSignal | undefined
  /**
   * Yields `null` instead of waiting if the lock cannot be granted at once. Without a quorum, the request
   * fails like any command. If this process has just aborted a request for the same lock, the new request
   * first waits for one attempt to remove the aborted request from the queue. Without a quorum, the new
   * request can then take three times `timeoutMs` to fail, unless `signal` limits that. It yields `null` if
   * another request takes the lock during that wait. It may also yield `null` while an aborted request is
   * still queued, as just after an outage or after consecutive aborts.
   */
  readonly ifAvailable?: boolean | undefined
  /**
   * The time in milliseconds after which the lock passes on if its holder stops renewing the lease, from 100
   * ms to one day. A short time lets a pause cost a holder its lock. A long time lets a process that has died
   * block the lock for longer.
   * @defaultValue 10,000
   *
   * @remarks
   * Raise the time in these cases:
   * - The holder blocks its event loop. In a healthy cluster, a holder keeps its lock through a pause of up
   *   to 60% of this time. Raise the time for every lock and job of that process.
   * - The holder is a client on an overloaded host. If its member is cut off, the client must find another
   *   member before the lease ends.
   * - You have raised `electionTimeoutMs`. Nobody can renew a lease during an election of the Raft leader, so
   *   keep this time at several election timeouts, such as 30,000 for a timeout of 3,000.
   *
   * A waiting request has the same lease, so a process that dies can block the lock for this time even if it
   * was only waiting. If the cluster elects a new leader meanwhile, that can take twice as long.
   * {@link LocksClient.forceRelease} ends the wait.
   */
  readonly ttlMs?: number | undefined
}

/** Options with which a request waits for the lock. */
export type WaitingLockOptions = LockOptions & { readonly ifAvailable?: false | undefined }

/** A request for a lock, which is granted or waiting. */
export interface LockInfo {
  readonly name: string
  /** Identifies the request, while it waits and while it holds the lock. */
  readonly id: string
  readonly mode: LockMode
  /** The name of the member or client that made the request. */
  readonly member: string
  /** The fencing token, or `null` while the request is waiting. */
  readonly token: number | null
  /**
   * The milliseconds for which the request has held the lock, or has been waiting, by the cluster's wall
   * time.
   */
  readonly ageMs: number
  /** Present if the request has a `limit` above 1. */
  readonly limit?: number
  /** Present if the request belongs to an election with a `value`. */
  readonly value?: unknown
}

/**
 * The result of {@link LocksClient.query}. The requests for one lock are adjacent, and in the order of its
 * queue.
 */
export interface LockSnapshot {
  readonly held: LockInfo[]
  readonly pending: LockInfo[]
}

/**
 * Locks as `node.machines` exposes them. The requests for a lock are granted in the order in which they reach
 * the leader, and the requests of one process are granted in the order of its calls. Shared requests that may
 * hold the lock together have no order among themselves. A waiting request loses its place if its lease
 * expires. The later requests of that process may then queue again, to keep their order. Locks are not
 * reentrant.
 */
export interface LocksClient {
  /**
   * Waits for the lock, also through outages, and holds it until `callback` has settled. Returns the
   * callback's result. The lock can be lost while the callback runs, which aborts the callback's `signal`.
   * @throws LockLostError if the lock was lost while the callback ran, or if the callback has read its
   * `signal` and returns after a stop has aborted it. An error of the callback takes precedence. Also thrown
   * if commands take too long for `ttlMs`
   * @throws UsageError if `callback` is a generator, or has a second parameter such as `done`
   * @throws RefusedError if the node stops before the lock is granted
   * @throws CommandRejectedError (`too-many-waiters`) if the lock already has 10,000 requests
   *
   * @remarks
   * One warning is logged if the request waits a minute without a change of the holder. The candidates of an
   * election do not warn.
   *
   * A callback that has read the property `signal` may have given up when the signal was aborted. A callback
   * that never reads it succeeds, as long as its process holds the lock until it returns.
   */
  request<T>(name: string, callback: (lock: Lock) => T | PromiseLike<T>): Promise<T>
  /** Requests a lock with options. */
  request<T>(
    name: string,
    options: WaitingLockOptions,
    callback: (lock: Lock) => T | PromiseLike<T>,
  ): Promise<T>
  /**
   * With `ifAvailable`, returns `null` without calling `callback` if the lock is taken. This differs from the
   * Web Locks API, which calls the callback in that case too. Test the result with `=== null`, because a
   * callback that returns nothing gives `undefined`. If the callback can return `null`, use `acquire`.
   */
  request<T>(
    name: string,
    options: LockOptions,
    callback: (lock: Lock) => T | PromiseLike<T>,
  ): Promise<T | null>
  /**
   * Like `request`, for a lock that outlives a function. The lease is renewed until the lock is released,
   * with {@link HeldLock.release} or by `await using`.
   */
  acquire(name: string, options?: WaitingLockOptions): Promise<HeldLock>
  /** With `ifAvailable`, returns `null` if the lock is taken. */
  acquire(name: string, options: LockOptions): Promise<HeldLock | null>
  /**
   * Returns the holders and the waiting requests of all locks, or of the named lock. The method reads 1,000
   * requests at a time, so a larger result is not from a single moment. `quorate-raft lock list` shows the
   * same.
   */
  query(name?: string): Promise<LockSnapshot>
  /**
   * Takes a lock from its present holders, and returns their number. The waiting requests follow, with higher
   * tokens. A former holder may still be running until its signal is aborted, so only the token protects a
   * resource from a former holder.
   *
   * If nobody holds the lock, the first waiting request is removed and counted instead, because its process
   * may have died. If that process is alive, its request joins the end of the queue.
   *
   * With `token`, only the holder with that token loses the lock. Pass `token` if you may repeat the call, so
   * that a repetition cannot affect the next holder.
   * @throws OptionsError if `token` is present but `undefined`
   */
  forceRelease(name: string, options?: { readonly token?: number }): Promise<number>
  /**
   * Returns an election whose leader is the holder of the exclusive lock `name`. This process takes part once
   * it calls {@link Election.run}.
   *
   * @example
   * ```ts
   * import { locks } from 'quorate-raft/machines'
   * import { openNode } from 'quorate-raft/node'
   *
   * const node = await openNode({ name: 'a', directory: 'data/election', machines: { locks: locks() } })
   * const election = node.machines.locks.election('consumer', { signal: AbortSignal.timeout(5000) })
   * await election.run(({ token }) => console.log(`leading with token ${token}`))
   * await node.stop()
   * ```
   *
   * @throws UsageError if `name` is not a string
   * @throws OptionsError if an option is unknown or invalid
   */
  election<Value = unknown>(
    name: string,
    options?: {
      /**
       * The time in milliseconds after which another process replaces a leader that has died. See
       * {@link LockOptions.ttlMs}.
       * @defaultValue 10,000
       */
      readonly ttlMs?: number | undefined
      /**
       * Withdraws this process from the election, ends its leadership, and ends the streams of `observe`. The
       * callback can then take as long as it needs to finish. `stop()` and `close()` also end the election,
       * but by default give the callback only one second.
       */
      readonly signal?: AbortSignal | undefined
      /**
       * Published together with each leadership of this process, for `observe` and `query`. The value, such
       * as an address, is copied at the call. It must be plain data of at most 1,024 bytes as JSON.
       */
      readonly value?: Value | undefined
    },
  ): Election<Value>
}

type Callback = (lock: Lock) => unknown

export const lockMode: Rule = {
  expected: '"exclusive" or "shared"',
  accepts: (value) => value === 'exclusive' || value === 'shared',
}

const anyValue: Rule = { expected: 'any value', accepts: () => true }

/**
 * The limit of an election's `value`. It is low because every waiting candidate stores its value, even when
 * the cluster has reached its quota.
 */
const maxValueBytes = 1024

export function createLocksClient(machine: LockMachine, context: ClientContext): LocksClient {
  const events = new LockEvents(machine, context)
  const parts = { machine, events, aborted: new AbortedRequests(), context }
  /** By lock name, for the locks with a call that has yet to be granted. */
  const orders = new Map<string, RequestOrder>()
  const longWaits = new LongWaits(machine, context)

  function orderOf(name: string): RequestOrder {
    return orders.getOrInsertComputed(name, () => new RequestOrder(parts, name, () => orders.delete(name)))
  }

  /** Elections call this function directly, because their candidates are expected to wait for long. */
  async function acquireWithoutWarning(
    name: string,
    options: LockOptions = {},
    candidate?: Variant['candidate'],
  ): Promise<HeldLock | null> {
    checkName('request', name)
    checkLockOptions(options)
    const { mode = 'exclusive', limit = 1, ttlMs = defaultLeaseMs, ifAvailable = false, signal } = options
    // A limit of 1 is an ordinary exclusive request. An election has a `candidate`, and never a limit.
    const variant = limit > 1 ? { limit } : candidate && { candidate }
    return orderOf(name).acquire({ mode, ttlMs, wait: !ifAvailable, signal, ...variant })
  }

  function acquire(name: string, options?: LockOptions): Promise<HeldLock | null> {
    const outcome = acquireWithoutWarning(name, options)
    longWaits.add(name, outcome)
    return outcome
  }

  async function request(name: string, ...rest: [Callback] | [LockOptions, Callback]): Promise<unknown> {
    const [options, callback] = rest.length === 1 ? [{}, rest[0]] : rest
    checkCallback('request a lock', callback)
    // The callback receives a copy of the lock without `release`.
    return hold(await acquire(name, options), (lock) =>
      runCallback(callback, copyFence({ name, mode: lock.mode, token: lock.token }, lock), lock.signal),
    )
  }

  async function query(name?: string): Promise<LockSnapshot> {
    const now = (): number => context.time().timestamp
    return readLocks((after) => machine.list(name, after), now)
  }

  async function forceRelease(name: string, options: { readonly token?: number } = {}): Promise<number> {
    checkOptions(options, { token: positiveInteger })
    if (Object.hasOwn(options, 'token') && options.token === undefined) {
      const fix = 'Omit `token` only if any holder should lose the lock'
      throw new OptionsError('token', positiveInteger.expected, undefined, fix)
    }
    checkName('release', name)
    let count = 0
    for (const target of requestsToRelease(await query(name), options.token))
      if (await machine.forceRelease(name, target.id, target.token)) count++
    return count
  }

  function election(...args: Parameters<LocksClient['election']>): Election {
    refuseOptions(['election', 2, secondArgumentFix], args)
    const [name, options = {}] = args
    checkName('run an election on', name)
    checkOptions(options, { ttlMs: leaseTime, signal: abortSignal, value: anyValue })
    const { ttlMs, signal: ended } = options
    const candidate = toCandidate(options.value)
    const candidacy = new Candidacy(context, name, async (signal, lead) =>
      hold(await acquireWithoutWarning(name, { ttlMs, signal }, candidate), lead),
    )
    return {
      run: (...runArgs) => candidacy.run(ended, runArgs),
      isLeader: () => candidacy.isLeader(),
      observe: (observeOptions) => observe(machine, context, { name, signal: ended }, observeOptions),
    }
  }

  // One implementation serves the overloads, which only rule out `null`. `guardWrite` refuses options that
  // follow a method's parameters, whose number it is given.
  return {
    request: guardWrite(machine, ['request', 3, secondArgumentFix], request),
    acquire: guardWrite(machine, ['acquire', 2, secondArgumentFix], acquire),
    query,
    forceRelease: guardWrite(machine, ['forceRelease', 2, secondArgumentFix], forceRelease),
    election,
  } as LocksClient
}

/** Calls `callback` and then releases the lock. Returns `null` at once if there is no lock. */
async function hold(lock: HeldLock | null, callback: Callback): Promise<unknown> {
  if (lock === null) return null
  let result: unknown
  try {
    result = await callback(lock)
  } catch (error) {
    // The callback's error takes precedence over the loss of the lock.
    await lock.release().catch(() => {})
    throw error
  }
  await lock.release()
  return result
}

function checkLockOptions(options: LockOptions): void {
  checkOptions(options, {
    mode: lockMode,
    limit: positiveInteger,
    signal: abortSignal,
    ifAvailable: boolean,
    ttlMs: leaseTime,
  })
  if (options.mode === 'shared' && options.limit !== undefined)
    throw new OptionsError('limit', 'omitted for a shared request', options.limit, 'Remove `mode` or `limit`')
}

function checkName(operation: string, name: unknown): void {
  if (typeof name !== 'string')
    throw argumentError(`Cannot ${operation} a lock whose name is not a string`, '', name)
}

/**
 * Returns the `candidate` of an election's requests, with a copy of `value`.
 * @throws OptionsError unless the value is small and plain
 */
function toCandidate(value: unknown): NonNullable<Variant['candidate']> {
  if (value === undefined) return {}
  const expected = `plain data of at most ${maxValueBytes} bytes as JSON`
  try {
    const candidate = { value: copyValue(value) }
    // Throws if a table cannot store the value. Tables are stricter than commands, and refuse `NaN`, for
    // example.
    encodeRow({ candidate })
    if (isSmallValue(candidate.value)) return candidate
  } catch (error) {
    throw new OptionsError('value', expected, redacted, withoutFix(error))
  }
  throw new OptionsError('value', expected, redacted, 'Store the data in a map, and publish its key')
}

export function isSmallValue(value: unknown): boolean {
  return jsonCodec().encode(value).length <= maxValueBytes
}

/** Returns the requests that a forced release of one lock removes. */
export function requestsToRelease({ held, pending }: LockSnapshot, token: number | undefined): LockInfo[] {
  if (token !== undefined) return held.filter((holder) => holder.token === token)
  return held.length > 0 ? held : pending.slice(0, 1)
}

/** Reads all pages of the query `list`. The `quorate-raft` command also uses this function. */
export async function readLocks(
  list: (after?: string) => Promise<RequestPage>,
  now: () => number,
): Promise<LockSnapshot> {
  const snapshot: LockSnapshot = { held: [], pending: [] }
  for (let after: string | undefined; ;) {
    const page = await list(after)
    for (const { since, ...request } of page.requests) {
      const requests = request.token === null ? snapshot.pending : snapshot.held
      requests.push({ ...request, ageMs: Math.max(0, now() - since) })
    }
    if (page.next === null) return snapshot
    after = page.next
  }
}
