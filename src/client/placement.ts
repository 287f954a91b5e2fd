/**
 * Moves a client that writes often to the leader, and back once it has stopped writing. Sequential writes
 * through a follower are half as fast, because the follower forwards each command, waits for the commit
 * index, and then applies the command itself.
 *
 * No call waits for a move. The client opens a second connection to the destination, the *probe*, and keeps
 * using its member meanwhile. It switches to the probe at a moment when no call is in flight, so its commands
 * keep their order, and none is sent twice. If no such moment comes, the client stays.
 */

import { RefusedError } from '../common/api/errors.ts'
import { MemberConnection } from './member-connection.ts'
import type { SearchOptions } from './member-search.ts'
import type { MemberStatus, Request } from './protocol.ts'

/**
 * The *score* measures how much a client would gain from using the leader. It rises by 1 with each command,
 * and falls by 1 per second. It also falls by 1 with each local query, which a more distant leader would slow
 * down. A client moves to the leader at `writerScore`, and returns at 0.
 */
const writerScore = 16
/** Lets a client return within a minute of its last write. */
const maxScore = 60
/** A client does not move to a leader that has this many more clients than the client's member. */
export const maxExtraClients = 32
/**
 * About this many clients of one member may start a probe each time the member sends its status, so that
 * handshakes cannot overload the leader.
 */
const probesPerStatus = 4
/** A move is given up unless the probe has succeeded and the calls in flight have ended by this time. */
const moveTimeoutMs = 2000
/** The time between two probes. It also bounds the cost of a destination that refuses or is unreachable. */
const pauseMs = 30_000

interface Move {
  readonly probe: MemberConnection
  /** Whether the move leads back to `#home`, and not to the leader. */
  readonly isReturn: boolean
  /** When the probe was dialed. Once it opens, its member has applied all that the client saw until then. */
  readonly startedAt: number
  /** Whether the probe has opened, and has shown that the destination is suitable. */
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
  /** The shortest timeout of a call since the latest probe has opened. */
  #shortestTimeoutMs = Infinity

  /** @param onConfirm - is called when `destination` may have changed */
  constructor(options: SearchOptions, onConfirm: () => void) {
    this.#options = options
    this.#onConfirm = onConfirm
  }

  /** Where the client should move as soon as no call is in flight, or `null`. */
  get destination(): Pick<Move, 'probe' | 'startedAt'> | null {
    const move = this.#move
    const isReady =
      move?.isConfirmed === true && move.probe.error === null && move.probe.status?.health === 'ready'
    return isReady ? move : null
  }

  recordCall({ type, priority, consistency }: Request, timeoutMs: number): void {
    this.#shortestTimeoutMs = Math.min(this.#shortestTimeoutMs, timeoutMs)
    // High priority does not count, because the renewals of leases use it, and no caller waits for them.
    if (type === 'command' && priority !== 'high') this.#score = Math.min(this.#score + 1, maxScore)
    else if (consistency === 'local') this.#score = Math.max(this.#score - 1, 0)
  }

  /** Starts a probe if the client should move. Called for each status of its member, so twice per second. */
  review({ leaderAddress, clients, clusterId }: MemberStatus, canMove: boolean): void {
    const { transport, clock, random } = this.#options
    const now = clock.now()
    // Two statuses arrive per second, so the score falls by 1 per second.
    this.#score = Math.max(this.#score - 0.5, 0)
    if (this.#move !== null && now >= this.#move.startedAt + moveTimeoutMs) this.#endMove()

    const isWriter = this.#score >= writerScore
    const homeIfIdle = this.#score === 0 ? this.#home : null
    const destination = isWriter ? leaderAddress : homeIfIdle
    if (typeof destination !== 'string' || !canMove || this.#move !== null) return
    // Each of the member's clients probes with a probability of `probesPerStatus / clients`.
    if (now < this.#pausedUntil || random() * clients > probesPerStatus) return

    const probe = new MemberConnection(transport, clock, destination)
    const move = { probe, isReturn: !isWriter, startedAt: now, isConfirmed: false }
    this.#move = move
    this.#pausedUntil = now + pauseMs
    // Once the probe has opened, its status shows whether the destination is suitable.
    const confirm = (): void => {
      const status = probe.status as MemberStatus
      const hasRoom = !isWriter || status.clients <= clients + maxExtraClients
      // A call to the destination will take about as long as the probe did. That must be at most half of the
      // shortest timeout, or the move could make calls time out.
      const isNear = 2 * (clock.now() - now) <= this.#shortestTimeoutMs
      this.#shortestTimeoutMs = Infinity
      move.isConfirmed = hasRoom && isNear && status.clusterId === clusterId
      this.#onConfirm()
    }
    probe.opened.promise.then(confirm, () => {})
  }

  /** Records that the client leaves the address `from`, and now uses the probe. */
  leave(from: string): void {
    const { isReturn } = this.#move as Move
    this.#home = isReturn ? null : (this.#home ?? from)
    this.#move = null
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
