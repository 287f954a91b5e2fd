/**
 * The operations on sessions (thesis §6.3) that a member performs for the clients of `connect`. These
 * operations are not part of the public API: applications retry with idempotency keys.
 */

import { assertInteger, assertKnownOptions, checkInteger } from '../../base/validate.ts'
import { randomId } from '../../common/time/clock.ts'
import type { CallOptions } from '../api/options.ts'
import type { RequestId, SessionId } from '../state/envelope.ts'
import { beginRequest } from './call-options.ts'
import type { StartedNode } from './start.ts'

export class Sessions {
  readonly #node: StartedNode

  constructor(node: StartedNode) {
    this.#node = node
  }

  /** Above 10,000 sessions, opening a session evicts the least recently used session. */
  async open(options: CallOptions = {}): Promise<SessionId> {
    const context = this.#begin(options)
    const nonce = randomId(this.#node.config.random)
    const { result } = await this.#node.proposals.propose({ type: 'openSession', nonce }, context)
    return result as SessionId
  }

  /** Discards the cached results of a session. */
  async close(session: SessionId, options: CallOptions = {}): Promise<void> {
    checkInteger('session', session, 1)
    const context = this.#begin(options)
    await this.#node.proposals.propose({ type: 'closeSession', session }, context)
  }

  /**
   * These operations must not wait behind the queue. Every command of a client waits for the session to open,
   * even a command with high priority, and `client.close` waits for the session to close.
   */
  #begin(options: CallOptions) {
    return { ...beginRequest(this.#node, options), isHighPriority: true } as const
  }
}

/** A request id comes from a client, which the member does not trust. */
export function checkRequestId(requestId: RequestId): RequestId {
  assertKnownOptions('requestId', requestId, ['session', 'sequence', 'acknowledged'])
  assertInteger('requestId.session', requestId.session, 1)
  assertInteger('requestId.acknowledged', requestId.acknowledged, 0)
  // An acknowledged request would never be applied.
  assertInteger('requestId.sequence', requestId.sequence, requestId.acknowledged + 1)
  return requestId
}
