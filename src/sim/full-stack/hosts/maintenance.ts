/** The operations that hosts share with single nodes: transfers, snapshots, backups and changes of address. */

import { catalogLog } from '../../../host/catalog-client.ts'
import { readMetadata } from '../../../node/cluster/metadata.ts'
import { verifyBackup } from '../../../node/operations/restore.ts'
import type { Rng } from '../../env/rng.ts'
import type { History } from '../history.ts'
import { injectRepeatedly } from '../nemesis.ts'
import { checkBackup, readBackup } from '../nodes/backups.ts'
import type { HostComputer, HostDeployment } from './deployment.ts'
import type { GroupMember } from './groups.ts'
import type { Operator } from './operator.ts'

const timeoutMs = 3_000

export function startMaintenance(deployment: HostDeployment, operator: Operator): void {
  const { world, groups, all } = deployment
  const onAnyReplica =
    (action: (replica: GroupMember, rng: Rng) => Promise<unknown>) => (rng: Rng, target?: number) => {
      const replicas = groups.active
        .flatMap(({ running }) => running)
        .filter(({ number }) => number === (target ?? number))
      if (replicas.length > 0) world.spawn(operator.attempt(action(rng.pick(replicas), rng)))
    }
  injectRepeatedly(world, {
    transfer: onAnyReplica(async ({ label, node, call }) => {
      world.note(`the operator asks ${label} to transfer leadership`)
      await call('transferLeadership()', timeoutMs, () => node.transferLeadership(undefined, { timeoutMs }))
      world.cover('leadership transferred')
    }),
    snapshot: onAnyReplica(async ({ label, node, call, computer }) => {
      world.note(`the operator asks ${label} for a snapshot`)
      await call('snapshot()', timeoutMs, () => node.snapshot({ timeoutMs })).catch((error: unknown) => {
        if (!computer.disk.explainsFailedSnapshot(error)) throw error
      })
    }),
    backup: onAnyReplica((replica, rng) => checkBackup(deployment, replica, rng)),
    newAddress(rng) {
      // The addresses are part of the `members` option, on which the initial members must agree until they have a cluster.
      if (!all.slice(0, world.config.voters).every(hasCluster)) return
      const computer = rng.pick(all)
      computer.port++
      world.note(`host ${computer.number} restarts at ${computer.address}`)
      world.cover('address changed')
      computer.kill('crash')
    },
  })
}

function hasCluster({ disk }: HostComputer): boolean {
  const log = disk.logs.get(catalogLog)
  return log !== undefined && (readMetadata(log, {})?.cluster ?? null) !== null
}

/**
 * Creates a group from the backup of another. The restoring host may lose power, and the call is then repeated.
 * @returns a function that makes one attempt and returns whether the group exists, or `null` if the backup was abandoned
 */
export async function prepareRestore(
  deployment: HostDeployment,
  operator: Operator,
  rng: Rng,
): Promise<(() => Promise<boolean>) | null> {
  const { world, groups } = deployment
  const name = 'restored'
  const source = rng.pick(rng.pick(groups.active).running)
  const backup = await readBackup(world, source, rng)
  if (backup === null) return null
  groups.backups.set(name, { history: source.history as History, index: (await verifyBackup(backup)).index })
  const { computer } = rng.pick(deployment.running)
  world.note(`the operator creates a group on host ${computer.number} from a backup of ${source.label}`)
  const { minDelayMs, meanDelayMs, syncMs } = world.config
  let powerLoss: Promise<void> | undefined
  if (rng.below(2) === 0)
    powerLoss = world.sleep(rng.between(0, 40 + 8 * (minDelayMs + meanDelayMs + syncMs))).then(() => {
      world.note(`host ${computer.number} loses power`)
      return computer.kill('powerLoss')
    })
  return async () => {
    const { running } = computer
    if (running === null) return false
    const hosts = [...new Set([running, ...rng.subset(deployment.running)])].map((host) => host.name)
    await operator.attempt(
      running.call('createGroup()', 2 * timeoutMs, () =>
        running.host.createGroup(name, { backup, hosts, timeoutMs }),
      ),
    )
    await powerLoss
    return groups.active.some((group) => group.name === name)
  }
}
