/**
 * Decides when a host that has started is `ready` for the first time.
 *
 * A rolling replacement stops the next machine as soon as the previous replacement is ready. If a group had not replaced its
 * lost replica by then, it would have lost two. A new host therefore waits for the moves that the plan has for it, and for
 * the repairs that go to other hosts. A host that restarts does not, or a cluster that restarts without one of its hosts
 * would be out of service until all repairs are complete.
 */

import type { Log } from '../node/api/logger.ts'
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

/** The longest time for which a host waits for its replicas, apart from the time for copying them, in election timeouts. */
const maxStartTimeouts = 600
/** For this many election timeouts, a host assumes that a group without a quorum is electing a leader. */
const electionGraceTimeouts = 10

/**
 * What keeps a host from being ready. Each takes precedence over the earlier ones.
 * - `election`: a group has no quorum, and the host waits only for {@link electionGraceTimeouts}.
 * - `other`: the host waits until its deadline.
 * - `copy`: a new replica is receiving its state. The deadline is postponed, because the watchdog ends a move that is stuck.
 */
type Obstacle = 'election' | 'other' | 'copy'

export class Readiness {
  readonly #client: CatalogClient
  readonly #replicas: Replicas
  readonly #observer: HostObserver
  readonly #balancer: Balancer
  readonly #log: Log
  readonly #startedAt: number
  /** Whether the host has never been ready. It is then still a replacement, even if it has restarted with some replicas. */
  readonly #isNew: boolean
  #isReady = false
  #checkedAt = -Infinity
  #deadline: number
  #surveyAt: number
  /** The time for which this host has been waiting for nothing but elections. */
  #electionMs = 0
  #quorums: Quorums | null = null

  constructor(
    client: CatalogClient,
    replicas: Replicas,
    observer: HostObserver,
    balancer: Balancer,
    { log, startedAt }: { readonly log: Log; readonly startedAt: number },
  ) {
    const { clock, electionTimeoutMs } = client.member.config
    this.#client = client
    this.#replicas = replicas
    this.#observer = observer
    this.#balancer = balancer
    this.#log = log
    this.#startedAt = startedAt
    this.#isNew = !client.member.hasBeenReady()
    this.#deadline = startedAt + maxStartTimeouts * electionTimeoutMs
    this.#surveyAt = clock.now() + (this.#isNew ? 1 : electionGraceTimeouts) * electionTimeoutMs
  }

  /** Never becomes false again. */
  get isReady(): boolean {
    return this.#isReady
  }

  tick(): void {
    const { member } = this.#client
    const { clock, electionTimeoutMs, heartbeatIntervalMs } = member.config
    const now = clock.now()
    if (this.#isReady || now < this.#checkedAt + heartbeatIntervalMs) return
    // While this process was paused, it could not see whether the groups had leaders.
    const elapsedMs = Math.min(now - this.#checkedAt, electionTimeoutMs)
    this.#checkedAt = now
    const haveSettled = this.#replicas.haveSettled()
    const obstacle = haveSettled ? this.#findObstacle() : 'other'
    if (obstacle === 'copy' || this.#replicas.isReceivingSnapshot) this.#deadline += elapsedMs
    this.#electionMs = obstacle === 'election' ? this.#electionMs + elapsedMs : 0
    const isGraceOver = this.#electionMs >= electionGraceTimeouts * electionTimeoutMs
    // One replica whose start or deletion hangs must not keep the host out of service.
    this.#isReady = obstacle === null || isGraceOver || now >= this.#deadline
    if (!this.#isReady && haveSettled && now >= this.#surveyAt) void this.#survey()
    if (this.#isReady && this.#isNew) member.recordReady()
  }

  #findObstacle(): Obstacle | null {
    const { catalog, member } = this.#client
    const { config, reports, view } = member
    // To a host that is cut off, every group appears to have no quorum.
    if (view.activeLeader === null) return 'other'
    const observed = this.#observer.observe()
    // The plan has no move for a host that has stalled, although it will have one as soon as the stall ends.
    if (this.#isNew && observed.get(config.name as string)?.state !== 'serving') return 'other'
    // A host that died just before this one started still appears to serve. Its last report may arrive after that start.
    const confirmedWithinMs = config.clock.now() - this.#startedAt - config.electionTimeoutMs
    const isUnconfirmed = [...observed.values()].some(
      ({ id, state, load }) =>
        id !== null &&
        state === 'serving' &&
        load > 0 &&
        (reports.latest(id) === null || reports.silenceMs(id) > confirmedWithinMs),
    )
    if (this.#isNew && isUnconfirmed) return 'other'
    const willReplace = this.#observer.timeoutMs < maxStartTimeouts * config.electionTimeoutMs
    const hosts = willReplace ? ifSuspectsStayDown(observed) : observed
    let result: Obstacle | null = this.#replicas.isAnyBehind ? 'election' : null
    for (const group of catalog.groups.values()) {
      const obstacle = this.#obstacleOf(group, hosts)
      if (obstacle === 'copy') return obstacle
      if (result !== 'other') result = obstacle ?? result
    }
    return result
  }

  #obstacleOf(group: Group, hosts: ObservedHosts): Obstacle | null {
    const { catalog, member } = this.#client
    const self = member.config.name as string
    const isMoving = catalog.moving.has(group.name)
    if (!this.#isNew && !isMoving) return null
    const { replicas, replicaCount } = this.#observer.describe(group, hosts)
    // A lost replica is a voter until it has been removed: with two of four voters dead, a group has no quorum, although
    // one of the others is new.
    const isAtRisk =
      replicas.some(({ state, isWorking }) => state === 'leaving' && !isWorking) ||
      replicas.filter(({ state, isWorking }) => state === 'active' && isWorking).length < replicaCount
    // A repair that has failed is tried again after a pause. The group is as much at risk during that pause as during the move.
    const facts = { ...this.#observer.describe(group, hosts, this.#quorums), mayRetry: isAtRisk }
    const plan = planReplicas(facts, hosts)
    if (plan.type === 'blocked' && plan.reason === 'no-quorum') {
      if (!this.#isNew) return null
      // A group of one or two replicas never survives the loss of a host, so waiting would not protect it.
      if (!isAtRisk || replicas.length <= 2) return 'election'
      // The repair continues as soon as the group has a quorum again, as when another host has restarted. If this host were
      // ready by then, the next failure would end the quorum for good.
      this.#log(
        'warn',
        'this new host is not ready, because the group lacks a replica and has no leader to replace it',
        { group: group.name },
      )
      return 'other'
    }
    const isJoining = replicas.some(({ host, state }) => host === self && state === 'joining')
    if (!this.#isNew) return isAtRisk && isJoining ? 'other' : null
    if (plan.type === 'place' && plan.hosts.includes(self) && !group.target.includes(self)) return 'other'
    const isAdvancing = isMoving && replicas.every(({ state, isWorking }) => state !== 'joining' || isWorking)
    const isRepairing = isAtRisk && (isAdvancing || plan.type === 'place' || plan.type === 'undo')
    if (!isRepairing && !(isAdvancing && isJoining)) return null
    return isAdvancing && replicas.some(({ state }) => state === 'joining') ? 'copy' : 'other'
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
