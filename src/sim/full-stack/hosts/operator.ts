/** The operator's actions on hosts and groups during the fault phase. */

import { describeCause } from '../../../core/errors.ts'
import { GroupError } from '../../../host/errors.ts'
import { isCorruption, RefusedError } from '../../../node/api/errors.ts'
import type { CallOptions } from '../../../node/api/options.ts'
import type { Rng } from '../../env/rng.ts'
import { isCallFailure } from '../clients.ts'
import { describe } from '../describe.ts'
import { injectRepeatedly } from '../nemesis.ts'
import type { World } from '../world.ts'
import type { HostDeployment, RunningHost } from './deployment.ts'
import { mustReplace } from './repair.ts'

const maxComputers = 6
const timeoutMs = 3_000

/** The state of a group name. It stays `unknown` after a call with an unknown outcome, which may take effect at any time. */
type NameState = 'unused' | 'exists' | 'deleted' | 'unknown'

export class Operator {
  readonly #deployment: HostDeployment
  readonly #world: World
  /** The smallest group that the operator asks for. Three replicas keep a quorum when a host is lost. */
  readonly minReplicas: 1 | 3
  /** The state of each group name according to the responses so far. */
  readonly names: Map<string, NameState>
  /** Counts the changes of each name, to detect those that overlap. */
  readonly #versions = new Map<string, number>()
  /** The number of calls that have not settled. */
  pendingCalls = 0

  constructor(deployment: HostDeployment) {
    const { groups, voters, faults, load } = deployment.world.config
    this.#deployment = deployment
    this.#world = deployment.world
    this.minReplicas = voters >= 3 && (faults.wipeHost + faults.revocation > 0 || load !== null) ? 3 : 1
    this.names = new Map(Array.from({ length: groups + 2 }, (_, i) => [`group-${i + 1}`, 'unused']))
  }

  start(): void {
    const world = this.#world
    const initialMembers = Array.from({ length: world.config.voters }, () => this.#deployment.add())
    for (const computer of initialMembers) {
      const rng = world.rng.fork('initial member', computer.number)
      const delay = rng.below(3) === 0 ? rng.exponential(world.faults.rate('lateInitialMember')) : 0
      if (delay > 0) world.note(`host ${computer.number} starts ${delay} ms late`)
      world.after(Math.min(delay, world.config.faultPhaseMs), () => computer.start())
    }
    for (const name of [...this.names.keys()].slice(0, world.config.groups))
      world.spawn(this.#createInitialGroup(name, world.rng.fork(name)))
    const onAnyHost = (action: (process: RunningHost, rng: Rng) => Promise<unknown>) => (rng: Rng) => {
      const { running } = this.#deployment
      if (running.length > 0) world.spawn(this.attempt(action(rng.pick(running), rng)))
    }
    injectRepeatedly(world, {
      createGroup: onAnyHost((process, rng) => this.create(process, this.#pickName('deleted', rng), rng)),
      deleteGroup: onAnyHost((process, rng) => this.delete(process, this.#pickName('exists', rng))),
      stopGroup: onAnyHost((process, rng) => this.#stopGroup(process, rng)),
      moveReplica: onAnyHost((process, rng) => this.#move(process, rng)),
      balanceLeaders: onAnyHost((process) => this.balanceLeaders(process)),
      drain: onAnyHost((process) => this.#drainAndRestart(process)),
      failedMachine: (rng) => this.#failMachine(rng),
      addHost: () => this.#addHost(),
    })
  }

  /** Returns whether an action succeeded. It may fail only in the ways that faults and concurrent actions explain. */
  async attempt(action: Promise<unknown>): Promise<boolean> {
    this.pendingCalls++
    try {
      await action
      return true
    } catch (error) {
      if (!isCallFailure(error) && !(error instanceof GroupError)) throw error
      this.#world.log(() => `the operator's call failed: ${describeCause(error)}`)
      return false
    } finally {
      this.pendingCalls--
    }
  }

  async create(process: RunningHost, name: string, rng: Rng): Promise<void> {
    const hosts = this.#pickHosts(process, rng)
    if (hosts === null) return
    const reuseName = rng.below(4) > 0
    // A group that starts on fewer hosts than it wants could lose its quorum with one disk.
    const isPlanned = this.minReplicas === 1 && rng.below(2) === 0
    const placement = isPlanned ? { replicaCount: rng.pick([1, 2, 3, 3, 3, 5]) } : { hosts }
    this.#world.note(`the operator asks host ${process.number} to create ${name} with ${describe(placement)}`)
    await this.#changeName(name, 'exists', reuseName ? ['unused', 'deleted'] : ['unused'], async () => {
      const { target, replicaCount } = await call(process, 'createGroup', (options) =>
        process.host.createGroup(name, { ...options, ...placement, reuseName }),
      )
      if (target.length < replicaCount) this.#world.cover('group created before its hosts')
    })
    this.#world.cover('group created')
  }

  async delete(process: RunningHost, name: string): Promise<void> {
    const { groups } = this.#deployment
    const earlier = groups.all.filter((group) => group.name === name)
    this.#world.note(`the operator asks host ${process.number} to delete ${name}`)
    await this.#changeName(name, 'deleted', ['exists', 'deleted'], () =>
      call(process, 'deleteGroup', (options) => process.host.deleteGroup(name, options)),
    )
    for (const group of earlier) group.isDeleted = true
    this.#world.cover('group deleted')
  }

  async balanceLeaders(process: RunningHost): Promise<Record<string, number>> {
    this.#world.note(`the operator asks host ${process.number} to balance the leaders`)
    const counts = await call(process, 'balanceLeaders', (options) => process.host.balanceLeaders(options))
    this.#world.cover('leaders balanced')
    return counts
  }

  async drain(process: RunningHost): Promise<readonly string[]> {
    this.#world.note(`the operator drains host ${process.number}`)
    const remaining = await call(process, 'drain', (options) => process.host.drain(options))
    this.#world.cover('host drained')
    return remaining
  }

  /** Checks the response to a creation or a deletion, which must succeed only in the states `from`. */
  async #changeName(
    name: string,
    to: NameState,
    from: readonly NameState[],
    change: () => Promise<unknown>,
  ): Promise<void> {
    const before = this.names.get(name) as NameState
    const version = (this.#versions.get(name) ?? 0) + 1
    this.#versions.set(name, version)
    this.names.set(name, 'unknown')
    const settle = (after: NameState, isAllowed: boolean, outcome: string): void => {
      if (before === 'unknown' || this.#versions.get(name) !== version) return
      if (!isAllowed)
        this.#world.violated('GroupLifecycle', `the change of ${name} from '${before}' to '${to}' ${outcome}`)
      this.names.set(name, after)
    }
    try {
      await change()
    } catch (error) {
      if (error instanceof RefusedError) settle(before, true, '')
      else if (error instanceof GroupError)
        settle(before, error.reason === 'unknown-host' || !from.includes(before), `failed: ${error.message}`)
      throw error
    }
    settle(to, from.includes(before), 'succeeded')
  }

  async #createInitialGroup(name: string, rng: Rng): Promise<void> {
    while (this.#world.faults.isActive && this.names.get(name) === 'unused') {
      const { running } = this.#deployment
      if (running.length > 0) await this.attempt(this.create(rng.pick(running), name, rng))
      await this.#world.sleep(100)
    }
  }

  /** Prefers a name in the given state. */
  #pickName(state: NameState, rng: Rng): string {
    const names = [...this.names.keys()]
    const preferred = rng.below(4) === 0 ? [] : names.filter((name) => this.names.get(name) === state)
    return rng.pick(preferred.length > 0 ? preferred : names)
  }

  /** Returns the hosts for a group, or `null` if too few are known. */
  #pickHosts({ host }: RunningHost, rng: Rng): string[] | null {
    // A group on two lost hosts would have no quorum from the start.
    const lost = host.hosts().filter(({ id }) => this.#deployment.lostIds.has(id))
    const names = host
      .hosts()
      .flatMap(({ id, name }) => (lost.slice(1).some((one) => one.id === id) ? [] : name))
    const count = rng.pick(this.minReplicas === 3 ? [3, 3, 3, 4] : [1, 2, 3, 3, 3, 3, 3, 4])
    if (names.length < this.minReplicas) return null
    return Array.from(
      { length: Math.min(count, names.length) },
      () => names.splice(rng.below(names.length), 1)[0] as string,
    )
  }

  async #move(process: RunningHost, rng: Rng): Promise<void> {
    const { host, number } = process
    const world = this.#world
    if (host.groups().length === 0) return
    const { name, hosts: original } = rng.pick(host.groups())
    const setReplicas = (hosts: readonly string[]): Promise<unknown> => {
      world.note(`the operator asks host ${number} to place ${name} on ${hosts.join(', ')}`)
      return call(process, 'setReplicas', (options) => host.setReplicas(name, hosts, options))
    }
    const others = host.hosts().filter((other) => !original.includes(other.name))
    const hosts = this.#pickHosts(process, rng)
    let move: Promise<unknown>
    if (others.length > 0 && original.length > 0 && rng.below(2) === 0) {
      const [from, to] = [rng.pick(original), rng.pick(others).name]
      world.note(`the operator asks host ${number} to move ${name} from ${from} to ${to}`)
      move = call(process, 'moveReplica', (options) => host.moveReplica(name, { ...options, from, to }))
    } else if (hosts === null) return
    else if (rng.below(4) === 0) {
      world.note(`the operator asks host ${number} for ${hosts.length} replicas of ${name}`)
      move = call(process, 'setReplicas', (options) => host.setReplicas(name, hosts.length, options))
    } else move = setReplicas(hosts)
    world.spawn(this.attempt(move.then(() => world.cover('move completed'))))
    const isCancelled = rng.below(2) === 0 && original.length >= this.minReplicas
    const next = isCancelled ? original : this.#pickHosts(process, rng)
    if (next === null || rng.below(3) === 0) return
    // The new target may arrive at any step of the move, each of which takes a few round trips.
    const { minDelayMs, meanDelayMs, syncMs } = world.config
    await world.sleep(rng.between(0, 40 * (minDelayMs + meanDelayMs + syncMs)))
    if (!host.groups().some((group) => group.name === name && group.isMoving)) return
    await setReplicas(next)
    world.cover(isCancelled ? 'move cancelled' : 'move redirected')
  }

  async #stopGroup(process: RunningHost, rng: Rng): Promise<void> {
    const { host, number } = process
    if (host.replicas().length === 0) return
    const [{ group }, ms] = [rng.pick(host.replicas()), rng.exponential(1_500)]
    this.#world.note(`the operator stops ${group} on host ${number} for ${ms} ms`)
    await process.call('stopGroup()', 60_000, () => host.stopGroup(group))
    this.#world.cover('replica stopped')
    this.#startGroupAfter(ms, process, group)
  }

  /** Makes the next command fail in one replica. */
  #failMachine(rng: Rng): void {
    const { running } = this.#deployment
    const process = rng.pick(running)
    const replicas =
      running.length === 0 ? [] : [...process.replicas.values()].filter(({ group }) => group !== null)
    if (replicas.length === 0) return
    const { machine, label, group, groupName } = rng.pick(replicas)
    this.#world.note(`the state machine of ${label} fails`)
    machine.fail()
    group?.clients.burst(3, rng)
    this.#startGroupAfter(rng.exponential(1_500), process, groupName)
  }

  #startGroupAfter(ms: number, process: RunningHost, group: string): void {
    const world = this.#world
    world.after(ms, () => {
      if (world.faults.isActive) world.spawn(this.attempt(this.startGroup(process, group)))
    })
  }

  async startGroup(process: RunningHost, group: string): Promise<void> {
    if (mustReplace(this.#deployment, process, group)) return
    this.#world.note(`the operator starts ${group} on host ${process.number}`)
    if (isCorruption(process.host.replicas().find((replica) => replica.group === group)?.error))
      process.computer.disk.restoreSnapshotOf(group)
    await process
      .call('startGroup()', 60_000, () => process.host.startGroup(group))
      .catch((error: unknown) => {
        // The process checks why a replica has failed.
        if (!process.host.replicas().some((replica) => replica.error === error)) throw error
      })
  }

  async #drainAndRestart(process: RunningHost): Promise<void> {
    await this.attempt(this.drain(process))
    this.#world.note(`host ${process.number} stops and restarts`)
    await process.stop(true)
  }

  #addHost(): void {
    if (this.#deployment.all.length >= maxComputers) return
    const computer = this.#deployment.add()
    this.#world.note(`host ${computer.number} starts and joins`)
    computer.start()
  }
}

function call<T>(
  process: RunningHost,
  method: string,
  start: (options: CallOptions) => Promise<T>,
): Promise<T> {
  return process.call(`${method}()`, timeoutMs, () => start({ timeoutMs }))
}
