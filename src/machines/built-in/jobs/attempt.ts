/**
 * Runs one attempt: a call of a job's function for a **slot**, which is a time at which the job is due. The
 * cluster grants the attempt to one process, under a lease that runner.ts renews. A `failed` attempt is
 * repeated after a delay, and an `interrupted` one at once.
 *
 * The first event that has an outcome decides. Each event aborts the function's signal.
 *
 * ```text
 * Event                               Outcome                                 `Attempt.run` resolves
 * ----------------------------------  --------------------------------------  -------------------------
 * The function returns                completed                               at once
 * It throws, or may have given up     failed; interrupted if the lease ended  at once
 * `timeoutMs` passes                  failed                                  after at most `graceMs`
 * A graceful stop can wait no longer  interrupted                             when the function settles
 * The node stops                      interrupted                             at once
 * The lease ends                      none yet: a later success still completes the slot
 * ```
 *
 * A function **may have given up** if it has read the property `signal`, and returns after the abort.
 *
 * Two signals are inputs: `leaseEnded`, and the `stopDeadline` of a graceful stop. Two belong to the attempt:
 * `#runController` has the function's signal, and `#finished` ends the waits in `run`.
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

interface AttemptOptions {
  readonly name: string
  readonly grant: Grant
  readonly run: (run: JobRun) => unknown
  readonly timeoutMs: number
  /**
   * The time for which a run that has timed out keeps its lease, so that the next attempt does not overlap
   * with that run.
   */
  readonly graceMs: number
  /** Aborted when the lease ends. */
  readonly leaseEnded: AbortSignal
}

/** The arguments of the command `finish`. */
export interface AttemptResult {
  readonly outcome: Outcome
  readonly error: string
}

export class Attempt {
  readonly #context: ClientContext
  readonly #options: AttemptOptions
  readonly #runController = new AbortController()
  /** Aborted when there is nothing left to wait for: the function has settled, or the node has stopped. */
  readonly #finished = new AbortController()
  #result: AttemptResult | 'undecided' = 'undecided'
  /**
   * Whether `leaseEnded` has fired. The flag stays false if the lease expires while the function blocks the
   * process, until a timer runs or the signal is read.
   */
  #hasNoticedLoss = false

  constructor(context: ClientContext, options: AttemptOptions) {
    this.#context = context
    this.#options = options
  }

  /**
   * Resolves once the function has settled, `timeoutMs` and `graceMs` have passed, or the node has stopped.
   * @param stopDeadline - aborted when a graceful stop can wait no longer
   */
  async run(stopDeadline: AbortSignal): Promise<AttemptResult> {
    const { clock } = this.#context
    const { timeoutMs, graceMs } = this.#options
    const subscriptions = [this.#abortAtLossOfLease(), this.#interruptAtStop(stopDeadline)]

    // The timeout starts before the call, so that it includes the function's synchronous part.
    const finishedOrTimedOut = sleep(clock, timeoutMs, this.#finished.signal)
    void this.#callFunction()
    await finishedOrTimedOut
    if (this.#result === 'undecided') {
      const problem = `The run has exceeded its \`timeoutMs\` of ${timeoutMs}`
      this.#fail('failed', new DOMException(problem, 'TimeoutError'))
      await sleep(clock, graceMs, this.#finished.signal)
    }

    for (const unsubscribe of subscriptions) unsubscribe()
    this.#runController.abort()
    return this.#result as AttemptResult
  }

  /** Aborts the function's signal when the lease ends. Returns a function that removes the listener. */
  #abortAtLossOfLease(): () => void {
    const { name, leaseEnded } = this.#options
    const onLeaseEnded = (): void => {
      this.#hasNoticedLoss = true
      if (this.#result === 'undecided')
        this.#warn(`the job ${name} has lost its lease, so another attempt may start`)
      this.#runController.abort(leaseEnded.reason)
    }
    leaseEnded.addEventListener('abort', onLeaseEnded)
    // No timer can end the lease while the function blocks the process. Reading `aborted` or `reason` of the
    // function's signal therefore checks the lease first, which calls `onLeaseEnded` if it has expired.
    checkOnRead(this.#runController.signal, () => this.#noticeLoss())
    return () => leaseEnded.removeEventListener('abort', onLeaseEnded)
  }

  /** Interrupts the attempt when a stop can wait no longer. Returns a function that removes the listener. */
  #interruptAtStop(stopDeadline: AbortSignal): () => void {
    const interrupt = (): void =>
      this.#fail('interrupted', new RefusedError('stopped', 'The node stopped before the run had finished'))
    stopDeadline.addEventListener('abort', interrupt)
    return this.#context.onStop(() => {
      interrupt()
      this.#finished.abort()
    })
  }

  async #callFunction(): Promise<void> {
    const { run, grant } = this.#options
    try {
      // `runCallback` throws if the function has taken its signal, and the loss of the lease was noticed
      // before the function returned. It asks `#hasNoticedLoss`, because reading `aborted` could notice the
      // loss only now, and a function that never saw the abort has not given up.
      checkJobResult(await runCallback(run, grant, this.#runController.signal, () => this.#hasNoticedLoss))
      // If the lease has expired unnoticed, this logs the warning, which does not change the outcome.
      this.#noticeLoss()
      if (this.#result === 'undecided') this.#result = { outcome: 'completed', error: '' }
    } catch (error) {
      this.#fail(this.#noticeLoss() ? 'interrupted' : 'failed', error)
    }
    this.#finished.abort()
  }

  /**
   * Returns whether the lease has ended. Reading `aborted` compares the lease with the clock, and calls the
   * signal's listeners if the lease has expired unnoticed (`checkOnRead`).
   */
  #noticeLoss(): boolean {
    return this.#options.leaseEnded.aborted
  }

  #fail(outcome: 'failed' | 'interrupted', err: unknown): void {
    if (this.#result !== 'undecided') return
    const cause = describeCause(err)
    this.#result = { outcome, error: cause.slice(0, maxErrorLength) }
    this.#warn(`an attempt of the job ${this.#options.name} has failed: ${cause}`, { err })
    this.#runController.abort(err)
  }

  #warn(message: string, fields?: object): void {
    const { name, grant } = this.#options
    this.#context.log('warn', message, { job: name, slot: grant.slot, attempt: grant.attempt, ...fields })
  }
}
