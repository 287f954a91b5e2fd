/**
 * Checks `register`, `increment` and the expiry of keys against the commands of the log. The serial model
 * runs the map's own handlers, so it cannot reveal their bugs.
 */

import type { ApplyContext } from '../../../../src/common/api/state-machine.ts'
import type { MachineCall } from '../../../../src/machines/api/call.ts'
import type { KeyDescription, MapChange, MapPage } from '../../../../src/machines/built-in/map/types.ts'
import type { Change } from '../../../../src/machines/replica/effect.ts'
import type { World } from '../world.ts'
import type { EmittedEvents } from './serial-model.ts'

export const registrationTtlMs = 1000

export const mapCoverage: readonly string[] = [
  'registered key expired',
  'registered key restored',
  'registered key taken over',
  'registered key deleted by a stop',
  'registration changed',
  'change of a registration failed',
  'key with a time to live incremented',
  'overdue key omitted by a query',
]

/** Returns the total downtime that the changes of an effect record, by map. */
export function recordedDowntimes(changes: readonly Change[]): Map<string, number> {
  const downtimes = new Map<string, number>()
  for (const [name, , writes] of changes)
    for (const [table, key, text] of writes)
      if (table === 'meta' && key === 'downtime')
        downtimes.set(name, (JSON.parse(text as string) as [number, number, number])[2])
  return downtimes
}

/** Returns the keys in the result of a query, or `null` if it does not read the keys of the map. */
export function returnedKeys([machine, method, key]: MachineCall, result: unknown): string[] | null {
  if (machine !== 'values') return null
  if (method === 'get' || method === 'describe') return result === undefined ? [] : [key as string]
  return method === 'list' ? (result as MapPage<number>).entries.map(([one]) => one) : null
}

/** Returns a result without the remaining time to live, which the model cannot know without a clock. */
export function withoutRemainingTime([machine, method]: MachineCall, result: unknown): unknown {
  if (machine !== 'values' || method !== 'describe' || result === undefined) return result
  const { expiresInMs, ...rest } = result as KeyDescription<number>
  return { ...rest, expires: expiresInMs !== null }
}

interface Key {
  readonly value: number
  /** The `elapsed` at which the time to live ends, if no downtime ends it sooner. */
  readonly deadline: number
  /** The sum of `elapsed` and the downtime at which the time to live ends. */
  readonly dueAt: number
  /** The simulated time at which a query first omitted the key. */
  readonly omittedAt?: number
  readonly owner?: { readonly lease: unknown; readonly id: unknown } | undefined
}

export class MapChecks {
  readonly #world: World
  readonly #keys = new Map<string, Key>()
  /** The value of `#leaderTime` at the latest renewal of each lease. */
  readonly #renewals = new Map<unknown, number>()
  readonly #revokedLeases = new Set<unknown>()
  /** The sum of the times between the first and the last command of each term. */
  #leaderTime = 0
  #previous: ApplyContext | undefined
  #evaluatedAt = 0
  #downtimeMs = 0
  /** The stored keys that queries have omitted, by the position of the query. */
  readonly #omissions = new Map<number, (readonly [key: string, servedAt: number])[]>()

  constructor(world: World) {
    this.#world = world
  }

  /**
   * Returns the model's result of a query without the keys that the node has omitted. A query omits a key
   * whose timer is overdue, which the model cannot know without a clock. `checkOmissions` and `step`
   * verify each such key.
   */
  omit(
    query: MachineCall,
    expected: unknown,
    returned: readonly string[],
    position: number,
    servedAt: number,
  ): unknown {
    const omitted = (returnedKeys(query, expected) as string[]).filter((key) => !returned.includes(key))
    if (omitted.length === 0) return expected
    const earlier = this.#omissions.get(position) ?? []
    this.#omissions.set(position, [...earlier, ...omitted.map((key) => [key, servedAt] as const)])
    if (query[1] !== 'list') return undefined
    const page = expected as MapPage<number>
    return { ...page, entries: page.entries.filter(([key]) => !omitted.includes(key)) }
  }

  /** Checks that the queries after the first `position` commands have omitted only keys that can expire. */
  checkOmissions(position: number): void {
    for (const [key, servedAt] of this.#omissions.get(position) ?? []) {
      const stored = this.#keys.get(key) as Key
      if (stored.dueAt === Infinity)
        this.#world.violated('Linearizability', `a query omitted ${key}, which has no time to live`)
      this.#keys.set(key, { ...stored, omittedAt: Math.min(servedAt, stored.omittedAt ?? Infinity) })
      this.#world.cover('overdue key omitted by a query')
    }
  }

  /** Checks that no key is still valid for the latest command, if an earlier query has omitted that key. */
  #checkOverdue([machine, method]: MachineCall): void {
    const evaluatedAt = this.#evaluatedAt
    // Other commands do not record the downtime by which they ran.
    if (machine !== undefined && (machine !== 'values' || method !== 'set')) return
    const now = (this.#previous as ApplyContext).elapsed + this.#downtimeMs
    for (const [key, { dueAt, omittedAt = Infinity }] of this.#keys)
      if (omittedAt < evaluatedAt && now < dueAt)
        this.#world.violated(
          'Linearizability',
          `a query omitted ${key} at ${omittedAt} ms, but it had ${dueAt - now} ms to live at ${evaluatedAt} ms`,
        )
  }

  /** Precedes the `step` of each command. */
  begin(evaluatedAt: number, downtimes: ReadonlyMap<string, number>): void {
    this.#evaluatedAt = evaluatedAt
    this.#downtimeMs = downtimes.get('values') ?? this.#downtimeMs
  }

  step(call: MachineCall, entry: ApplyContext, result: unknown, events: EmittedEvents): void {
    if (this.#previous?.term === entry.term) this.#leaderTime += entry.elapsed - this.#previous.elapsed
    this.#previous = entry
    if (call[0] === 'values' && call[1] === 'renew') this.#renewals.set(call[2], this.#leaderTime)
    if (call[0] === 'values' && call[1] === 'revoke') this.#revokedLeases.add(call[2])

    for (const [key, event] of events.get('values') ?? []) {
      const { type } = event as MapChange<number>
      if (type === 'set') {
        this.#keys.set(key, this.#checkWrite(call, entry, result, this.#keys.get(key)))
      } else {
        this.#checkDeletion(call, type, key)
        this.#keys.delete(key)
      }
    }
    this.#checkOverdue(call)
  }

  #checkWrite(
    [, method, , ...args]: MachineCall,
    { elapsed }: ApplyContext,
    result: unknown,
    old?: Key,
  ): Key {
    const world = this.#world
    if (old?.owner !== undefined) world.cover('registered key taken over')

    if (method === 'increment') {
      const { value = 0, deadline = Infinity } = old ?? {}
      const sum = value + (args[0] as number)
      if (result !== sum) world.violated('Increment', `an increment returned ${String(result)}, not ${sum}`)
      if (elapsed >= deadline) world.violated('Increment', 'an incremented key outlasted its time to live')
      if ((old?.omittedAt ?? Infinity) < this.#evaluatedAt)
        world.violated('Linearizability', 'an increment found a key that an earlier query had omitted')
      if (deadline < Infinity) world.cover('key with a time to live incremented')
      return { dueAt: Infinity, ...old, owner: undefined, value: sum, deadline }
    }

    if (method === 'set') {
      const [value, { ttlMs }] = args as [number, { ttlMs: number }]
      return { value, deadline: elapsed + ttlMs, dueAt: elapsed + this.#downtimeMs + ttlMs }
    }

    const [value, lease, id, isRestored] = args as [number, string, number, boolean]
    if (isRestored && old !== undefined)
      world.violated('Registration', 'a process restored a key that exists')
    if (this.#revokedLeases.has(lease)) world.violated('Registration', 'a stopped process registered a key')
    if (isRestored) world.cover('registered key restored')
    this.#renewals.set(lease, this.#leaderTime)
    return { value, deadline: Infinity, dueAt: Infinity, owner: { lease, id } }
  }

  #checkDeletion([, method, lease, id]: MachineCall, type: 'delete' | 'expire', key: string): void {
    const world = this.#world
    const { owner, deadline } = this.#keys.get(key) ?? {}
    if (method === 'unregister' && (owner?.lease !== lease || owner?.id !== id))
      world.violated('Registration', `a process deleted ${key} after a takeover`)
    // A timer removes the keys that `revoke` has left.
    if (type === 'delete' && (method === undefined || method === 'revoke')) {
      if (!this.#revokedLeases.has(owner?.lease))
        world.violated('Registration', `a stop deleted ${key}, which the process did not hold`)
      world.cover('registered key deleted by a stop')
    }
    if (type !== 'expire') return

    if (owner === undefined) {
      if (deadline === Infinity) world.violated('Registration', `the permanent key ${key} has expired`)
      return
    }
    const ms = this.#leaderTime - (this.#renewals.get(owner.lease) as number)
    if (ms < registrationTtlMs)
      world.violated('Registration', `${key} expired after only ${ms} ms with a leader since its renewal`)
    world.cover('registered key expired')
  }
}
