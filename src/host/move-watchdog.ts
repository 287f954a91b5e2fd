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
  /** The number of log entries that the replica lacks. */
  readonly lag: number
}

interface Stall {
  readonly confIndex: LogIndex | undefined
  /** The time without progress. */
  readonly ms: number
  /** The least lag so far. */
  readonly lag: number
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
  #stalls = new Map<Group, Stall>()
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
      const { ms, lag } =
        stall !== undefined && stall.confIndex === confIndex ? stall : { ...obstacle, ms: 0 }
      // A long log may take as long to copy as a snapshot. Only a lag below all earlier ones counts as progress, because a
      // replica whose restore hangs still accepts new entries.
      const stalledMs = obstacle.isExcused || obstacle.lag < lag ? 0 : electionTimeoutMs
      if (ms >= obstacle.limitMs) this.#report(group, obstacle)
      else this.#stalls.set(group, { confIndex, ms: ms + stalledMs, lag: Math.min(lag, obstacle.lag) })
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
        lag: 0,
      }
    if (running?.view.leader !== id) return null
    const replica = this.#mover.awaitedReplica(group, running)
    if (replica === undefined) return null
    const problem = running.view.isActive(replica.id) ? 'has not restored the state' : 'has not responded'
    const { lastIndex, progress } = running.view.status()
    return {
      replica,
      reason: `the replica on host ${replica.host.name} ${problem} within stalledMoveTimeoutMs (${this.#stallTimeoutMs} ms)`,
      limitMs: this.#stallTimeoutMs,
      isExcused: this.#mover.isQueued(group.name) || running.view.isTransferringSnapshot,
      lag: lastIndex - (progress.find((one) => one.id === replica.id)?.match ?? 0),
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
