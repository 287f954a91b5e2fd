/** Derives the health of a host and of its groups. It only reads the state of replicas, so it resumes none. */

import type { NodeId } from '../core/types.ts'
import { StateMachineError } from '../node/api/errors.ts'
import type { Health } from '../node/api/health.ts'
import type { CatalogNode } from '../node/embedding.ts'
import type { Catalog, Group, Replica } from './catalog.ts'
import { type HostObserver, ifSuspectsStayDown } from './placement-facts.ts'
import { hasQuorum, planReplicas } from './placement.ts'
import type { Readiness } from './readiness.ts'
import { findReplica, type Replicas, type RunningReplica } from './replicas.ts'

/** An item of {@link RaftHost.degradedGroups}. At least one of `stale` and `underReplicated` is not `null`. */
export interface DegradedGroup {
  readonly name: string
  /** Why this host's replica may be out of date: its health, or `failed`. `null` if it is ready, or this host has none. */
  readonly stale: Exclude<Health, 'ready'> | 'failed' | null
  /**
   * `null` unless fewer replicas work than the group's `replicaCount`.
   * - `no-quorum`: a majority of them does not work. The group is left unchanged until enough of them return.
   * - `copying`: a new replica is receiving the state, or the one that it replaces still counts toward the quorum.
   * - `no-spare-host`: no further host can take a replica. Add a host; a group with one replica needs two.
   * - `waiting`: the replicas may still return. Those of a host that is down are replaced after `autopilot.voterTimeoutMs`.
   *   One that is stopped or has failed needs `startGroup`.
   */
  readonly underReplicated: 'no-quorum' | 'copying' | 'no-spare-host' | 'waiting' | null
  /** The hosts that should have a working replica and do not, in order of name. Empty if the group only lacks hosts. */
  readonly missing: readonly string[]
}

export class HostHealth {
  readonly #member: CatalogNode
  readonly #catalog: Catalog
  readonly #replicas: Replicas
  readonly #observer: HostObserver
  readonly #readiness: Readiness
  #scanAt = -Infinity
  /** The readiness at the latest scan. A host must not become ready by a scan from before its replicas failed to start. */
  #wasReady = false
  /** As of the latest scan, the replica with the oldest write in flight. */
  #slowest: RunningReplica | null = null
  #areMostStalled = false

  constructor(
    member: CatalogNode,
    catalog: Catalog,
    replicas: Replicas,
    observer: HostObserver,
    readiness: Readiness,
  ) {
    this.#member = member
    this.#observer = observer
    this.#readiness = readiness
    this.#catalog = catalog
    this.#replicas = replicas
  }

  /** Returns why the host cannot serve requests although its catalog can, or else `ready`. */
  get value(): Health {
    const { clock, electionTimeoutMs } = this.#member.config
    // A scan visits every replica, and a stall takes several election timeouts.
    if (clock.now() >= this.#scanAt || this.#readiness.isReady !== this.#wasReady) {
      this.#wasReady = this.#readiness.isReady
      this.#scanAt = clock.now() + electionTimeoutMs
      this.#scan()
    }
    // All replicas write to one disk, and an idle catalog would not notice that it has stalled.
    if (this.#slowest?.view.health === 'disk-stalled') return 'disk-stalled'
    if (this.#areMostStalled) return 'apply-stalled'
    return this.#readiness.isReady ? 'ready' : 'starting'
  }

  degradedGroups(): readonly DegradedGroup[] {
    const hosts = ifSuspectsStayDown(this.#observer.observe())
    const liveIds = new Set(
      [...hosts.values()].flatMap(({ id, state }) => (state === 'serving' ? (id ?? []) : [])),
    )
    const degraded: DegradedGroup[] = []
    for (const group of this.#catalog.groups.values()) {
      const { name, policy, target, replicas } = group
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
      else if (working.length < policy.replicaCount) {
        const isCopying = replicas.some(({ host, state }) => state === 'joining' && liveIds.has(host.id))
        const plan = planReplicas({ ...this.#observer.describe(group, hosts), mayRetry: true }, hosts)
        underReplicated = isCopying ? 'copying' : plan.type === 'blocked' ? plan.reason : 'waiting'
      } else if (lost.length > 0) underReplicated = 'copying'
      if (stale === null && underReplicated === null) continue
      const missing = target.filter((host) => !working.some((replica) => replica.host.name === host)).sort()
      degraded.push({ name, stale, underReplicated, missing })
    }
    return degraded
  }

  /** Returns whether every group would keep its quorum after the loss of any one zone. */
  toleratesZoneLoss(): boolean {
    const hosts = this.#observer.observe()
    const zoneOf = (name: string): string | null => hosts.get(name)?.zone ?? null
    for (const group of this.#catalog.groups.values()) {
      const facts = this.#observer.describe(group, hosts)
      if (!facts.replicas.every(({ host }) => hasQuorum(facts, (other) => zoneOf(other) === zoneOf(host))))
        return false
    }
    return true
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
    let [count, stalled, failed] = [0, 0, 0]
    this.#slowest = null
    for (const { running, error } of this.#replicas.all.values()) {
      // A replica with damaged data does not count, because only a host that is ready can replace it.
      if (error instanceof StateMachineError) failed++
      if (running === null) continue
      count++
      if ((running.view.writeAgeMs ?? -1) > (this.#slowest?.view.writeAgeMs ?? -1)) this.#slowest = running
      if (running.view.applied.hasBacklog && running.view.health === 'apply-stalled') stalled++
    }
    // One group with a faulty state machine must not take all of its hosts out of service. But if a host were ready with a
    // release that stops most of its replicas, a rolling restart would go on to stop all the others.
    this.#areMostStalled = 2 * stalled > count || failed > Math.max(1, count)
  }
}
