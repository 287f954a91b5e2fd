/**
 * Checks `register` and `increment` against the commands of the log. The serial model runs the map's own
 * handlers, so it cannot reveal their bugs.
 */

import type { ApplyContext } from '../../../../src/common/state-machine.ts'
import type { MachineCall } from '../../../../src/machines/api/call.ts'
import type { MapChange } from '../../../../src/machines/built-in/map-types.ts'
import type { Change } from '../../../../src/machines/replica/effect.ts'
import type { World } from '../world.ts'
import type { EmittedEvents } from './serial-model.ts'

export const registrationTtlMs = 1000

export const mapCoverage: readonly string[] = [
  'registered key expired',
  'registered key restored',
  'registered key taken over',
  'key with a time to live incremented',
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

interface Key {
  readonly value: number
  /** The `elapsed` at which the time to live ends, if no downtime ends it sooner. */
  readonly deadline: number
  readonly owner?: { readonly lease: unknown; readonly id: unknown }
}

export class MapChecks {
  readonly #world: World
  readonly #keys = new Map<string, Key>()
  /** The value of `#leaderTime` at the latest renewal of each lease. */
  readonly #renewals = new Map<unknown, number>()
  /** The sum of the times between the first and the last command of each term. */
  #leaderTime = 0
  #previous: ApplyContext | undefined

  constructor(world: World) {
    this.#world = world
  }

  step(call: MachineCall, entry: ApplyContext, result: unknown, events: EmittedEvents): void {
    if (this.#previous?.term === entry.term) this.#leaderTime += entry.elapsed - this.#previous.elapsed
    this.#previous = entry
    if (call[0] === 'values' && call[1] === 'renew') this.#renewals.set(call[2], this.#leaderTime)

    for (const [key, event] of events.get('values') ?? []) {
      const { type } = event as MapChange<number>
      if (type === 'set') {
        this.#keys.set(key, this.#checkWrite(call, entry, result, this.#keys.get(key)))
      } else {
        this.#checkDeletion(call, type, key)
        this.#keys.delete(key)
      }
    }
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
      if (deadline < Infinity) world.cover('key with a time to live incremented')
      return { value: sum, deadline }
    }

    if (method === 'set') {
      const [value, { ttlMs }] = args as [number, { ttlMs: number }]
      return { value, deadline: elapsed + ttlMs }
    }

    const [value, lease, id, isRestored] = args as [number, string, number, boolean]
    if (isRestored && old !== undefined)
      world.violated('Registration', 'a process restored a key that exists')
    if (isRestored) world.cover('registered key restored')
    this.#renewals.set(lease, this.#leaderTime)
    return { value, deadline: Infinity, owner: { lease, id } }
  }

  #checkDeletion([, method, lease, id]: MachineCall, type: 'delete' | 'expire', key: string): void {
    const world = this.#world
    const { owner, deadline } = this.#keys.get(key) ?? {}
    if (method === 'unregister' && (owner?.lease !== lease || owner?.id !== id))
      world.violated('Registration', `a process deleted ${key} after a takeover`)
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
