/** Checks in a healthy cluster what false and true hints of the leader's exit cause. */

import type { RunningProcess } from './computer.ts'
import type { Deployment } from './deployment.ts'

export async function checkFailover(
  deployment: Deployment,
  write: (target: RunningProcess) => Promise<boolean>,
): Promise<void> {
  const { world } = deployment
  const { electionTimeoutMs, leases } = world.config.node
  const rng = world.rng.fork('failover')
  for (let round = 0; round < 3; round++) {
    await world.sleep(2 * electionTimeoutMs)
    const leader = deployment.leaders[0] as RunningProcess
    const { term, confState } = leader.node.status()
    const followers = deployment.running.filter((one) => one !== leader)
    const minority = Math.floor(confState.voters.length / 2)
    if (followers.length <= minority) return
    for (const { transport } of leases === true ? followers : followers.slice(-minority))
      transport.hint(leader.id, 0)
    await world.sleep(electionTimeoutMs)
    if (followers.some(({ node }) => node.status().term !== term))
      world.violated(
        'Failover',
        `false hints have caused an election${leases === true ? ' during a lease' : ''}`,
      )

    world.note(`leader ${leader.number} crashes`)
    const crashedAt = world.time.now
    leader.computer.isOff = true
    leader.computer.kill('crash')
    const isWritten = await write(rng.pick(followers))
    const ms = Math.round(world.time.now - crashedAt)
    // An ordinary election starts an election timeout after the last heartbeat, at the earliest.
    if (leases !== true && (!isWritten || ms > 0.6 * electionTimeoutMs))
      world.violated('Failover', `the first write after the crash of the leader took ${ms} ms`)
    if (leases !== true) world.cover('crashed leader replaced at once')
    leader.computer.isOff = false
    leader.computer.start()
    if (!(await world.waitFor(() => leader.computer.running?.node.health() === 'ready')))
      deployment.failLiveness('the former leader does not become ready')
  }
}
