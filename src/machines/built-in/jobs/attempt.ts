/**
 * Runs the application's function for an attempt that runner.ts has been granted, and determines the
 * outcome. The first event that has an outcome decides. Each event aborts the function's signal.
 *
 * ```text
 * Event                               Outcome                                 `runAttempt` resolves
 * ----------------------------------  --------------------------------------  -------------------------
 * The function returns                completed                               at once
 * It throws, or may have given up     failed; interrupted if the lease ended  at once
 * `timeoutMs` passes                  failed                                  after at most `graceMs`
 * A graceful stop can wait no longer  interrupted                             when the function settles
 * The node stops                      interrupted                             at once
 * The lease ends                      none, because a late success counts
 * ```
 *
 * A function **may have given up** if it has taken its signal, and returns after the abort.
 */

import { describeCause } from '../../../base/errors.ts'
import { RefusedError } from '../../../common/api/errors.ts'
import { sleep } from '../../../common/time/async.ts'
import type { ClientContext } from '../../api/client.ts'
import type { Fence } from '../../api/fence.ts'
import { checkJobResult, runCallback } from '../shared/callback.ts'
import { checkOnRead } from '../shared/renewal.ts'
import type { Grant } from './row.ts'
import { maxErrorLength, type Outcome } from './table.ts'

/** The argument of a job. Pass it as the `fence` of a command that must not outlast the attempt's lease. */
export interface JobRun extends Fence {
  /**
   * The scheduled time, or the time of `trigger`, in milliseconds since the epoch by the cluster's time. All
   * attempts at a slot have the same value, so use the value in an idempotency key, together with the name of
   * the job. Every attempt must then send the same arguments, because the cluster refuses a different command
   * with the same key.
   */
  readonly slot: number
  /** 1 for the first attempt at this slot, on any member. */
  readonly attempt: number
  /** A fencing token, which is higher for each later attempt and slot in the same cluster. */
  readonly token: number
  /**
   * Aborted after `timeoutMs`, when a stop can wait no longer, within a quarter of `ttlMs` after the job is
   * removed, and before the lease can expire, unless this process is paused. If a job has taken this signal
   * and returns after the abort, its attempt has failed.
   */
  readonly signal: AbortSignal
}

interface Attempt {
  readonly name: string
  readonly grant: Grant
  readonly run: (run: JobRun) => unknown
  readonly timeoutMs: number
  /**
   * The time for which a run that has timed out keeps its lease, so that the next attempt does not overlap
   * with that run.
   */
  readonly graceMs: number
}

/** The arguments of the command `finish`. */
export interface AttemptResult {
  readonly outcome: Outcome
  readonly error: string
}

/**
 * Resolves once the function has settled, `timeoutMs` and `graceMs` have passed, or the node has stopped.
 * @param leaseEnded - the signal of the attempt's `Renewal`
 * @param stopDeadline - aborted when a graceful stop can wait no longer
 */
export async function runAttempt(
  context: ClientContext,
  { name, grant, run, timeoutMs, graceMs }: Attempt,
  leaseEnded: AbortSignal,
  stopDeadline: AbortSignal,
): Promise<AttemptResult> {
  const fields = { job: name, slot: grant.slot, attempt: grant.attempt }
  /** Its signal is the one that the function receives. */
  const runController = new AbortController()
  /** Aborted when there is nothing left to wait for: the function has settled, or the node has stopped. */
  const finished = new AbortController()
  /** Is set once, by the first of the events in the table above that has an outcome. */
  let result: AttemptResult | undefined

  const fail = (outcome: 'failed' | 'interrupted', err: unknown): void => {
    if (result !== undefined) return
    const cause = describeCause(err)
    result = { outcome, error: cause.slice(0, maxErrorLength) }
    context.log('warn', `an attempt of the job ${name} has failed: ${cause}`, { ...fields, err })
    runController.abort(err)
  }

  // While the function blocks the process, the lease can expire without anyone noticing. `checkLease`
  // compares the lease with the clock, and returns whether it has ended. An expiry that it discovers calls
  // `onLeaseEnded`.
  const checkLease = (): boolean => leaseEnded.aborted
  let hasNoticedLoss = false
  const onLeaseEnded = (): void => {
    hasNoticedLoss = true
    if (result === undefined)
      context.log('warn', `the job ${name} has lost its lease, so another attempt may start`, fields)
    runController.abort(leaseEnded.reason)
  }
  leaseEnded.addEventListener('abort', onLeaseEnded)
  checkOnRead(runController.signal, checkLease)

  const interrupt = (): void =>
    fail('interrupted', new RefusedError('stopped', 'The node stopped before the run had finished'))
  stopDeadline.addEventListener('abort', interrupt)
  const unsubscribe = context.onStop(() => {
    interrupt()
    finished.abort()
  })

  const callFunction = async (): Promise<void> => {
    try {
      // The function cannot have given up because of a loss that nobody has noticed.
      checkJobResult(await runCallback(run, grant, runController.signal, () => hasNoticedLoss))
      // An unnoticed loss is still logged.
      checkLease()
      result ??= { outcome: 'completed', error: '' }
    } catch (error) {
      fail(checkLease() ? 'interrupted' : 'failed', error)
    }
    finished.abort()
  }

  // The timeout starts before the call, so that it includes the function's synchronous part.
  const finishedOrTimedOut = sleep(context.clock, timeoutMs, finished.signal)
  void callFunction()
  await finishedOrTimedOut
  if (result === undefined) {
    fail('failed', new DOMException(`The run has exceeded its \`timeoutMs\` of ${timeoutMs}`, 'TimeoutError'))
    await sleep(context.clock, graceMs, finished.signal)
  }

  unsubscribe()
  leaseEnded.removeEventListener('abort', onLeaseEnded)
  runController.abort()
  return result as AttemptResult
}
