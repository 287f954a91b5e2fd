/** Finds the node that serves a group on this host, or the error that explains why there is none. */

import { withoutFix } from '../node/api/errors.ts'
import type { CallOptions } from '../node/api/options.ts'
import { type Cancellation, type CatalogNode, refusalError } from '../node/embedding.ts'
import type { CatalogClient } from './catalog-client.ts'
import { activeHosts, type Catalog, refusalToError } from './catalog.ts'
import { GroupError } from './errors.ts'
import { checkGroupName } from './options.ts'
import { type AnyNode, findReplica, type Replicas } from './replicas.ts'

export class GroupLookup {
  readonly #member: CatalogNode
  readonly #catalog: Catalog
  readonly #replicas: Replicas
  /** The name of this host. */
  readonly #name: string
  /** The time from which stored replicas are served even if the catalog has no quorum. */
  #serveStoredAt = Infinity

  constructor({ member, catalog }: CatalogClient, replicas: Replicas) {
    this.#member = member
    this.#catalog = catalog
    this.#replicas = replicas
    this.#name = member.config.name as string
  }

  /** Call it once the stored replicas have started. */
  start(): void {
    const { clock, electionTimeoutMs } = this.#member.config
    this.#serveStoredAt = clock.now() + 4 * electionTimeoutMs
  }

  /** See `RaftHost.group`. */
  async find(name: string, options: CallOptions): Promise<AnyNode> {
    const serving = this.#servingNode(name)
    if (serving !== null && this.#canServe() && !this.#isRetired()) return serving
    checkGroupName(name)
    const { tasks, reads, lifecycle } = this.#member
    if (this.#isRetired()) return this.#retiredNode(name, options)
    const context = this.#member.beginRequest(options)
    const notStarted = (cancellation: Cancellation): Error =>
      refusalError(`The replica of group ${name} has not started`, cancellation)
    const state = this.#replicas.all.get(name)?.state
    const isStored = state !== undefined && !this.#replicas.isCatalogCurrent
    // The group may have been created or moved here just now, through another host.
    const isExpected = this.#catalog.groups.get(name)?.target.includes(this.#name) ?? true
    if ((isStored || isExpected) && state !== 'stopped' && state !== 'failed') {
      if (isStored) await tasks.until(() => this.#canServe() || this.#isRetired(), context, notStarted)
      else await reads.barrier('linearizable', context).then(() => this.#replicas.markCatalogCurrent())
      await tasks.race(this.#replicas.synchronize(name), context, notStarted)
    }
    if (this.#isRetired()) return this.#retiredNode(name, options)
    const node = this.#servingNode(name)
    if (node !== null) return node
    lifecycle.assertServing()
    throw this.#unavailable(name)
  }

  /** @throws GroupError unless this host has a replica of the group, in any state */
  async assertHosted(name: string): Promise<void> {
    checkGroupName(name)
    this.#member.lifecycle.assertServing()
    if (!this.#replicas.all.has(name))
      await this.find(name, {}).catch((error: unknown) => {
        if (!this.#replicas.all.has(name)) throw error
      })
  }

  /** Returns whether the host is running, but has been removed or shut out. */
  #isRetired(): boolean {
    const { lifecycle } = this.#member
    return lifecycle.isRunning && !lifecycle.isServing
  }

  async #retiredNode(name: string, options: CallOptions): Promise<AnyNode> {
    const { lifecycle, tasks } = this.#member
    const context = this.#member.beginLocalRequest(options)
    const node = await tasks.race(this.#replicas.startForBackup(name), context, (cancellation) =>
      refusalError(`The replica of group ${name} has not started`, cancellation),
    )
    if (node === null) lifecycle.assertServing()
    return node as AnyNode
  }

  /** A stored group may have been deleted while this host was down, so a restarted host first tries to reach the catalog. */
  #canServe(): boolean {
    return this.#replicas.isCatalogCurrent || this.#member.config.clock.now() >= this.#serveStoredAt
  }

  /** Returns the node of a running replica, unless the catalog says that it is still joining or already leaving. */
  #servingNode(name: string): AnyNode | null {
    const replica = this.#replicas.all.get(name)
    if (replica?.running?.lifecycle.isServing !== true) return null
    const isActive = findReplica(this.#catalog.groups.get(name), replica.id)?.state === 'active'
    // After a restart, the catalog may have yet to replay the creation or the move.
    const isServing = isActive || !this.#catalog.hasAssigned(replica.id) || !this.#replicas.isCatalogCurrent
    return isServing ? replica.running.node : null
  }

  /** Returns the error for a group that this host cannot serve. */
  #unavailable(name: string): GroupError {
    const group = this.#catalog.groups.get(name)
    const replica = this.#replicas.all.get(name)
    const hosts = group === undefined ? [] : activeHosts(group).filter((host) => host !== this.#name)
    const fix = hosts.length > 0 ? `Send the request to ${hosts.join(' or ')}` : 'No other host has a replica'
    const isListed =
      replica !== undefined &&
      (findReplica(group, replica.id)?.state === 'active' || !this.#catalog.hasAssigned(replica.id))
    if (isListed) {
      const cause = replica.error ?? replica.running?.lifecycle.failure ?? undefined
      const state = cause === undefined ? 'is stopped' : `has failed: ${withoutFix(cause)}`
      return new GroupError(
        'stopped',
        `The replica of group ${name} on host ${this.#name} ${state}`,
        `${fix}; \`startGroup\` starts this one`,
        { hosts, cause },
      )
    }
    if (group === undefined) return refusalToError(this.#catalog.missing(name))
    const advice =
      hosts.length > 0
        ? fix
        : `No host has usable data of it; delete the group, and create it from a backup with \`reuseName\``
    return new GroupError('not-hosted', `Host ${this.#name} does not serve group ${name}`, advice, { hosts })
  }
}
