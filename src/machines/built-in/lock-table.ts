/**
 * The replicated part of locks: a queue of requests for each name, whose first request holds the lock. Every request has a
 * lease, so that the requests of a member that has died leave the queue.
 */

import { CommandRejectedError } from '../../node/api/errors.ts'
import type { CommandContext } from '../definition.ts'
import { type Table, table } from '../table.ts'

interface Request {
  /** The revision of the first claim, which orders the queue. */
  readonly arrival: number
  readonly ttlMs: number
  /** The term of the last claim or renewal, or `null` once a later leader has restarted the lease. */
  term: number | null
  /** `null` until the request has been granted. */
  token: number | null
}

/** The state of {@link locks}. */
export interface LockTable {
  /** By `requestKey`, which is also the key of the lease's timer. */
  readonly requests: Table<Request>
  /** The ids of the requests, by `queueKey`. */
  readonly queues: Table<string>
  /** The number of requests, by lock name. A lock without requests has no row. */
  readonly counts: Table<number>
}

export function createLockTable(): LockTable {
  return { requests: table(), queues: table(), counts: table() }
}

/** An event is the id of a request that has become the first of its queue. */
type Context = CommandContext<LockTable, string>

export interface LockCommands {
  /** Adds a request or renews its lease. Returns its token if it is the first of its queue. It is safe to repeat. */
  readonly claim: (context: Context, name: string, id: string, ttlMs: number, wait: boolean) => number | null
  /** Renews the lease of a holder. Returns false if it has lost the lock. */
  readonly renew: (context: Context, name: string, id: string, token: number) => boolean
  /** Removes a request, if it still exists. */
  readonly release: (context: Context, name: string, id: string) => void
}

const maxRequestsPerLock = 10_000

export const lockCommands: LockCommands = {
  claim(context, name, id, ttlMs, wait) {
    const { state, term, revision } = context
    let request = state.requests.get(requestKey(name, id))
    if (request === undefined) {
      const count = state.counts.get(name) ?? 0
      if (count > 0 && !wait) return null
      if (count >= maxRequestsPerLock)
        throw new CommandRejectedError('too-many-waiters', {
          message: `Cannot wait for the lock ${JSON.stringify(name)}, which already has ${count} requests`,
        })
      request = { arrival: revision, ttlMs, term, token: null }
      state.requests.set(requestKey(name, id), request)
      state.queues.set(queueKey(name, request), id)
      state.counts.set(name, count + 1)
    }
    startLease(context, name, id, request)
    // Only the requester's own command grants the lock, so the requester knows a time before which the lease began.
    if (firstOf(state, name) === id) request.token ??= revision
    return request.token
  },

  renew(context, name, id, token) {
    const request = context.state.requests.get(requestKey(name, id))
    if (request?.token !== token) return false
    startLease(context, name, id, request)
    return true
  },

  release({ state, emit, clearTimer }, name, id) {
    const key = requestKey(name, id)
    const request = state.requests.get(key)
    if (request === undefined) return
    const wasFirst = firstOf(state, name) === id
    state.requests.delete(key)
    state.queues.delete(queueKey(name, request))
    clearTimer(key)
    const next = firstOf(state, name)
    if (next === undefined) return void state.counts.delete(name)
    state.counts.set(name, (state.counts.get(name) as number) - 1)
    if (wasFirst) emit(next)
  },
}

/**
 * Ends a lease. That of a waiter starts again if it began under an earlier leader, because nobody could renew during the
 * election. It does so only once: if leaders changed more often than once per lease, a dead member would wait forever. A
 * holder would gain nothing from more time, because it has given up the lock by its own clock.
 */
export function expireLease(context: Context, key: string): void {
  const [name, id] = JSON.parse(key) as [string, string]
  const request = context.state.requests.get(key) as Request
  if (request.token !== null || request.term === null || request.term === context.term)
    return lockCommands.release(context, name, id)
  startLease(context, name, id, request)
  request.term = null
}

function startLease({ term, setTimer }: Context, name: string, id: string, request: Request): void {
  request.term = term
  setTimer(requestKey(name, id), { afterMs: request.ttlMs })
}

function requestKey(name: string, id: string): string {
  return JSON.stringify([name, id])
}

/** The quotes keep a name from being the prefix of another, and the padding makes the order of the keys numeric. */
function queueKey(name: string, { arrival }: Request): string {
  return JSON.stringify(name) + String(arrival).padStart(16, '0')
}

function firstOf({ queues }: LockTable, name: string): string | undefined {
  const [first] = queues.entries({ prefix: JSON.stringify(name) })
  return first?.[1]
}

/** Returns the token of a lock's holder, or `null` if it has none. */
export function tokenOf(state: LockTable, name: string): number | null {
  const id = firstOf(state, name)
  return id === undefined ? null : (state.requests.get(requestKey(name, id)) as Request).token
}
