/**
 * Moves all replicas away from a host: from one that is dead, and from this one when it leaves the cluster.
 *
 * It only records moves in the catalog. The leader of each group carries them out like any other, so a replica is given up
 * only after its replacement has the state. It keeps no record of its own, and the next leader of the catalog continues.
 */

import type { NodeId } from '../core/types.ts'
import { OutcomeUnknownError, RefusedError, withoutFix } from '../node/api/errors.ts'
import type { Health } from '../node/api/health.ts'
import { noQuorumTimeouts } from '../node/cluster/peers.ts'
import type { Reports } from '../node/cluster/reports.ts'
import { leaveCluster } from '../node/operations/leave.ts'
import { type RequestContext, unknownOutcomeError } from '../node/runtime/waiters.ts'
import { findMember, membersOf } from '../node/state/membership.ts'
import type { Balancer } from './balancer.ts'
import type { CatalogClient } from './catalog-client.ts'
import type { CatalogCommand, Group, HostRef } from './catalog.ts'
import { GroupError } from './errors.ts'
import type { Replicas } from './replicas.ts'

/** After a round that could do nothing, the next one follows this many election timeouts later. */
const idleTimeouts = 10
const unfitHealth = /* @__PURE__ */ new Set<Health | undefined>(['disk-stalled', 'apply-stalled', 'stopped'])

interface Plan {
  readonly moves: CatalogCommand[]
  /** The groups that cannot be moved, with the reason. */
  readonly blocked: {
    readonly group: string
    readonly problem: 'has no leader' | 'has no other host to move to'
  }[]
  /** Whether a destination has reached its limit, so that further groups wait for a later round. */
  isPartial: boolean
}

export class Rereplicator {
  readonly #client: CatalogClient
  readonly #balancer: Balancer
  readonly #replicas: Replicas
  /** The time since which each host that has replicas has not been a member, as after an interrupted rejoin. */
  #absentSince = new Map<string, number>()
  #dueAt = -Infinity

  constructor(client: CatalogClient, replicas: Replicas, balancer: Balancer) {
    this.#client = client
    this.#balancer = balancer
    this.#replicas = replicas
  }

  /** On the leader of the catalog, replaces the replicas of the hosts that are revoked or dead. */
  tick(): void {
    const { catalog, member } = this.#client
    const { config, core, applier, reports } = member
    const now = config.clock.now()
    if (config.autopilot === null || now < this.#dueAt) return
    this.#dueAt = now + config.electionTimeoutMs
    const ids = new Map(membersOf(applier.membership).map(({ name, id }) => [name, id]))
    const hosts = [...catalog.load.keys()]
    this.#absentSince = new Map(
      hosts.filter((name) => !ids.has(name)).map((name) => [name, this.#absentSince.get(name) ?? now]),
    )
    const { voterTimeoutMs, removalTimeoutMs } = config.autopilot
    const newestAgeMs = Math.min(...Array.from(ids.values(), (id) => newHostAgeMs(reports, id)))
    const dead = hosts.filter((name) => {
      const id = ids.get(name)
      const silenceMs = id === undefined ? now - (this.#absentSince.get(name) ?? now) : reports.silenceMs(id)
      // A host that is only restarting should keep its replicas, so the timeout is long. A new host that started after this
      // one fell silent is taken for its replacement. Otherwise a rolling replacement under new names would cost each group
      // its quorum at the second machine.
      return (
        silenceMs >=
          (newestAgeMs < silenceMs ? Math.min(voterTimeoutMs, removalTimeoutMs) : removalTimeoutMs) ||
        applier.membership.revoked.has(name)
      )
    })
    if (dead.length > 0 && core.leader === config.id) void this.#replace(dead)
  }

  /** Moves this host's replicas away, and takes it out of the cluster. See `RaftHost.leave`. */
  async leave(context: RequestContext): Promise<void> {
    const { catalog, member } = this.#client
    this.#balancer.leaveCalls++
    try {
      for (;;) {
        await this.#evacuate(context)
        const deletions = Array.from(this.#replicas.all.keys(), (name) => this.#replicas.synchronize(name))
        await member.tasks.race(Promise.all(deletions), context, (cancellation) =>
          unknownOutcomeError('The replicas have moved, and are being deleted', cancellation),
        )
        try {
          return await leaveCluster(member, context)
        } catch (error) {
          if (!(error instanceof RefusedError && error.reason === 'invalid-conf-change')) throw error
          // A replica may have been placed on this host in the meantime.
          await member.reads.barrier('linearizable', context)
          if (!catalog.load.has(member.config.name as string)) throw error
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
      const { moves, blocked } = await this.#plan([name], context)
      // A group without a leader may only be holding an election.
      const obstacle = blocked.find(({ problem }) => problem !== 'has no leader' || clock.now() >= electedAt)
      if (obstacle !== undefined && !hasMoved)
        throw new GroupError(
          'host-in-use',
          `Host ${name} cannot leave, because group ${obstacle.group} ${obstacle.problem}`,
          obstacle.problem === 'has no leader'
            ? 'Start a majority of its replicas, or delete it'
            : 'Start another host, or reduce the number of its replicas with `setReplicas`',
        )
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
    const hosts = dead.join(', ')
    let timeouts = 1
    this.#dueAt = Infinity
    try {
      const context = tasks.backgroundContext(timeoutMs)
      const { moves, blocked, isPartial } = await this.#plan(dead, context)
      if (blocked[0] !== undefined)
        log(
          'warn',
          `cannot replace all replicas of the dead hosts ${hosts}: group ${blocked[0].group} ${blocked[0].problem}; see \`degradedGroups()\``,
          { groups: blocked.length },
        )
      if (moves.length > 0) log('warn', `replacing the replicas of the dead hosts ${hosts}`)
      else if (!isPartial) timeouts = idleTimeouts
      await this.#record(moves, context)
    } catch (error) {
      log('info', `could not replace the replicas of the dead hosts ${hosts}; retrying: ${withoutFix(error)}`)
    }
    this.#dueAt = clock.now() + timeouts * electionTimeoutMs
  }

  /** Chooses a new host for one replica of each group whose target includes one of `sources`. */
  async #plan(sources: readonly string[], context: RequestContext): Promise<Plan> {
    const { catalog, member } = this.#client
    const responses = await this.#balancer.collect(context)
    const led = new Set(responses.flatMap(({ groups }) => groups.map(([group]) => group)))
    const spares = responses.flatMap(({ host: name, isDraining }) => {
      const id = findMember(member.applier.membership, name)?.id
      if (id === undefined || isDraining || sources.includes(name)) return []
      if (unfitHealth.has(member.reports.latest(id)?.health)) return []
      return [{ host: { name, id }, load: catalog.load.get(name) ?? 0, joining: 0 }]
    })
    // The limit is per destination, so that a host on which restores hang does not block the others.
    for (const name of catalog.moving)
      for (const { host, state } of led.has(name) ? (catalog.groups.get(name) as Group).replicas : [])
        for (const spare of spares) if (state === 'joining' && spare.host.id === host.id) spare.joining++
    const plan: Plan = { moves: [], blocked: [], isPartial: false }
    for (const group of catalog.groups.values()) {
      const from = group.target.find((host) => sources.includes(host))
      if (from === undefined) continue
      const candidates = spares.filter(({ host }) => isSpare(group, host))
      // A group without a quorum could not carry out the move now. If its target were changed regardless, it would give up
      // replicas as soon as the hosts return.
      const hasQuorum = led.has(group.name)
      if (!hasQuorum || candidates.length === 0) {
        const problem = hasQuorum ? 'has no other host to move to' : 'has no leader'
        plan.blocked.push({ group: group.name, problem })
        continue
      }
      // If the destination of a move has died, the source still has the state.
      const cost = ({ host, load }: (typeof spares)[number]): number =>
        group.replicas.some((replica) => replica.host.id === host.id) ? -1 : load
      const [to] = candidates
        .filter(({ joining }) => joining < this.#replicas.limits.maxJoiningReplicas)
        .sort((a, b) => cost(a) - cost(b))
      if (to === undefined) plan.isPartial = true
      else {
        to.load++
        to.joining++
        plan.moves.push({ type: 'move', group: group.name, from, to: to.host })
      }
    }
    return plan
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

/** Returns how long a live host has been running if this is the first start of its storage, and otherwise `Infinity`. */
function newHostAgeMs(reports: Reports, id: NodeId): number {
  const report = reports.latest(id)
  if (report?.incarnation.generation !== 1 || !reports.isAlive(id)) return Infinity
  const ageMs = report.wallTime - report.incarnation.startedAt
  // The host's clock has been set back.
  return ageMs < 0 ? Infinity : ageMs + reports.silenceMs(id)
}

function isSpare({ target, replicas }: Group, { name }: HostRef): boolean {
  return (
    !target.includes(name) && !replicas.some(({ host, state }) => host.name === name && state === 'leaving')
  )
}
