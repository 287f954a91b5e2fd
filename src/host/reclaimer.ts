/**
 * Asks the catalog to replace the replicas whose data this host has lost, or has found to be corrupt. It decides for each
 * group, and leaves one without a quorum unchanged: the volume that has its data may only be missing for this start.
 */

import type { NodeId } from '../core/types.ts'
import { withoutFix } from '../node/api/errors.ts'
import type { RequestContext } from '../node/embedding.ts'
import type { Balancer } from './balancer.ts'
import type { CatalogClient } from './catalog-client.ts'
import { activeHosts } from './catalog.ts'
import type { Replicas } from './replicas.ts'

/** The pause between two rounds doubles up to this many election timeouts, because each round visits all groups. */
const maxPauseTimeouts = 8
/** The first rounds may meet an election. A group is reported once the pause has reached this length. */
const reportTimeouts = 4

export class Reclaimer {
  readonly #client: CatalogClient
  readonly #replicas: Replicas
  readonly #balancer: Balancer
  #dueAt = -Infinity
  #pauseTimeouts = 1

  constructor(client: CatalogClient, replicas: Replicas, balancer: Balancer) {
    this.#client = client
    this.#replicas = replicas
    this.#balancer = balancer
  }

  tick(): void {
    if (!this.#replicas.hasUnusable) this.#pauseTimeouts = 1
    else if (this.#client.member.config.clock.now() >= this.#dueAt) void this.#run()
  }

  async #run(): Promise<void> {
    const { config, tasks } = this.#client.member
    this.#dueAt = Infinity
    await this.#reclaim(tasks.backgroundContext(config.timeoutMs)).catch((error: unknown) =>
      config.log('info', `could not replace the lost or corrupt replicas; retrying: ${withoutFix(error)}`),
    )
    if (this.#pauseTimeouts >= reportTimeouts) this.#replicas.settleWithoutUnusable()
    this.#dueAt = config.clock.now() + this.#pauseTimeouts * config.electionTimeoutMs
    this.#pauseTimeouts = Math.min(2 * this.#pauseTimeouts, maxPauseTimeouts)
  }

  async #reclaim(context: RequestContext): Promise<void> {
    const { id, log } = this.#client.member.config
    const host = { id, name: this.#client.member.config.name as string }
    const reports = await this.#balancer.collect(context)
    const responders = new Set(reports.map((report) => report.host).filter((name) => name !== host.name))
    // A quiesced leader may not have noticed yet that its followers are gone, so only the hosts that respond count.
    const voters = new Map<string, number>()
    for (const report of reports)
      for (const [group, followers] of [...report.groups, ...report.dormant])
        voters.set(group, [report.host, ...followers].filter((name) => responders.has(name)).length)
    const [kept, replaced, blocked]: [NodeId[], NodeId[], string[]] = [[], [], []]
    for (const { group, replica, isIntact } of this.#replicas.unusable()) {
      if (isIntact) kept.push(replica.id)
      else if (2 * (voters.get(group.name) ?? 0) > activeHosts(group).length) replaced.push(replica.id)
      else blocked.push(group.name)
    }
    if (replaced.length > 0)
      log(
        'warn',
        'this host has lost replicas, or their data is corrupt; they will be replaced with copies from the other hosts',
      )
    if (blocked.length > 0 && this.#pauseTimeouts >= reportTimeouts)
      log(
        'error',
        `cannot replace this host's lost or corrupt replica of group ${blocked[0]} (${blocked.length} in total), because the other replicas have no quorum; ` +
          'start their hosts, or delete the group and create it from a backup with `reuseName`. ' +
          "If this host's volume was missing, starting the host on it gives local backups",
        { groups: blocked },
      )
    const { maxReplicasPerCommand } = this.#replicas.limits
    while (kept.length + replaced.length > 0) {
      const batch = {
        kept: kept.splice(-maxReplicasPerCommand),
        replaced: replaced.splice(-maxReplicasPerCommand),
      }
      await this.#client.propose({ type: 'reclaim', host, ...batch }, context)
    }
  }
}
