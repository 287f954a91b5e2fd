/**
 * Registers keys on every member and client. `MapChecks` checks what becomes of the keys that processes
 * share, and each process checks a key of its own, whose value it changes.
 */

import { CommandRejectedError, isTemporary } from '../../../../src/common/api/errors.ts'
import type { Machine } from '../../../../src/machines/api/definition.ts'
import type { MapClient } from '../../../../src/machines/built-in/map/client.ts'
import { registrationTtlMs } from './map-checks.ts'
import type { MemberProcess, SimulatedMember } from './simulated-machines.ts'

type Member = SimulatedMember<{ values: Machine<MapClient<number>> }>

/** Only registrations write these keys. */
export const keysWithoutTtl: readonly string[] = ['key-3', 'key-4', 'key-5', 'key-6', 'key-7']

export async function registerKeys(member: Member, process: MemberProcess): Promise<void> {
  const { machines, signal, sleep, random } = member
  // The previous release may lack the map.
  if (!('values' in machines)) return
  for (await sleep(random.between(0, 2000)); !signal.aborted; await sleep(random.between(500, 4000))) {
    const use = random.pick([holdSharedKey, changeOwnKey])
    await use(member, process).catch(ignoreTemporary)
  }
}

async function holdSharedKey(member: Member, process: MemberProcess): Promise<void> {
  const { machines, signal, sleep, random } = member
  // The workload writes the first three keys too.
  const key = `key-${random.between(0, 7)}`
  const registration = await machines.values.register(key, 0, { ttlMs: registrationTtlMs })
  const until = process.clock.now() + random.pick([10, 1000, 4000])
  sometimesOutlastLease(member, process)
  const isActive = (): boolean => !signal.aborted && !registration.signal.aborted
  while (process.clock.now() < until && isActive()) await sleep(50)
  await registration.unregister()
}

/** Raises the value of a key that nobody else writes, so nothing can take it over or lower it. */
async function changeOwnKey(member: Member, process: MemberProcess): Promise<void> {
  const { machines, signal, sleep, random } = member
  const { world, cluster } = process
  const key = `own-${random.between(0, 2 ** 30)}`
  const register = (value: number): ReturnType<typeof machines.values.register> =>
    machines.values.register(key, value, { ttlMs: random.pick([1, 1, 1.25]) * registrationTtlMs })
  const startedIn = cluster()
  let present = { value: 0, registration: await register(0) }

  for (let value = 1; value <= 3 && !signal.aborted; value++) {
    const registration = await register(value).catch(ignoreTemporary)
    world.cover(registration === undefined ? 'change of a registration failed' : 'registration changed')
    if (registration !== undefined) {
      if (random.between(0, 1) === 0) await present.registration.unregister()
      present = { value, registration }
    }
    sometimesOutlastLease(member, process)
    await sleep(random.pick([10, 500, 2000]))

    // The key is missing while it has expired.
    const found = (await machines.values.get(key).catch(ignoreTemporary)) ?? present.value
    // A restored backup may have an earlier value.
    if (cluster() !== startedIn) break
    if (found < present.value)
      world.violated('PresentRegistration', `${key} has returned from ${present.value} to ${found}`)
    if (present.registration.signal.reason instanceof CommandRejectedError)
      world.violated('PresentRegistration', `${key} was taken over by its own process`)
  }
  await present.registration.unregister()
}

/** Few faults outlast a lease. */
function sometimesOutlastLease({ random }: Member, { stall, client }: MemberProcess): void {
  if (random.between(0, 4) > 0) return
  const pauseMs = 1.5 * registrationTtlMs
  if (client === undefined) stall(pauseMs)
  else client.pause(pauseMs)
}

function ignoreTemporary(error: unknown): undefined {
  if (!isTemporary(error)) throw error
}
