/**
 * What can go wrong with a request to a running node. What matters to whoever asked is whether it may have happened all the same:
 * a refusal may be repeated without a thought, an unknown outcome may not.
 */

import { describeCause, RaftError } from '../core/errors.ts'
import type { Status } from '../core/status.ts'
import type { ConfState, LogIndex, NodeId } from '../core/types.ts'

/** Why a request was refused. */
export type RefusalReason =
  /** No leader is known; perhaps one is being elected. */
  | 'no-leader'
  /** This node does not lead and does not forward. */
  | 'not-leader'
  /** Too much is waiting already. */
  | 'overloaded'
  /** Leadership is being handed over. */
  | 'transferring'
  /** Leadership changed before the request got into a log that lasts. */
  | 'leadership-lost'
  /** Another change of the membership is not finished. */
  | 'conf-change-in-progress'
  /** The membership is not the one that the change was meant for. */
  | 'membership-changed'
  /** A learner did not catch up in time. */
  | 'learner-behind'
  /** The change is not possible from the present membership. */
  | 'invalid-conf-change'
  /** Too few voters of the membership to come have been heard from lately: it could decide nothing. */
  | 'quorum-at-risk'
  /** The node to hand leadership to is no voter, or leads already. */
  | 'invalid-transferee'
  /** The time for it is over, or its signal was aborted, before it was handed over. */
  | 'given-up'
  /** The node is stopping or has stopped. */
  | 'stopped'

/** What helps beside patience. */
const fixes: Readonly<Partial<Record<RefusalReason, string>>> = {
  'no-leader': 'Try again later; a majority has to be up',
  'not-leader': 'Ask the leader, or switch `forward` on',
  'membership-changed': 'Look at status().confState',
  'invalid-conf-change': 'Look at status().confState',
  'quorum-at-risk': 'Bring the missing voters back first',
  'invalid-transferee': 'Choose another voter',
  'given-up': 'Try again, with a longer `timeoutMs`',
  stopped: 'Ask another node',
}

/** What an error says, to be a part of what another one says. */
export function withoutFix({ message, fix }: RaftError): string {
  return message.slice(0, -`. ${fix}`.length)
}

/** A request that has done nothing and will do nothing: it may be repeated (`ERR_REFUSED`). */
export class RefusedError extends RaftError {
  static override readonly name = 'RefusedError'
  readonly reason: RefusalReason
  /** Who leads, as far as the node that refused knows; `null` if it does not. */
  readonly leader: NodeId | null
  /** Nothing has happened. */
  readonly applied = 'no'

  constructor(reason: RefusalReason, what: string, leader: NodeId | null = null, cause?: unknown) {
    super('ERR_REFUSED', what, fixes[reason] ?? 'Try again later', reason, cause)
    this.reason = reason
    this.leader = leader
  }
}

/**
 * A request that may have happened, may happen yet, or may never (`ERR_OUTCOME_UNKNOWN`): it was handed over, and no answer came. To
 * repeat it may do it twice, unless it is a command of a session.
 */
export class OutcomeUnknownError extends RaftError {
  static override readonly name = 'OutcomeUnknownError'
  /** Nobody knows. */
  readonly applied = 'unknown'
  /** `session-expired` if to repeat it is of no use: its session is not open, or has that answer already. */
  readonly reason: 'session-expired' | null

  constructor(what: string, cause?: unknown, reason: 'session-expired' | null = null) {
    super(
      'ERR_OUTCOME_UNKNOWN',
      what,
      'Find out by a read; repeat only commands of a session',
      undefined,
      cause,
    )
    this.reason = reason
  }
}

/**
 * A change of the membership that takes several steps has stopped after some of them (`ERR_CHANGE_INCOMPLETE`). They stay: ask for the
 * same change again, and it goes on from there.
 */
export class IncompleteChangeError extends RaftError {
  static override readonly name = 'IncompleteChangeError'
  /** Why the next step was not taken. */
  readonly reason: RefusalReason
  /** The membership that it has come to. */
  readonly confState: ConfState
  /** The index of that membership, for `expectedConfIndex` of the next change. */
  readonly confIndex: LogIndex
  /** Some of it. */
  readonly applied = 'partly'

  constructor(
    reason: RefusalReason,
    what: string,
    { confState, confIndex }: Pick<Status, 'confState' | 'confIndex'>,
    cause?: unknown,
  ) {
    super('ERR_CHANGE_INCOMPLETE', what, 'Ask for the same change again', confState, cause)
    this.reason = reason
    this.confState = confState
    this.confIndex = confIndex
  }
}

/** The node has stopped, and a write that it had begun is not done (`ERR_WRITE_UNFINISHED`): the disk does not answer. */
export class ShutdownTimeoutError extends RaftError {
  static override readonly name = 'ShutdownTimeoutError'

  constructor(id: NodeId, waited: number) {
    super(
      'ERR_WRITE_UNFINISHED',
      `Node ${id} has stopped, and a write is not finished after ${waited} ms`,
      'End the process before its storage is opened again',
      waited,
    )
  }
}

/**
 * Fatal: this node's storage is empty, and the others know that it has taken part (`ERR_LOG_LOST`). It has forgotten how it voted and
 * what it acknowledged: whatever it did from now on could cost what the others rely on.
 */
export class WipedNodeError extends RaftError {
  static override readonly name = 'WipedNodeError'

  constructor(id: NodeId, witness: NodeId) {
    super(
      'ERR_LOG_LOST',
      `The storage of node ${id} is empty, but node ${witness} has heard from it`,
      'Start it on its old storage, or add it under a new id',
      id,
    )
  }
}

/** Fatal: the state machine threw (`ERR_STATE_MACHINE`). The node has stopped before that could become state. */
export class StateMachineError extends RaftError {
  static override readonly name = 'StateMachineError'

  constructor(call: string, cause: unknown) {
    super(
      'ERR_STATE_MACHINE',
      `The state machine threw in ${call}: ${describeCause(cause)}`,
      'It must take every command',
      undefined,
      cause,
    )
  }
}
