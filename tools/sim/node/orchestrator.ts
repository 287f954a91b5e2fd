/**
 * Runs the named nodes as the replicas of a service, which it scales, redeploys and deletes while hosts and
 * zones fail. Like a real orchestrator, it acts only on processes, readiness and zones, and does not know
 * which replicas vote.
 *
 * On SIGTERM, a replica with a persistent disk calls `stop()`, and one with an ephemeral disk calls
 * `leave()`. It is killed after a grace period.
 *
 * `Availability` is checked while the assumptions of the recipes hold. The fault phase may violate them, and
 * the other checks then still apply.
 *
 * - No other fault delays or stops a process, a disk or a link. On an ordered link, `replay` delays the
 *   messages that follow.
 * - A host fails only while at least three replicas are ready and none is terminating, and not just after a
 *   scale-in.
 * - A zone fails only after the autopilot has had time to spread the voters, and if the replicas allow a
 *   spread that tolerates it.
 * - With ephemeral disks, replacements start within the grace period, and that period is several times as
 *   long as their catch-up. It is extended if a catch-up is slow. A catch-up needs replication to be faster
 *   than the writes. In the fault phase, that does not hold for machines with a window of at most 400 bytes.
 * - With persistent disks, a scale-in keeps as many replicas as there may be voters. It first removes the
 *   others if there are zones, and does not begin while a learner stands in for one that stays.
 * - With persistent disks, the service may be unavailable while all replicas restart, or one of fewer than
 *   three.
 */

import { defaultLimits } from '../../../src/cluster/api/internals.ts'
import { kindsOf } from '../common/env/faults.ts'
import type { Rng } from '../common/env/rng.ts'
import type { Computer, RunningProcess } from './computer.ts'
import { type Config, type OrchestratorSettings, hasOnlyHarmlessFaults } from './config.ts'
import type { Deployment } from './deployment.ts'
import { injectRepeatedly } from './nemesis.ts'
import type { Operator } from './operator.ts'
import { fewestPerZone, inVotingOrder } from './voters.ts'
import { limitMs, type World } from './world.ts'

/** No further action begins once a run has this many computers. */
const maxComputers = 20
/** The grace period in election timeouts, which is the ratio of the defaults of Kubernetes and of a node. */
const graceTimeouts = 30
/** A replication window of this size holds only one or two entries of machines. */
const smallWindowBytes = 400

export class Orchestrator {
  readonly #deployment: Deployment
  readonly #operator: Operator
  readonly #world: World
  readonly #settings: OrchestratorSettings & { readonly graceMs: number }
  readonly #rng: Rng
  /** The replicas that should run, oldest first. */
  #replicas: Computer[] = []
  /** The persistent disks that a scale-in has left behind, in the order in which a scale-out reuses them. */
  #retained: Computer[] = []
  /** The replicas whose process has been told to end, and has not yet. */
  readonly #terminating = new Set<Computer>()
  /** The time at which each replica that is down may start. */
  readonly #startsAt = new Map<Computer, number>()
  #failedZone: string | undefined
  #pendingActions = 0
  #isRollingOut = false
  /**
   * The voters that the service may have had. With persistent disks, their number is lowered before a
   * scale-in below it.
   */
  #minReplicas = 0
  /**
   * Whether the operator is running a command of the procedure for scaling down. No other action begins
   * meanwhile.
   */
  #isPreparingScaleIn = false
  /** What has happened since the autopilot last had the time to complete its work. */
  #change: 'none' | 'replacement' | 'scale-in' = 'replacement'
  /** Whether the documented assumptions have held, so that the quorum must survive. */
  #isGuaranteed: boolean
  /**
   * Whether so many persistent replicas are restarting that the service may be unavailable until they are
   * back.
   */
  #mayBeUnavailable = false

  readonly #actions = {
    scale: (rng: Rng) => this.#scale(rng),
    redeploy: (rng: Rng) => this.#rollOut(rng),
    deleteAll: (rng: Rng) => this.#deleteAll(rng),
    machineDeath: (rng: Rng) => this.#failMachine(rng.pick(this.#replicas)),
    zoneOutage: (rng: Rng) => this.#failZone(rng),
  }

  constructor(deployment: Deployment, operator: Operator) {
    const { config, rng } = deployment.world
    this.#deployment = deployment
    this.#operator = operator
    this.#world = deployment.world
    this.#settings = { ...config.orchestrator, graceMs: gracePeriodMs(config) }
    this.#rng = rng.fork('orchestrator')
    this.#isGuaranteed = config.node.autopilot !== false && hasOnlyHarmlessFaults(config)
  }

  /** Acts at random times during the fault phase, from the time at which the first deployment is ready. */
  start(): void {
    const world = this.#world
    if (!world.config.isNamed) return
    this.#adopt(this.#deployment.all)
    let isDeployed = false
    const tick = (): void => {
      isDeployed ||= this.#isReady
      this.#startReplicas()
      this.#checkQuorum()
      world.after(50, tick)
    }
    tick()
    for (const [kind, action] of Object.entries(this.#actions))
      injectRepeatedly(world, { [kind]: (rng: Rng) => isDeployed && this.#begin(action, rng) })
  }

  /** Waits until all actions are complete, and all replicas have been started. */
  async finish(): Promise<void> {
    await this.#world.waitFor(
      () => this.#pendingActions + this.#terminating.size + this.#startsAt.size === 0,
      Infinity,
    )
  }

  /**
   * Takes a few actions in a healed cluster, some of them concurrently, and keeps to the documented
   * assumptions.
   * @param settle - waits until the autopilot has completed its work
   */
  async exercise(members: readonly Computer[], rounds: number, settle: () => Promise<void>): Promise<void> {
    const world = this.#world
    const rng = this.#rng.fork('exercise')
    const kinds = kindsOf(this.#actions)
    const enabled = kinds.filter((kind) => world.config.faults[kind] > 0)
    for (const computer of this.#deployment.all) computer.isListed = members.includes(computer)
    this.#adopt(members.filter(({ role }) => role === 'voter'))
    for (let round = 0; round < rounds && this.#replicas.length > 0; round++) {
      await this.#awaitReadiness()
      await settle()
      this.#isGuaranteed = true
      this.#change = 'none'
      do {
        this.#begin(
          this.#actions[rng.pick(enabled.length > 0 ? enabled : kinds)],
          rng.fork('action', rng.next()),
        )
        await world.sleep(rng.exponential(world.config.node.electionTimeoutMs))
      } while (rng.below(3) === 0)
      await this.finish()
    }
    await this.#awaitReadiness()
    await settle()
  }

  /** Ends the checks of the quorum, before other code turns computers off. */
  release(): void {
    this.#isGuaranteed = false
  }

  get #isReady(): boolean {
    return this.#replicas.every(this.#isReplicaReady)
  }

  readonly #isReplicaReady = (replica: Computer): boolean =>
    !this.#terminating.has(replica) && replica.running?.node.health() === 'ready'

  #adopt(computers: readonly Computer[]): void {
    this.#replicas = inVotingOrder(computers, this.#operator.voters.working ?? undefined)
    this.#retained = []
    this.#minReplicas = Math.min(computers.length, this.#operator.voters.declaredCount)
  }

  #begin(action: (rng: Rng) => void | Promise<void>, rng: Rng): void {
    if (this.#deployment.all.length >= maxComputers || this.#isPreparingScaleIn) return
    this.#pendingActions++
    this.#world.spawn(Promise.resolve(action(rng)).then(() => this.#pendingActions--))
  }

  /**
   * Returns whether to take an action that needs a documented assumption. Only the fault phase may violate
   * one.
   */
  #assume(holds: boolean): boolean {
    if (!holds && this.#world.faults.isActive) this.#isGuaranteed = false
    return holds || this.#world.faults.isActive
  }

  async #scale(rng: Rng): Promise<void> {
    const { isPersistent } = this.#settings
    const { length } = this.#replicas
    // Twenty replicas under the load of the fault phase would take too long to simulate.
    const isLarge = !this.#world.faults.isActive && rng.below(30) === 0
    // The later checks must know the number of voters, which a call with an unknown outcome would leave open.
    const isPlanned = !this.#world.faults.isActive && this.#pendingActions === 1 && this.#isReady
    const counts = [length - 1, length + 1, 1, 3, 3, 5, 7]
      .map((wanted) => Math.max(wanted, isPersistent && !isPlanned ? this.#minReplicas : 1))
      .filter((wanted) => wanted !== length)
    const count = isLarge && length < 20 ? 20 : rng.pick(counts)
    const excess = length - count
    // A StatefulSet removes its highest ordinals. Otherwise the oldest replicas go, which are the most likely
    // to vote.
    const first = isPersistent ? count : 0
    const hasZones = new Set(this.#replicas.map(({ zone }) => zone)).size > 1
    const isPrepared = isPersistent && isPlanned && (hasZones || rng.below(3) === 0)
    // Zones or a stand-in may have put votes on the replicas that go. The member of a stand-in must not be
    // ready.
    const hasStandIn = this.#replicas
      .slice(0, Math.min(count, this.#minReplicas))
      .some((one) => !this.#isReplicaReady(one) && one.history?.isVoter(one.id ?? 0) !== true)
    if (isPersistent && excess > 0 && !this.#assume(isPrepared || !(hasZones || hasStandIn))) return
    this.#world.note(`the orchestrator scales from ${length} to ${count} replicas`)
    if (excess < 0) return this.#add(-excess)
    this.#change = 'scale-in'
    if (isPersistent && count < this.#minReplicas && !(await this.#lowerVoters(count, rng))) return
    if (isPrepared) await this.#removeMembers(this.#replicas.slice(count))
    const removed = this.#replicas.splice(first, excess)
    if (isPersistent && !isPrepared) this.#retained.unshift(...removed)
    if (excess > 1) this.#world.cover(`concurrent scale-in with ${isPersistent ? 'stop' : 'leave'}()`)
    for (const replica of removed) this.#terminate(replica)
    // One edit of a StatefulSet may change both the number of replicas and the image. A machine may also be
    // drained meanwhile.
    const hasNewImage = isPersistent && rng.below(2) === 0
    if (hasNewImage) await this.#rollOut(rng)
    else if (isPersistent && this.#isReady && rng.below(2) === 0) this.#recreate(rng.pick(this.#replicas))
  }

  /** Takes the second step of the procedure for scaling down. */
  async #removeMembers(replicas: readonly Computer[]): Promise<void> {
    const process = this.#replicas[0]?.running as RunningProcess
    this.#isPreparingScaleIn = true
    // With a lowered limit, the leader may have no record of a request that it has executed, and report an
    // unknown outcome.
    const mayBeUnknown = this.#world.config.limits.maxCachedSenders < defaultLimits.maxCachedSenders
    for (const { running, number, id, history } of replicas) {
      this.#world.note(`the operator removes node ${number}`)
      const removal = this.#operator.voters.remove(process, running as RunningProcess, this.#settings.graceMs)
      const hasResolved = await this.#operator.attempt(removal)
      const isRemoved = (): boolean => history?.removedAt.has(id as number) === true
      if (!hasResolved && mayBeUnknown) await this.#world.waitFor(isRemoved)
      if (!hasResolved && !(mayBeUnknown && isRemoved()))
        this.#world.violated('Availability', 'a removal has failed without a fault')
      if (!hasResolved) this.#world.exempt('membership: removal took effect, but rejected')
    }
    this.#isPreparingScaleIn = false
  }

  /** Takes the first step of the procedure for scaling down, and returns whether it has succeeded. */
  async #lowerVoters(count: number, rng: Rng): Promise<boolean> {
    const process = rng.pick(this.#replicas).running as RunningProcess
    this.#world.note(`the operator lowers the number of voters to ${count}`)
    this.#world.cover('voters lowered before a scale-in')
    this.#isPreparingScaleIn = true
    const isLowered = await this.#operator.attempt(this.#operator.voters.setCount(process, count))
    this.#isPreparingScaleIn = false
    if (isLowered) this.#minReplicas = count
    else {
      this.#world.exempt('orchestrator: quorum not checked')
      this.#isGuaranteed = false
    }
    return isLowered
  }

  /** Replaces the replicas in turn, and goes on whenever all are ready. */
  async #rollOut(rng: Rng): Promise<void> {
    if (this.#isRollingOut) return
    this.#isRollingOut = true
    const { isPersistent } = this.#settings
    const strategy = rng.pick(isPersistent ? ['terminate'] : ['terminate', 'switch off', 'surge'])
    const batchSize = strategy === 'surge' ? rng.pick([1, 2, 5]) : 1
    // The later replicas of a large service would only make the run longer.
    const old = this.#replicas.slice(0, 5)
    const isDuringFaults = this.#world.faults.isActive
    const isCancelled = (): boolean => isDuringFaults && !this.#world.faults.isActive
    const proceed = async (): Promise<boolean> =>
      (await this.#world.waitFor(() => this.#isReady || isCancelled(), 2 * limitMs)) && !isCancelled()
    this.#world.note(`the orchestrator begins a rollout (${strategy})`)
    while (old.length > 0 && (await proceed())) {
      const batch = old.splice(0, batchSize).filter((replica) => this.#replicas.includes(replica))
      if (strategy === 'surge') this.#add(batch.length)
      if (strategy === 'surge' && !(await proceed())) break
      for (const replica of batch)
        if (strategy === 'switch off') this.#failMachine(replica)
        else if (strategy === 'terminate') this.#recreate(replica)
        else if (this.#replicas.length > 1 && this.#remove(replica)) this.#terminate(replica)
      if (old.length === 0) this.#world.cover(`rollout completed: ${strategy}`)
    }
    this.#isRollingOut = false
  }

  #deleteAll(rng: Rng): void {
    const { isPersistent, graceMs } = this.#settings
    const delayMs = rng.below(8) === 0 ? graceMs : rng.between(0, graceMs / 3)
    // With ephemeral disks, the successors must arrive in time.
    if (!this.#assume(isPersistent || delayMs < graceMs)) return
    this.#world.note(`the orchestrator deletes all replicas, and replaces them after ${delayMs} ms`)
    this.#world.cover('all replicas deleted')
    this.#mayBeUnavailable = isPersistent
    for (const replica of this.#replicas.slice()) this.#recreate(replica, delayMs)
  }

  #failMachine(replica: Computer): void {
    const isTolerated =
      this.#change !== 'scale-in' && Math.min(this.#replicas.length, this.#operator.voters.declaredCount) >= 3
    this.#fail([replica], isTolerated, this.#rng.exponential(1_000), `the machine of node ${replica.number}`)
  }

  async #failZone(rng: Rng): Promise<void> {
    const { zone } = rng.pick(this.#replicas)
    if (zone === undefined || this.#failedZone !== undefined) return
    const count = this.#operator.voters.declaredCount
    const isTolerated = this.#change === 'none' && 2 * fewestPerZone(this.#replicas, count) < count
    const victims = this.#replicas.filter((replica) => replica.zone === zone)
    const ms = rng.between(1, 15) * this.#world.config.node.electionTimeoutMs
    this.#failedZone = zone
    if (this.#fail(victims, isTolerated, this.#settings.isPersistent ? ms : 0, `zone ${zone}`)) {
      if (isTolerated) this.#world.cover('zone outage tolerated')
      await this.#world.sleep(ms)
    }
    this.#failedZone = undefined
  }

  /**
   * Cuts the power of some replicas, and restarts or replaces them after `delayMs`. Returns false if it does
   * not.
   */
  #fail(victims: readonly Computer[], isTolerated: boolean, delayMs: number, what: string): boolean {
    const { isPersistent } = this.#settings
    const isIdle = this.#terminating.size === 0
    const mustSurvive = isTolerated && isIdle && this.#isReady
    if (!this.#assume(mustSurvive || (isPersistent && isIdle))) return false
    this.#world.note(`${what} fails, with the nodes [${victims.map(({ number }) => number).join()}]`)
    this.#mayBeUnavailable ||= isPersistent && !mustSurvive
    for (const replica of victims) {
      this.#replace(replica, delayMs)
      this.#turnOff(replica, 'powerLoss')
    }
    return true
  }

  /** Terminates a replica, which is then restarted or replaced. */
  #recreate(replica: Computer, delayMs = 0): void {
    this.#mayBeUnavailable ||= this.#settings.isPersistent && this.#minReplicas < 3
    this.#replace(replica, delayMs)
    this.#terminate(replica)
  }

  /** Schedules the restart of a replica with a persistent disk, or the start of another in its place. */
  #replace(replica: Computer, delayMs: number): void {
    if (this.#settings.isPersistent) this.#schedule(replica, delayMs)
    else if (this.#remove(replica)) this.#schedule(this.#create(), delayMs)
  }

  #add(count: number): void {
    for (let i = 0; i < count; i++) {
      const retained = this.#retained.shift()
      if (retained !== undefined) this.#replicas.push(retained)
      this.#schedule(retained ?? this.#create(), 0)
    }
    const { length } = this.#replicas
    // A lone voter goes straight to three, so a second replica may be stopped again.
    if (length >= 3) this.#minReplicas = Math.min(length, this.#operator.voters.declaredCount)
  }

  #create(): Computer {
    const zone = this.#rng.pick(this.#settings.zones.filter((one) => one !== this.#failedZone))
    const replica = Object.assign(this.#deployment.add(null), {
      zone,
      isReplica: true,
      isOff: true,
      isListed: false,
    })
    this.#replicas.push(replica)
    return replica
  }

  #remove(replica: Computer): boolean {
    const { length } = this.#replicas
    this.#replicas = this.#replicas.filter((other) => other !== replica)
    return this.#replicas.length < length
  }

  #schedule(replica: Computer, delayMs: number): void {
    if (this.#change === 'none') this.#change = 'replacement'
    this.#startsAt.set(replica, this.#world.time.now + delayMs + this.#rng.below(300))
  }

  #startReplicas(): void {
    for (const [replica, at] of this.#startsAt) {
      if (this.#terminating.has(replica) || this.#world.time.now < at) continue
      this.#startsAt.delete(replica)
      if (!this.#replicas.includes(replica)) continue
      this.#world.note(`the orchestrator starts node ${replica.number} in zone ${replica.zone ?? 'none'}`)
      Object.assign(replica, { isOff: false, isListed: true }).start()
    }
    if (this.#isReady) this.#mayBeUnavailable = false
  }

  /** Sends SIGTERM, and kills the process when it has handled that or the grace period has ended. */
  #terminate(replica: Computer): void {
    const world = this.#world
    const { isPersistent, graceMs } = this.#settings
    if (this.#terminating.has(replica)) return
    this.#terminating.add(replica)
    const run = async (): Promise<void> => {
      await world.sleep(this.#rng.below(50))
      // The application installs its handler once the node has started.
      const process = replica.running
      world.note(`node ${replica.number} receives SIGTERM`)
      if (process !== null) {
        const handler = isPersistent ? process.stop(true) : this.#leave(process)
        await Promise.race([handler, world.sleep(graceMs)])
      }
      this.#terminating.delete(replica)
      this.#turnOff(replica, 'crash')
    }
    world.spawn(run())
  }

  async #leave(process: RunningProcess): Promise<void> {
    // A single voter commits without waiting for a learner. With the many replicas of the fault phase,
    // machines can write as much as a small window carries, and then no grace period suffices for a catch-up.
    const { config } = this.#world
    this.#assume(config.machine !== 'machines' || windowBytesOf(config.node) > smallWindowBytes)

    if (this.#settings.graceMs > graceTimeouts * config.node.electionTimeoutMs)
      this.#world.exempt('orchestrator: grace period extended')
    if (await this.#operator.attempt(this.#operator.voters.leave(process, 0.9 * this.#settings.graceMs)))
      return
    this.#world.note(`node ${process.number} exits with an error, because it could not leave`)
    this.#world.cover('leave() refused')
    if (process.history?.isVoter(process.id) !== true) return
    if (this.#isGuaranteed)
      this.#world.violated(
        'Availability',
        `node ${process.number} could not hand over its vote within the grace period`,
      )
    this.#world.exempt('orchestrator: voter could not leave')
  }

  #turnOff(replica: Computer, how: 'crash' | 'powerLoss'): void {
    this.#world.log(() => `node ${replica.number} is off`)
    replica.isOff = true
    replica.isListed &&= this.#replicas.includes(replica)
    replica.kill(how)
    if (!this.#isGuaranteed) this.#world.exempt('orchestrator: quorum not checked')
    else if (this.#mayBeUnavailable)
      this.#world.exempt('orchestrator: restarting replicas counted as running')
    this.#checkQuorum()
  }

  async #awaitReadiness(): Promise<void> {
    if (await this.#world.waitFor(() => this.#isReady, 2 * limitMs)) return
    const { number } = this.#replicas.find((replica) => !this.#isReplicaReady(replica)) as Computer
    this.#deployment.failLiveness(`node ${number} does not become ready`)
  }

  #checkQuorum(): void {
    const { voters } = this.#operator
    const isGone = ({ isOff, isListed }: Computer): boolean => isOff && !isListed
    if (this.#isGuaranteed)
      voters.checkQuorum(this.#replicas, this.#mayBeUnavailable ? isGone : ({ isOff }) => isOff)
    else if (this.#deployment.all.some(isGone) && voters.mayLackQuorum(isGone))
      this.#deployment.hasOperatorMistake = true
  }
}

/**
 * Returns the time from SIGTERM until a process is killed.
 * `leave()` requires the duration of several catch-ups, so a run in which those are slow gets longer.
 */
function gracePeriodMs({ machine, node }: Config): number {
  const windowBytes = windowBytesOf(node)
  const hasSlowSnapshots = node.snapshots !== false && node.snapshots?.maxRate === 10_000
  // Machines have more data. At the lowest rate, their snapshot alone takes six seconds.
  const isSlow =
    machine === 'machines' ? windowBytes <= smallWindowBytes || hasSlowSnapshots : windowBytes <= 200
  // The smallest window carries 3 kB/s between regions, which is about what machines write. A learner then
  // needs more than 30 election timeouts to catch up with a single voter.
  const slowFactor = machine === 'machines' && windowBytes <= 200 ? 4 : 2
  return (isSlow ? slowFactor : 1) * graceTimeouts * node.electionTimeoutMs
}

/** Returns the bytes that a leader may have in flight to one follower. */
function windowBytesOf(node: Config['node']): number {
  const {
    maxInflightBytes = Infinity,
    maxInflightMsgs = Infinity,
    maxSizePerMsg = Infinity,
  } = node.raft ?? {}
  return Math.min(maxInflightBytes, maxInflightMsgs * maxSizePerMsg)
}
