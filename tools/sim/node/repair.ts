/** Corrupt data and a missing volume. A named node must repair itself whenever the others have a quorum. */

import type { Computer } from './computer.ts'
import type { Deployment } from './deployment.ts'
import type { History } from './history.ts'
import { injectRepeatedly } from './nemesis.ts'
import { limitMs } from './world.ts'

export function startCorruption(deployment: Deployment): void {
  const { world, all } = deployment
  injectRepeatedly(world, {
    corruptLog(rng) {
      const computer = rng.pick(all)
      const { disk } = computer
      world.spawn(disk.checkCorruptedLog(rng.fork('copy')))
      // A repair without a quorum only takes the node out of the run, so it is rare.
      if (!disk.hasRecord || !(mustRepair(deployment, computer) || rng.below(8) === 0)) return
      world.note(`a bit flips in the log of node ${computer.number}`)
      disk.corruptLog(rng)
      if (rng.below(3) > 0) computer.kill('crash')
    },
  })
  const restoreIfStuck = (): void => {
    for (const computer of all) {
      if (computer.running !== null || !computer.disk.isCorrupt || mustRepair(deployment, computer)) continue
      world.exempt(
        `${deployment.hasOperatorMistake ? 'mistake' : 'fault'}: corrupt files restored by the operator`,
      )
      world.note(`node ${computer.number} cannot repair itself, and the operator restores its files`)
      computer.kill('crash')
      computer.disk.restoreFiles()
      // The leader may have replaced the member already, and the restored files are then old data.
      computer.wasWiped = true
    }
    if (world.faults.isActive) replaceOldData(deployment)
    world.after(1_000, restoreIfStuck)
  }
  world.after(1_000, restoreIfStuck)
}

/**
 * Empties the disk of each node that reports its removal because its restored files are from before its
 * replacement.
 */
export function replaceOldData({ all, leaders }: Deployment): void {
  for (const computer of all) {
    const { running, history, wasWiped } = computer
    if (!wasWiped || running?.name === undefined || running.node.health() !== 'removed') continue
    const members = leaders.find((leader) => leader.history === history)?.node.members() ?? []
    if (members.some(({ id, name }) => name === running.name && id !== running.id)) computer.replaceOldData()
  }
}

/** Returns whether the other voters of a node's cluster have a quorum without an operator's help. */
function mustRepair({ all, hasOperatorMistake, wire }: Deployment, computer: Computer): boolean {
  const { history, name } = computer
  if (history === null || name === undefined || hasOperatorMistake || wire.revoked.has(name)) return false
  const intact = all.filter(
    (other) => other !== computer && other.history === history && !other.isOff && !other.disk.isCorrupt,
  )
  // The latest change may not have reached every voter.
  const voterSets = [...history.configurations.values()]
    .slice(-2)
    .flatMap(({ voters, votersOutgoing }) =>
      votersOutgoing.length > 0 ? [voters, votersOutgoing] : [voters],
    )
  return [history.members.filter((id) => history.isVoter(id)), ...voterSets].every(
    (voters) => 2 * intact.filter(({ id }) => voters.includes(id ?? 0)).length > voters.length,
  )
}

/** Restarts the nodes with corrupt files, and waits until none of them is down because of those. */
export async function awaitRepairs({ world, all }: Deployment): Promise<void> {
  const corrupt = all.filter(({ disk, isOff }) => disk.isCorrupt && !isOff)
  for (const computer of corrupt) computer.kill('crash')
  const isDown = ({ disk, running, isOff }: Computer): boolean => disk.isCorrupt && running === null && !isOff
  if (!(await world.waitFor(() => !corrupt.some(isDown), 2 * limitMs)))
    world.violated('Liveness', `node ${corrupt.find(isDown)?.number} does not repair its corrupt data`)
}

/** Starts a member once without its volume, which replaces it. Back on that volume, it has old data. */
export async function missVolume(deployment: Deployment, history: History): Promise<void> {
  const { world, all, histories } = deployment
  const voters = all.filter(({ id, running }) => running !== null && history.isVoter(id ?? 0))
  if (!world.config.isNamed || voters.length < 3 || histories.length > 1) return
  const computer = world.rng.fork('volume').pick(voters)
  // The members that it first joined through may be gone.
  if (computer.contacts !== null) computer.contacts = voters
  await computer.missVolume()
}
