/** Exclusive locks, shaped like the Web Locks API. */

import { UsageError } from '../../core/errors.ts'
import { defineMachine, type Machine } from '../definition.ts'
import { acquire, type HeldLock, type Lock } from './lease.ts'
import { createLockTable, expireLease, lockCommands, tokenOf } from './lock-table.ts'
import { checkOptions, leaseTime, text } from './schemas.ts'

/** Options of a request for a lock. */
export interface LockOptions {
  /** Gives up waiting, with the signal's reason. It has no effect once the lock is granted. */
  readonly signal?: AbortSignal | undefined
  /** Yields `null` instead of waiting if the lock is taken. Without a quorum, the request fails like any command. */
  readonly ifAvailable?: boolean | undefined
  /**
   * The time after which the lock passes on if its holder stops renewing it, from 100 ms to one day. Keep it at several
   * election timeouts, so that the holder outlasts a change of the leader.
   * @defaultValue 10,000
   */
  readonly ttlMs?: number | undefined
}

/** Options with which a request waits for the lock. */
export type WaitingLockOptions = LockOptions & { readonly ifAvailable?: false | undefined }

/** A lock that is held or requested. */
export interface LockInfo {
  readonly name: string
  /** The holder's token, or `null` while the lock is passing to the next request. */
  readonly token: number | null
  /** The number of other requests. */
  readonly waiting: number
}

/** Locks as `node.machines` exposes them. Requests are granted in the order of the log. Locks are not reentrant. */
export interface LocksClient {
  /**
   * Waits for the lock, also through outages, and holds it until `callback` has settled. Returns the callback's result.
   * @throws LockLostError if the lock was lost while the callback ran, unless the callback throws, or if commands take
   * too long for `ttlMs`
   * @throws RefusedError if the node stops before the lock is granted
   * @throws CommandRejectedError (`too-many-waiters`) if the lock already has 10,000 requests
   */
  request<T>(name: string, callback: (lock: Lock) => T | PromiseLike<T>): Promise<T>
  /** Requests a lock with options. */
  request<T>(
    name: string,
    options: WaitingLockOptions,
    callback: (lock: Lock) => T | PromiseLike<T>,
  ): Promise<T>
  /** With `ifAvailable`, the callback receives `null` if the lock is taken. */
  request<T>(
    name: string,
    options: LockOptions,
    callback: (lock: Lock | null) => T | PromiseLike<T>,
  ): Promise<T>
  /** Like `request`, for a lock that outlives a function. It is renewed until it is released. */
  acquire(name: string, options?: WaitingLockOptions): Promise<HeldLock>
  /** With `ifAvailable`, returns `null` if the lock is taken. */
  acquire(name: string, options: LockOptions): Promise<HeldLock | null>
  /** Returns the locks that are held or requested, in the order of their names. It reads 1,000 of them at a time. */
  query(): Promise<LockInfo[]>
}

const pageSize = 1000

/**
 * Returns a machine of exclusive locks, with fair waiting, automatic renewal and fencing tokens.
 *
 * @example
 * ```ts
 * import { locks } from 'quorate/machines'
 * import { openNode } from 'quorate/node'
 *
 * const node = await openNode({ name: 'app-0', directory: 'data/locks', machines: { locks: locks() } })
 * await node.machines.locks.request('import', ({ token }) => console.log(`importing with token ${token}`))
 * await node.stop()
 * ```
 * @experimental
 */
export function locks(): Machine<LocksClient> {
  return defineMachine({
    kind: 'locks',
    state: createLockTable,
    eventKey: (id: string) => id,
    commands: { ...lockCommands },
    queries: {
      list: ({ state }, after?: string): LockInfo[] =>
        Array.from(state.counts.entries({ after, limit: pageSize }), ([name, count]) => ({
          name,
          token: tokenOf(state, name),
          waiting: count - 1,
        })),
    },
    onTimer: expireLease,
    schemas: { claim: [text], release: [text] },
    client(table, context) {
      async function acquireLock(name: string, options: LockOptions = {}): Promise<HeldLock | null> {
        checkOptions(options, {
          signal: [
            'an AbortSignal',
            (value) => typeof (value as AbortSignal | null)?.throwIfAborted === 'function',
          ],
          ifAvailable: ['true or false', (value) => typeof value === 'boolean'],
          ttlMs: leaseTime,
        })
        const { ttlMs = 10_000, ifAvailable = false, signal } = options
        return acquire(table, context, name, { ttlMs, wait: !ifAvailable, priority: 'normal', signal })
      }

      async function request(name: string, ...rest: [Callback] | [LockOptions, Callback]): Promise<unknown> {
        const [options, callback] = rest.length === 1 ? [{}, rest[0]] : rest
        if (typeof callback !== 'function')
          throw new UsageError(
            'ERR_INVALID_ARGUMENT',
            'Cannot request a lock without a callback',
            '',
            callback,
          )
        const lock = await acquireLock(name, options)
        let result: unknown
        try {
          result = await callback(lock && { name, token: lock.token, signal: lock.signal })
        } catch (error) {
          await lock?.release().catch(() => {})
          throw error
        }
        await lock?.release()
        return result
      }

      async function query(): Promise<LockInfo[]> {
        const all: LockInfo[] = []
        for (;;) {
          const page = await table.list(all.at(-1)?.name)
          all.push(...page)
          if (page.length < pageSize) return all
        }
      }

      // One implementation serves the overloads, which only rule out `null`.
      return { request, acquire: acquireLock, query } as LocksClient
    },
  })
}

type Callback = (lock: Lock | null) => unknown
