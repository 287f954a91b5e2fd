/**
 * The replicated part of `register`, for the handlers in map.ts. shared-lease.ts is the process's part.
 *
 * - A **registration** ties a key to a process, which gives it an id. It is the **owner** of that key.
 * - A **lease** groups the registrations that one process makes with one `ttlMs`, so a renewal costs the same
 *   for any number of keys. It **expires** after `ttlMs` of leader time without a renewal, and is
 *   **revoked** when its process stops.
 * - **Leader time** passes only while the cluster has a leader, so an outage expires no lease. A periodic
 *   timer, the **tick**, records it (data/expiry.ts).
 * - A **takeover** is a later write or deletion of the key. The registration then remains without a key, so
 *   that its process can learn of the takeover.
 *
 * All timers of a map share one set of names. With `P` for {@link timerPrefix}, they are:
 *
 * ```text
 * Name       Timer
 * ---------  -----------------------------------------------
 * <key>      the time to live of a key
 * P<key>     the same, for a key that itself starts with `P`
 * P<lease>   the expiry of a lease
 * Ptick      the next tick of the leader time
 * ```
 *
 * Functions that delete a key take `erase` of table.ts as an argument, to avoid a circular import.
 */

import type { BuiltInContext } from '../../api/built-in.ts'
import type { DeepReadonly } from '../../api/handler-types.ts'
import { leaderTimeAt, nextTick, type Tick } from '../../data/expiry.ts'
import { type Table, table } from '../../data/table.ts'
import { leaseTime } from '../shared/schemas.ts'

interface Lease {
  /** The leader time of the latest renewal. */
  renewedAt: number
  /**
   * The revision (command number) of the latest change to the lease's registrations. A renewal returns it, so
   * that the process notices a change without listing them.
   */
  changedAt: number
  isRevoked?: true
}

export interface LeaseState {
  /** By {@link leaseName}. A lease without registrations has no row, unless it is revoked. */
  readonly leases: Table<Lease>
  /** The key of each registration, or `null` after a takeover, by {@link registrationName}. */
  readonly registrations: Table<string | null>
  /** The {@link registrationName} of the owner, by each registered key. */
  readonly owners: Table<string>
  /** The latest tick, or `null` while there is no lease. */
  tick: Tick | null
}

type Context = Omit<BuiltInContext<LeaseState>, 'emit'>

/** Why a key disappears, as the type of its event. */
export type Removal = 'delete' | 'expire'

type Erase = (key: string, why: Removal) => void

/** A page of the query `registrations`. `isHeld` is false after a takeover. */
export type RegistrationPage = [id: number, isHeld: boolean][]

export const registrationsPerPage = 1000
/** Bounds the time for which one handler removes registrations. It suffices for about 100 short keys. */
const maxCharactersPerRemoval = 4096
/** A revoked lease must outlast the calls of its stopping process, however short its `ttlMs` is. */
const minRevokedMs = 10_000

/** Older data (format 4) has unescaped keys as timer names. The random digits prevent a collision. */
const timerPrefix = '\0lease-c41e7b09d6a3f258\0'
const tickTimer = `${timerPrefix}tick`

export function createLeaseState(): LeaseState {
  return { leases: table(), registrations: table(), owners: table(), tick: null }
}

/** Returns a lease's name, such as `00010000.<id>`. The padded `ttlMs` sorts the shortest lease first. */
export function leaseName(ttlMs: number, id: string): string {
  return `${String(Math.ceil(ttlMs)).padStart(8, '0')}.${id}`
}

export function isLeaseName(name: unknown): boolean {
  return typeof name === 'string' && /^\d{8}\.[\w.]{1,64}$/.test(name) && leaseTime.accepts(ttlOf(name))
}

function ttlOf(lease: string): number {
  return Number.parseInt(lease, 10)
}

/** Returns `<lease> <id>`. Without `id`, that is the prefix that the registrations of the lease share. */
function registrationName(lease: string, id?: number): string {
  return `${lease} ${id ?? ''}`
}

function leaseOf(registration: string): string {
  return registration.slice(0, registration.indexOf(' '))
}

function idOf(registration: string): number {
  return Number(registration.slice(registration.indexOf(' ') + 1))
}

/** Returns the name of the timer for a key's time to live. A key that has the prefix gets a second one. */
export function timerOf(key: string): string {
  return key.startsWith(timerPrefix) ? timerPrefix + key : key
}

/** Returns the key of a registration, `null` after a takeover, or `undefined` if there is no registration. */
export function registeredKey({ state }: Context, lease: string, id: number): string | null | undefined {
  return state.registrations.get(registrationName(lease, id))
}

export function isLeaseRevoked({ state }: Context, name: string): boolean {
  return state.leases.get(name)?.isRevoked === true
}

export function listRegistrations(
  { registrations }: DeepReadonly<LeaseState>,
  lease: string,
  afterId?: number,
): RegistrationPage {
  const [prefix, after] = [registrationName(lease), registrationName(lease, afterId)]
  const rows = registrations.entries({ prefix, after, limit: registrationsPerPage })
  return Array.from(rows, ([registration, key]) => [idOf(registration), key !== null])
}

/** Adds the registration of a key that has no owner, and renews the lease. */
export function addRegistration(context: Context, lease: string, id: number, key: string): void {
  const { state, revision } = context
  state.registrations.set(registrationName(lease, id), key)
  state.owners.set(key, registrationName(lease, id))
  ensureLease(context, lease).changedAt = revision
  renewLease(context, lease)
}

/** Restarts a lease and its timer. Returns its `changedAt`, or `null` if there is no such lease. */
export function renewLease(context: Context, name: string): number | null {
  const lease = context.state.leases.get(name)
  if (lease === undefined) return null
  lease.renewedAt = leaderTime(context)
  // The timer of a revoked lease fires at once, to remove its keys.
  context.setTimer(timerPrefix + name, { afterMs: lease.isRevoked === true ? 0 : ttlOf(name) })
  return lease.changedAt
}

/**
 * Revokes a lease, removes one batch of its registrations, and returns whether others remain. The timer of
 * the lease removes those, even if the process is gone by then. Each key stays visible until its event, so
 * that `list` agrees with a watcher. The lease itself is kept for a while, to refuse registrations still in
 * flight.
 */
export function revokeLease(context: Context, name: string, erase: (key: string) => void): boolean {
  ensureLease(context, name).isRevoked = true
  renewLease(context, name)
  removeFirstRegistrations(context, name, erase)
  return hasRegistrations(context.state, name)
}

/** Takes a key from its owner, if it has one. */
export function takeOver({ state, revision }: Context, key: string): void {
  const owner = state.owners.get(key)
  if (owner === undefined) return
  state.owners.delete(key)
  state.registrations.set(owner, null)
  const lease = state.leases.get(leaseOf(owner)) as Lease
  lease.changedAt = revision
}

/** Removes a registration if it exists. Calls `erase` with its key, unless the key was taken over. */
export function removeRegistration(
  context: Context,
  name: string,
  id: number,
  erase: (key: string) => void,
): void {
  const { state } = context
  const key = registeredKey(context, name, id)
  if (key === undefined) return
  if (key !== null) erase(key)
  state.registrations.delete(registrationName(name, id))

  const lease = state.leases.get(name) as Lease
  lease.changedAt = context.revision
  if (lease.isRevoked !== true && !hasRegistrations(state, name)) deleteLease(context, name)
}

/**
 * Removes as many registrations as surely fit into one effect (a handler's replicated writes and events), and
 * at least one.
 */
function removeFirstRegistrations(context: Context, name: string, erase: (key: string) => void): void {
  // The effect has each key four times, and escaping can make a key seven times as long: 32 covers 4 * 7.
  let room = Math.min(maxCharactersPerRemoval, context.maxEffectBytes / 32)
  const ids: number[] = []
  for (const [registration, key] of context.state.registrations.entries({ prefix: registrationName(name) })) {
    room -= registration.length + (key?.length ?? 0)
    if (room < 0 && ids.length > 0) break
    ids.push(idOf(registration))
  }
  for (const id of ids) removeRegistration(context, name, id, erase)
}

/** Handles any timer of a map. The file's header lists their names. */
export function onMapTimer(context: Context, timer: string, erase: Erase): void {
  if (!timer.startsWith(timerPrefix)) return erase(timer, 'expire')
  if (timer === tickTimer) return tick(context)
  const name = timer.slice(timerPrefix.length)
  if (name.startsWith(timerPrefix)) erase(name, 'expire')
  else onLeaseTimer(context, name, erase)
}

function onLeaseTimer(context: Context, name: string, erase: Erase): void {
  const { renewedAt, isRevoked = false } = context.state.leases.get(name) as Lease
  const lifetimeMs = isRevoked ? Math.max(ttlOf(name), minRevokedMs) : ttlOf(name)
  const remainingMs = renewedAt + lifetimeMs - leaderTime(context)

  if (hasRegistrations(context.state, name) && (isRevoked || remainingMs <= 0)) {
    // The timer fires again at once, for the remaining registrations.
    context.setTimer(timerPrefix + name, { afterMs: 0 })
    removeFirstRegistrations(context, name, (key) => erase(key, isRevoked ? 'delete' : 'expire'))
  } else if (remainingMs > 0) {
    // Leader time has passed more slowly than the timer's time, or a revoked lease is still kept.
    context.setTimer(timerPrefix + name, { afterMs: remainingMs })
  } else {
    deleteLease(context, name)
  }
}

function ensureLease(context: Context, name: string): Lease {
  const { leases } = context.state
  if (!leases.has(name)) {
    leases.set(name, { renewedAt: 0, changedAt: context.revision })
    // The new lease may be the first one, or need more frequent ticks than the others.
    tick(context)
  }
  return leases.get(name) as Lease
}

function deleteLease({ state, clearTimer }: Context, name: string): void {
  state.leases.delete(name)
  clearTimer(timerPrefix + name)
  if (state.leases.size > 0) return
  state.tick = null
  clearTimer(tickTimer)
}

function hasRegistrations({ registrations }: LeaseState, lease: string): boolean {
  const [first] = registrations.keys({ prefix: registrationName(lease) })
  return first !== undefined
}

function shortestTtl({ leases }: LeaseState): number {
  const [name = '0'] = leases.keys()
  return ttlOf(name)
}

function leaderTime(context: Context): number {
  return leaderTimeAt(context.state.tick, context, shortestTtl(context.state))
}

/** Records the leader time, and schedules the next tick. */
function tick(context: Context): void {
  const { state } = context
  state.tick = nextTick(state.tick, context, shortestTtl(state))
  context.setTimer(tickTimer, { afterMs: state.tick.intervalMs })
}
