/**
 * Reports the moves that cannot complete to the catalog, which then undoes them. The host of a new replica reports that the
 * replica has failed. The leader of the group reports any other lack of progress, such as a host that is down or a restore
 * that hangs.
 */

import type { LogIndex } from '../core/types.ts'
import { withoutFix } from '../node/api/errors.ts'
import type { CatalogClient } from './catalog-client.ts'
import type { Group, Replica } from './catalog.ts'
import type { Mover } from './mover.ts'
import { findReplica, type Replicas } from './replicas.ts'

/** A new replica that has failed is given up after this many election timeouts, unless `startGroup` revives it. */
const failedTimeouts = 10
const maxReasonLength = 500

interface Obstacle {
  readonly replica: Replica
  readonly reason: string
  readonly limitMs: number
  /** Whether the move is advancing or waiting for its turn, so that the time does not count. */
  readonly isExcused: boolean
}

export class MoveWatchdog {
  readonly #client: CatalogClient
  readonly #replicas: Replicas
  readonly #mover: Mover
  readonly #stallTimeoutMs: number
  /**
   * The time that each move has spent without progress. A change of the group's record or of its membership starts it again.
   * Otherwise a move whose steps are each fast enough could be undone just as it completes.
   */
  #stalls = new Map<Group, { readonly confIndex: LogIndex | undefined; readonly ms: number }>()
  #dueAt = -Infinity

  constructor(client: CatalogClient, replicas: Replicas, mover: Mover, stallTimeoutMs: number) {
    this.#client = client
    this.#replicas = replicas
    this.#mover = mover
    this.#stallTimeoutMs = stallTimeoutMs
  }

  tick(): void {
    const { catalog, member } = this.#client
    const { clock, electionTimeoutMs } = member.config
    if (clock.now() < this.#dueAt) return
    this.#dueAt = clock.now() + electionTimeoutMs
    const previous = this.#stalls
    this.#stalls = new Map()
    for (const name of catalog.moving) {
      const group = catalog.groups.get(name) as Group
      const obstacle = this.#findObstacle(group)
      if (obstacle === null) continue
      const confIndex = this.#replicas.all.get(name)?.running?.view.applied.membership.confIndex
      const stall = previous.get(group)
      const ms = stall !== undefined && stall.confIndex === confIndex ? stall.ms : 0
      if (ms >= obstacle.limitMs) this.#report(group, obstacle)
      else this.#stalls.set(group, { confIndex, ms: ms + (obstacle.isExcused ? 0 : electionTimeoutMs) })
    }
  }

  #findObstacle(group: Group): Obstacle | null {
    const local = this.#replicas.all.get(group.name)
    if (local === undefined) return null
    const { id, running, error } = local
    const own = findReplica(group, id)
    if (own?.state === 'joining' && error !== null)
      return {
        replica: own,
        reason: `the new replica on host ${own.host.name} has failed: ${withoutFix(error)}`,
        limitMs: failedTimeouts * this.#client.member.config.electionTimeoutMs,
        isExcused: false,
      }
    if (running?.view.leader !== id) return null
    const replica = this.#mover.awaitedReplica(group, running)
    if (replica === undefined) return null
    const problem = running.view.isActive(replica.id) ? 'has not restored the state' : 'has not responded'
    return {
      replica,
      reason: `the replica on host ${replica.host.name} ${problem} within stalledMoveTimeoutMs (${this.#stallTimeoutMs} ms)`,
      limitMs: this.#stallTimeoutMs,
      isExcused: this.#mover.isQueued(group.name) || running.view.isTransferringSnapshot,
    }
  }

  #report({ name, id, version }: Group, { replica, reason }: Obstacle): void {
    const { config, tasks } = this.#client.member
    config.log('warn', `a move has failed: ${reason}`, { group: name })
    const failure = { replica: replica.id, reason: reason.slice(0, maxReasonLength), avoidsHost: true }
    this.#client
      .propose(
        { type: 'failed', group: name, id, version, ...failure },
        tasks.backgroundContext(config.timeoutMs),
      )
      // The move is reported again after the same time.
      .catch(() => {})
  }
}
