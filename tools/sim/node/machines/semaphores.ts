/** Takes a lock with differing limits on every member and client, and counts its holders. */

import { isTemporary } from '../../../../src/common/api/errors.ts'
import type { Machine } from '../../../../src/machines/api/definition.ts'
import { LockLostError } from '../../../../src/machines/api/errors.ts'
import type { LocksClient } from '../../../../src/machines/built-in/locks/client.ts'
import { type GuardedMachine, writeFenced } from './fences.ts'
import type { MemberProcess, SimulatedMember } from './simulated-machines.ts'

export const semaphoreCoverage: readonly string[] = ['semaphore full']

type Member = SimulatedMember<{ locks: Machine<LocksClient>; guarded: GuardedMachine }>

export async function takeSemaphores(member: Member, process: MemberProcess): Promise<void> {
  const { signal, sleep, random } = member
  for (await sleep(random.between(0, 1000)); !signal.aborted; await sleep(random.between(500, 4000))) {
    const requests = Array.from({ length: random.between(1, 3) }, () => take(member, process))
    await Promise.all(
      requests.map((request) => request.catch((error: unknown) => ignoreFaults(error, signal))),
    )
  }
}

async function take(member: Member, { world, stall }: MemberProcess): Promise<void> {
  const { machines, signal, sleep, random } = member
  const limit = random.pick([1, 2, 3, 3, 3, 3])
  const options = { limit, signal, ttlMs: 1000, ifAvailable: random.between(0, 4) === 0 }
  await machines.locks.request('semaphore', options, async (lock) => {
    const { held } = await machines.locks.query('semaphore')
    const isHeld = held.some(({ token }) => token === lock.token)
    const smallest = Math.min(isHeld ? limit : Infinity, ...held.map((holder) => holder.limit ?? 1))
    if (held.length > smallest)
      world.violated('LockLimit', `a lock had ${held.length} holders, one of them with the limit ${smallest}`)
    if (held.length === 3) world.cover('semaphore full')

    if (random.between(0, 7) === 0) stall(2000)
    await sleep(random.pick([10, 300]))
    await writeFenced(member, lock)
    // This write races with the release, which the leader may have evaluated but not yet applied.
    const lateWrite = sleep(random.between(1, 5)).then(() => writeFenced(member, lock))
    world.spawn(lateWrite.catch((error: unknown) => ignoreFaults(error, signal)))
  })
}

function ignoreFaults(error: unknown, signal: AbortSignal): void {
  if (!signal.aborted && !isTemporary(error) && !(error instanceof LockLostError)) throw error
}
