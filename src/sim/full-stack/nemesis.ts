/** Injects the faults of the network, the processes and the disks. */

import { partition, partitionStyles } from '../env/partitions.ts'
import type { Rng } from '../env/rng.ts'
import type { Clients } from './clients.ts'
import type { FaultKind } from './config.ts'
import type { Host, Hosts } from './host.ts'
import type { PacketType } from './transport.ts'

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
  { world }: Hosts,
  injectors: Readonly<Partial<Record<FaultKind, (rng: Rng) => void>>>,
): void {
  for (const [kind, inject] of Object.entries(injectors))
    world.faults.repeat(kind as FaultKind, world.time.scheduler, world.rng.fork(kind), inject)
}

export function startNemesis(hosts: Hosts, clients: Clients): void {
  const { world } = hosts
  const { network, filters } = hosts.wire
  const { electionTimeoutMs } = world.config.node
  const pickHost = (rng: Rng): Host => {
    const leaders = rng.below(3) === 0 ? hosts.leaders : []
    return leaders.length > 0 ? rng.pick(leaders).host : rng.pick(hosts.all)
  }
  /** Returns an injector for a fault that affects one host for a random time. */
  const lasting =
    (what: string, meanMs: number, inject: (host: Host, ms: number, rng: Rng) => void) =>
    (rng: Rng): void => {
      const [host, ms] = [pickHost(rng), rng.exponential(meanMs)]
      world.note(`node ${host.number} ${what} for ${ms} ms`)
      inject(host, ms, rng)
    }
  const kill = (how: 'crash' | 'powerLoss', what: string) => (rng: Rng) => {
    const choice = rng.below(8)
    for (const host of choice === 0 ? hosts.all : choice === 1 ? rng.subset(hosts.all) : [pickHost(rng)]) {
      if (host.isOff) continue
      world.note(`node ${host.number} ${what}`)
      host.kill(how)
    }
  }
  let partitions = 0

  injectRepeatedly(hosts, {
    partition(rng) {
      const style = rng.pick(partitionStyles)
      const numbers = hosts.all.map(({ number }) => number)
      const cut = partition(style, numbers, hosts.leaders[0]?.number ?? 1, rng)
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
        pickHost(rng),
        rng.pick(filteredTypes),
        rng.exponential(5 * electionTimeoutMs),
      ]
      world.note(`node ${number} neither sends nor receives any ${type} for ${ms} ms`)
      filters.set(number, type)
      world.after(ms, () => filters.delete(number))
    },
    clog: lasting('receives messages late', 3 * electionTimeoutMs, ({ number }, ms, rng) => {
      for (const from of rng.below(2) === 0 ? hosts.all : [pickHost(rng)])
        network.clog(from.number, number, ms * 1000)
    }),
    powerLoss: kill('powerLoss', 'loses power'),
    crash: kill('crash', 'crashes'),
    restart(rng) {
      const { running } = pickHost(rng)
      if (running === null) return
      world.note(`node ${running.number} stops and restarts`)
      world.spawn(running.stop(rng.below(3) > 0))
    },
    pause: lasting('is paused', 3 * electionTimeoutMs, ({ process }, ms) => process?.clock.pause(ms)),
    // A leader that misses the election of its successor has only its own clock to tell that its lease has expired.
    pausedLeader(rng) {
      const [leader] = hosts.leaders
      if (leader === undefined) return
      const ms = rng.between(3, 5) * electionTimeoutMs
      world.note(`leader ${leader.number} is paused and disconnected for ${ms} ms`)
      leader.clock.pause(ms)
      network.isolate(leader.number, true)
      world.after(0.8 * ms, () => clients.burst(6, rng))
      world.after(ms - 1, () => clients.probeAllNodes(rng))
      world.after(ms, () => network.isolate(leader.number, false))
    },
    clockJump(rng) {
      const { number, process } = pickHost(rng)
      if (process === null) return
      process.clock.wallOffsetMs = rng.between(-100, 100) * rng.pick([1, 30, 3_000])
      world.note(`the wall clock of node ${number} is now off by ${process.clock.wallOffsetMs} ms`)
    },
    stalledDisk: lasting('has a stalled disk', 5 * electionTimeoutMs, ({ disk }, ms) => disk.stall(ms)),
    fullDisk: lasting('has a full disk', 1_500, ({ disk }, ms, rng) => {
      disk.fill(rng.pick([0, 100, 5_000]))
      world.after(ms, () => (disk.files.capacity = Infinity))
    }),
    noDescriptors: lasting('cannot open files', 1_500, ({ disk }, ms) => disk.exhaustDescriptors(ms)),
    corruptSnapshot(rng) {
      const { running } = pickHost(rng)
      if (running === null) return
      world.note(`a bit flips in the snapshot of node ${running.number}`)
      running.host.disk.corruptSnapshots(rng)
    },
    corruptLog: (rng) => pickHost(rng).disk.checkCorruptedLog(rng),
    burst(rng) {
      const count = rng.between(20, 80)
      world.note(`${count} clients call at once`)
      clients.burst(count, rng)
    },
  })
}
