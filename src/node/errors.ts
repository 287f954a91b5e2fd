/**
 * Errors of RaftNode. The error class shows whether a failed request may have taken effect: a refused request is
 * safe to retry, and a request with an unknown outcome is not.
 */

import { describeCause, isRaftError, RaftError } from '../core/errors.ts'
import type { Status } from '../core/status.ts'
import type { ConfState, LogIndex, NodeId } from '../core/types.ts'

/** The reason for a {@link RefusedError}. */
export type RefusalReason =
  /** No leader is known. An election may be in progress. */
  | 'no-leader'
  /** This node is not the leader and does not forward requests. */
  | 'not-leader'
  /** `maxPendingEntries` or `maxPendingBytes` is reached. */
  | 'overloaded'
  /** A leadership transfer is in progress. */
  | 'transferring'
  /** Leadership changed, and the request will never commit. */
  | 'leadership-lost'
  /** Another membership change is in progress. */
  | 'conf-change-in-progress'
  /** The configuration index differs from `expectedConfIndex`. */
  | 'membership-changed'
  /** A learner did not catch up in time. */
  | 'learner-behind'
  /** The change is not valid for the current configuration. */
  | 'invalid-conf-change'
  /** The new configuration would not have a quorum of recently active voters. */
  | 'quorum-at-risk'
  /** The target of a leadership transfer cannot become leader. */
  | 'invalid-transferee'
  /** The request timed out before submission. */
  | 'timeout'
  /** The signal was aborted before submission. */
  | 'aborted'
  /** The node is stopping or has stopped. */
  | 'stopped'
  /** The node has been removed from the cluster. */
  | 'removed'

const fixes: Readonly<Partial<Record<RefusalReason, string>>> = {
  'no-leader': 'Check that a quorum of voters is running, then retry',
  'not-leader': 'Send the request to the leader, or enable `forward`',
  'membership-changed': 'Check status().confState',
  'invalid-conf-change': 'Check status().confState',
  'quorum-at-risk': 'Restore the unreachable voters first',
  'invalid-transferee': 'Choose an active voter',
  overloaded: 'Retry after pending proposals have completed',
  stopped: 'Send the request to another node',
  removed: 'Stop this node, and send the request to a member',
}

/** Refusals caused by a change of leadership. A later attempt, possibly on another node, can succeed. */
const retryableReasons: ReadonlySet<RefusalReason> = new Set([
  'no-leader',
  'not-leader',
  'leadership-lost',
  'transferring',
  'stopped',
])

/** Returns whether the node should repeat a request that a leader refused for this reason. */
export function isRetryable({ reason }: { readonly reason: RefusalReason }): boolean {
  return retryableReasons.has(reason)
}

/** Returns the message of an error without its advice, for use in another message. */
export function withoutFix(error: unknown): string {
  return isRaftError(error) ? error.message.slice(0, -`. ${error.fix}`.length) : describeCause(error)
}

/** The request had no effect and is safe to retry (`ERR_REFUSED`). */
export class RefusedError extends RaftError {
  static override readonly name = 'RefusedError'
  readonly reason: RefusalReason
  /** The leader known to the node that refused the request, or `null`. */
  readonly leader: NodeId | null
  /** The request was not applied and never will be. */
  readonly applied = 'no'

  constructor(reason: RefusalReason, what: string, leader: NodeId | null = null, cause?: unknown) {
    super('ERR_REFUSED', what, fixes[reason] ?? 'The request is safe to retry', reason, cause)
    this.reason = reason
    this.leader = leader
  }
}

/**
 * The request was submitted, but no result arrived (`ERR_OUTCOME_UNKNOWN`). It may have been applied or may be applied
 * later. A retry can apply a command twice unless the command has a {@link RequestId}.
 */
export class OutcomeUnknownError extends RaftError {
  static override readonly name = 'OutcomeUnknownError'
  /** The request may or may not be applied. */
  readonly applied = 'unknown'
  /** `'session-expired'` if the session is closed or has discarded the result. Retrying will not help. */
  readonly reason: 'session-expired' | null

  constructor(what: string, cause?: unknown, reason: 'session-expired' | null = null) {
    super(
      'ERR_OUTCOME_UNKNOWN',
      what,
      reason === null
        ? 'The request may still take effect; retry it only if it is idempotent or has a `requestId`'
        : 'The command may have been applied; retrying will not help',
      undefined,
      cause,
    )
    this.reason = reason
  }
}

/** The command was applied, but the result codec cannot encode or decode its result (`ERR_RESULT_CODEC`). */
export class ResultCodecError extends RaftError {
  static override readonly name = 'ResultCodecError'
  /** The command was applied. */
  readonly applied = 'yes'

  constructor(problem: string) {
    super(
      'ERR_RESULT_CODEC',
      `The command was applied, but its result cannot be serialized: ${problem}`,
      'Do not retry; change the result or `codecs.result`',
    )
  }
}

/**
 * A membership change stopped after some of its steps (`ERR_CHANGE_INCOMPLETE`). The completed steps remain in effect.
 * Repeat the change to resume it.
 */
export class IncompleteChangeError extends RaftError {
  static override readonly name = 'IncompleteChangeError'
  /** The reason that the next step was refused. */
  readonly reason: RefusalReason
  /** The configuration after the completed steps. */
  readonly confState: ConfState
  /** The index of `confState`, for use as `expectedConfIndex`. */
  readonly confIndex: LogIndex
  /** Some of the steps were applied. */
  readonly applied = 'partly'

  constructor(
    reason: RefusalReason,
    what: string,
    { confState, confIndex }: Pick<Status, 'confState' | 'confIndex'>,
    cause?: unknown,
  ) {
    super('ERR_CHANGE_INCOMPLETE', what, 'Repeat the change to resume it', confState, cause)
    this.reason = reason
    this.confState = confState
    this.confIndex = confIndex
  }
}

/** The node has stopped, but `stop()` timed out waiting for a storage write (`ERR_SHUTDOWN_TIMEOUT`). */
export class ShutdownTimeoutError extends RaftError {
  static override readonly name = 'ShutdownTimeoutError'

  constructor(id: NodeId, waited: number) {
    super(
      'ERR_SHUTDOWN_TIMEOUT',
      `Node ${id} has stopped, but a storage write is still in flight after ${waited} ms`,
      'Exit the process before reopening its storage',
      waited,
    )
  }
}

/**
 * Fatal: the storage is empty, but a peer knows this node as an existing member (`ERR_LOG_LOST`). A node that has lost
 * its vote and its acknowledged entries cannot safely rejoin under the same id (thesis §3.8).
 */
export class WipedNodeError extends RaftError {
  static override readonly name = 'WipedNodeError'

  constructor(id: NodeId, peer: NodeId) {
    super(
      'ERR_LOG_LOST',
      `The storage of node ${id} is empty, but node ${peer} knows it as an existing member`,
      'Start it on its old storage, or remove it and add it under a new id',
      id,
    )
  }
}

/**
 * The state machine threw (`ERR_STATE_MACHINE`). After a failure in `apply` or `restore` the node stops, so that replicas
 * cannot diverge. A failed `snapshot` is retried.
 */
export class StateMachineError extends RaftError {
  static override readonly name = 'StateMachineError'

  constructor(call: string, cause: unknown) {
    super(
      'ERR_STATE_MACHINE',
      `The state machine threw in ${call}: ${describeCause(cause)}`,
      'Fix the state machine and restart the node',
      undefined,
      cause,
    )
  }
}
