/**
 * Moves a client that writes often to the leader, and back once it has stopped writing. A follower forwards
 * each command, and then waits for the commit index and applies the command itself. That halves the rate of
 * sequential writes.
 *
 * A move is a failover at a moment when no command is in flight. It therefore keeps the guarantees of a
 * failover, and leaves no command in doubt. Before it, the client probes: it opens a second connection to the
 * destination, which it closes again when it leaves.
 */

import { RefusedError } from '../common/errors.ts'
import { MemberConnection } from './member-connection.ts'
import type { SearchOptions } from './member-search.ts'
import type { MemberStatus, Request } from './protocol.ts'

/**
 * A command adds 1 to the score. A local query subtracts 1, because the leader may be farther away, and so
 * does each second. A client moves to the leader at `writerScore`, and returns at 0.
 */
const writerScore = 16
const maxScore = 60
/** A client does not move to a leader that has this many more clients than the client's member. */
export const maxExtraClients = 32
/** About this many clients of a member probe per status, so that handshakes cannot occupy the leader. */
const probesPerStatus = 4
/** A move is given up unless the probe has succeeded and the commands in flight have ended by this time. */
const moveTimeoutMs = 2000
/** The time between two probes. It also bounds the cost of a destination that refuses or is unreachable. */
const pauseMs = 30_000

interface Move {
  /** Shows that the destination is reachable, ready and has room, before the client leaves its member. */
  readonly probe: MemberConnection
  readonly isReturn: boolean
  readonly deadline: number
  isConfirmed: boolean
}

export class Placement {
  readonly #options: SearchOptions
  readonly #onConfirm: () => void
  #score = 0
  /** The address that the client has left for the leader. */
  #home: string | null = null
  #move: Move | null = null
  #pausedUntil = -Infinity

  /** @param onConfirm - is called when `isLeaving` may have become true */
  constructor(options: SearchOptions, onConfirm: () => void) {
    this.#options = options
    this.#onConfirm = onConfirm
  }

  /** Whether the client should leave its member as soon as no command is in flight. */
  get isLeaving(): boolean {
    return this.#move?.isConfirmed === true && this.#move.probe.error === null
  }

  recordCall({ type, priority, consistency }: Request): void {
    // The renewals of leases have high priority. No caller waits for them.
    if (type === 'command' && priority !== 'high') this.#score = Math.min(this.#score + 1, maxScore)
    else if (consistency === 'local') this.#score = Math.max(this.#score - 1, 0)
  }

  /** Starts a probe if the client should move. Called for each status of its member, so twice per second. */
  review({ leaderAddress, clients, clusterId }: MemberStatus, canMove: boolean): void {
    const { transport, clock, random } = this.#options
    const now = clock.now()
    this.#score = Math.max(this.#score - 0.5, 0)
    if (this.#move !== null && now >= this.#move.deadline) this.#endMove()

    const isWriter = this.#score >= writerScore
    const homeIfIdle = this.#score === 0 ? this.#home : null
    const destination = isWriter ? leaderAddress : homeIfIdle
    if (typeof destination !== 'string' || !canMove || this.#move !== null) return
    // Each of the member's clients probes with a probability of `probesPerStatus / clients`.
    if (now < this.#pausedUntil || random() * clients > probesPerStatus) return

    const probe = new MemberConnection(transport, clock, destination)
    const move = { probe, isReturn: !isWriter, deadline: now + moveTimeoutMs, isConfirmed: false }
    this.#move = move
    this.#pausedUntil = now + pauseMs
    const confirm = (): void => {
      const status = probe.status as MemberStatus
      const hasRoom = !isWriter || status.clients <= clients + maxExtraClients
      move.isConfirmed = hasRoom && status.clusterId === clusterId
      this.#onConfirm()
    }
    probe.opened.promise.then(confirm, () => {})
  }

  /** Records that the client leaves the address `from`, and returns the destination. */
  leave(from: string): string {
    const { probe, isReturn } = this.#move as Move
    this.#home = isReturn ? null : (this.#home ?? from)
    this.#endMove()
    return probe.address
  }

  /** After a failover, the client has no reason to return, and may move to the new leader at once. */
  reset(): void {
    this.#endMove()
    this.#home = null
    this.#pausedUntil = -Infinity
  }

  #endMove(): void {
    this.#move?.probe.end(new RefusedError('aborted', 'The probe has ended'))
    this.#move = null
  }
}
