/** Corrupt data and a missing volume on hosts. A host must replace each replica whose group has a quorum without it. */

import type { NodeId } from '../../../core/types.ts'
import { isCorruption, RefusedError } from '../../../node/api/errors.ts'
import { concatChunks } from '../../../node/util/chunks.ts'
import type { Rng } from '../../env/rng.ts'
import { limitMs } from '../world.ts'
import { damageSizes } from '../disk.ts'
import type { HostComputer, HostDeployment, RunningHost } from './deployment.ts'
import { logName } from './disk.ts'

/** Corrupts the shared log or the catalog's snapshot. The host may then have to rejoin, like one that was wiped. */
export function corruptHost({ world }: HostDeployment, computer: HostComputer, rng: Rng): void {
  const { disk, number } = computer
  const { catalogSnapshot } = disk
  if (catalogSnapshot !== undefined && rng.below(2) === 0) {
    world.note(`a bit flips in the snapshot of the catalog on host ${number}`)
    disk.corrupt(catalogSnapshot, rng)
  } else {
    const size = rng.pick(damageSizes)
    world.note(
      `${size === 1 ? 'a bit' : `a sector of ${size} bytes`} is damaged in the log of host ${number}`,
    )
    disk.corruptLog(rng, size)
  }
  if (rng.below(3) > 0) computer.kill('crash')
}

/** Flips a bit in a record of an idle host. All its replicas but one must continue under their ids, or have moved. */
export async function damageRecord({ world, running, catalogs }: HostDeployment): Promise<void> {
  if (running.length < 3) return
  const rng = world.rng.fork('record')
  const { computer, host } = rng.pick(running)
  const before = host.replicas()
  if (computer.disk.isCorrupt || !computer.disk.corruptLog(rng)) return
  world.note(`a bit flips in a record of host ${computer.number}`)
  computer.wasWiped = true
  computer.kill('crash')
  // The restart may outlast the autopilot's timeouts, above all if the host must rejoin the catalog. The autopilot then
  // moves intact replicas to other hosts, as after any outage. It may move them back before the host is ready.
  const moved = new Set<string>()
  const isReady = await world.waitFor(() => {
    for (const { name, target } of catalogs.at(-1)?.groups.values() ?? [])
      if (!target.includes(computer.name)) moved.add(name)
    return computer.running?.host.health() === 'ready'
  })
  if (!isReady)
    world.violated('Liveness', `host ${computer.number} does not become ready after damage to a record`)
  // A replica whose log the restart has lost counts even if it has moved.
  const hasMoved = (group: string, id: NodeId): boolean =>
    moved.has(group) && computer.disk.hasOrHasDeleted(logName(group, id))
  const lost = before.filter(
    ({ group, id }) => computer.running?.replicas.has(id) !== true && !hasMoved(group, id),
  )
  if (lost.length > 1)
    world.violated(
      'StorageDurability',
      `one flipped bit has cost host ${computer.number} ${lost.length} replicas`,
    )
}

/** Returns whether a replica has failed because of corrupt data, and the others of its group have a quorum. */
export function mustReplace({ groups }: HostDeployment, { host }: RunningHost, name: string): boolean {
  if (!isCorruption(host.replicas().find(({ group }) => group === name)?.error)) return false
  const group = groups.active.findLast((candidate) => candidate.name === name)
  const voters = group?.history.members.filter((id) => group.history.isVoter(id)) ?? []
  return 2 * voters.filter((id) => group?.running.some((replica) => replica.id === id)).length > voters.length
}

/**
 * Starts a host once without its volume, which replaces it. Back on that volume, it must rejoin once more. If a group has no
 * quorum without it, it must instead stay out and give a backup of each group.
 */
export async function missVolume({ world, running }: HostDeployment): Promise<void> {
  if (running.length < 3) return
  const { computer, host } = world.rng.fork('volume').pick(running)
  const stored = host.replicas().map(({ group }) => group)
  const isNeeded = host.groups().some(({ name, hosts }) => stored.includes(name) && hosts.length < 3)
  await computer.missVolume(isNeeded ? 'removed' : 'ready')
  if (!isNeeded) return world.cover('old data repaired')
  const process = computer.running as RunningHost
  const backUp = async (group: string): Promise<void> => {
    const node = await process.host.group(group)
    await concatChunks(node.backup({ consistency: 'local' })).catch((error: unknown) => {
      // The power loss may have undone the commit index of a group that was created just now.
      if (!(error instanceof RefusedError) || node.status().commit > 2) throw error
    })
  }
  for (const group of stored) await process.call('backup()', limitMs, () => backUp(group))
  world.cover('backup from a replaced member')
}
