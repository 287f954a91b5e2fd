/** The checks of a cluster of hosts that follow the fault phase. */

import { isJoint } from '../../../core/conf-state.ts'
import { catalogLogs } from '../../../host/catalog-client.ts'
import type { GroupInfo } from '../../../host/group-admin.ts'
import { readMetadata } from '../../../node/cluster/metadata.ts'
import type { SharedWal } from '../../../storage/wal/shared-wal.ts'
import type { Rng } from '../../env/rng.ts'
import type { Target } from '../clients.ts'
import { describe, describeStatus } from '../describe.ts'
import { Copies } from '../copies.ts'
import { endFaults } from '../nemesis.ts'
import { limitMs, type World } from '../world.ts'
import type { Departures } from './departures.ts'
import type { HostComputer, HostDeployment, RunningHost } from './deployment.ts'
import { logName, parseLogName } from './disk.ts'
import type { Group, GroupMember } from './groups.ts'
import { prepareRestore } from './maintenance.ts'
import type { Operator } from './operator.ts'
import { damageRecord, missVolume } from './repair.ts'

const timeoutMs = 2_000

/** Describes what has yet to happen, or is `null` if nothing has. */
type Problem = string | null

export class Healing {
  readonly #deployment: HostDeployment
  readonly #world: World
  readonly #operator: Operator
  readonly #departures: Departures
  readonly #rng: Rng

  constructor(deployment: HostDeployment, operator: Operator, departures: Departures) {
    this.#departures = departures
    this.#deployment = deployment
    this.#world = deployment.world
    this.#operator = operator
    this.#rng = deployment.world.rng.fork('healing')
  }

  async run(): Promise<void> {
    const world = this.#world
    const { all, groups } = this.#deployment
    // All calls end first, so that no request helps the groups to recover.
    world.faults.stop()
    for (const { clients } of groups.all) await clients.stop()
    await world.waitFor(() => this.#operator.pendingCalls === 0)
    endFaults(this.#deployment)
    // A host may notice corrupt data only when it starts.
    for (const computer of all) if (computer.disk.isCorrupt) computer.kill('crash')
    this.#departures.end()
    await this.#settle()
    this.#checkNames()
    if (all.some(({ wasWiped, running }) => wasWiped && running?.replicas.size !== 0))
      world.cover('wiped host rebuilt')
    if (all.slice(world.config.voters).some(({ running }) => running?.replicas.size !== 0))
      world.cover('replica on a host that joined')
    await this.#ensureGroup()
    await this.#checkSilence()
    await this.#serveAll()
    for (const group of groups.active) await group.running[0]?.machine.checkRecovery()
    await this.#delayFollower()
    await this.#replaceLeader()
    // These steps take several seconds each.
    if (this.#rng.below(2) === 0) await this.#cancelMove()
    if (this.#rng.below(2) === 0) await this.#movePeers()
    if (this.#rng.below(2) === 0) await this.#loseHost()
    await this.#checkDiskUse()
    await this.#restoreGroup()
    await this.#balanceAndDrain()
    await new Copies(this.#deployment).check()
    world.note('all hosts lose power')
    for (const computer of all) computer.kill('powerLoss')
    await this.#settle()
    await this.#serveAll()
    await this.#deleteGroups()
    await this.#leave()
    await this.#removeHost()
    await this.#replaceHosts()
    if (world.config.faults.missingVolume > 0) await missVolume(this.#deployment)
    else await damageRecord(this.#deployment)
    for (const computer of all) computer.isOff = true
    await Promise.all(this.#deployment.running.map((process) => process.stop(false)))
    await world.sleep(5)
  }

  /** Waits until the hosts match the catalog, and every group has converged and quiesced. It makes no call to a group. */
  async #settle(): Promise<void> {
    await this.#await(async () => {
      this.#departures.replaceRemoved()
      await this.#departures.replaceRevoked(this.#rng)
      if (this.#world.config.host.autopilot === false) await this.#promoteLearners()
      for (const process of this.#deployment.running)
        for (const { group, state } of process.host.replicas())
          if (state === 'stopped' || state === 'failed')
            await this.#operator.attempt(this.#operator.startGroup(process, group))
      return (
        firstProblem(this.#members, (computer) => this.#hostProblem(computer)) ??
        firstProblem(this.#deployment.groups.active, (group) => this.#groupProblem(group))
      )
    })
  }

  /** Without the autopilot, a host that joins or rejoins is a learner until the operator promotes it. */
  async #promoteLearners(): Promise<void> {
    for (const process of this.#deployment.running) {
      const { host, name } = process
      if (host.hosts().some((member) => member.name === name && member.role === 'learner'))
        await this.#try(process, 'changeVoters()', () => host.changeVoters({ promote: name }, { timeoutMs }))
    }
  }

  #hostProblem({ number, name, running, disk }: HostComputer): Problem {
    if (running?.host.health() !== 'ready') return `host ${number} does not become ready`
    const { groups, wire } = this.#deployment
    const { host, transport } = running
    if (transport.revoked.length < wire.revoked.size) return `host ${number} does not refuse a revoked name`
    const catalog = host.groups()
    if (describe(catalog) !== describe(this.#members[0]?.running?.host.groups()))
      return `host ${number} has another catalog`
    const { length: count } = this.#members
    // A lone voter goes straight to three.
    const minVoters = this.#world.config.host.autopilot === false ? count : count < 3 ? 1 : 3
    if (
      host.hosts().length !== count ||
      host.hosts().filter(({ role }) => role === 'voter').length < minVoters
    )
      return `host ${number} does not know all hosts, or has too few voters`
    // One replica does not grow to two.
    const lacksHosts = ({ hosts, replicaCount }: GroupInfo): boolean =>
      replicaCount > count && hosts.length >= (count === 2 ? 1 : count)
    const small = catalog.filter(lacksHosts).map((group) => group.name)
    const reported = host.degradedGroups()
    const unreported = small.find((group) => !reported.some((one) => one.name === group))
    if (unreported !== undefined) return `host ${number} does not report that ${unreported} is too small`
    const degraded = reported.find(
      (group) =>
        group.stale !== null || group.underReplicated !== 'no-spare-host' || !small.includes(group.name),
    )
    if (degraded !== undefined) return `host ${number} reports ${describe(degraded)}`
    const moving = catalog.find(({ isMoving, hosts, target }) => isMoving || !haveSameItems(hosts, target))
    if (moving !== undefined) return `the move of ${moving.name} does not complete`
    const misplaced = catalog.find(
      (group) => (group.hosts.length !== group.replicaCount && !lacksHosts(group)) || this.#canSpread(group),
    )
    if (misplaced !== undefined)
      return `${misplaced.name} does not get the number of hosts or zones that it should`
    const expected = catalog.filter(({ hosts }) => hosts.includes(name)).map((group) => group.name)
    const replicas = host.replicas()
    if (
      !haveSameItems(
        expected,
        replicas.map(({ group }) => group),
      )
    )
      return `the replicas of host ${number} do not match the catalog`
    const members = new Set(groups.active.flatMap((group) => group.running.map(({ id }) => id)))
    const absent = replicas.find(({ id }) => !members.has(id))
    if (absent !== undefined)
      return `the replica of ${absent.group} on host ${number} does not join its group`
    const current = replicas.map(({ group, id }) => logName(group, id))
    // A corrupt replica is kept until its group is deleted.
    const setAside = [...disk.logs].flatMap(([log, storage]) => {
      if (readMetadata(storage, {})?.wasCorrupt !== true || current.includes(log)) return []
      return groups.active.includes(groups.of(parseLogName(log).group, storage) as Group) ? [log] : []
    })
    if (setAside.length > 0) this.#world.cover('corrupt replica replaced')
    const catalogs = catalogLogs(disk.wal as SharedWal)
    if (catalogs.length > 1) return `host ${number} keeps a corrupt log of the catalog`
    if (!haveSameItems([...disk.logs.keys()], [...catalogs, ...current, ...setAside]))
      return `host ${number} keeps the logs ${[...disk.logs.keys()].join(', ')}`
    const damaged = disk.damagedLogs.filter((log) => log.includes('@')).map(parseLogName)
    if (damaged.some(({ group }) => !catalog.some((info) => info.name === group)))
      return `host ${number} keeps the damaged log of a deleted group`
    const kept = setAside.length + damaged.filter(({ id }) => disk.databases.has(id)).length
    if (disk.databases.size !== replicas.length + kept)
      return `host ${number} keeps the database of a deleted replica`
    // Each log has at most one snapshot with data. A corrupt replica never starts, so it keeps any file that a crash left behind.
    const snapshots = [...disk.logs.values()].map((log) => log.snapshot())
    const stored = snapshots.filter((snapshot) => typeof snapshot === 'object' && snapshot.data.length > 0)
    if (disk.snapshotFiles.length > stored.length && disk.damagedLogs.length + setAside.length === 0)
      return `host ${number} keeps obsolete snapshot files`
    return null
  }

  /** Returns whether a zone with a free host has at least two replicas fewer than another. */
  #canSpread({ name, hosts }: GroupInfo): boolean {
    const deployment = this.#deployment
    const isPinned = deployment.catalogs.at(-1)?.groups.get(name)?.policy.isPinned
    if (isPinned !== false || this.#world.config.host.autopilot === false) return false
    const used = this.#members.filter((computer) => hosts.includes(computer.name))
    const inZoneOf = ({ number }: HostComputer): number =>
      used.filter((other) => deployment.zoneOf(other.number) === deployment.zoneOf(number)).length
    const most = Math.max(...used.map(inZoneOf))
    if (most < hosts.length) this.#world.cover('group spread over zones')
    return this.#members.some((computer) => !used.includes(computer) && inZoneOf(computer) + 1 < most)
  }

  #groupProblem(group: Group): Problem {
    const { name, running, history, isDeleted } = group
    if (isDeleted) return `the deleted group ${name} does not stop`
    const leader = leaderOf(running)
    const isDormant = running.every(
      ({ node, task }) => task === null && node.leader === null && node.health() === 'ready',
    )
    if (leader === undefined && !isDormant) return `${name} does not elect a leader`
    if (isDormant && group.isQuiesced) this.#world.cover('group dormant after a restart')
    if (leader?.task?.isRunning === false) return `the leader of ${name} does not start its whileLeader task`
    const hosts = this.#deployment.running[0]?.host.groups().find((info) => info.name === name)?.hosts ?? []
    for (const { node, label } of running) {
      const { applied, confState, version } = node.status()
      if (version < this.#deployment.rollout.versionOf())
        return `${label} does not activate the latest version`
      if (applied !== history.committed) return `${label} does not catch up`
      if (
        isJoint(confState) ||
        !haveSameItems(
          confState.voters,
          running.map(({ id }) => id),
        ) ||
        !haveSameItems(
          node.members().map((member) => member.name),
          hosts,
        )
      )
        return `the members of ${label} do not match the catalog`
    }
    return group.isQuiesced ? null : `${name} does not quiesce`
  }

  /** The catalog must agree with the responses that the operator has received. */
  #checkNames(): void {
    const catalog = this.#deployment.running[0]?.host.groups().map(({ name }) => name) ?? []
    for (const [name, state] of this.#operator.names)
      if (state !== 'unknown' && (state === 'exists') !== catalog.includes(name))
        this.#world.violated(
          'GroupLifecycle',
          `the state of ${name} is '${state}', but the catalog has [${catalog.join()}]`,
        )
  }

  /** The faults may have prevented every creation, or the operator may have deleted every group. */
  async #ensureGroup(): Promise<void> {
    const { groups, running } = this.#deployment
    if (groups.active.length > 0) return
    const process = this.#rng.pick(running)
    await this.#succeed(process, 'createGroup()', () =>
      process.host.createGroup('last', { ifNotExists: true, timeoutMs }),
    )
    await this.#settle()
  }

  /** Quiesced groups must stay silent, once the messages that were delayed during the faults have arrived. */
  async #checkSilence(): Promise<void> {
    const { groups } = this.#deployment
    await this.#until('the idle groups do not stop sending messages', async () => {
      const { messages } = groups
      await this.#world.sleep(4 * this.#world.config.node.electionTimeoutMs)
      return groups.messages === messages && groups.active.every(({ isQuiesced }) => isQuiesced)
    })
  }

  /** Every group must accept a write, and every replica must then serve a read. */
  async #serveAll(): Promise<void> {
    await Promise.all(this.#deployment.groups.active.map((group) => this.#serve(group)))
  }

  async #serve(group: Group): Promise<void> {
    const replicas = group.running
    await this.#until(`${group.name} does not accept writes`, () => {
      // The first request to a dormant group elects its leader.
      const leader = replicas.every(({ node }) => node.leader === null) ? replicas[0] : leaderOf(replicas)
      return leader !== undefined && this.#probe(leader, 'openSession')
    })
    for (const replica of replicas)
      await this.#until(`${replica.label} does not serve reads`, () => this.#probe(replica, 'barrier'))
    // These calls reveal state that the snapshots have lost.
    group.clients.burst(2, this.#rng.fork('serve', this.#rng.next()))
    await group.clients.stop()
  }

  /** A follower that misses the last writes before its group becomes idle must catch up without a request. */
  async #delayFollower(): Promise<void> {
    const group = this.#deployment.groups.active.find(({ running }) => running.length >= 3)
    const [leader] = group?.leaders ?? []
    const follower = group?.running.find((replica) => replica !== leader)
    if (leader === undefined || follower === undefined) return
    this.#world.note(`${follower.label} is paused during a write`)
    follower.clock.pause(this.#rng.between(1, 4) * this.#world.config.node.electionTimeoutMs)
    await this.#probe(leader, 'openSession')
  }

  /** The followers of a quiesced leader must replace it without a request, and it must not serve a stale read afterward. */
  async #replaceLeader(): Promise<void> {
    const world = this.#world
    const { network } = this.#deployment.wire
    await this.#settle()
    const candidates = this.#deployment.groups.active.filter(
      ({ running, leaders }) => running.length >= 3 && leaders.length > 0,
    )
    if (candidates.length === 0) return
    const group = this.#rng.pick(candidates)
    const leader = leaderOf(group.running) as GroupMember
    const computer = this.#deployment.all[leader.number - 1] as HostComputer
    const process = computer.running as RunningHost
    const hasLeases = world.config.node.leases === true
    // Only a paused leader misses its replacement, and could serve a stale read under its lease.
    const how = this.#rng.pick(
      hasLeases && this.#rng.below(4) > 0
        ? (['paused'] as const)
        : (['isolated', 'paused', 'turned off', 'restarted', 'stopped'] as const),
    )
    const pauseMs = 20 * world.config.node.electionTimeoutMs
    const resumesAt = world.time.now + pauseMs
    world.note(`the quiesced leader, ${leader.label}, is ${how}`)
    if (how === 'isolated' || how === 'paused') network.isolate(leader.number, true)
    if (how === 'paused') process.clock.pause(pauseMs)
    if (how === 'turned off' || how === 'restarted') computer.kill('powerLoss')
    if (how === 'turned off') computer.isOff = true
    if (how === 'stopped')
      await process.call('stopGroup()', limitMs, () =>
        process.host.stopGroup(group.name, { transfer: false }),
      )
    const voters = (): readonly GroupMember[] => group.running.filter((replica) => replica !== leader)
    await this.#until(
      `${group.name} does not replace its quiesced leader`,
      () => leaderOf(voters()) !== undefined,
    )
    group.clients.burst(12, this.#rng.fork('replaced'))
    await world.sleep(how === 'paused' ? Math.max(0, resumesAt - world.time.now - 1) : 200)
    if (hasLeases && how === 'paused') world.cover('lease read on a replaced quiesced leader')
    group.clients.probeAllNodes(this.#rng)
    await group.clients.stop()
    // The former leader returns to a group that has quiesced without it, and must catch up without a request.
    await this.#until(`${group.name} does not quiesce without its former leader`, () =>
      voters().every(({ node }) => node.status().isQuiesced),
    )
    world.cover(`quiesced leader ${how}`)
    network.isolate(leader.number, false)
    computer.isOff = false
    computer.start()
    await this.#settle()
  }

  /** A move that is cancelled while its new replica is catching up must leave the group with its earlier members. */
  async #cancelMove(): Promise<void> {
    const world = this.#world
    const { running } = this.#deployment
    const process = this.#rng.pick(running)
    const { host } = process
    const to = running.find((other) => other !== process)
    const group = host.groups().find(({ hosts }) => to !== undefined && !hosts.includes(to.name))
    if (to === undefined || group === undefined || running.length < 3) return
    const { name, hosts } = group
    world.note(`${name} starts to move to ${to.name}, whose disk is stalled, and the move is cancelled`)
    to.computer.disk.stall(1_000)
    const move = { from: this.#rng.pick(hosts), to: to.name, timeoutMs }
    const moved = this.#try(process, 'moveReplica()', () => host.moveReplica(name, move))
    world.spawn(moved)
    await world.sleep(this.#rng.between(100, 1_200))
    await this.#succeed(process, 'setReplicas()', () => host.setReplicas(name, hosts, { timeoutMs }))
    await moved
    await this.#settle()
  }

  /** While one replica of three is down, the other two move. It must then find the quiesced group without a request. */
  async #movePeers(): Promise<void> {
    const { running } = this.#deployment
    const [absent, process] = [this.#rng.pick(running), this.#rng.pick(running)]
    const group = process.host.groups().find(({ hosts }) => hosts.length === 3 && hosts.includes(absent.name))
    if (group === undefined || running.length < 4 || process === absent) return
    const { name, hosts } = group
    const [first, second] = hosts.filter((host) => host !== absent.name)
    const spare = running.find((other) => !hosts.includes(other.name))?.name
    this.#world.note(`all other replicas of ${name} move while ${absent.name} is down`)
    absent.computer.isDead = true
    absent.computer.kill('powerLoss')
    // The replica that returns to the first host has a new id.
    for (const target of [
      [absent.name, spare, second],
      [absent.name, spare, first],
    ] as string[][])
      await this.#until(`${name} does not move`, async () => {
        // The autopilot may replace the absent host in the meantime.
        await this.#try(process, 'setReplicas()', () => process.host.setReplicas(name, target, { timeoutMs }))
        const info = process.host.groups().find((one) => one.name === name)
        return info?.hosts.includes(absent.name) === false || haveSameItems(info?.hosts ?? [], target)
      })
    await this.#world.sleep(1_000)
    this.#departures.end()
    await this.#settle()
    this.#world.cover('peers moved while a replica was down')
  }

  /** A host dies. Exactly the groups with a quorum and a spare host must move, and the host must be able to return. */
  async #loseHost(): Promise<void> {
    const world = this.#world
    const { running } = this.#deployment
    const { removalTimeoutMs } = world.config.host.autopilot || {}
    if (removalTimeoutMs === undefined || running.length < 4) return
    const { name: dead, computer } = this.#rng.pick(running)
    const { host } = this.#rng.pick(running.filter(({ name }) => name !== dead))
    const affected = host.groups().filter(({ hosts }) => hosts.includes(dead))
    const kept = affected.filter(({ hosts }) => hosts.length < 3 || hosts.length === running.length)
    world.note(`${dead} dies`)
    computer.isDead = true
    computer.kill('powerLoss')
    await world.sleep(2 * removalTimeoutMs)
    await this.#until(`the wrong groups remain on ${dead}`, () => {
      const remaining = host.groups().filter(({ hosts, isMoving }) => isMoving || hosts.includes(dead))
      return describe(remaining) === describe(kept)
    })
    if (kept.length < affected.length) world.cover('dead host re-replicated')
    // A voter keeps its place while no learner can take it.
    if (kept.length === 0 && host.hosts().find(({ name }) => name === dead)?.role !== 'voter') {
      await this.#until(`${dead} is not evicted`, () => host.hosts().length < running.length)
      world.cover('dead host evicted')
    }
    this.#departures.end()
    await this.#settle()
  }

  /** One group writes several segments. The others are idle, and must not keep those segments from being deleted. */
  async #checkDiskUse(): Promise<void> {
    const { groups, all } = this.#deployment
    for (const group of groups.active.slice(0, this.#rng.below(2)))
      for (let round = 0; round < 4; round++) {
        group.clients.burst(24, this.#rng.fork('disk use', round))
        await group.clients.stop()
      }
    await this.#await(() =>
      firstProblem(all, ({ number, disk: { excess } }) => excess && `host ${number} keeps ${excess}`),
    )
  }

  async #restoreGroup(): Promise<void> {
    const rng = this.#rng.fork('restore')
    const attempt = rng.below(3) === 0 ? await prepareRestore(this.#deployment, this.#operator, rng) : null
    if (attempt === null) return
    await this.#until('a backup cannot be restored', attempt)
    await this.#settle()
    await this.#serveAll()
  }

  async #balanceAndDrain(): Promise<void> {
    const { groups, running } = this.#deployment
    const process = this.#rng.pick(running)
    const leads = (): readonly Group[] =>
      groups.active.filter((group) => group.leaders.some(({ number }) => number === process.number))
    if (this.#rng.below(2) === 0) {
      await this.#await(async () => {
        if (!(await this.#operator.attempt(this.#operator.balanceLeaders(process))))
          return 'balanceLeaders does not succeed'
        const counts = running.map(
          ({ number }) => this.#deployment.leaders.filter((one) => one.number === number).length,
        )
        const load = ({ number }: GroupMember): number => counts[number - 1] as number
        const uneven = groups.active.find(({ leaders, running: replicas }) =>
          leaders.some((leader) => replicas.some((replica) => load(leader) - load(replica) > 1)),
        )
        return uneven === undefined
          ? null
          : `balanceLeaders does not transfer the leadership of ${uneven.name}`
      })
    } else {
      await this.#await(async () => {
        await this.#operator.attempt(this.#operator.drain(process))
        const kept = leads().find((group) => group.running.length > 1)
        return kept === undefined ? null : `drain does not transfer the leadership of ${kept.name}`
      })
    }
  }

  /** Deletes some groups and recreates one, while a host is disconnected. They must leave no file behind. */
  async #deleteGroups(): Promise<void> {
    const { groups, running, wire } = this.#deployment
    const operator = this.#operator
    const process = this.#rng.pick(running)
    const catalog = (): readonly string[] => process.host.groups().map(({ name }) => name)
    const absent = running.length >= 3 ? this.#rng.pick(running.filter((other) => other !== process)) : null
    // The power loss has ended all calls whose outcome was unknown.
    for (const name of catalog()) operator.names.set(name, 'exists')
    if (absent !== null) wire.network.isolate(absent.number, true)
    const names = this.#rng.subset(groups.active).map(({ name }) => name)
    for (const name of names)
      await this.#until(`${name} cannot be deleted`, () => operator.attempt(operator.delete(process, name)))
    for (const name of names.slice(0, 1))
      await this.#until(`${name} cannot be recreated`, async () => {
        await operator.attempt(operator.create(process, name, this.#rng))
        return catalog().includes(name)
      })
    await this.#world.sleep(300)
    for (const [i, { clients }] of groups.active.entries()) clients.burst(2, this.#rng.fork('deleted', i))
    await this.#world.sleep(100)
    if (absent !== null) absent.computer.losesPowerInDeletion = true
    wire.network.heal()
    await this.#settle()
    if (absent !== null) absent.computer.losesPowerInDeletion = false
    this.#checkNames()
  }

  /** Any hosts but one must be able to leave at once. They rejoin when they are started again, and the groups must regrow. */
  async #leave(): Promise<void> {
    const { running } = this.#deployment
    const staying = this.#rng.pick(running)
    const leaving = this.#rng.subset(running.filter((process) => process !== staying))
    if (leaving.length === 0 || this.#rng.below(3) === 0) return
    const leave = ({ name, computer }: RunningHost): Promise<void> =>
      this.#until(`${name} does not leave`, async () => {
        // The power loss of the previous step may strike only now, after which the host runs in a new process.
        const process = computer.running
        if (process === null) return false
        await this.#operator.attempt(this.#departures.leave(process, this.#rng))
        return process.host.health() === 'stopped'
      })
    await Promise.all(leaving.map(leave))
    if (leaving.length > 1) this.#world.cover('hosts left together')
    await this.#world.sleep(100)
    await this.#settle()
  }

  /** Moves all replicas away from a host and removes it. The others must then work without it. */
  async #removeHost(): Promise<void> {
    const { all, running } = this.#deployment
    if (running.length < 2 || this.#rng.below(3) > 0) return
    const { name, computer } = this.#rng.pick(running)
    const process = this.#rng.pick(running.filter((other) => other.name !== name))
    const { host } = process
    this.#world.note(`the operator moves all replicas away from ${name} and removes it`)
    const evacuate = async (): Promise<void> => {
      for (const group of host.groups()) {
        const hosts = new Set([...group.target.filter((other) => other !== name), process.name])
        if (group.target.includes(name))
          await this.#succeed(process, 'setReplicas()', () =>
            host.setReplicas(group.name, [...hosts], { timeoutMs }),
          )
      }
    }
    await evacuate()
    const remove = (): Promise<boolean> =>
      this.#try(process, 'removeHost()', () => host.removeHost(name, { timeoutMs }))
    await Promise.all([this.#departures.race(name, this.#rng), remove()])
    await this.#until('removeHost() does not succeed', async () => {
      if (!host.hosts().some((other) => other.name === name)) return true
      await evacuate()
      // The removal of the only voter is refused with this advice.
      if (host.hosts().every((other) => other.name === name || other.role === 'learner'))
        await this.#promoteLearners()
      await remove()
      return false
    })
    await this.#until(`a host does not learn of the removal of ${name}`, () =>
      running.every((other) => other.name === name || other.host.hosts().length < all.length),
    )
    computer.isOff = true
    computer.kill('crash')
    this.#world.cover('host removed')
    await this.#settle()
    await this.#serveAll()
  }

  /** Kills one host after another, each as soon as the replacement of the previous one is ready. No group may lose its quorum. */
  async #replaceHosts(): Promise<void> {
    const world = this.#world
    const rng = world.rng.fork('rolling replacement')
    const { running } = this.#deployment
    if (world.config.host.autopilot === false || running.length < 3 || rng.below(2) === 0) return
    const first = rng.below(running.length)
    const victims = [...running, ...running].slice(first, first + 3)
    const process = rng.pick(running)
    // A smaller group has no quorum without one of its hosts.
    for (const { name, hosts } of process.host.groups().filter((group) => group.hosts.length < 3)) {
      const target = [...new Set([...hosts, ...victims.map((victim) => victim.name)])].slice(0, 3)
      await this.#succeed(process, 'setReplicas()', () =>
        process.host.setReplicas(name, target, { timeoutMs }),
      )
    }
    await this.#settle()
    for (const { name, computer } of victims) {
      computer.isOff = true
      computer.kill('powerLoss')
      const added = this.#deployment.add()
      world.note(`${name} dies, and ${added.name} starts in its place`)
      added.start()
      // Polling less often would give the groups time to complete what `ready` should have waited for.
      const isReady = (): boolean => added.running?.host.health() === 'ready'
      const { electionTimeoutMs } = world.config.node
      if (rng.below(2) === 0 && !(await world.waitFor(isReady, rng.between(2, 12) * electionTimeoutMs)))
        await this.#interrupt(added, rng)
      if (!(await world.waitFor(isReady))) this.#fail(`${added.name} does not become ready`)
    }
    const last = this.#deployment.running.at(-1) as RunningHost
    // This is refused until the autopilot has moved all replicas away.
    for (const { name } of victims)
      await this.#until(`${name} keeps its replicas`, async () => {
        // A group that wants more replicas than there are hosts grows instead, and then has no host left for a repair.
        for (const group of last.host.groups().filter(({ target }) => target.length > running.length))
          await this.#try(last, 'setReplicas()', () =>
            last.host.setReplicas(group.name, running.length, { timeoutMs }),
          )
        await this.#try(last, 'removeHost()', () => last.host.removeHost(name, { timeoutMs }))
        return !last.host.hosts().some((other) => other.name === name)
      })
    await this.#settle()
    await this.#serveAll()
    world.cover('hosts replaced one after another')
  }

  /** Restarts a host, or makes it unreachable for longer than a new host waits for an election. */
  async #interrupt(computer: HostComputer, rng: Rng): Promise<void> {
    const world = this.#world
    const { network } = this.#deployment.wire
    const fault = rng.pick(['crashes', 'is paused', 'is disconnected'])
    const ms = 12 * world.config.node.electionTimeoutMs
    world.note(`${computer.name} ${fault} before it is ready`)
    world.cover('replacement interrupted')
    if (fault === 'crashes') return computer.kill('crash')
    if (fault === 'is paused') computer.process?.clock.pause(ms)
    else network.isolate(computer.number, true)
    await world.sleep(ms)
    network.isolate(computer.number, false)
  }

  /** The computers whose hosts have not been removed. */
  get #members(): readonly HostComputer[] {
    return this.#deployment.all.filter(({ isOff }) => !isOff)
  }

  /** Repeats a call until it succeeds. */
  #succeed(process: RunningHost, method: string, start: () => Promise<unknown>): Promise<void> {
    return this.#until(`${method} does not succeed`, () => this.#try(process, method, start))
  }

  #probe(replica: GroupMember, method: 'openSession' | 'barrier'): Promise<boolean> {
    return this.#try(replica, `${method}()`, () => replica.node[method]({ timeoutMs }))
  }

  /** Makes a call, and returns whether it succeeded. */
  #try(target: Pick<Target, 'call'>, method: string, start: () => Promise<unknown>): Promise<boolean> {
    return this.#operator.attempt(target.call(method, timeoutMs, start))
  }

  /** Repeats `attempt` until it returns true. */
  async #until(problem: string, attempt: () => boolean | Promise<boolean>): Promise<void> {
    if (!(await this.#world.retry(attempt))) this.#fail(problem)
  }

  /** Repeats `check` until it finds no problem. */
  async #await(check: () => Problem | Promise<Problem>): Promise<void> {
    let problem = null as Problem
    await this.#world.retry(async () => (problem = await check()) === null)
    if (problem !== null) this.#fail(problem)
  }

  #fail(problem: string): never {
    const lines = [`${problem} within ${limitMs / 1000} s without faults`, ...this.#describeHosts()]
    this.#world.violated('Liveness', lines.join('\n  '))
  }

  #describeHosts(): readonly string[] {
    return this.#deployment.all.flatMap(({ number, running }) => {
      if (running === null) return `host ${number}: down`
      const { host } = running
      const catalog = host
        .groups()
        .map(({ name, hosts, target }) => `${name} [${hosts.join()}] → [${target.join()}]`)
      const replicas = host.replicas().map(({ group, id, state, node }) => {
        const name = `  replica ${id} of ${group}: ${state}`
        if (node === null) return name
        const status = node.status()
        return `${name}, ${status.state}${status.isQuiesced ? ', quiesced' : ''}, ${describeStatus(status)}`
      })
      return [`host ${number}: ${host.health()}, ${catalog.join(', ')}`, ...replicas]
    })
  }
}

/** Returns the leader if it is one of the replicas, and all of them follow it. */
function leaderOf(replicas: readonly GroupMember[]): GroupMember | undefined {
  return replicas.find(({ id }) => replicas.every(({ node }) => node.leader === id))
}

function firstProblem<T>(items: readonly T[], check: (item: T) => Problem): Problem {
  return items.reduce<Problem>((problem, item) => problem ?? check(item), null)
}

function haveSameItems<T>(a: readonly T[], b: readonly T[]): boolean {
  return a.length === b.length && a.every((item) => b.includes(item))
}
