/**
 * Gives each command of `calls.ts` a sequence number in a session, by which the cluster recognizes a retry
 * (thesis §6.3). The first command opens the session. A session that has expired or been idle is replaced.
 */

import type { CallOptions } from '../cluster/api/options.ts'
import { RefusedError } from '../common/api/errors.ts'
import type { Clock } from '../common/time/clock.ts'
import type { Request } from './protocol.ts'

interface Session {
  readonly id: number
  /** The sequence numbers of the commands that may still be sent or retried, in ascending order. */
  readonly pending: Set<number>
  nextSequence: number
  /**
   * When the session was opened, or its latest successful command was sent. A refused command does not keep
   * the session open.
   */
  usedAt: number
}

/** A command's session and sequence number, which every attempt of the command uses. */
export interface Place {
  readonly session: Session
  readonly sequence: number
  readonly sentAt: number
}

interface Caller {
  call(request: Request, argument: unknown, options: CallOptions): Promise<unknown>
}

/** The cluster closes idle sessions. A command in a closed session would fail with an unknown outcome. */
const maxSessionIdleMs = 60_000

export class Sessions {
  readonly #clock: Clock
  readonly #caller: Caller
  readonly #onOpeningEnded: (refusal: RefusedError | null) => void
  #current: Session | 'opening' | null = null

  /** @param onOpeningEnded - is called when `admit` may succeed again, with the cluster's refusal if any */
  constructor(clock: Clock, caller: Caller, onOpeningEnded: (refusal: RefusedError | null) => void) {
    this.#clock = clock
    this.#caller = caller
    this.#onOpeningEnded = onOpeningEnded
  }

  /**
   * Gives a command the next sequence number. Returns `null` if the command must wait, either for a new
   * session, which this method starts to open, or for earlier commands.
   * @param window - how far the sequence number may be ahead of `acknowledgedIn(session)`. Beyond that, the
   * cluster could discard a result that a retry needs
   */
  admit(window: number): Place | null {
    const session = this.#current
    if (session === 'opening') return null
    if (session === null || this.#clock.now() - session.usedAt >= maxSessionIdleMs) {
      this.#current = 'opening'
      // Deferred, because the caller is iterating over a queue, which the calls of `#replace` would change.
      void Promise.resolve().then(() => this.#replace(session))
      return null
    }
    if (session.nextSequence - acknowledgedIn(session) > window) return null
    session.pending.add(session.nextSequence)
    return { session, sequence: session.nextSequence++, sentAt: this.#clock.now() }
  }

  /** Records that the command will not be sent with this sequence number again. */
  release({ session, sequence }: Place): void {
    session.pending.delete(sequence)
  }

  /** An applied command keeps its session open. */
  succeeded({ session, sentAt }: Place): void {
    session.usedAt = Math.max(session.usedAt, sentAt)
  }

  /** Makes the next command open a new session, unless the expired session has already been replaced. */
  expired({ session }: Place): void {
    if (session === this.#current) this.#current = null
  }

  async close(): Promise<void> {
    const session = this.#current
    this.#current = null
    if (session !== null && session !== 'opening')
      await this.#caller.call({ type: 'closeSession' }, session.id, {})
  }

  async #replace(old: Session | null): Promise<void> {
    // A session with pending commands stays open for their retries, until the cluster evicts it.
    if (old?.pending.size === 0) this.#caller.call({ type: 'closeSession' }, old.id, {}).catch(() => {})
    let refusal: RefusedError | null = null
    try {
      const id = (await this.#caller.call({ type: 'openSession' }, null, { timeoutMs: Infinity })) as number
      this.#current = { id, pending: new Set(), nextSequence: 1, usedAt: this.#clock.now() }
    } catch (error) {
      this.#current = null
      if (error instanceof RefusedError) refusal = error
    }
    this.#onOpeningEnded(refusal)
  }
}

export function requestIdOf({ session, sequence }: Place): Request['requestId'] {
  return { session: session.id, sequence, acknowledged: acknowledgedIn(session) }
}

/** Returns the sequence number up to which no command will be retried, so no result is needed any more. */
function acknowledgedIn({ pending, nextSequence }: Session): number {
  const [oldest = nextSequence] = pending
  return oldest - 1
}
