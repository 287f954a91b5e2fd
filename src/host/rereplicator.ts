/**
 * On the leader of the catalog, records the moves that `placement.ts` plans.
 *
 * The leader of each group carries them out like any other, so a replica is given up only after its replacement has the
 * state. All progress is in the catalog, so the next leader of the catalog continues.
 */

import type { NodeId } from '../core/types.ts'
import { withoutFix } from '../node/api/errors.ts'
import type { RequestContext } from '../node/embedding.ts'
import type { Balancer } from './balancer.ts'
import type { CatalogClient } from './catalog-client.ts'
import type { CatalogCommand, Group, Replica } from './catalog.ts'
import type { HostConfig } from './config.ts'
import { GroupError } from './errors.ts'
import {
  type HostObserver,
  type ObservedHost,
  type ObservedHosts,
  type Quorums,
  quorumsOf,
} from './placement-facts.ts'
import { type Plan, planReplicas } from './placement.ts'

/** While the rounds can record nothing, the pause between them doubles up to this many election timeouts. */
const maxPauseTimeouts = 8
/** The pause after a retry on a host where a group has failed doubles up to this many election timeouts. */
const maxRetryTimeouts = 300
/** A replica that has been joining for this many election timeouts may be stuck, and no longer counts toward the limit. */
const joinTimeouts = 10

export class Rereplicator {
  readonly #client: CatalogClient
  readonly #observer: HostObserver
  readonly #balancer: Balancer
  readonly #config: HostConfig
  /** The time at which each joining replica was first seen. */
  #joiningSince = new Map<NodeId, number>()
  /** The time from which a group may move to a host on which it has failed before. */
  #retryAt = -Infinity
  #observeAt = -Infinity
  #dueAt = -Infinity
  #pauseTimeouts = 1
  #isRunning = false
  /** The facts of the latest round, apart from the catalog. */
  #lastFacts = ''
  /** The records of the groups for which those facts require no move. */
  #idleGroups = new WeakSet<Group>()
  /** The index of the catalog at which that held for all groups, so that an idle cluster does not visit them. */
  #idleIndex: number | null = null

  constructor(client: CatalogClient, observer: HostObserver, balancer: Balancer, config: HostConfig) {
    this.#client = client
    this.#observer = observer
    this.#balancer = balancer
    this.#config = config
  }

  tick(): void {
    const { config, view } = this.#client.member
    const now = config.clock.now()
    if (now < this.#observeAt || this.#isRunning) return
    const isLeader = view.leader === config.id
    this.#observeAt = now + (isLeader ? config.heartbeatIntervalMs : config.electionTimeoutMs)
    // A follower observes too, so that it knows for how long a host has been failing when it becomes the leader.
    const hosts = this.#observer.observe()
    if (!isLeader) return
    const mayRetry = now >= this.#retryAt
    const states = Array.from(hosts.values(), ({ id, zone, state, isLeaving }) => [
      id,
      zone,
      state,
      isLeaving,
    ])
    const facts = JSON.stringify([states, mayRetry])
    if (facts !== this.#lastFacts) {
      this.#lastFacts = facts
      this.#idleGroups = new WeakSet()
      this.#pauseTimeouts = 1
    } else if (now < this.#dueAt || this.#idleIndex === view.applied.index) return
    void this.#run(hosts, mayRetry)
  }

  async #run(hosts: ObservedHosts, mayRetry: boolean): Promise<void> {
    const { catalog, member } = this.#client
    const { clock, log, electionTimeoutMs, timeoutMs } = member.config
    const { index } = member.view.applied
    let hasProgressed = false
    this.#isRunning = true
    this.#idleIndex = null
    try {
      const due: Group[] = []
      for (const group of catalog.groups.values()) {
        if (this.#idleGroups.has(group)) continue
        const { type } = this.#plan(group, hosts, null, mayRetry)
        if (type === 'place' || type === 'undo') due.push(group)
        else this.#idleGroups.add(group)
      }
      if (due.length === 0) this.#idleIndex = index
      else hasProgressed = await this.#move(due, mayRetry, member.tasks.backgroundContext(timeoutMs))
    } catch (error) {
      log('info', `could not record the planned moves; retrying: ${withoutFix(error)}`)
    }
    if (hasProgressed || this.#idleIndex !== null) this.#pauseTimeouts = 1
    this.#dueAt = clock.now() + this.#pauseTimeouts * electionTimeoutMs
    this.#pauseTimeouts = Math.min(2 * this.#pauseTimeouts, maxPauseTimeouts)
    this.#isRunning = false
  }

  /** Asks the hosts which replicas work, and plans again with that. Returns whether any group can move. */
  async #move(due: readonly Group[], mayRetry: boolean, context: RequestContext): Promise<boolean> {
    const { catalog, member } = this.#client
    const { clock, limits, electionTimeoutMs } = this.#config
    const reports = await this.#balancer.collect(context)
    // A leader that was paused has heard from nobody, and would take live hosts for dead.
    if (member.view.leader !== member.config.id) return false
    const responders = new Set(reports.map(({ host }) => host))
    const hosts = this.#observer.observe((name) => responders.has(name))
    const quorums = quorumsOf(reports)
    const joining = this.#recentlyJoining()
    const commands: CatalogCommand[] = []
    let canMove = false
    // The groups that fail on every host must not take the turns of the others.
    const failures = ({ failure }: Group): number => failure?.count ?? 0
    for (const group of due.toSorted((a, b) => failures(a) - failures(b))) {
      if (catalog.groups.get(group.name) !== group) continue
      const plan = this.#plan(group, hosts, quorums, mayRetry)
      if (plan.type === 'undo') commands.push(undo(group, hosts.get(plan.host) as ObservedHost))
      if (plan.type !== 'place') continue
      canMove = true
      const added = plan.hosts.filter((name) => !group.target.includes(name))
      // A group that must wait for a later round counts too. Otherwise all groups would wait for the same host.
      for (const name of added) (hosts.get(name) as ObservedHost).load++
      if (added.some((name) => (joining.get(name) ?? 0) >= limits.maxJoiningReplicas)) continue
      for (const name of added) joining.set(name, (joining.get(name) ?? 0) + 1)
      if (added.some((name) => group.failure?.hosts.includes(name)))
        this.#retryAt = clock.now() + Math.min(2 ** failures(group), maxRetryTimeouts) * electionTimeoutMs
      commands.push(this.#replan(group, plan.hosts, hosts))
    }
    const record = (command: CatalogCommand): Promise<void> =>
      this.#client.propose(command, context).catch((error: unknown) => {
        // Another request has deleted the group or removed the destination. The next round plans again.
        if (!(error instanceof GroupError)) throw error
      })
    await Promise.all(commands.map(record))
    return canMove || commands.length > 0
  }

  #plan(group: Group, hosts: ObservedHosts, quorums: Quorums | null, mayRetry: boolean): Plan {
    const plan = planReplicas({ ...this.#observer.describe(group, hosts, quorums), mayRetry }, hosts)
    const dead = plan.type === 'blocked' && group.target.find((name) => hosts.get(name)?.state === 'dead')
    if (plan.type === 'blocked' && typeof dead === 'string')
      this.#config.log(
        'warn',
        `cannot replace its replica on the dead host ${dead} (${plan.reason}); see \`degradedGroups()\``,
        { group: group.name },
      )
    return plan
  }

  #replan(group: Group, names: readonly string[], hosts: ObservedHosts): CatalogCommand {
    const { name, id, version, target } = group
    for (const from of target)
      if (!names.includes(from) && hosts.get(from)?.state === 'dead')
        this.#config.log('warn', `replacing the replicas of the dead host ${from}`)
    return { type: 'replan', group: name, id, version, hosts: this.#client.findHostsOf(group, names) }
  }

  /** Returns the number of joining replicas on each host that count toward its limit. */
  #recentlyJoining(): Map<string, number> {
    const { catalog, member } = this.#client
    const now = member.config.clock.now()
    const joining = [...catalog.moving]
      .flatMap((name) => (catalog.groups.get(name) as Group).replicas)
      .filter(({ state }) => state === 'joining')
    const since = new Map(joining.map(({ id }) => [id, this.#joiningSince.get(id) ?? now]))
    this.#joiningSince = since
    const counts = new Map<string, number>()
    for (const { id, host } of joining)
      if (now - (since.get(id) as number) < joinTimeouts * member.config.electionTimeoutMs)
        counts.set(host.name, (counts.get(host.name) ?? 0) + 1)
    return counts
  }
}

function undo(
  { name, id, version, replicas }: Group,
  { name: host, isLeaving }: ObservedHost,
): CatalogCommand {
  const replica = replicas.find((one) => one.host.name === host && one.state === 'joining') as Replica
  const reason = `host ${host} ${isLeaving ? 'is leaving' : 'has not responded, or cannot serve'}`
  return { type: 'failed', group: name, id, version, replica: replica.id, reason, avoidsHost: false }
}
