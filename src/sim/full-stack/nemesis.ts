/** Injects the faults of the network, the processes and the disks. */

import { partition, partitionStyles } from '../env/partitions.ts'
import type { Rng } from '../env/rng.ts'
import type { Clients } from './clients.ts'
import type { FaultKind } from './config.ts'
import type { Computer, Deployment } from './computer.ts'
import type { PacketType } from './transport.ts'
import type { World } from './world.ts'

const filteredTypes: readonly PacketType[] = [
  'MsgApp',
  'MsgApp',
  'MsgAppResp',
  'MsgAppResp',
  'MsgHeartbeat',
  'MsgReadIndexResp',
  'request',
  'response',
]

/** Calls each function at the random intervals of its fault kind, until the fault phase ends. */
export function injectRepeatedly(
  world: World,
  injectors: Readonly<Partial<Record<FaultKind, (rng: Rng) => void>>>,
): void {
  for (const [kind, inject] of Object.entries(injectors))
    world.faults.repeat(kind as FaultKind, world.time.scheduler, world.rng.fork(kind), inject)
}

export function startNemesis(
  deployment: Deployment,
  clients: Pick<Clients, 'burst' | 'probeAllNodes'>,
): void {
  const { world } = deployment
  const { network, filters } = deployment.wire
  const { electionTimeoutMs } = world.config.node
  const pickComputer = (rng: Rng): Computer => {
    const leaders = rng.below(3) === 0 ? deployment.leaders : []
    return leaders.length > 0 ? rng.pick(leaders).computer : rng.pick(deployment.all)
  }
  /** Returns an injector for a fault that affects one computer for a random time. */
  const lasting =
    (what: string, meanMs: number, inject: (computer: Computer, ms: number, rng: Rng) => void) =>
    (rng: Rng): void => {
      const [computer, ms] = [pickComputer(rng), rng.exponential(meanMs)]
      world.note(`node ${computer.number} ${what} for ${ms} ms`)
      inject(computer, ms, rng)
    }
  const kill = (how: 'crash' | 'powerLoss', what: string) => (rng: Rng) => {
    const choice = rng.below(8)
    for (const computer of choice === 0
      ? deployment.all
      : choice === 1
        ? rng.subset(deployment.all)
        : [pickComputer(rng)]) {
      if (computer.isOff) continue
      world.note(`node ${computer.number} ${what}`)
      computer.kill(how)
    }
  }
  let partitions = 0

  injectRepeatedly(world, {
    partition(rng) {
      const style = rng.pick(partitionStyles)
      const numbers = deployment.all.map(({ number }) => number)
      const cut = partition(style, numbers, deployment.leaders[0]?.computer.number ?? 1, rng)
      const ms = rng.exponential(5 * electionTimeoutMs)
      const current = ++partitions
      world.note(`partition (${style}) for ${ms} ms: ${cut.map((link) => link.join('→')).join(' ')}`)
      network.cut(cut)
      world.after(ms, () => {
        if (current === partitions) network.cut([])
      })
    },
    filter(rng) {
      const [{ number }, type, ms] = [
        pickComputer(rng),
        rng.pick(filteredTypes),
        rng.exponential(5 * electionTimeoutMs),
      ]
      world.note(`node ${number} neither sends nor receives any ${type} for ${ms} ms`)
      filters.set(number, type)
      world.after(ms, () => filters.delete(number))
    },
    clog: lasting('receives messages late', 3 * electionTimeoutMs, ({ number }, ms, rng) => {
      for (const from of rng.below(2) === 0 ? deployment.all : [pickComputer(rng)])
        network.clog(from.number, number, ms * 1000)
    }),
    slowLink: lasting('has a slow link', 10 * electionTimeoutMs, ({ number }, ms, rng) => {
      deployment.wire.throttle(number, rng.pick([5, 20]))
      world.after(ms, () => deployment.wire.throttles.delete(number))
    }),
    powerLoss: kill('powerLoss', 'loses power'),
    crash: kill('crash', 'crashes'),
    restart(rng) {
      const { process } = pickComputer(rng)
      if (!process?.service) return
      world.note(`node ${process.number} stops and restarts`)
      world.spawn(process.stop(rng.below(3) > 0))
    },
    pause: lasting('is paused', 3 * electionTimeoutMs, ({ process }, ms) => process?.clock.pause(ms)),
    // A leader that misses the election of its successor has only its own clock to tell that its lease has expired.
    pausedLeader(rng) {
      const leader = deployment.leaders[0]?.computer.process
      if (!leader) return
      const ms = rng.between(3, 5) * electionTimeoutMs
      world.note(`leader ${leader.number} is paused and disconnected for ${ms} ms`)
      leader.clock.pause(ms)
      network.isolate(leader.number, true)
      world.after(0.8 * ms, () => clients.burst(6, rng))
      world.after(ms - 1, () => clients.probeAllNodes(rng))
      world.after(ms, () => network.isolate(leader.number, false))
    },
    clockJump: (rng) => world.clocks.jump(pickComputer(rng), deployment.all, rng),
    stalledApply: lasting('has a stalled state machine', 5 * electionTimeoutMs, ({ number }, ms, rng) => {
      world.applyStalls.set(number, world.time.now + ms)
      clients.burst(4, rng)
      if (rng.below(2) === 0) return
      // The node may then receive a snapshot while it still has entries to apply.
      world.note(`node ${number} is disconnected for the middle half of that time`)
      world.after(ms / 4, () => world.faults.isActive && network.isolate(number, true))
      world.after((3 * ms) / 4, () => network.isolate(number, false))
    }),
    stalledDisk: lasting('has a stalled disk', 5 * electionTimeoutMs, ({ disk }, ms) => disk.stall(ms)),
    fullDisk: lasting('has a full disk', 1_500, ({ disk }, ms, rng) => {
      disk.fill(rng.pick([0, 100, 5_000]))
      world.after(ms, () => (disk.files.capacity = Infinity))
    }),
    noDescriptors: lasting('cannot open files', 1_500, ({ disk }, ms) => disk.exhaustDescriptors(ms)),
    corruptSnapshot(rng) {
      const computer = pickComputer(rng)
      if (!computer.process?.service) return
      world.note(`a bit flips in the snapshot of node ${computer.number}`)
      computer.disk.corruptSnapshots(rng)
      if (rng.below(4) === 0) computer.kill('crash')
    },
    burst(rng) {
      const count = rng.between(20, 80)
      world.note(`${count} clients call at once`)
      clients.burst(count, rng)
    },
  })
}

/** Stops the injection of faults, and ends those that last. */
export function endFaults({ world, wire, all }: Deployment): void {
  world.note('random faults end, and the final checks begin, which include a restart of the cluster')
  world.faults.stop()
  wire.network.heal()
  wire.filters.clear()
  wire.throttles.clear()
  world.clocks.endFaults(all)
  world.applyStalls.clear()
  for (const { disk, process } of all) {
    disk.heal()
    process?.clock.setRate(1)
  }
}
