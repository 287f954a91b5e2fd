/**
 * The contract of a state machine whose commands only the leader runs. The log stores the effect of each
 * command, so a replica never runs the application's code again
 * (ADR 0023).
 *
 * A replica applies an effect only if it follows the last applied one, and if its context is that of its
 * place in the log. Without that check, a withdrawal could spend a deposit that was skipped. With it, a
 * violation of rules 1 to 6 below costs progress but no data. The check does not cover the other rules.
 *
 * 1. A draft starts only once the leader has applied every change in its log, and it ends with the term.
 *    Otherwise a new leader overwrites a debit that it has yet to apply.
 * 2. Commands and timers read the draft. Otherwise two withdrawals in flight both see the full balance.
 * 3. A draft ends at a refused append, at the activation of a version, and at a skipped effect. Otherwise the
 *    next effect builds on one that is never applied.
 * 4. A proposer keeps the command, and never an effect. Otherwise a deposed leader forwards an effect that
 *    overwrites newer rows.
 * 5. A command that appears to be a retry is appended without being evaluated. Otherwise the draft has a
 *    deposit twice.
 * 6. The leader predicts the revision, and appends with the time that the command saw. Otherwise a fencing
 *    token differs from its revision.
 * 7. The draft changes only by the function with which replicas apply an effect. Otherwise the debit of a
 *    command that threw stays in the draft.
 * 8. Rejections go through the log and the check. Queries see only applied state. Otherwise a caller is
 *    rejected because of a debit that never commits.
 * 9. A batch is refused only if none of it was appended, and only its own term accepts it. Otherwise the
 *    proposer submits an appended command again.
 * 10. The leader's response says how many commands each entry has. Otherwise, after a snapshot, the proposer
 *     misses an applied command and repeats it.
 * 11. The leader looks for retries without changing the sessions or the keys. Otherwise the leader alone
 *     evicts one, and diverges.
 * 12. A key stores the checksum of the command, and never a stale outcome. Otherwise a retry fails with
 *     `idempotency-key-reused`, or stays stale.
 * 13. Each snapshot has the id of the last applied effect. Otherwise a restored follower skips an effect that
 *     the others apply.
 *
 * Not every failure is stored:
 *
 * - A command that the leader lacks, whose schema fails, whose machine is migrating or that exceeds the quota
 *   or the time limit is refused in the response, and not in the log. An idempotency key would keep a logged
 *   rejection after its cause has passed. A slow command may also have cost the leader its term.
 * - An unexpected exception goes through the log like a rejection, but neither a key nor a session stores it.
 *   After an attempt that is in doubt, the caller gets an unknown outcome. A stored failure would outlive the
 *   fix of the bug. Since it is not stored, it does not prevent another attempt from being applied.
 */

import type { Clock } from '../../common/clock.ts'
import type { Encoded } from '../../common/encoded.ts'
import type { ApplyContext } from '../../common/state-machine.ts'
import type { VersionRange } from '../../common/version-range.ts'
import type { Term } from '../../core/types.ts'

/**
 * The result of a command, or the reason, message and details of its rejection, in the encoding of the
 * default codec. Only the proposer decodes it, so a value that cannot be decoded fails one call instead of
 * stopping every replica.
 */
export type ResultText = Encoded | readonly [rejection: string]

export interface EffectResult {
  readonly text: ResultText
  /** The version of the data on which the command has succeeded, or 1 if the command has not succeeded. */
  readonly version: number
}

export interface Effects {
  readonly upgrade: Upgrade
  /**
   * Returns a draft, which starts as a copy of the applied state. The draft is used only as long as every
   * effect that is applied has come from that draft.
   */
  draft(limits: EvaluationLimits): Draft
  /**
   * Applies an effect, and returns the result of its command.
   * @throws HandlerError if the command has failed, or RefusedError if its condition did not hold
   */
  apply(effect: Uint8Array, context: ApplyContext): EffectResult | Promise<EffectResult>
  /** Returns the sum of the limits of the machines' histories. */
  maxHistoryBytes(): number
}

/**
 * With effects, migrations run after their version has been activated. The activation can be rolled back
 * until a migration has completed.
 */
export interface Upgrade {
  /**
   * The earliest release that may start: the first version of the cluster, or the version of the latest
   * completed migration.
   */
  readonly requiredVersion: number
  /** Raises `requiredVersion`, unless it is higher already. */
  require(version: number): void
  /**
   * Returns the version in effect. If a migration is pending and the members have not confirmed its version
   * in `term`, returns the version before that migration.
   */
  confirmedVersion(term: Term): number
  /**
   * Records the required version of the cluster in which the member is starting.
   * @throws VersionError if the release lacks a migration for a version between `clusterVersion` and the
   * version of the release
   */
  start(clusterVersion: number): void
}

/**
 * The leader's applied state, together with the effects that the leader has yet to apply. Queries never see
 * the draft.
 */
export interface Draft {
  /**
   * Runs a command, applies its effect to the draft, and returns the effect. After an exception, the draft is
   * unchanged.
   * @throws RefusedError if this leader cannot run the command now
   * @throws HandlerError if the command has exceeded `maxCommandMs`, or its schema has thrown
   * @throws UsageError with `issues`, if a schema rejects an argument
   */
  evaluate(command: unknown, context: ApplyContext, caller?: VersionRange, condition?: string): Uint8Array
}

export interface EvaluationLimits {
  readonly clock: Clock
  readonly maxEffectBytes: number
  readonly maxDataBytes: number
  readonly maxCommandMs: number
}

/**
 * Identifies an effect. A process never repeats a counter, and no two processes lead the same term (§5.2).
 */
export type EffectId = readonly [term: Term, counter: number]

/** The head before the first effect. */
export const noEffect: EffectId = [0, 0]

/** Describes the state and the context from which a leader has computed an effect. */
export interface Evaluation {
  /** The id of the effect is the term of the context and this counter. */
  readonly counter: number
  /** The id of the previous effect in the draft. */
  readonly base: EffectId
  readonly context: ApplyContext
  /**
   * The CRC-32 of the command, which an idempotency key stores. The effect of a retry may have other bytes.
   */
  readonly checksum: number
}

/**
 * Returns whether an effect was computed for its place in the log. If the effect follows the last applied
 * effect, then by induction its command has seen the applied state. Otherwise the effect is stale.
 *
 * A correct leader can append a stale effect. Suppose that the leader evaluates a deposit in a client
 * session, and then a withdrawal that spends the deposit. An entry in flight evicts the session, so every
 * replica skips the deposit. Without this check, the replicas would still apply the withdrawal.
 */
export function isCurrent({ base, context }: Evaluation, head: EffectId, actual: ApplyContext): boolean {
  const followsHead = base[0] === head[0] && base[1] === head[1]
  const hasContext =
    context.revision === actual.revision &&
    context.term === actual.term &&
    context.timestamp === actual.timestamp &&
    context.elapsed === actual.elapsed &&
    context.version === actual.version
  return followsHead && hasContext
}
