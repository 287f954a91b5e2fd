/**
 * Decides which of this node's commands are refused for lack of time or memory. A command is checked three
 * times, and each check returns `null` to let the command pass:
 *
 * 1. When it arrives, `rejectIfOverloaded` checks whether it can complete in time, and whether memory is
 *    already known to be exhausted.
 * 2. Once it is encoded, `reserveMemory` checks whether it fits in `maxPendingBytes`.
 * 3. When it leaves the queue, `checkSubmission` checks the time again.
 *
 * The first two checks refuse a call, for which they return a promise that rejects after a short delay
 * (`delayed-rejections.ts`). The third refuses a proposal, which has its own promise, and returns the error.
 *
 * `load-shedder.ts` estimates the time, from the progress that `proposals.ts` reports. A proposal waits in a
 * lane of the queue (`proposal-queue.ts`). Once submitted to the leader, it occupies the window until it is
 * applied (`proposal-window.ts`). Its work is its size, in units of one small command.
 */

import { invariant } from '../../base/errors.ts'
import { overloadedError, RefusedError } from '../../common/api/errors.ts'
import {
  type Cancellation,
  refusalError,
  type RequestContext,
  type Waiter,
} from '../../common/time/waiters.ts'
import type { HealthCheck } from '../peers/health/health-check.ts'
import type { Config } from '../runtime/config.ts'
import type { Tasks } from '../runtime/tasks.ts'
import { DelayedRejections } from './delayed-rejections.ts'
import { LoadShedder } from './load-shedder.ts'
import type { Lane, ProposalQueue, Queued } from './proposal-queue.ts'
import type { Amount, ProposalWindow } from './proposal-window.ts'

export type AdmissionOptions = Config<'clock' | 'tickMs' | 'timeoutMs' | 'maxPendingBytes' | 'limits'>

export interface AdmissionParts {
  readonly tasks: Tasks
  readonly health: Pick<HealthCheck, 'recordOverload'>
}

interface Parts extends AdmissionParts {
  readonly window: Pick<ProposalWindow, 'work' | 'unappliedWork'>
  readonly queue: Pick<ProposalQueue<Queued>, 'size' | 'workAhead'>
  /** The proposals that are not settled. */
  readonly pending: { readonly size: number }
}

/** The memory that a pending proposal needs besides its data. */
const proposalOverheadBytes = 256
/**
 * Multiplies the queued work ahead of a high-priority command when its wait is estimated. One factor of 2 is
 * needed because such commands may get only half of the window. The other factor of 2 limits the wait in the
 * queue to half of the command's timeout.
 */
const priorityMargin = 4

export class ProposalAdmission {
  /** The caller reports when a proposal has to wait for room in the window, or for an overloaded leader. */
  readonly loadShedder: LoadShedder
  readonly #options: AdmissionOptions
  readonly #parts: Parts
  readonly #delayedRejections: DelayedRejections
  /** The size of the data of the pending proposals in the lanes `normal` and `patient`. */
  #pendingBytes = 0
  /** The latest refusal for lack of memory. New commands outside `high` get it until memory is released. */
  #memoryError: RefusedError | null = null
  #overloaded = 0
  /** The time at which a proposal of this node was last applied. */
  #progressAt = -Infinity

  constructor(options: AdmissionOptions, parts: Parts) {
    this.#options = options
    this.#parts = parts
    this.loadShedder = new LoadShedder(options)
    this.#delayedRejections = new DelayedRejections(options, parts)
  }

  /** Counter: the proposals that were refused with `overloaded`. */
  get overloaded(): number {
    return this.#overloaded
  }

  /**
   * Chooses a command's lane in the queue. A command of high priority loses its priority if the `high` lane
   * is full. A command whose timeout is longer than the default is `patient`: it can wait behind a long
   * queue, as in a large import. In a shared lane, that queue would cause every `normal` command to be
   * refused, so the two lanes take turns.
   */
  laneOf({ timeoutMs, isHighPriority }: RequestContext, work: number): Lane {
    if (isHighPriority && this.#parts.queue.workAhead('high') + work <= this.#options.limits.maxPriorityQueue)
      return 'high'
    return timeoutMs > this.#options.timeoutMs ? 'patient' : 'normal'
  }

  /**
   * Returns a promise that rejects with `overloaded` if a new request cannot complete in time or the pending
   * proposals have used up their memory, or else `null`. Callers check this before they encode a command, so
   * that a refusal is cheap.
   */
  rejectIfOverloaded(context: RequestContext): Promise<never> | null {
    const error = this.#checkArrival(context)
    return error === null ? null : this.#rejectAtArrival(error)
  }

  #checkArrival(context: RequestContext): RefusedError | null {
    // The command is not encoded yet, so it counts as the least possible work.
    const lane = this.laneOf(context, 1)
    const queued = this.#parts.queue.workAhead(lane)
    // High-priority commands are refused early, by `priorityMargin`. Otherwise, under sustained overload, the
    // node would submit each of them just before its deadline, and none would succeed.
    if (lane === 'high') return this.loadShedder.checkDeadline(context, priorityMargin * queued)

    const ahead = this.#parts.window.unappliedWork + queued
    return this.loadShedder.checkArrival(context, ahead, queued) ?? this.#memoryError
  }

  /** Counts a call that is refused before it becomes a proposal, and returns the promise for its caller. */
  #rejectAtArrival(error: RefusedError): Promise<never> {
    this.#overloaded++
    return this.#delayedRejections.reject(error)
  }

  /**
   * Counts a new proposal against `maxPendingBytes`, and returns `null`. If the proposal does not fit,
   * returns a promise that rejects with `overloaded`. A single proposal is accepted whatever its size.
   */
  reserveMemory(lane: Lane, bytes: number): Promise<never> | null {
    if (!isSheddable(lane)) return null
    const { size } = this.#parts.pending
    const needed = this.#pendingBytes + bytes + (size + 1) * proposalOverheadBytes
    if (this.#pendingBytes === 0 || needed <= this.#options.maxPendingBytes) {
      this.#pendingBytes += bytes
      return null
    }
    const problem = `Cannot accept the proposal: ${size} proposals of ${this.#pendingBytes} bytes are pending`
    this.#memoryError = overloadedError(problem)
    return this.#rejectAtArrival(this.#memoryError)
  }

  releaseMemory(lane: Lane, bytes: number): void {
    if (isSheddable(lane)) {
      this.#pendingBytes -= bytes
      this.#memoryError = null
    }
    invariant(
      this.#parts.pending.size > 0 || this.#pendingBytes === 0,
      'only pending proposals reserve memory',
    )
  }

  /**
   * Returns the refusal for a proposal that would miss its deadline if it were submitted now, or else `null`.
   * @param room - the most that the batch may contain
   * @param work - the work that precedes the proposal in the batch
   */
  checkSubmission({ lane, context }: Queued & Waiter, room: Amount, work: number): RefusedError | null {
    if (!isSheddable(lane)) return null
    const { window, queue } = this.#parts
    // The applier reports results in batches, so a command may also wait for the commands that follow it in
    // its batch. Those are the queued commands, as far as the batch has room for them.
    const roomLeft = Math.max(0, Math.min(room.work, room.commands) - work)
    return this.loadShedder.checkStart(context, window.unappliedWork + work, Math.min(queue.size, roomLeft))
  }

  /**
   * Returns the error for a proposal that is cancelled while it waits to be submitted. If the proposal timed
   * out while earlier proposals were still being applied, the cause is overload rather than a lost quorum.
   */
  cancellationError(resends: number, cancellation: Cancellation): Error {
    const { clock, limits } = this.#options
    // A proposal whose request was lost has spent its time on resends, and not behind other proposals.
    if (resends > 0 || this.#parts.window.work === 0)
      return refusalError('No leader has accepted the request', cancellation)

    const what = 'The request was waiting for earlier ones to be applied'
    // A submission should be applied within `maxBacklogMs`, so twice that time without progress is a stall.
    const hasStalled = clock.now() - this.#progressAt >= 2 * limits.maxBacklogMs
    if (cancellation.reason !== 'timeout' || hasStalled) return refusalError(what, cancellation)
    return overloadedError(`${what}: ${cancellation.message}`, limits.maxBacklogMs)
  }

  /** Counts the error with which a proposal has failed, if its reason is `overloaded`. */
  countIfOverloaded(error: Error): void {
    if (error instanceof RefusedError && error.reason === 'overloaded') {
      this.#overloaded++
      this.#parts.health.recordOverload()
    }
  }

  /** Records that a batch of entries was applied, which contained this much of this node's work. */
  applied(work: number): void {
    if (work === 0) return
    this.#progressAt = this.#options.clock.now()
    this.loadShedder.completed(work)
  }
}

/** Returns whether load shedding and `maxPendingBytes` apply to a lane. */
function isSheddable(lane: Lane): boolean {
  return lane === 'normal' || lane === 'patient'
}
