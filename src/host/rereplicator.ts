/**
 * Moves all replicas away from a host: from one that is dead, and from this one when it leaves the cluster. It also finds
 * another host for a new replica that has failed, if the group would otherwise lack one.
 *
 * It only records moves in the catalog. The leader of each group carries them out like any other, so a replica is given up
 * only after its replacement has the state. All progress is in the catalog, so the next leader of the catalog continues.
 */

import type { NodeId } from '../core/types.ts'
import { OutcomeUnknownError, RefusedError, withoutFix } from '../node/api/errors.ts'
import { findMember, noQuorumTimeouts, type RequestContext, unknownOutcomeError } from '../node/embedding.ts'
import type { Balancer } from './balancer.ts'
import type { CatalogClient } from './catalog-client.ts'
import { type CatalogCommand, failedReplica, type Group, type HostRef } from './catalog.ts'
import { GroupError } from './errors.ts'
import { type FailedHosts, isUnfit } from './failed-hosts.ts'
import type { Replicas } from './replicas.ts'

/** After a round that could do nothing, the next one follows this many election timeouts later. */
const idleTimeouts = 10
/** A replica that has been joining for this many election timeouts may be stuck, and no longer counts toward the limit. */
const joinTimeouts = 10

interface Plan {
  readonly moves: CatalogCommand[]
  /** The groups that cannot be moved, with the reason. */
  readonly blocked: {
    readonly group: string
    readonly problem: 'has no leader' | 'has no other host to move to' | `could not be moved: ${string}`
  }[]
  /** Whether a destination has reached its limit, so that further groups wait for a later round. */
  isPartial: boolean
}

export class Rereplicator {
  readonly #client: CatalogClient
  readonly #balancer: Balancer
  readonly #replicas: Replicas
  readonly #failedHosts: FailedHosts
  /** The time at which each joining replica was first seen. */
  #joiningSince = new Map<NodeId, number>()
  readonly #retryIntervalMs: number
  /** The time of the next round that may choose a host on which the group has failed before. */
  #retryAt = -Infinity
  #dueAt = -Infinity

  constructor(
    client: CatalogClient,
    replicas: Replicas,
    balancer: Balancer,
    failedHosts: FailedHosts,
    retryIntervalMs: number,
  ) {
    this.#failedHosts = failedHosts
    this.#retryIntervalMs = retryIntervalMs
    this.#client = client
    this.#balancer = balancer
    this.#replicas = replicas
  }

  /** On the leader of the catalog, replaces the replicas of the hosts that are revoked or dead, and the new ones that have failed. */
  tick(): void {
    const { catalog, member } = this.#client
    const { config, view } = member
    const now = config.clock.now()
    if (config.autopilot === null || now < this.#dueAt) return
    this.#dueAt = now + config.electionTimeoutMs
    const dead = this.#failedHosts.update(config.autopilot)
    const hasFailed = (name: string): boolean =>
      failedReplica(catalog.groups.get(name) as Group) !== undefined
    if (
      view.leader === config.id &&
      (dead.length > 0 || catalog.spares.size > 0 || [...catalog.moving].some(hasFailed))
    )
      void this.#replace(dead)
  }

  /** Moves this host's replicas away, and takes it out of the cluster. See `RaftHost.leave`. */
  async leave(context: RequestContext): Promise<void> {
    const { member } = this.#client
    this.#balancer.leaveCalls++
    try {
      for (;;) {
        await this.#evacuate(context)
        const deletions = Array.from(this.#replicas.all.keys(), (name) => this.#replicas.synchronize(name))
        await member.tasks.race(Promise.all(deletions), context, (cancellation) =>
          unknownOutcomeError('The replicas have moved, and are being deleted', cancellation),
        )
        try {
          return await member.leave(context)
        } catch (error) {
          if (!(error instanceof RefusedError && error.reason === 'host-in-use')) throw error
          // A replica has been placed on this host in the meantime. The next round must see it.
          await member.reads.barrier('linearizable', context)
        }
      }
    } finally {
      this.#balancer.leaveCalls--
    }
  }

  /**
   * Resolves once the catalog lists no replica on this host.
   * @throws GroupError if a group cannot be moved, before it moves any
   */
  async #evacuate(context: RequestContext): Promise<void> {
    const { catalog, member } = this.#client
    const { clock, electionTimeoutMs } = member.config
    const name = member.config.name as string
    const electedAt = clock.now() + noQuorumTimeouts * electionTimeoutMs
    for (let hasMoved = false; catalog.load.has(name);) {
      const { moves, blocked } = await this.#plan(
        ({ target }) => target.find((host) => host === name),
        !hasMoved,
        context,
      )
      // A group without a leader may only be holding an election.
      const obstacle = blocked.find(({ problem }) => problem !== 'has no leader' || clock.now() >= electedAt)
      if (obstacle !== undefined && !hasMoved) {
        const problem = `Host ${name} cannot leave, because group ${obstacle.group} ${obstacle.problem}`
        throw obstacle.problem === 'has no leader'
          ? new GroupError('no-quorum', problem, 'Start a majority of its replicas, or delete it')
          : new GroupError(
              'no-spare-host',
              problem,
              'Start another host, or reduce the number of its replicas with `setReplicas`',
            )
      }
      hasMoved ||= blocked.length === 0
      if (hasMoved) await this.#record(moves, context)
      const nextAt = clock.now() + electionTimeoutMs
      const cause = blocked[0] === undefined ? '' : ` (group ${blocked[0].group} ${blocked[0].problem})`
      await member.tasks.until(
        () => !catalog.load.has(name) || clock.now() >= nextAt,
        context,
        (cancellation) =>
          new OutcomeUnknownError(
            `Host ${name} still has replicas${cause}: ${cancellation.message}`,
            cancellation.cause,
            null,
            'Any moves that have started continue; repeat the call to leave',
          ),
      )
    }
  }

  async #replace(dead: readonly string[]): Promise<void> {
    const { config, tasks } = this.#client.member
    const { clock, log, electionTimeoutMs, timeoutMs } = config
    const what =
      dead.length > 0
        ? `the replicas of the dead hosts ${dead.join(', ')}`
        : 'the new replicas that have failed'
    const sourceOf = (group: Group): string | undefined =>
      failedReplica(group)?.host.name ?? group.target.find((host) => dead.includes(host))
    const mayRetry = clock.now() >= this.#retryAt
    if (mayRetry) this.#retryAt = clock.now() + this.#retryIntervalMs
    let timeouts = 1
    this.#dueAt = Infinity
    try {
      const context = tasks.backgroundContext(timeoutMs)
      for (const change of this.#failedHosts.changedSpares(dead))
        await this.#client.propose({ type: 'spares', ...change }, context)
      const { moves, blocked, isPartial } = await this.#plan(sourceOf, mayRetry, context, dead)
      if (blocked[0] !== undefined)
        log(
          'warn',
          `cannot replace all of ${what}: group ${blocked[0].group} ${blocked[0].problem}; see \`degradedGroups()\``,
          { groups: blocked.length },
        )
      if (moves.length > 0) log('warn', `replacing ${what}`)
      else if (!isPartial) timeouts = idleTimeouts
      await this.#record(moves, context)
    } catch (error) {
      log('info', `could not replace ${what}; retrying: ${withoutFix(error)}`)
    }
    this.#dueAt = clock.now() + timeouts * electionTimeoutMs
  }

  /**
   * Chooses a new host for one replica of each group for which `sourceOf` names a host.
   * @param mayRetry - whether a group may move to a host on which it has failed before, if there is no other
   */
  async #plan(
    sourceOf: (group: Group) => string | undefined,
    mayRetry: boolean,
    context: RequestContext,
    dead: readonly string[] = [],
  ): Promise<Plan> {
    const { catalog, member } = this.#client
    const responses = await this.#balancer.collect(context)
    const withQuorum = new Set(
      responses.flatMap(({ groups, dormant }) => [...groups, ...dormant].map(([group]) => group)),
    )
    const spares = responses.flatMap(({ host: name, isDraining }) => {
      const id = findMember(member.view.applied.membership, name)?.id
      if (id === undefined || isDraining || dead.includes(name)) return []
      if (isUnfit(member.reports, id)) return []
      return [{ host: { name, id }, load: catalog.load.get(name) ?? 0, joining: 0 }]
    })
    for (const { id } of this.#recentlyJoining())
      for (const spare of spares) if (spare.host.id === id) spare.joining++
    const plan: Plan = { moves: [], blocked: [], isPartial: false }
    // The groups that fail on every host must not take the turns of the others.
    const failures = ({ failure }: Group): number => failure?.count ?? 0
    for (const group of [...catalog.groups.values()].sort((a, b) => failures(a) - failures(b))) {
      const from = sourceOf(group)
      if (from === undefined) continue
      const candidates = spares.filter(({ host }) => canTake(group, host))
      // A group without a quorum could not carry out the move now. If its target were changed regardless, it would give up
      // replicas as soon as the hosts return.
      const hasQuorum = withQuorum.has(group.name)
      if (!hasQuorum || candidates.length === 0) {
        const problem = hasQuorum ? 'has no other host to move to' : 'has no leader'
        plan.blocked.push({ group: group.name, problem })
        continue
      }
      const failedAt = ({ host }: (typeof spares)[number]): number =>
        group.failure?.hosts.indexOf(host.name) ?? -1
      const untried = candidates.filter((spare) => failedAt(spare) < 0)
      if (untried.length === 0 && !mayRetry) {
        plan.blocked.push({ group: group.name, problem: `could not be moved: ${group.failure?.reason}` })
        continue
      }
      // If the destination of a move has died, the source still has the state.
      const cost = ({ host, load }: (typeof spares)[number]): number =>
        group.replicas.some((replica) => replica.host.id === host.id) ? -1 : load
      const [to] = (untried.length > 0 ? untried : candidates)
        .filter(({ joining }) => joining < this.#replicas.limits.maxJoiningReplicas)
        .sort((a, b) => failedAt(a) - failedAt(b) || cost(a) - cost(b))
      if (to === undefined) plan.isPartial = true
      else {
        to.load++
        to.joining++
        plan.moves.push({ type: 'move', group: group.name, from, to: to.host })
      }
    }
    return plan
  }

  /** Returns the host of each joining replica that counts toward that host's limit. */
  #recentlyJoining(): readonly HostRef[] {
    const { catalog, member } = this.#client
    const now = member.config.clock.now()
    const joining = [...catalog.moving]
      .flatMap((name) => (catalog.groups.get(name) as Group).replicas)
      .filter(({ state }) => state === 'joining')
    const since = new Map(joining.map(({ id }) => [id, this.#joiningSince.get(id) ?? now]))
    this.#joiningSince = since
    const limitMs = joinTimeouts * member.config.electionTimeoutMs
    return joining.filter(({ id }) => now - (since.get(id) as number) < limitMs).map(({ host }) => host)
  }

  async #record(moves: readonly CatalogCommand[], context: RequestContext): Promise<void> {
    const record = (move: CatalogCommand): Promise<void> =>
      this.#client.propose(move, context).catch((error: unknown) => {
        // Another request has changed the group or removed the destination. The next round plans again.
        if (!(error instanceof GroupError)) throw error
      })
    await Promise.all(moves.map(record))
  }
}

function canTake({ target, replicas }: Group, { name }: HostRef): boolean {
  return (
    !target.includes(name) && !replicas.some(({ host, state }) => host.name === name && state === 'leaving')
  )
}
