/**
 * Takes exclusive and shared locks on every member and client, releases some by force, and checks what the
 * holders observe.
 */

import { isTemporary } from '../../../../src/common/api/errors.ts'
import type { Machine } from '../../../../src/machines/api/definition.ts'
import { LockLostError } from '../../../../src/machines/api/errors.ts'
import type { LocksClient } from '../../../../src/machines/built-in/locks/client.ts'
import type { Lock } from '../../../../src/machines/built-in/locks/lease.ts'
import type { LockMode } from '../../../../src/machines/built-in/locks/table.ts'
import type { VirtualClock } from '../../common/env/virtual-clock.ts'
import { checkLeaseEnded } from './leases.ts'
import type { MemberProcess, SimulatedMember } from './simulated-machines.ts'

export const lockCoverage: readonly string[] = [
  'lock granted after a holder was lost',
  'lock released by force',
  'lock shared',
]

type Member = SimulatedMember<{ locks: Machine<LocksClient> }>

interface Holder {
  readonly token: number
  readonly mode: LockMode
  /**
   * Set by a listener. Reading `signal.aborted` from another process would check the lease on behalf of a
   * paused holder.
   */
  isAborted: boolean
  readonly clock: VirtualClock
}

interface Grants {
  /** In the order in which their holders learned of them. */
  readonly holders: Holder[]
  /** The tokens for which a forced release was requested, whatever its outcome. */
  readonly forced: Set<number>
}

const ttlMs = 1000
const grantsByCluster = new WeakMap<object, Grants>()

function grantsOf({ cluster }: MemberProcess): Grants {
  const grants = grantsByCluster.get(cluster()) ?? { holders: [], forced: new Set() }
  grantsByCluster.set(cluster(), grants)
  return grants
}

export async function takeLocks(member: Member, process: MemberProcess): Promise<void> {
  const { machines, signal, sleep, random } = member
  const ignoreFaults = (error: unknown): void => {
    if (!signal.aborted && !isTemporary(error) && !(error instanceof LockLostError)) throw error
  }
  for (await sleep(random.between(0, 1000)); !signal.aborted; await sleep(random.between(500, 4000))) {
    if (random.between(0, 3) === 0) await forceRelease(member, process).catch(ignoreFaults)
    const highestToken = Math.max(0, ...grantsOf(process).holders.map(({ token }) => token))
    const granted: { readonly call: number; readonly mode: LockMode }[] = []
    const requests = Array.from({ length: random.pick([1, 1, 3]) }, (_, call) => {
      const mode = random.pick<LockMode>(['exclusive', 'exclusive', 'shared'])
      return machines.locks.request('lock', { mode, signal, ttlMs }, (lock) => {
        const later = granted.find((other) => other.call > call && [mode, other.mode].includes('exclusive'))
        if (later !== undefined)
          process.world.violated(
            'LockOrder',
            `a member's request ${call} was granted after its request ${later.call}`,
          )
        granted.push({ call, mode })
        checkGrant(lock, highestToken, process)
        return hold(lock, member, process)
      })
    })
    await Promise.all(requests.map((request) => request.catch(ignoreFaults)))
  }
}

/** @param highestToken - the highest one that any holder knew before the request */
function checkGrant({ token, mode, signal }: Lock, highestToken: number, process: MemberProcess): void {
  const { world, clock } = process
  const { holders, forced } = grantsOf(process)
  if (token <= highestToken || holders.some((other) => other.token === token))
    world.violated(
      'MutualExclusion',
      `the token ${token} was granted after ${holders.map((one) => one.token).join()}`,
    )
  const holder = { token, mode, clock, isAborted: signal.aborted }
  for (const other of holder.isAborted ? [] : holders) {
    // The earlier of two grants may become known last.
    const earlier = token < other.token ? holder : other
    if (other.isAborted) continue
    if (mode === 'shared' && other.mode === 'shared') world.cover('lock shared')
    else if (!forced.has(earlier.token)) {
      world.cover('lock granted after a holder was lost')
      const problem = `the ${mode} token ${token} was granted while ${other.token} was held`
      checkLeaseEnded(world, other, earlier.clock, ttlMs, problem)
    }
  }
  signal.addEventListener('abort', () => (holder.isAborted = true))
  holders.push(holder)
  world.cover('lock granted')
}

async function hold(
  lock: Lock,
  { signal, sleep, random }: Member,
  { clock, stall, client }: MemberProcess,
): Promise<void> {
  const holdMs = random.pick([10, 300, 2 * ttlMs])
  const until = clock.now() + holdMs
  // Few faults outlast a lease.
  if (client !== undefined && random.between(0, 1) === 0) client.pause(2 * ttlMs)
  else if (random.between(0, 1) === 0) stall(holdMs)
  while (clock.now() < until && !signal.aborted && !lock.signal.aborted) await sleep(50)
}

/** It names a token, so that the checks know whom a release with an unknown outcome may affect. */
async function forceRelease({ machines: { locks }, random }: Member, process: MemberProcess): Promise<void> {
  const { world } = process
  const { held } = await locks.query('lock')
  if (held.length === 0) return
  if (held.length > 1 && held.some(({ mode }) => mode === 'exclusive'))
    world.violated('MutualExclusion', `query() returned the holders ${JSON.stringify(held)}`)
  const token = random.pick(held).token as number
  grantsOf(process).forced.add(token)
  if ((await locks.forceRelease('lock', { token })) > 0) world.cover('lock released by force')
  if ((await locks.query('lock')).held.some((other) => other.token === token))
    world.violated('MutualExclusion', `the token ${token} was still held after its forced release`)
}
