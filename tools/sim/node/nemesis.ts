/**
 * Injects the faults of the network, the processes and the disks.
 *
 * The simulator withholds the following faults, each under the assumption in parentheses.
 * ../common/exemptions.ts covers the failures that it accepts.
 *
 * - Runs with `skew` use no leases, and clients avoid lease reads while `slowLeader` slows a clock by more
 *   than 500 ppm (leases need clocks that run at the same rate).
 * - No message is misrouted or corrupted, and no request is delivered twice (the contract of a transport).
 * - A partial write ends at a sector boundary (disks write whole sectors).
 * - Copies of a disk start only after the members have stored a later incarnation (an earlier copy is
 *   undetectable).
 * - The rolled-back disk of a sole voter reaches only nodes that have stored a later incarnation (to any
 *   other node, it looks like a restart).
 * - Forged input from a removed node goes only to nodes that have applied the removal, and from a stranger
 *   only to those that are up to date (a lagging node must accept a leader that it does not know).
 * - Between copies with equal data, the one that the checkers follow has the earlier start (either process
 *   may be kept).
 * - The two built-in releases serialize the initial state in the same way (the initial members compare their
 *   snapshots).
 */

import type { Injector } from '../common/env/faults.ts'
import { partition, partitionStyles } from '../common/env/partitions.ts'
import type { Rng } from '../common/env/rng.ts'
import type { Clients } from './clients.ts'
import { leaseSafeSpeed } from './clocks.ts'
import type { Computer } from './computer.ts'
import type { FaultKind } from './config.ts'
import type { Deployment } from './deployment.ts'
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

/** The work that a snapshot transfer triggers, as far as the run enables it. */
const overlappingKinds: readonly FaultKind[] = ['snapshot', 'backup', 'transfer', 'membership']

/** The faults that strike either end of a snapshot transfer, as far as the run enables them. */
const interruptingKinds: readonly FaultKind[] = ['crash', 'powerLoss', 'restart', 'stalledApply']

/** Calls each function at the random intervals of its fault kind, until the fault phase ends. */
export function injectRepeatedly(
  world: World,
  injectors: Readonly<Partial<Record<FaultKind, Injector>>>,
): void {
  for (const [kind, inject] of Object.entries(injectors))
    world.faults.repeat(kind as FaultKind, world.time.scheduler, world.rng.fork(kind), inject)
}

export function startNemesis(deployment: Deployment, clients: Clients): void {
  const { world } = deployment
  const { network, filters } = deployment.wire
  const { electionTimeoutMs } = world.config.node
  const pickComputer = (rng: Rng, target?: number): Computer => {
    const chosen = deployment.all.find(({ number }) => number === target)
    if (chosen !== undefined) return chosen
    const leaders = rng.below(3) === 0 ? deployment.leaders : []
    return leaders.length > 0 ? rng.pick(leaders).computer : rng.pick(deployment.all)
  }
  /** Returns an injector for a fault that affects one computer for a random time. */
  const lasting =
    (what: string, meanMs: number, inject: (computer: Computer, ms: number, rng: Rng) => void) =>
    (rng: Rng, target?: number): void => {
      const [computer, ms] = [pickComputer(rng, target), rng.exponential(meanMs)]
      world.note(`node ${computer.number} ${what} for ${ms} ms`)
      inject(computer, ms, rng)
    }
  const kill = (how: 'crash' | 'powerLoss', what: string) => (rng: Rng, target?: number) => {
    const choice = rng.below(8)
    for (const computer of choice === 0
      ? deployment.all
      : choice === 1
        ? rng.subset(deployment.all)
        : [pickComputer(rng, target)]) {
      if (computer.isOff) continue
      world.note(`node ${computer.number} ${what}`)
      computer.kill(how)
    }
  }
  let partitions = 0
  const cutFor = (ms: number, links: Parameters<typeof network.cut>[0]): void => {
    const current = ++partitions
    network.cut(links)
    world.after(ms, () => {
      if (current === partitions) network.cut([])
    })
  }

  if (world.faults.rate('snapshotOverlap') > 0) overlapTransfers(deployment, clients)
  injectRepeatedly(world, {
    partition(rng) {
      const style = rng.pick(partitionStyles)
      const numbers = deployment.all.map(({ number }) => number)
      const cut = partition(style, numbers, deployment.leaders[0]?.number ?? 1, rng)
      const ms = rng.exponential(5 * electionTimeoutMs)
      world.note(`partition (${style}) for ${ms} ms: ${cut.map((link) => link.join('→')).join(' ')}`)
      cutFor(ms, cut)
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
    restart(rng, target) {
      const { process } = pickComputer(rng, target)
      if (!process?.node) return
      world.note(`node ${process.number} stops and restarts`)
      world.spawn(process.stop(rng.below(3) > 0))
    },
    pause: lasting('is paused', 3 * electionTimeoutMs, ({ process }, ms) => process?.clock.pause(ms)),
    // A leader that misses the election of its successor has only its own clock to tell that its lease has
    // expired.
    pausedLeader(rng) {
      const leader = deployment.leaders[0]
      if (!leader) return
      const ms = rng.between(3, 5) * electionTimeoutMs
      world.note(`leader ${leader.number} is paused and disconnected for ${ms} ms`)
      leader.clock.pause(ms)
      network.isolate(leader.number, true)
      world.after(0.8 * ms, () => clients.burst(6, rng))
      world.after(ms - 1, () => clients.probeAllNodes(rng))
      world.after(ms, () => network.isolate(leader.number, false))
    },
    // A leader that is also disconnected does not learn of its successor, and may still serve reads from its
    // lease.
    falseHint(rng) {
      const leader = deployment.leaders[0]
      if (!leader) return
      const followers = deployment.running.filter((one) => one !== leader)
      const isCutOff = rng.below(2) === 0
      world.note(
        `leader ${leader.number} is reported to have exited${isCutOff ? ', and is disconnected' : ''}`,
      )
      for (const { transport } of isCutOff ? followers : rng.subset(followers))
        transport.hint(leader.id, rng.exponential(20))
      if (!isCutOff) return
      network.isolate(leader.number, true)
      world.after(electionTimeoutMs, () => network.isolate(leader.number, false))
      world.spawn(callDeposedLeader(deployment, clients, electionTimeoutMs, rng))
    },
    // `checkQuorum` would soon make the leader step down, and so hide any use of its leadership without a
    // confirmation.
    slowLeader(rng) {
      const leader = deployment.leaders[0]
      const ms = rng.between(3, 6) * electionTimeoutMs
      if (!leader || world.time.now + ms >= world.faultsEndAt) return
      const factor = rng.pick([0.02, 0.02, 0.1, 0.2, leaseSafeSpeed])
      const others = deployment.all.filter(({ number }) => number !== leader.number)
      // A follower that stays with the leader forwards reads to it. With a correct clock, it would soon start
      // an election.
      const follower = others.length >= 4 ? rng.pick(others).process : null
      const minority = follower === null ? [leader] : [leader, follower]
      const majority = others.filter(({ number }) => number !== follower?.number)
      const who = `leader ${leader.number}${follower === null ? '' : `, together with node ${follower.number},`}`
      world.note(`${who} is disconnected, and its clock runs at ${factor} of its speed, for ${ms} ms`)
      for (const process of minority) world.clocks.slowDown(process, factor, ms)
      const links = minority.flatMap((one) => majority.map((other) => [one.number, other.number] as const))
      cutFor(rng.pick([0.85, 1]) * ms, [...links, ...links.map(([from, to]) => [to, from] as const)])
      world.spawn(callDeposedLeader(deployment, clients, ms, rng))
    },
    // The node falls behind the compacted log. `overlapTransfers` then disturbs its catch-up.
    snapshotOverlap(rng) {
      const followers = deployment.all.filter((computer) => computer !== deployment.leaders[0]?.computer)
      if (followers.length < 2) return
      const [{ number }, ms] = [rng.pick(followers), rng.between(2, 4) * electionTimeoutMs]
      world.note(`node ${number} is disconnected for ${ms} ms, while clients write`)
      network.isolate(number, true)
      for (let i = 0; i < 12; i++) world.after((i * ms) / 12, () => clients.burst(2, rng.fork('writes', i)))
      world.after(ms, () => {
        network.isolate(number, false)
        if (world.faults.isActive && rng.below(2) === 0)
          world.spawn(compactForwardedCommands(deployment, clients, number, rng))
      })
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
      if (!computer.process?.node) return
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

/** Waits up to `ms` for the leader's successor, and then writes while it keeps reading from all nodes. */
async function callDeposedLeader(
  deployment: Deployment,
  clients: Clients,
  ms: number,
  rng: Rng,
): Promise<void> {
  const { world } = deployment
  const before = deployment.leaders
  const [leader] = before
  const hasSuccessor = (): boolean => deployment.leaders.some((one) => !before.includes(one))
  if (leader === undefined || !(await world.waitFor(hasSuccessor, ms))) return
  for (let round = 0; round < 3 && world.faults.isActive && deployment.leaders.includes(leader); round++) {
    world.cover(`deposed leader with a ${world.clocks.areLeasesSafe ? 'drifting' : 'slow'} clock called`)
    if (round === 0) clients.burst(6, rng)
    else clients.probeAllNodes(rng)
    if (round === 2)
      for (const kind of ['membership', 'backup'] as const) world.faults.injectNow(kind, rng, leader.number)
    await world.sleep(world.config.node.electionTimeoutMs / 4)
  }
}

/**
 * Lets a follower that is behind the compacted log forward commands, and delays its catch-up until a snapshot
 * includes them. It never sees their entries, and must not submit them again when the leader changes.
 */
async function compactForwardedCommands(
  deployment: Deployment,
  clients: Clients,
  follower: number,
  rng: Rng,
): Promise<void> {
  const { world, wire } = deployment
  const { minDelayMs, meanDelayMs, syncMs, node } = world.config
  const commitMs = 4 * (minDelayMs + meanDelayMs + syncMs)
  const injectAtLeader = (kind: FaultKind): void =>
    world.faults.injectNow(kind, rng, deployment.leaders[0]?.number)
  world.note(`node ${follower} forwards commands before it responds to heartbeats again`)
  wire.filters.set(follower, 'MsgHeartbeatResp')
  await world.sleep(node.electionTimeoutMs / 2)
  if (world.faults.isActive) clients.burst(30, rng, follower)
  await world.sleep(commitMs)
  injectAtLeader('snapshot')
  world.after(rng.exponential(node.electionTimeoutMs), () => injectAtLeader('transfer'))
  await world.sleep(commitMs)
  wire.filters.delete(follower)
}

/**
 * Prolongs each part of a snapshot transfer, and starts other work meanwhile. Transfers are otherwise too
 * short to meet any.
 */
function overlapTransfers({ world, wire, all }: Deployment, clients: Clients): void {
  const { electionTimeoutMs } = world.config.node
  const { minDelayMs, meanDelayMs, syncMs } = world.config
  const random = world.rng.fork('overlap')
  const overlap = (from: number, to: number, rng: Rng): void => {
    if (!world.faults.isActive) return
    world.cover('snapshot transfer overlapped other work')
    clients.burst(2, rng)
    for (const kind of overlappingKinds)
      if (rng.below(kind === 'snapshot' || kind === 'backup' ? 2 : 5) === 0)
        world.faults.injectNow(kind, rng, rng.pick([from, to, to]))
    const choice = rng.below(16)
    const receiver = all.find(({ number }) => number === to)
    if (choice === 0 && receiver?.process?.node) {
      world.note(`node ${to} stops and restarts while it receives a snapshot`)
      world.spawn(receiver.process.stop(false))
    } else if (choice <= 2) {
      const ms = rng.between(2, 4) * electionTimeoutMs
      world.note(`node ${from} is disconnected for ${ms} ms while it sends a snapshot`)
      // The receiver then stores the part only after the next election.
      if (choice === 2) receiver?.disk.stall(ms)
      world.after(
        2 * (minDelayMs + meanDelayMs),
        () => world.faults.isActive && wire.network.isolate(from, true),
      )
      world.after(ms, () => wire.network.isolate(from, false))
    } else if (choice <= 5) world.faults.injectNow(rng.pick(interruptingKinds), rng, rng.pick([from, to]))
    else if (choice <= 8) clients.probeAllNodes(rng)
  }
  wire.onSnapshotPart = (from, to) => {
    const name = random.next()
    if (!world.faults.tryInject('snapshotOverlap', from, to, name)) return 0
    const rng = random.fork('part', name)
    const ms = rng.exponential(electionTimeoutMs / 8)
    // Work that starts after the last part has arrived overlaps the installation.
    const lagMs = rng.pick([0, minDelayMs + meanDelayMs + rng.exponential(5 * syncMs)])
    world.after(ms + lagMs, () => overlap(from, to, rng))
    return ms
  }
  world.onRestore = (number) => {
    const name = random.next()
    if (!world.faults.tryInject('snapshotOverlap', number, number, name)) return
    world.cover('read during a restore')
    world.after(0, () => clients.probeAllNodes(random.fork('restore', name)))
  }
}

/** Stops the injection of faults, and ends those that last. */
export function endFaults({ world, wire, all }: Deployment): void {
  world.note('random faults end, and the final checks begin, which include a restart of the cluster')
  world.faults.stop()
  wire.network.heal()
  wire.onSnapshotPart = null
  world.onRestore = null
  wire.filters.clear()
  wire.throttles.clear()
  world.clocks.endFaults(all)
  world.applyStalls.clear()
  for (const { disk, process } of all) {
    disk.heal()
    process?.clock.setRate(1)
  }
}
