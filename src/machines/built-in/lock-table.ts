/**
 * The replicated part of locks: a queue of requests for each name, whose first request holds the lock. Every request has a
 * lease, so that the requests of a member that has died leave the queue.
 */

import { CommandRejectedError } from '../../node/api/errors.ts'
import type { CommandContext } from '../definition.ts'

interface Request {
  readonly ttlMs: number
  /** The term of the last claim or renewal, or `null` once a later leader has restarted the lease. */
  term: number | null
  /** `null` until the request has been granted. */
  token: number | null
}

/** The state of {@link locks}. */
export interface LockTable {
  /** The requests for each name by id, in order of arrival. */
  readonly queues: Map<string, Map<string, Request>>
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
    const { queues } = context.state
    const queue = queues.get(name) ?? new Map<string, Request>()
    if (!queue.has(id) && queue.size > 0 && !wait) return null
    if (!queue.has(id) && queue.size >= maxRequestsPerLock)
      throw new CommandRejectedError('too-many-waiters', {
        message: `Cannot wait for the lock ${JSON.stringify(name)}, which already has ${queue.size} requests`,
      })
    const request = queue.get(id) ?? { ttlMs, term: context.term, token: null }
    queues.set(name, queue.set(id, request))
    startLease(context, name, id, request)
    // Only the requester's own command grants the lock, so the requester knows a time before which the lease began.
    if (firstOf(queue) === id) request.token ??= context.revision
    return request.token
  },

  renew(context, name, id, token) {
    const request = context.state.queues.get(name)?.get(id)
    if (request?.token !== token) return false
    startLease(context, name, id, request)
    return true
  },

  release({ state, emit, clearTimer }, name, id) {
    const queue = state.queues.get(name)
    if (queue?.has(id) !== true) return
    const wasFirst = firstOf(queue) === id
    queue.delete(id)
    clearTimer(timerKey(name, id))
    const next = firstOf(queue)
    if (next === undefined) state.queues.delete(name)
    else if (wasFirst) emit(next)
  },
}

/**
 * Ends a lease, unless it began under an earlier leader. Nobody could renew during the election, so it then starts again.
 * It does so only once: if leaders changed more often than once per lease, a dead member would keep its lock forever.
 */
export function expireLease(context: Context, key: string): void {
  const [name, id] = JSON.parse(key) as [string, string]
  const request = context.state.queues.get(name)?.get(id) as Request
  if (request.term === null || request.term === context.term) return lockCommands.release(context, name, id)
  startLease(context, name, id, request)
  request.term = null
}

function startLease({ term, setTimer }: Context, name: string, id: string, request: Request): void {
  request.term = term
  setTimer(timerKey(name, id), { afterMs: request.ttlMs })
}

function timerKey(name: string, id: string): string {
  return JSON.stringify([name, id])
}

function firstOf(queue: ReadonlyMap<string, Request>): string | undefined {
  return queue.keys().next().value
}
