/** Turns the catalog, the hosts' reports and the clock into the facts from which `placement.ts` plans. */

import type { NodeId } from '../core/types.ts'
import type { Health } from '../node/api/health.ts'
import { membersOf } from '../node/embedding.ts'
import type { CatalogClient } from './catalog-client.ts'
import type { Group } from './catalog.ts'
import type { GroupFacts, HostFacts } from './placement.ts'
import type { LeaderReport } from './requests.ts'

export interface ObservedHost extends HostFacts {
  /** `null` for a host that has replicas, but is no longer a member. */
  readonly id: NodeId | null
  load: number
}

export type ObservedHosts = ReadonlyMap<string, ObservedHost>

/** For each group that has a leader or needs none, the hosts whose replicas take part. */
export type Quorums = ReadonlyMap<string, readonly string[]>

const unfitHealth = /* @__PURE__ */ new Set<Health | undefined>(['disk-stalled', 'apply-stalled', 'stopped'])

/** A host that has not reported yet is assumed to serve for this many election timeouts. */
const firstReportTimeouts = 4

export class HostObserver {
  /** The time for which a host must be unable to serve before it is dead, in milliseconds. */
  readonly timeoutMs: number
  readonly #client: CatalogClient
  /** The time at which each host that cannot serve was first seen so. */
  #failingSince = new Map<string, number>()

  constructor(client: CatalogClient) {
    const { autopilot } = client.member.config
    this.#client = client
    this.timeoutMs =
      autopilot === null ? Infinity : Math.min(autopilot.voterTimeoutMs, autopilot.removalTimeoutMs)
  }

  /**
   * Describes all hosts that are members or have replicas, in order of name.
   * @param isReachable - the caller's own evidence. A host for which it is false is at least `suspect`
   */
  observe(isReachable: (name: string) => boolean = () => true): ObservedHosts {
    const { catalog, member } = this.#client
    const { config, view, reports } = member
    const { membership } = view.applied
    const now = config.clock.now()
    const ids = new Map(membersOf(membership).map(({ name, id }) => [name, id]))
    const failingSince = new Map<string, number>()
    const describe = (name: string): ObservedHost => {
      const id = ids.get(name) ?? null
      const report = id === null ? null : reports.latest(id)
      const silenceMs = id === null ? 0 : reports.silenceMs(id)
      const isWorking =
        id !== null &&
        (reports.isAlive(id) || silenceMs < firstReportTimeouts * config.electionTimeoutMs) &&
        !unfitHealth.has(report?.health)
      // A stopping host gets no new replicas. The time for which it waits for a long job is not downtime, though. Otherwise its
      // replicas would move away during an ordinary restart, which would abort that job.
      const isServing = isWorking && report?.departure !== 'stopping'
      if (!isWorking) failingSince.set(name, this.#failingSince.get(name) ?? now)
      const downMs = Math.max(silenceMs, now - (failingSince.get(name) ?? now))
      const isDead = downMs >= this.timeoutMs || (config.autopilot !== null && membership.revoked.has(name))
      return {
        name,
        id,
        zone: report?.zone ?? null,
        state: isDead ? 'dead' : isServing && isReachable(name) ? 'serving' : 'suspect',
        isLeaving: report?.departure === 'leaving',
        load: catalog.load.get(name) ?? 0,
      }
    }
    const names = [...new Set([...ids.keys(), ...catalog.load.keys()])].sort()
    const hosts = new Map(names.map((name) => [name, describe(name)]))
    this.#failingSince = failingSince
    return hosts
  }

  /**
   * Describes a group.
   * @param quorums - without it, a replica is assumed to work if its host serves
   */
  describe(group: Group, hosts: ObservedHosts, quorums: Quorums | null = null): GroupFacts {
    const { name, policy, target, failure } = group
    const replicas = group.replicas.map(({ host, state }) => {
      const observed = hosts.get(host.name)
      // A host that has returned with a new id has lost the replicas of its old one.
      const isUp = observed?.state === 'serving' && observed.id === host.id
      const isConfirmed = quorums === null || quorums.get(name)?.includes(host.name) === true
      return { host: host.name, state, isWorking: isUp && isConfirmed }
    })
    return {
      replicaCount: policy.replicaCount,
      isPinned: policy.isPinned || this.#client.member.config.autopilot === null,
      target,
      replicas,
      failedOn: failure?.hosts ?? [],
      mayRetry: false,
    }
  }
}

/** Returns the hosts as they will be if the suspect ones stay down. */
export function ifSuspectsStayDown(hosts: ObservedHosts): ObservedHosts {
  return new Map(
    Array.from(hosts, ([name, host]) => [name, host.state === 'suspect' ? { ...host, state: 'dead' } : host]),
  )
}

export function quorumsOf(reports: readonly LeaderReport[]): Quorums {
  const quorums = new Map<string, readonly string[]>()
  for (const { host, groups, dormant } of reports)
    for (const [group, others] of [...groups, ...dormant]) {
      // A former leader may not have noticed its successor yet.
      if (others.length >= (quorums.get(group)?.length ?? 0)) quorums.set(group, [host, ...others])
    }
  return quorums
}
