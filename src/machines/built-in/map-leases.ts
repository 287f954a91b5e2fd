/**
 * The replicated part of `register`. The registrations that one process makes with one `ttlMs` share a lease,
 * so a renewal costs the same for any number of keys.
 *
 * A lease runs in leader time: the time for which the cluster has provably had a leader. A timer ticks while
 * there are leases, and only the time between two ticks of one term counts. Nobody can renew a lease without
 * a leader, and a lease that restarted in each term would never end while the leader keeps changing.
 */

import type { CommandContext } from '../api/definition.ts'
import type { DeepReadonly } from '../api/handler-types.ts'
import { type Table, table } from '../data/table.ts'
import { leaseTime } from './schemas.ts'

interface Lease {
  /** The leader time of the latest renewal. */
  renewedAt: number
  /** The revision of the latest change to the lease's registrations. */
  changedAt: number
}

interface Tick {
  readonly term: number
  readonly elapsed: number
  readonly leaderTime: number
  /** The delay of the next tick. */
  readonly intervalMs: number
}

export interface LeaseState {
  /** By {@link leaseName}. A lease without registrations has no row. */
  readonly leases: Table<Lease>
  /** The key of each registration, or `null` after a takeover, by the lease's name, a space and the id. */
  readonly registrations: Table<string | null>
  /** The row of `registrations`, by each registered key. */
  readonly owners: Table<string>
  /** `null` while there is no lease. */
  tick: Tick | null
}

type Context = Omit<CommandContext<LeaseState>, 'emit'>

/** Deletes a key of the map. */
type Erase = (key: string) => void

/** A page of the query `registrations`. */
export type RegistrationPage = [id: number, isHeld: boolean][]

export const registrationsPerPage = 1000

/**
 * Separates the timers of leases from those of keys. Version 1.0.0-rc.1 has named each timer after its key,
 * without escaping, so the prefix has random digits with which no key of that version starts.
 */
const timerPrefix = '\0lease-c41e7b09d6a3f258\0'
const tickTimer = `${timerPrefix}tick`
/** A lease lasts up to one interval longer for each change of the leader. */
const ticksPerLease = 20
/** The ticks of a term start at this interval and slow down, so that most of a short term counts too. */
const firstIntervalMs = 10
const intervalGrowth = 1.25
/**
 * A leader whose tick is later than this share of a lease has stalled, and has accepted no renewals either.
 */
const maxLateShare = 0.2

export function createLeaseState(): LeaseState {
  return { leases: table(), registrations: table(), owners: table(), tick: null }
}

/** The name starts with the padded `ttlMs`, so the first row of `leases` is the shortest lease. */
export function leaseName(ttlMs: number, id: string): string {
  return `${String(Math.ceil(ttlMs)).padStart(8, '0')}.${id}`
}

export function isLeaseName(name: unknown): boolean {
  return typeof name === 'string' && /^\d{8}\.[\w.]{1,64}$/.test(name) && leaseTime.accepts(ttlOf(name))
}

function ttlOf(lease: string): number {
  return Number.parseInt(lease, 10)
}

/** Returns the timer of a key's time to live. Any string is a valid key, so the prefix is escaped. */
export function timerOf(key: string): string {
  return key.startsWith(timerPrefix) ? timerPrefix + key : key
}

/** Returns the key of a registration, `null` after a takeover, or `undefined` if there is no registration. */
export function registeredKey({ state }: Context, lease: string, id: number): string | null | undefined {
  return state.registrations.get(`${lease} ${id}`)
}

/** Adds the registration of a key that has no owner, and renews the lease. */
export function addRegistration(context: Context, lease: string, id: number, key: string): void {
  const { state, revision } = context
  const isNew = !state.leases.has(lease)
  state.registrations.set(`${lease} ${id}`, key)
  state.owners.set(key, `${lease} ${id}`)
  state.leases.set(lease, { renewedAt: 0, changedAt: revision })
  if (isNew) tick(context)
  renewLease(context, lease)
}

/** Returns the `changedAt` of the lease, or `null` if the lease has ended. */
export function renewLease(context: Context, name: string): number | null {
  const lease = context.state.leases.get(name)
  if (lease === undefined) return null
  lease.renewedAt = leaderTime(context)
  context.setTimer(timerPrefix + name, { afterMs: ttlOf(name) })
  return lease.changedAt
}

/** Takes a key from its registration, if it has one. The takeover is remembered until the lease ends. */
export function takeOver({ state, revision }: Context, key: string): void {
  const row = state.owners.get(key)
  if (row === undefined) return
  state.owners.delete(key)
  state.registrations.set(row, null)
  const lease = state.leases.get(row.slice(0, row.indexOf(' '))) as Lease
  lease.changedAt = revision
}

/** Removes a registration if it exists, and deletes its key unless the key was taken over. */
export function removeRegistration(context: Context, lease: string, id: number, erase: Erase): void {
  const { state, clearTimer } = context
  const key = registeredKey(context, lease, id)
  if (key === undefined) return
  if (key !== null) erase(key)
  state.registrations.delete(`${lease} ${id}`)
  ;(state.leases.get(lease) as Lease).changedAt = context.revision
  if (firstId(state, lease) !== undefined) return

  state.leases.delete(lease)
  clearTimer(timerPrefix + lease)
  if (state.leases.size > 0) return
  state.tick = null
  clearTimer(tickTimer)
}

export function listRegistrations(
  { registrations }: DeepReadonly<LeaseState>,
  lease: string,
  afterId?: number,
): RegistrationPage {
  const prefix = `${lease} `
  const range = { prefix, after: `${prefix}${afterId ?? ''}`, limit: registrationsPerPage }
  return Array.from(registrations.entries(range), ([row, key]) => [
    Number(row.slice(prefix.length)),
    key !== null,
  ])
}

/** Handles any timer of a map. */
export function onMapTimer(context: Context, timer: string, expire: Erase): void {
  if (!timer.startsWith(timerPrefix)) return expire(timer)
  const name = timer.slice(timerPrefix.length)
  if (name.startsWith(timerPrefix)) return expire(name)

  const { state } = context
  if (timer === tickTimer) return tick(context)
  const lease = state.leases.get(name) as Lease
  const remainingMs = lease.renewedAt + ttlOf(name) - leaderTime(context)
  context.setTimer(timer, { afterMs: Math.max(0, remainingMs) })
  // Each call removes one registration, so that no lease is too large for an effect.
  if (remainingMs <= 0) removeRegistration(context, name, firstId(state, name) as number, expire)
}

function firstId({ registrations }: LeaseState, lease: string): number | undefined {
  const [row] = registrations.keys({ prefix: `${lease} ` })
  return row === undefined ? undefined : Number(row.slice(lease.length + 1))
}

function shortestTtl({ leases }: LeaseState): number {
  const [name = '0'] = leases.keys()
  return ttlOf(name)
}

function leaderTime({ state, term, elapsed }: Context): number {
  const last = state.tick
  if (last === null) return 0
  if (last.term !== term) return last.leaderTime
  const maxMs = last.intervalMs + maxLateShare * shortestTtl(state)
  return last.leaderTime + Math.min(elapsed - last.elapsed, maxMs)
}

/** Records the leader time, and schedules the next tick. */
function tick(context: Context): void {
  const { state, term, elapsed } = context
  const last = state.tick
  const grownMs = last?.term === term ? intervalGrowth * last.intervalMs : firstIntervalMs
  const intervalMs = Math.ceil(Math.min(grownMs, shortestTtl(state) / ticksPerLease))
  state.tick = { term, elapsed, leaderTime: leaderTime(context), intervalMs }
  context.setTimer(tickTimer, { afterMs: intervalMs })
}
