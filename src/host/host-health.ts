/** Derives the health of a host and of its groups. It only reads the state of replicas, so it resumes none. */

import type { NodeId } from '../core/types.ts'
import type { Health } from '../node/api/health.ts'
import type { CatalogNode } from '../node/embedding.ts'
import type { Catalog, Group, Replica } from './catalog.ts'
import { type FailedHosts, isUnfit } from './failed-hosts.ts'
import { findReplica, type Replicas, type RunningReplica } from './replicas.ts'

/** An item of {@link RaftHost.degradedGroups}. At least one of `stale` and `underReplicated` is not `null`. */
export interface DegradedGroup {
  readonly name: string
  /** Why this host's replica may be out of date: its health, or `failed`. `null` if it is ready, or this host has none. */
  readonly stale: Exclude<Health, 'ready'> | 'failed' | null
  /**
   * `null` unless fewer replicas work than the group should have.
   * - `no-quorum`: a majority of them does not work. The group is left unchanged until enough of them return.
   * - `copying`: a new replica is receiving the state, or the one that it replaces still counts toward the quorum.
   * - `no-spare-host`: every live host has a replica already, so none can be replaced. Add a host.
   * - `waiting`: the replicas may still return. Those of a dead host are replaced once a spare host is running, or after
   *   `autopilot.removalTimeoutMs`. One that is stopped or has failed needs `startGroup`.
   */
  readonly underReplicated: 'no-quorum' | 'copying' | 'no-spare-host' | 'waiting' | null
  /** The hosts that should have a working replica and do not, in order of name. */
  readonly missing: readonly string[]
}

/** The longest time for which a host waits for its replicas before it is ready, in election timeouts. */
const maxStartTimeouts = 600

export class HostHealth {
  readonly #member: CatalogNode
  readonly #catalog: Catalog
  readonly #replicas: Replicas
  readonly #failedHosts: FailedHosts
  readonly #startedAt: number
  #hasSettled = false
  #scanAt = -Infinity
  /** As of the latest scan, the replica with the oldest write in flight. */
  #slowest: RunningReplica | null = null
  #areMostStalled = false

  constructor(member: CatalogNode, catalog: Catalog, replicas: Replicas, failedHosts: FailedHosts) {
    this.#failedHosts = failedHosts
    this.#member = member
    this.#startedAt = member.config.clock.now()
    this.#catalog = catalog
    this.#replicas = replicas
  }

  /** Returns why the host cannot serve requests although its catalog can, or else `ready`. */
  get value(): Health {
    const { clock, electionTimeoutMs } = this.#member.config
    // A scan visits every replica, and a stall takes several election timeouts.
    if (clock.now() >= this.#scanAt) {
      this.#scanAt = clock.now() + electionTimeoutMs
      this.#scan()
    }
    // All replicas write to one disk, and an idle catalog would not notice that it has stalled.
    if (this.#slowest?.view.health === 'disk-stalled') return 'disk-stalled'
    if (this.#areMostStalled) return 'apply-stalled'
    // One replica whose start or deletion hangs must not keep the host out of service.
    const isOverdue =
      this.#replicas.isCatalogCurrent && clock.now() - this.#startedAt >= maxStartTimeouts * electionTimeoutMs
    this.#hasSettled ||= isOverdue || (this.#replicas.haveSettled() && !this.#awaitsReplicas())
    return this.#hasSettled ? 'ready' : 'starting'
  }

  degradedGroups(): readonly DegradedGroup[] {
    const { members } = this.#member.clusterStatus()
    const live = members.filter(({ id, isAlive }) => isAlive && !isUnfit(this.#member.reports, id))
    const liveIds = new Set(live.map(({ id }) => id))
    const degraded: DegradedGroup[] = []
    for (const group of this.#catalog.groups.values()) {
      const { name, target, replicas } = group
      const stale = this.#staleness(group)
      const active = replicas.filter(({ state }) => state === 'active')
      const working = active.filter((replica) => this.#works(name, replica, liveIds))
      // A leaving replica is a voter until the group has removed it.
      const leaving = replicas.filter(({ state }) => state === 'leaving')
      const lost = leaving.filter(({ host }) => !liveIds.has(host.id))
      let underReplicated: DegradedGroup['underReplicated'] = null
      if (
        2 * working.length <= active.length ||
        2 * (working.length + leaving.length - lost.length) <= active.length + leaving.length
      )
        underReplicated = 'no-quorum'
      else if (working.length < target.length) {
        const isCopying = replicas.some(({ host, state }) => state === 'joining' && liveIds.has(host.id))
        const hasSpare = live.some((host) => !working.some((replica) => replica.host.id === host.id))
        underReplicated = isCopying ? 'copying' : hasSpare ? 'waiting' : 'no-spare-host'
      } else if (lost.length > 0) underReplicated = 'copying'
      if (stale === null && underReplicated === null) continue
      const missing = target.filter((host) => !working.some((replica) => replica.host.name === host)).sort()
      degraded.push({ name, stale, underReplicated, missing })
    }
    return degraded
  }

  /**
   * Returns whether a group has lost a replica that this host is about to replace. A rolling replacement stops the next
   * machine once this one is ready, and the group would then have lost two. That danger ends only when the lost replica has
   * been removed: with two of four voters dead, a group has no quorum, although one of the others is new.
   */
  #awaitsReplicas(): boolean {
    const { config, reports } = this.#member
    const { id: self, name, autopilot, electionTimeoutMs } = config
    const ageMs = config.clock.now() - this.#startedAt
    const replacesOthers =
      autopilot !== null && autopilot.voterTimeoutMs < maxStartTimeouts * electionTimeoutMs
    const replaced = new Set(
      [...this.#catalog.load.keys()].filter(
        (host) => replacesOthers && this.#failedHosts.isSpare(name as string, host),
      ),
    )
    // A host that died just before this one started still counts as alive.
    const isLost = ({ host }: Replica): boolean =>
      !reports.isAlive(host.id) || reports.silenceMs(host.id) > ageMs
    for (const { name: group, target, replicas } of this.#catalog.groups.values()) {
      const active = replicas.filter(({ state }) => state === 'active')
      const lost = replicas.filter(isLost)
      if (lost.length === 0 && active.length >= target.length) continue
      const live = active.filter(({ host }) => reports.isAlive(host.id))
      if (2 * live.length <= active.length || this.#replicas.all.get(group)?.state === 'failed') continue
      const own = replicas.find(({ host }) => host.id === self)
      const isAwaited =
        own === undefined
          ? target.includes(name as string) || lost.some(({ host }) => replaced.has(host.name))
          : own.state === 'joining' ||
            (own === replicas.at(-1) && lost.some(({ state }) => state === 'leaving'))
      if (isAwaited) return true
    }
    return false
  }

  #staleness(group: Group): DegradedGroup['stale'] {
    const local = this.#replicas.all.get(group.name)
    if (local === undefined || findReplica(group, local.id)?.state !== 'active') return null
    const health = local.state === 'running' ? (local.running as RunningReplica).view.health : local.state
    return health === 'ready' ? null : health
  }

  /** Only its own host and the group's leader know that a replica does not work although its host is alive. */
  #works(group: string, { id, host }: Replica, liveIds: ReadonlySet<NodeId>): boolean {
    const local = this.#replicas.all.get(group)
    const running = local?.running ?? null
    if (local?.id === id && (running === null || running.view.health === 'apply-stalled')) return false
    if (
      running !== null &&
      running.view.leader === local?.id &&
      id !== local.id &&
      !running.view.isActive(id)
    )
      return false
    return liveIds.has(host.id)
  }

  #scan(): void {
    let [count, stalled] = [0, 0]
    this.#slowest = null
    for (const { running } of this.#replicas.all.values()) {
      if (running === null) continue
      count++
      if ((running.view.writeAgeMs ?? -1) > (this.#slowest?.view.writeAgeMs ?? -1)) this.#slowest = running
      if (running.view.applied.hasBacklog && running.view.health === 'apply-stalled') stalled++
    }
    // One group with a faulty state machine must not take all of its hosts out of service.
    this.#areMostStalled = 2 * stalled > count
  }
}
