/** Limits how often a leader announces a commit index without waiting for its timer. */

import type { Clock } from '../../common/clock.ts'

/** The number of immediate announcements after a pause, like Linux's quick acknowledgments in TCP. */
const maxCredits = 16

/**
 * An announcement costs a message to each follower and a response, which is wasted if entries follow within a
 * tick and carry the commit index themselves. A steady stream of entries therefore uses up the credits, even
 * if a leader is idle for a moment between them. A pause restores the credits. Such a pause also occurs when
 * clients take turns, for example at a lock, and the next client is waiting for the announcement.
 */
export class AnnouncementLimit {
  readonly #clock: Clock
  readonly #pauseMs: number
  #credits = maxCredits
  #committedAt = -Infinity

  constructor(clock: Clock, tickMs: number) {
    this.#clock = clock
    this.#pauseMs = tickMs / 2
  }

  get hasCredit(): boolean {
    return this.#credits > 0
  }

  spend(): void {
    this.#credits--
  }

  /** Records that the leader has committed entries. */
  recordCommit(): void {
    const now = this.#clock.now()
    if (now - this.#committedAt >= this.#pauseMs) this.#credits = maxCredits
    this.#committedAt = now
  }
}
