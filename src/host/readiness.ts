/**
 * Decides when a host that has started is `ready` for the first time.
 *
 * A rolling replacement stops the next machine as soon as the previous replacement is ready. If a group had not replaced its
 * lost replica by then, it would have lost two. A new host therefore waits for the moves that the plan has for it, and for
 * the repairs that go to other hosts. A host that restarts does not, or a cluster that restarts without one of its hosts
 * would be out of service until all repairs are complete.
 */

import type { Balancer } from './balancer.ts'
import type { CatalogClient } from './catalog-client.ts'
import type { Group } from './catalog.ts'
import {
  type HostObserver,
  ifSuspectsStayDown,
  type ObservedHosts,
  type Quorums,
  quorumsOf,
} from './placement-facts.ts'
import { planReplicas } from './placement.ts'
import type { Replicas } from './replicas.ts'

/** The longest time for which a host waits for its replicas before it is ready, in election timeouts. */
const maxStartTimeouts = 600
/** For this many election timeouts, a new host assumes that a group without a quorum is electing a leader. */
const electionGraceTimeouts = 10

export class Readiness {
  readonly #client: CatalogClient
  readonly #replicas: Replicas
  readonly #observer: HostObserver
  readonly #balancer: Balancer
  readonly #startedAt: number
  readonly #hasStartedEmpty: boolean
  #isReady = false
  #checkAt = -Infinity
  #surveyAt: number
  /** The time at which this host last had a move to wait for, or else that of its first check. */
  #awaitedAt: number | null = null
  #quorums: Quorums | null = null

  constructor(
    client: CatalogClient,
    replicas: Replicas,
    observer: HostObserver,
    balancer: Balancer,
    start: { readonly at: number; readonly isEmpty: boolean },
  ) {
    this.#client = client
    this.#replicas = replicas
    this.#observer = observer
    this.#balancer = balancer
    this.#startedAt = start.at
    this.#hasStartedEmpty = start.isEmpty
    const { clock, electionTimeoutMs } = client.member.config
    this.#surveyAt = clock.now() + (start.isEmpty ? 1 : electionGraceTimeouts) * electionTimeoutMs
  }

  /** Never becomes false again. */
  get isReady(): boolean {
    return this.#isReady
  }

  tick(): void {
    if (this.#isReady) return
    const { clock, electionTimeoutMs, heartbeatIntervalMs } = this.#client.member.config
    const now = clock.now()
    // One replica whose start or deletion hangs must not keep the host out of service.
    if (now - this.#startedAt >= maxStartTimeouts * electionTimeoutMs) this.#isReady = true
    else if (now >= this.#checkAt && this.#replicas.haveSettled()) {
      this.#checkAt = now + heartbeatIntervalMs
      this.#isReady = !this.#awaitsMoves()
      if (!this.#isReady && now >= this.#surveyAt) void this.#survey()
    }
  }

  #awaitsMoves(): boolean {
    const { catalog, member } = this.#client
    const { config, reports, view } = member
    // A new host that restarts before it is ready has some replicas already.
    const isNew = this.#hasStartedEmpty || [...view.applied.membership.storageIds.keys()].at(-1) === config.id
    const observed = this.#observer.observe()
    // A host that died just before this one started still appears to serve. Its last report may arrive after that start.
    const confirmedWithinMs = config.clock.now() - this.#startedAt - config.electionTimeoutMs
    const isUnconfirmed = [...observed.values()].some(
      ({ id, state, load }) =>
        id !== null &&
        state === 'serving' &&
        load > 0 &&
        (reports.latest(id) === null || reports.silenceMs(id) > confirmedWithinMs),
    )
    if (isNew && isUnconfirmed) return true
    const willReplace = this.#observer.timeoutMs < maxStartTimeouts * config.electionTimeoutMs
    const hosts = willReplace ? ifSuspectsStayDown(observed) : observed
    const now = config.clock.now()
    this.#awaitedAt ??= now
    let isAnyBlocked = false
    for (const group of catalog.groups.values()) {
      const awaits = this.#awaits(group, hosts, isNew)
      if (awaits === true) {
        this.#awaitedAt = now
        return true
      }
      isAnyBlocked ||= awaits === 'no-quorum'
    }
    // An election may interrupt a repair at any time. If this host were then ready, the next failure would end the quorum.
    return isNew && isAnyBlocked && now - this.#awaitedAt < electionGraceTimeouts * config.electionTimeoutMs
  }

  #awaits(group: Group, hosts: ObservedHosts, isNew: boolean): boolean | 'no-quorum' {
    const { catalog, member } = this.#client
    const self = member.config.name as string
    const isMoving = catalog.moving.has(group.name)
    if (!isNew && !isMoving) return false
    const { replicas, replicaCount } = this.#observer.describe(group, hosts)
    // A lost replica is a voter until it has been removed: with two of four voters dead, a group has no quorum, although
    // one of the others is new.
    const isAtRisk =
      replicas.some(({ state, isWorking }) => state === 'leaving' && !isWorking) ||
      replicas.filter(({ state, isWorking }) => state === 'active' && isWorking).length < replicaCount
    // A repair that has failed is tried again after a pause. The group is as much at risk during that pause as during the move.
    const facts = { ...this.#observer.describe(group, hosts, this.#quorums), mayRetry: isAtRisk }
    const plan = planReplicas(facts, hosts)
    if (plan.type === 'blocked' && plan.reason === 'no-quorum') return plan.reason
    const isJoining = replicas.some(({ host, state }) => host === self && state === 'joining')
    if (!isNew) return isAtRisk && isJoining
    if (plan.type === 'place' && plan.hosts.includes(self) && !group.target.includes(self)) return true
    const isAdvancing = isMoving && replicas.every(({ state, isWorking }) => state !== 'joining' || isWorking)
    return (
      (isAdvancing && isJoining) ||
      (isAtRisk && (isAdvancing || plan.type === 'place' || plan.type === 'undo'))
    )
  }

  /** Only the leaders know of replicas that have stopped on live hosts. A group that they leave without a quorum will not move. */
  async #survey(): Promise<void> {
    const { config, tasks } = this.#client.member
    this.#surveyAt = Infinity
    this.#quorums = await this.#balancer
      .collect(tasks.backgroundContext(config.timeoutMs))
      .then(quorumsOf, () => null)
    this.#surveyAt = config.clock.now() + config.electionTimeoutMs
  }
}
