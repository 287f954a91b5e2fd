/**
 * Upgrades the computers from the previous release of the application one by one, and rolls them back at
 * random.
 */

import type { Clients } from './clients.ts'
import type { Computer } from './computer.ts'
import type { Deployment } from './deployment.ts'
import { injectRepeatedly } from './nemesis.ts'

/**
 * Starts the upgrade, at a pace that usually completes it before the faults end. Clients call after each
 * step.
 */
export function startUpgrade(deployment: Deployment, clients: Clients): void {
  const { world, app, all, rollout } = deployment
  const { faults, faultPhaseMs, voters, isNamed } = world.config
  if (faults.upgrade === 0) return
  const rng = world.rng.fork('rollout')
  const meanMs = faultPhaseMs / faults.upgrade / voters
  let isRollingBack = false
  let isWipeDue = isNamed && faults.wipe > 0
  const step = (): void => {
    if (!world.faults.isActive) return
    const old = all.filter(({ number }) => rollout.releaseOf(number) !== app)
    const [last, ...others] = old.filter(({ history, id }) => history?.members.includes(id ?? 0))
    if (isWipeDue && last !== undefined && others.length === 0 && canRejoin(last)) {
      isWipeDue = false
      wipeLastOldMember(deployment, last)
      // The rollout pauses, so that the member rejoins with the previous release.
      world.after(15 * world.config.node.electionTimeoutMs, step)
      return
    }

    if (old.length > 0 && !isRollingBack) {
      const computer = rng.pick(old)
      rollout.upgrade(computer.number)
      if (computer.process?.node && rng.below(2) === 0) world.spawn(computer.process.stop(true))
      else computer.kill('crash')
      world.after(700, () => world.faults.isActive && clients.burst(8, rng.fork('burst', rng.next())))
    }
    world.after(1 + rng.exponential(meanMs), step)
  }
  world.after(rng.exponential(meanMs), step)
  const rollBack = (computer: Computer): void => {
    if (rollout.releaseOf(computer.number) !== app) return
    rollout.rollBack(computer.number)
    computer.kill('crash')
  }
  injectRepeatedly(world, { rollback: (random) => rollBack(random.pick(all)) })

  const rollBackNext = (remaining: readonly Computer[]): void => {
    if (!world.faults.isActive) return
    if (remaining.length === 0) {
      clients.burst(8, rng.fork('burst', rng.next()))
      world.after(1000, () => (isRollingBack = false))
      return
    }
    const computer = rng.pick(remaining)
    rollBack(computer)
    world.after(rng.exponential(700), () => rollBackNext(remaining.filter((other) => other !== computer)))
  }
  // An attempt is so short that a rollback at a random time would rarely meet one. When the first replica
  // applies the completion, the others do not know of it yet, so they can still start with the previous
  // release.
  rollout.migrations.onProgress = (progress) => {
    if (isRollingBack || rng.below({ activated: 5, staged: 15, published: 2, failed: 1 }[progress]) > 0)
      return
    isRollingBack = true
    world.after(rng.exponential(progress === 'failed' ? 500 : 1), () => rollBackNext([...all]))
  }
}

/**
 * Wipes a member. Once its old id is removed, isolates it and crashes the leader. The addition of the new id
 * would otherwise follow too quickly for most activations.
 */
function wipeLastOldMember(deployment: Deployment, computer: Computer): void {
  const { world, wire } = deployment
  const { history, id } = computer
  world.cover('last member of the previous release wiped')
  deployment.hasOperatorMistake = true
  computer.wipe()

  const interrupt = (): void => {
    if (history?.members.includes(id ?? 0) === true) return
    world.observers.delete(interrupt)
    if (!world.faults.isActive) return
    world.note(`node ${computer.number} is unreachable during its rejoin, and the leader crashes`)
    wire.network.isolate(computer.number, true)
    world.after(10 * world.config.node.electionTimeoutMs, () => wire.network.isolate(computer.number, false))
    for (const leader of deployment.leaders) leader.computer.kill('crash')
  }
  world.observers.add(interrupt)
}

/** Without a quorum of the other voters, a wipe would only end the rollout. */
function canRejoin({ history, id }: Computer): boolean {
  const voters = history?.members.filter((member) => history.isVoter(member)) ?? []
  return voters.length > 2 || !voters.includes(id ?? 0)
}

/** Restarts the computers that still run the previous release. */
export function finishUpgrade({ app, all, rollout }: Deployment): void {
  rollout.finish()
  for (const computer of all)
    if (computer.process !== null && computer.process.release !== app) computer.kill('crash')
}
