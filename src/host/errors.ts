import { RaftError } from '../core/errors.ts'

/** A request about a group or a host was refused, and had no effect (`ERR_GROUP`). */
export class GroupError extends RaftError {
  static override readonly name = 'GroupError'
  /**
   * - `exists`: a group has this name already.
   * - `deleted`: the group was deleted.
   * - `unknown`: no group has had this name.
   * - `not-hosted`: the host has no replica of the group. {@link GroupError.hosts} lists those that do.
   * - `stopped`: this host's replica was stopped or has failed. The failure is the `cause`.
   * - `no-state-machine`: the `stateMachine` function returned `undefined` or threw. The replica's data is kept. Thrown by
   *   `startGroup`, and the `cause` of `stopped` otherwise.
   * - `unknown-host`: a host is not a member of the cluster, or has not finished joining it.
   * - `moving`: the host is still removing an earlier replica of the group.
   * - `move-failed`: a new replica has failed or made no progress, or its host is dead or leaving, so the move was undone. The message gives the cause.
   * - `already-hosted`: the destination of a move has a replica of the group.
   * - `no-quorum`: `leave` cannot move a replica, because its group has no quorum.
   * - `no-spare-host`: `leave` cannot move a replica, because its group needs it and no other host can take it.
   */
  readonly reason:
    | 'exists'
    | 'deleted'
    | 'unknown'
    | 'not-hosted'
    | 'stopped'
    | 'no-state-machine'
    | 'unknown-host'
    | 'moving'
    | 'move-failed'
    | 'already-hosted'
    | 'no-quorum'
    | 'no-spare-host'
  /** For `not-hosted` and `stopped`, the other hosts that have a replica of the group. Otherwise empty. */
  readonly hosts: readonly string[]
  /** The request was not applied and never will be. */
  readonly applied = 'no'

  constructor(
    reason: GroupError['reason'],
    problem: string,
    fix: string,
    details: { readonly hosts?: readonly string[]; readonly cause?: unknown } = {},
  ) {
    super('ERR_GROUP', problem, fix, reason, details.cause)
    this.reason = reason
    this.hosts = details.hosts ?? []
  }
}
