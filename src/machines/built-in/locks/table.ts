/**
 * The replicated part of locks: the tables, commands and queries of the machine that locks.ts defines.
 *
 * Each lock has a queue of requests. The files on locks use these terms:
 *
 * - A **request** is one entry in the queue. It is a **waiter** until it is granted, and then a **holder**.
 * - A **claim** is the command that adds a request, and that grants the request if its turn has come. A
 *   waiter repeats its claim until it is granted, and an event tells the waiter when to do so.
 * - A **lease** is the timer that removes a request unless the request is renewed, so that the requests of a
 *   dead process leave the queue. A waiter renews its lease with `claim`, and a holder with `renew`.
 * - A **token** is the revision of the claim that has granted the request.
 *
 * An exclusive request can be granted if it is the first in the queue, a shared request if no exclusive
 * request precedes it, and a request with a limit once it is **admitted**, which means that semaphore.ts has
 * counted it as one of the holders.
 */

import { CommandRejectedError } from '../../../common/api/errors.ts'
import type { MachineClient } from '../../api/client.ts'
import type { CommandContext, QueryContext } from '../../api/definition.ts'
import type { DeepReadonly } from '../../api/handler-types.ts'
import { type Table, table } from '../../data/table.ts'
import { admittedCount, changeCount, hasRoom, type Semaphore } from './semaphore.ts'

/**
 * Several `shared` requests may hold a lock together. An `exclusive` request holds the lock alone, unless it
 * has a `limit`.
 */
export type LockMode = 'exclusive' | 'shared'

/**
 * The fields that make an exclusive request part of a semaphore or of an election. A request has at most one
 * of them.
 */
export interface Variant {
  /** The maximum number of holders, which is at least 2. */
  readonly limit?: number
  /** Set if the request takes part in an election. Only such requests cause a {@link LeaderChange}. */
  readonly candidate?: { readonly value?: unknown }
}

/** Returns the field that is set, if any, so that commands and rows contain no `undefined` fields. */
export function variantOf({ limit, candidate }: Variant): Variant {
  if (limit !== undefined) return { limit }
  return candidate === undefined ? {} : { candidate }
}

/** What a claim and its stored request have in common. */
interface RequestBase extends Variant {
  readonly mode: LockMode
  readonly member: string
}

/** The leader of an election. */
export interface Leader<Value = unknown> {
  /** The name of the member or client. */
  readonly member: string
  /** The fencing token of this leadership. */
  readonly token: number
  /** The leader's option `value`, or `undefined` if the leader has none. */
  readonly value: Value | undefined
}

/** The event that the election `name` has a new leader, or none. */
export interface LeaderChange {
  readonly name: string
  readonly leader: Leader | null
}

/** The argument of the command `claim`. */
export interface Claim extends RequestBase {
  readonly ttlMs: number
  /** If false, a request that cannot be granted at once is not added to the queue. */
  readonly wait: boolean
}

/**
 * The `term` of a waiter whose lease has been restarted (see {@link shouldRestart}). Stored rows contain this
 * value.
 */
const restartedLease = null

interface Request extends RequestBase {
  /** The revision of the first claim, which orders the queue. */
  readonly arrival: number
  readonly ttlMs: number
  /**
   * The Raft term of the last claim or renewal, or {@link restartedLease} if a later Raft leader has
   * restarted the lease since then.
   */
  term: number | typeof restartedLease
  /** `null` until the request has been granted. */
  token: number | null
  /** The timestamp of the grant, or the timestamp of the first claim while the request is waiting. */
  since: number
}

/** The state of {@link locks}. */
export interface LockTable {
  /** The requests by `requestKey`, which is also the key of the lease's timer. */
  readonly requests: Table<Request>
  /** The ids of the requests, by `queueKey`. */
  readonly queues: Table<string>
  /**
   * The rows of `queues` whose requests are exclusive, so that a renewal need not read the shared requests
   * that precede the renewed request.
   */
  readonly exclusive: Table<string>
  /** The number of requests, by lock name. A lock without requests has no row. */
  readonly counts: Table<number>
  /** By lock name. A lock without admitted requests has no row. */
  readonly semaphores: Table<Semaphore>
}

export function createLockTable(): LockTable {
  return { requests: table(), queues: table(), exclusive: table(), counts: table(), semaphores: table() }
}

/** A string is the id of a request that can now be granted, or a {@link forcedEvent}. */
type LockEvent = string | LeaderChange

type Context = CommandContext<LockTable, LockEvent>

export function eventKey(event: LockEvent): string {
  return typeof event === 'string' ? event : leaderKey(event.name)
}

/** Returns the key of an election's events. The quotes set it apart from the ids of requests. */
export function leaderKey(name: string): string {
  return JSON.stringify(name)
}

/**
 * Returns the event of a forced release. The event starts with the request's id, so that one watcher receives
 * this event as well as the event of the request's turn.
 */
export function forcedEvent(id: string, token: number | null): string {
  return `${id} lost ${token}`
}

/** The commands, queries and events, as a process calls them. */
export type LockMachine = MachineClient<typeof lockCommands & typeof lockQueries, LockEvent>

export const maxRequestsPerLock = 10_000
/**
 * The most waiters that one release notifies, because a release must never be rejected as too slow or too
 * large. No waiter is left out: when a notified waiter claims the lock, that claim notifies one more.
 */
const notifiedPerRelease = 100
const notifiedPerClaim = 1
/** The number of digits of the largest safe integer. */
const arrivalDigits = 16

export const lockCommands = {
  /**
   * Adds a request or renews its lease. Returns the request's token if the request can be granted. The
   * command is safe to repeat.
   */
  claim(context: Context, name: string, id: string, claim: Claim): number | null {
    const { state, revision, timestamp } = context
    const request = state.requests.get(requestKey(name, id)) ?? enqueue(context, name, id, claim)
    if (request === null) return null
    startLease(context, name, id, request)
    if (request.limit !== undefined) admit(context, name, notifiedPerClaim, id)

    // A request is granted only by its own claim, never by the release of another request. The holder can
    // thus count its lease from the time at which it sent that claim.
    if (request.token === null && isGrantable(state, name, request)) {
      request.token = revision
      request.since = timestamp
      if (claim.mode === 'shared') notifyBehind(context, name, request, notifiedPerClaim)
      if (request.candidate !== undefined) context.emit({ name, leader: leaderOf(request) })
    }
    return request.token
  },

  /** Renews the lease of a holder. Returns false if the holder has lost the lock. */
  renew(context: Context, name: string, id: string, token: number): boolean {
    const request = context.state.requests.get(requestKey(name, id))
    if (request?.token !== token) return false
    startLease(context, name, id, request)
    return true
  },

  /** Removes a request, if it still exists. */
  release(context: Context, name: string, id: string): void {
    const { state, clearTimer } = context
    const key = requestKey(name, id)
    const request = state.requests.get(key)
    if (request === undefined) return
    const place = queueKey(name, request)
    state.requests.delete(key)
    state.queues.delete(place)
    state.exclusive.delete(place)
    clearTimer(key)
    leaveSemaphore(state, name, request)
    if (leaderOf(request) !== null) context.emit({ name, leader: null })

    const count = (state.counts.get(name) as number) - 1
    if (count === 0) return void state.counts.delete(name)
    state.counts.set(name, count)
    notifyBehind(context, name, request, notifiedPerRelease)
    admit(context, name, notifiedPerRelease)
  },

  /**
   * Removes a holder, or a waiter if `token` is `null`. Returns false if the request has ended or has another
   * token. A waiter that is alive receives the event, and queues again.
   */
  forceRelease(context: Context, name: string, id: string, token: number | null): boolean {
    if (context.state.requests.get(requestKey(name, id))?.token !== token) return false
    context.emit(forcedEvent(id, token))
    lockCommands.release(context, name, id)
    return true
  },
}

/**
 * Adds a request to the end of the queue. Returns `null` instead if it would have to wait and `wait` is
 * false.
 */
function enqueue(context: Context, name: string, id: string, claim: Claim): Request | null {
  const { state, term, revision: arrival, timestamp: since } = context
  const { mode, member, ttlMs, wait } = claim
  const request = { mode, member, arrival, ttlMs, term, token: null, since, ...variantOf(claim) }
  if (!wait && !isAvailable(state, name, request)) return null
  const count = state.counts.get(name) ?? 0
  if (count >= maxRequestsPerLock) throw tooManyWaitersError(name, count)

  state.requests.set(requestKey(name, id), request)
  state.queues.set(queueKey(name, request), id)
  if (mode === 'exclusive') state.exclusive.set(queueKey(name, request), id)
  state.counts.set(name, count + 1)
  return request
}

export function tooManyWaitersError(name: string, count: number): CommandRejectedError {
  return new CommandRejectedError('too-many-waiters', {
    message: `Cannot wait for the lock ${JSON.stringify(name)}, which already has ${count} requests`,
  })
}

/**
 * Notifies up to `maxCount` waiters behind `request` that can now be granted. Requests with a limit are left
 * to {@link admit}.
 */
function notifyBehind({ state, emit }: Context, name: string, request: Request, maxCount: number): void {
  const range = { prefix: queuePrefix(name), after: queueKey(name, request), limit: maxCount }
  for (const [, id] of state.queues.entries(range)) {
    const next = queuedRequest(state, name, id)
    if (next.token !== null || next.limit !== undefined || !isGrantable(state, name, next)) return
    emit(id)
  }
}

/**
 * Admits up to `maxCount` further requests with a limit, and notifies them.
 * @param claimingId - the request whose claim is running, which needs no event
 */
function admit({ state, emit }: Context, name: string, maxCount: number, claimingId?: string): void {
  const semaphore = semaphoreOf(state, name)
  const range = { prefix: queuePrefix(name), after: semaphore.last, limit: maxCount }
  for (const [place, id] of state.queues.entries(range)) {
    const { limit } = queuedRequest(state, name, id)
    if (limit === undefined || !hasRoom(semaphore, limit)) return
    semaphore.last = place
    changeCount(semaphore, limit, 1)
    state.semaphores.set(name, semaphore)
    if (id !== claimingId) emit(id)
  }
}

/** Frees the place of `request` in the semaphore, if the request was admitted. */
function leaveSemaphore(state: LockTable, name: string, request: Request): void {
  if (request.limit === undefined || !isGrantable(state, name, request)) return
  const semaphore = semaphoreOf(state, name)
  changeCount(semaphore, request.limit, -1)
  if (admittedCount(semaphore) === 0) state.semaphores.delete(name)
}

function semaphoreOf({ semaphores }: LockTable, name: string): Semaphore {
  return semaphores.get(name) ?? { last: '', counts: {} }
}

/** Handles the timer of a lease: removes the request, or restarts the lease (see {@link shouldRestart}). */
export function expireLease(context: Context, key: string): void {
  const [name, id] = JSON.parse(key) as [string, string]
  const request = context.state.requests.get(key) as Request
  if (!shouldRestart(request, context.term)) return lockCommands.release(context, name, id)

  startLease(context, name, id, request)
  request.term = restartedLease
}

/**
 * Returns whether an expired lease restarts instead of ending.
 *
 * A waiter's lease restarts if an earlier Raft leader began the lease, because nobody could renew during the
 * Raft election. The lease restarts only once between renewals. Otherwise, if the Raft leader changed more
 * often than once per lease, the request of a dead member would stay in the queue forever.
 *
 * A holder's lease never restarts, because the holder has already given up the lock by its own clock.
 */
function shouldRestart({ token, term }: Request, currentTerm: number): boolean {
  const isWaiting = token === null
  return isWaiting && term !== restartedLease && term !== currentTerm
}

/** Starts the lease of a request, or renews it. */
function startLease({ term, setTimer }: Context, name: string, id: string, request: Request): void {
  request.term = term
  setTimer(requestKey(name, id), { afterMs: request.ttlMs })
}

export function requestKey(name: string, id: string): string {
  return JSON.stringify([name, id])
}

/** Returns the start of a lock's keys in `queues`. The quotes keep a name from being a prefix of another. */
function queuePrefix(name: string): string {
  return JSON.stringify(name)
}

/** Returns the key of a request in `queues`. The padding makes the order of the keys numeric. */
function queueKey(name: string, { arrival }: Request): string {
  return queuePrefix(name) + String(arrival).padStart(arrivalDigits, '0')
}

/** Returns the request with an id from `queues`, which always exists. */
function queuedRequest(state: DeepReadonly<LockTable>, name: string, id: string): Request {
  return state.requests.get(requestKey(name, id)) as Request
}

/** Returns whether no conflicting request precedes `request` in the queue. */
function isGrantable(state: LockTable, name: string, request: Request): boolean {
  if (request.limit !== undefined) return queueKey(name, request) <= semaphoreOf(state, name).last
  const { queues, exclusive } = state
  const [first] = (request.mode === 'shared' ? exclusive : queues).keys({ prefix: queuePrefix(name) })
  return first === undefined || first >= queueKey(name, request)
}

/** Returns whether a request that is not in the queue yet would be granted at once. */
function isAvailable(state: LockTable, name: string, request: Request): boolean {
  if (request.limit === undefined) return isGrantable(state, name, request)
  const semaphore = semaphoreOf(state, name)
  const areAllAdmitted = admittedCount(semaphore) === (state.counts.get(name) ?? 0)
  return areAllAdmitted && hasRoom(semaphore, request.limit)
}

function leaderOf({ member, token, candidate }: Request): Leader | null {
  return token === null || candidate === undefined ? null : { member, token, value: candidate.value }
}

/** A request as the query `list` returns it. */
interface ListedRequest extends Omit<RequestBase, 'candidate'> {
  readonly value?: unknown
  readonly name: string
  readonly id: string
  readonly token: number | null
  readonly since: number
}

export interface RequestPage {
  readonly requests: readonly ListedRequest[]
  /** The argument `after` for the next page, or `null` if this page is the last. */
  readonly next: string | null
}

const pageSize = 1000

export const lockQueries = {
  /** Returns requests for one lock or for all, grouped by lock, and in the order of each queue. */
  list({ state }: QueryContext<LockTable>, onlyName?: string, after?: string): RequestPage {
    const prefix = onlyName === undefined ? '' : queuePrefix(onlyName)
    const rows = [...state.queues.entries({ prefix, after, limit: pageSize })]
    const requests = rows.map(([key, id]) => {
      const name = JSON.parse(key.slice(0, -arrivalDigits)) as string
      const { mode, member, token, since, limit, candidate } = queuedRequest(state, name, id)
      return { name, id, mode, member, token, since, ...(limit !== undefined && { limit }), ...candidate }
    })
    // Only a full page has a successor.
    return { requests, next: rows[pageSize - 1]?.[0] ?? null }
  },

  /** Returns the leader of an election, and the position after which to watch for changes. */
  leader(context: QueryContext<LockTable>, name: string): { leader: Leader | null; position: string } {
    // A candidate holds its lock alone, so the leader is the first in the queue.
    const [id] = context.state.queues.values({ prefix: queuePrefix(name) })
    const leader = id === undefined ? null : leaderOf(queuedRequest(context.state, name, id))
    return { leader, position: context.position }
  },
}
