/**
 * Decides which hosts have been down for so long that their replicas must move.
 *
 * A host that is only restarting should keep its replicas, so the timeout is a day by default. If a spare host is running,
 * the timeout is that of a voter instead. A rolling replacement under new names would otherwise cost each group its quorum
 * at the second machine.
 */

import type { NodeId } from '../core/types.ts'
import type { Health } from '../node/api/health.ts'
import { type CatalogNode, membersOf } from '../node/embedding.ts'
import type { CatalogClient } from './catalog-client.ts'

const unfitHealth = /* @__PURE__ */ new Set<Health | undefined>(['disk-stalled', 'apply-stalled', 'stopped'])

/** Returns whether a host is known to be unable to take a replica. */
export function isUnfit(reports: CatalogNode['reports'], id: NodeId): boolean {
  return unfitHealth.has(reports.latest(id)?.health)
}

export class FailedHosts {
  readonly #client: CatalogClient
  /** The time since which each host that has replicas has had a stalled disk, or has not been a member. */
  #failingSince = new Map<string, number>()

  constructor(client: CatalogClient) {
    this.#client = client
  }

  /**
   * Returns whether a host is a spare for another: it has joined later, and has at most half as many replicas. It stops
   * meeting that condition as the replicas move to it, so the catalog records it until the failed host has none left.
   */
  isSpare(name: string, failed: string): boolean {
    const { catalog, member } = this.#client
    if (catalog.spares.get(failed)?.includes(name) === true) return true
    if (2 * (catalog.load.get(name) ?? 0) > (catalog.load.get(failed) ?? 0)) return false
    const { storageIds, names } = member.view.applied.membership
    const joined = Array.from(storageIds.keys(), (id) => names.get(id))
    return joined.indexOf(name) > joined.indexOf(failed)
  }

  /** Updates the observations, and returns the hosts whose replicas must move. */
  update({
    voterTimeoutMs,
    removalTimeoutMs,
  }: {
    voterTimeoutMs: number
    removalTimeoutMs: number
  }): readonly string[] {
    const { catalog, member } = this.#client
    const { config, view, reports } = member
    const now = config.clock.now()
    const ids = this.#ids()
    const hosts = [...catalog.load.keys()]
    const isFailing = (id: NodeId | undefined): boolean =>
      id === undefined || reports.latest(id)?.health === 'disk-stalled'
    this.#failingSince = new Map(
      hosts
        .filter((name) => isFailing(ids.get(name)))
        .map((name) => [name, this.#failingSince.get(name) ?? now]),
    )
    return hosts.filter((name) => {
      const id = ids.get(name)
      const downMs = Math.max(
        now - (this.#failingSince.get(name) ?? now),
        id === undefined ? 0 : reports.silenceMs(id),
      )
      if (downMs >= removalTimeoutMs || view.applied.membership.revoked.has(name)) return true
      return downMs >= voterTimeoutMs && this.#runningSpares(name).length > 0
    })
  }

  /** Returns the changes to the catalog's record of spares: new ones of the failed hosts, and none for the others. */
  changedSpares(failed: readonly string[]): readonly { host: string; spares: readonly string[] }[] {
    const { catalog, member } = this.#client
    const ids = this.#ids()
    const hasReturned = (id: NodeId | undefined): boolean =>
      id !== undefined && member.reports.isAlive(id) && member.reports.latest(id)?.health === 'ready'
    const obsolete = [...catalog.spares.keys()].filter(
      (host) => !catalog.load.has(host) || (!failed.includes(host) && hasReturned(ids.get(host))),
    )
    return [
      ...obsolete.map((host) => ({ host, spares: [] })),
      ...failed.flatMap((host) => {
        const recorded = catalog.spares.get(host) ?? []
        const added = this.#runningSpares(host).filter((name) => !recorded.includes(name))
        return added.length === 0 ? [] : { host, spares: [...recorded, ...added] }
      }),
    ]
  }

  #runningSpares(failed: string): readonly string[] {
    const { view, reports } = this.#client.member
    return membersOf(view.applied.membership)
      .filter(({ id, name }) => this.isSpare(name, failed) && reports.isAlive(id) && !isUnfit(reports, id))
      .map(({ name }) => name)
  }

  #ids(): ReadonlyMap<string, NodeId> {
    return new Map(membersOf(this.#client.member.view.applied.membership).map(({ name, id }) => [name, id]))
  }
}
