/** Registers keys on every member and client. `MapChecks` checks what becomes of them. */

import type { Machine } from '../../../../src/machines/api/definition.ts'
import type { MapClient } from '../../../../src/machines/built-in/map-client.ts'
import { isTemporary } from '../../../../src/machines/built-in/waiting.ts'
import { registrationTtlMs } from './map-checks.ts'
import type { MemberProcess, SimulatedMember } from './simulated-machines.ts'

/** Only registrations write these keys. */
export const keysWithoutTtl: readonly string[] = ['key-3', 'key-4', 'key-5', 'key-6', 'key-7']

export async function registerKeys(
  { machines, signal, sleep, random }: SimulatedMember<{ values: Machine<MapClient<number>> }>,
  { clock, stall, client }: MemberProcess,
): Promise<void> {
  // The previous release may lack the map.
  if (!('values' in machines)) return
  for (await sleep(random.between(0, 2000)); !signal.aborted; await sleep(random.between(500, 4000))) {
    try {
      // The workload writes the first three keys too.
      const key = `key-${random.between(0, 7)}`
      const registration = await machines.values.register(key, 0, { ttlMs: registrationTtlMs })
      const until = clock.now() + random.pick([10, 1000, 4000])
      // Few faults outlast a lease.
      const pauseMs = random.pick([0, 0, 0, 0, 1.5 * registrationTtlMs])
      if (client !== undefined && pauseMs > 0) client.pause(pauseMs)
      else if (pauseMs > 0) stall(pauseMs)
      const isActive = (): boolean => !signal.aborted && !registration.signal.aborted
      while (clock.now() < until && isActive()) await sleep(50)
      await registration.unregister()
    } catch (error) {
      if (!isTemporary(error)) throw error
    }
  }
}
