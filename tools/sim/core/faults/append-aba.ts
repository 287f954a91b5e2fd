import { majoritySize } from '../../../../src/core/quorum/majority.ts'
import type { Rng } from '../../common/env/rng.ts'
import type { Micros } from '../../common/env/scheduler.ts'
import { electionTimeout, roundTripTime } from '../config.ts'
import type { SimNode } from '../env/node.ts'
import type { World } from '../world.ts'
import type { FaultTargets } from './targets.ts'

/**
 * Provokes the append ABA race described in etcd-io/raft. A new leader overwrites entries that the old
 * leader is still writing to a stalled disk, so the response to that write refers to stale entries.
 */
export class AppendAba {
  readonly #world: World
  readonly #targets: FaultTargets
  #isRunning = false

  constructor(world: World, targets: FaultTargets) {
    this.#world = world
    this.#targets = targets
  }

  /** Isolates the leader, stalls its disk, makes it append, then replaces and reconnects it. */
  begin(rng: Rng): void {
    const { network, clients, nodes } = this.#targets
    const leader = this.#targets.leader()
    const voters = leader?.raw?.status().confState.voters ?? []
    const others = nodes.filter((node) => node !== leader && voters.includes(node.id))
    if (leader === undefined || others.length < majoritySize(voters.length) || this.#isRunning) return
    this.#isRunning = true
    network.isolate(leader.id, true)
    leader.stall(rng.between(1, 3) * electionTimeout(this.#world.config))
    clients.flood(rng.between(1, 3), 'append', rng.fork('before'), leader.id)
    const deadline = this.#world.scheduler.now + 3 * electionTimeout(this.#world.config)
    this.#elect(leader, others, rng, deadline)
  }

  /** Forces elections among the other voters until one wins or the deadline passes. */
  #elect(leader: SimNode, others: readonly SimNode[], rng: Rng, deadline: Micros): void {
    const { scheduler, faults } = this.#world
    if (!faults.isActive) return
    const next = this.#targets.leader()
    if (scheduler.now >= deadline) return this.#end(leader)
    if (next !== undefined && next !== leader) return this.#overwrite(leader, next, rng)
    for (const node of others) node.withRaw((raw) => raw.forgetLeader())
    // A node with the longest log is the most likely to win.
    const length = (node: SimNode): number => node.raw?.status().lastIndex ?? 0
    const longest = Math.max(...others.map(length))
    rng.pick(others.filter((node) => length(node) === longest)).withRaw((raw) => raw.campaign())
    scheduler.after(rng.exponential(3 * roundTripTime(this.#world.config)), () => {
      this.#elect(leader, others, rng, deadline)
    })
  }

  /** Reconnects the old leader after the first appends are lost, so it learns the term before the entries. */
  #overwrite(leader: SimNode, next: SimNode, rng: Rng): void {
    const { scheduler, config } = this.#world
    this.#targets.clients.flood(rng.between(2, 5), 'append', rng.fork('after'), next.id)
    scheduler.after(rng.exponential(config.raft.heartbeatTick * config.tickMs * 1000), () => {
      this.#end(leader)
    })
    this.#world.cover('leader replaced during a stalled write')
  }

  #end(leader: SimNode): void {
    this.#isRunning = false
    if (this.#world.faults.isActive) this.#targets.network.isolate(leader.id, false)
  }
}
