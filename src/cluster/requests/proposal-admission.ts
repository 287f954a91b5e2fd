/** Decides which of this node's commands are refused for lack of time or memory. */

import { invariant } from '../../base/errors.ts'
import { overloadedError, RefusedError } from '../../common/errors.ts'
import { type Cancellation, refusalError, type RequestContext, type Waiter } from '../../common/waiters.ts'
import type { HealthCheck } from '../peers/health/health-check.ts'
import type { Config } from '../runtime/config.ts'
import type { Tasks } from '../runtime/tasks.ts'
import { DelayedRejections } from './delayed-rejections.ts'
import { LoadShedder } from './load-shedder.ts'
import type { Lane, ProposalQueue, Queued } from './proposal-queue.ts'
import type { Amount, ProposalWindow } from './proposal-window.ts'

type Options = Config<'clock' | 'tickMs' | 'timeoutMs' | 'maxPendingBytes' | 'limits'>

export interface AdmissionParts {
  readonly tasks: Tasks
  readonly health: Pick<HealthCheck, 'recordOverload'>
}

interface Parts extends AdmissionParts {
  readonly window: ProposalWindow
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
/** The node is making progress if it has applied one of its proposals within this many `maxBacklogMs`. */
const progressBacklogs = 2

export class ProposalAdmission {
  readonly #options: Options
  readonly #parts: Parts
  readonly #loadShedder: LoadShedder
  readonly #delayedRejections: DelayedRejections
  /** The size of the data of the pending proposals in the sheddable lanes. */
  #pendingBytes = 0
  /** Set from a refusal for lack of memory until a proposal releases memory. */
  #memoryError: RefusedError | null = null
  #overloaded = 0
  /** The time at which a proposal of this node was last applied. */
  #progressAt = -Infinity

  constructor(options: Options, parts: Parts) {
    this.#options = options
    this.#parts = parts
    this.#loadShedder = new LoadShedder(options)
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
    const error = this.#errorAtArrival(context)
    return error === null ? null : this.#rejectAtArrival(error)
  }

  #errorAtArrival(context: RequestContext): RefusedError | null {
    // The command is not encoded yet, so it counts as the least possible work.
    const lane = this.laneOf(context, 1)
    const queued = this.#parts.queue.workAhead(lane)
    // High-priority commands are refused early, by `priorityMargin`. Otherwise, under sustained overload, the
    // node would submit each of them just before its deadline, and none would succeed.
    if (lane === 'high') return this.#loadShedder.errorIfLate(context, priorityMargin * queued)

    const ahead = this.#parts.window.unappliedWork + queued
    return this.#loadShedder.errorAtArrival(context, ahead, queued) ?? this.#memoryError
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

  /** Returns the refusal for a proposal that would miss its deadline behind `work` in the same batch. */
  errorIfLate({ lane, context }: Queued & Waiter, room: Amount, work: number): RefusedError | null {
    if (!isSheddable(lane)) return null
    // The applier reports results in batches, so a command may also wait for the commands that are submitted
    // behind it.
    const batchWork = Math.min(room.work, room.commands, work + this.#parts.queue.size)
    const ahead = this.#parts.window.unappliedWork + work
    return this.#loadShedder.errorAtStart(context, ahead, Math.max(0, batchWork - work))
  }

  /**
   * Returns the error for a proposal that is cancelled while it has no submission. If the proposal timed out
   * while earlier proposals were still being applied, the cause is overload rather than a lost quorum.
   */
  cancellationError(resends: number, cancellation: Cancellation): Error {
    const { clock, limits } = this.#options
    // A proposal whose request was lost has spent its time on resends, and not behind other proposals.
    const isBusy = this.#parts.window.work > 0 && resends === 0
    const what = isBusy
      ? 'The request was waiting for earlier ones to be applied'
      : 'No leader has accepted the request'
    const isProgressing = isBusy && clock.now() - this.#progressAt < progressBacklogs * limits.maxBacklogMs
    return cancellation.reason === 'timeout' && isProgressing
      ? overloadedError(`${what}: ${cancellation.message}`, limits.maxBacklogMs)
      : refusalError(what, cancellation)
  }

  countIfOverloaded(error: Error): void {
    if (error instanceof RefusedError && error.reason === 'overloaded') {
      this.#overloaded++
      this.#parts.health.recordOverload()
    }
  }

  // Measuring the throughput.

  /** Records that a proposal has to wait for room in the window, or for an overloaded leader. */
  saturated(): void {
    this.#loadShedder.saturated()
  }

  /**
   * A refused command counts as throughput. Otherwise the estimate would fall to the rate of the other
   * commands, and the load shedder would refuse those commands.
   */
  refusedByLeader(work: number): void {
    this.#loadShedder.completed(work)
  }

  /** Records that a batch of entries was applied, with this many commands of this node. */
  applied(commands: number): void {
    const work = this.#parts.window.recordApplied(commands)
    if (work > 0) {
      this.#progressAt = this.#options.clock.now()
      this.#loadShedder.completed(work)
    }
    this.#parts.window.advance()
  }

  /**
   * Empties the window and forgets the estimates. The next leader appends nothing until it has applied the
   * earlier entries, and that leader may have a different capacity.
   */
  leaderChanged(): void {
    this.#parts.window.clear()
    this.#loadShedder.reset()
  }
}

/** Returns whether load shedding and `maxPendingBytes` apply to a lane. */
function isSheddable(lane: Lane): boolean {
  return lane === 'normal' || lane === 'patient'
}
