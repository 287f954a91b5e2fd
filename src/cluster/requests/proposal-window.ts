/**
 * Counts this node's submitted proposals until they are applied, and decides how much the next batch may add
 * (docs/internals/architecture.md).
 */

import type { Config } from '../runtime/config.ts'
import type { Backlog } from './backlog.ts'
import { localLatencyMs, Window } from './window.ts'

/** An amount of proposals. Work is measured in small commands, so a large command counts several times. */
export interface Amount {
  readonly commands: number
  readonly work: number
  /** The part of `work` that has high priority. */
  readonly priorityWork: number
}

type Options = Config<'clock' | 'limits'>
type Cost = Pick<Backlog, 'isMeasured' | 'msPerCommand'>

/** The window of a node that has never applied a command. */
const initialWindow = 16

export class ProposalWindow {
  /** The time per command that the leader has recently needed to evaluate this node's commands. */
  evaluationMs = 0
  readonly #options: Options
  readonly #cost: Cost
  readonly #window: Window
  #commands = 0
  #priorityWork = 0
  /** The work of the oldest submission that this node has already applied. */
  #appliedWork = 0

  constructor(options: Options, cost: Cost) {
    this.#options = options
    this.#cost = cost
    this.#window = new Window(options, options.limits.maxBacklogMs)
  }

  get work(): number {
    return this.#window.used
  }

  get unappliedWork(): number {
    return Math.max(0, this.work - this.#appliedWork)
  }

  /**
   * Returns the most that the next batch may contain. The `priorityWork` of the result is available even if
   * there is no room for other work.
   */
  room(): Amount {
    const { limits } = this.#options
    const minimum = this.#minimum()
    const size = Math.max(minimum, this.#window.size())
    // Two round trips of work keep the state machine busy. More work would only delay reads, and cannot be
    // withdrawn if `apply` becomes slower. This limit also shrinks as soon as `apply` slows down, whereas
    // `size` shrinks only once a slow submission has completed.
    const busyMs = Math.min(2 * Math.max(localLatencyMs, this.#window.roundTripMs), limits.maxBacklogMs)
    const maxCommands = Math.max(minimum, busyMs / this.#msPerCommand)
    return {
      commands: maxCommands - this.#commands,
      // With the whole window in one batch, the state machine would be idle while the next batch is
      // replicated.
      work: Math.min(size - this.work, Math.max(minimum, size / 2)),
      // High priority gets only half a window, so high-priority commands can neither flood the log nor starve
      // the other commands.
      priorityWork: Math.min(size, maxCommands) / 2 - this.#priorityWork,
    }
  }

  add({ commands, work, priorityWork }: Amount): void {
    this.#window.used += work
    this.#commands += commands
    this.#priorityWork += priorityWork
  }

  remove({ commands, work, priorityWork }: Amount): void {
    this.#window.used -= work
    this.#commands -= commands
    this.#priorityWork -= priorityWork
    this.#appliedWork = 0
  }

  /** Records that some of this node's commands were applied, and returns their estimated work. */
  recordApplied(commands: number): number {
    // The proposals whose callers have stopped waiting count too, but their sizes are no longer known.
    const work = (commands * this.work) / Math.max(1, this.#commands)
    this.#appliedWork += work
    return work
  }

  /**
   * Records that a submission of `work` took `latencyMs` to commit. `windowUsed` is the work that was in the
   * window just after the submission was added.
   *
   * Under load, the latency includes queueing, so only the lowest latency counts. However, the latency of a
   * small submission in an otherwise empty window replaces all earlier measurements. Otherwise the window
   * would stay too small after a disk or a link has become slower.
   */
  recordRoundTrip(work: number, windowUsed: number, latencyMs: number): void {
    const isUnloaded = work === windowUsed && work <= this.#options.limits.minWindow
    this.#window.roundTripMs = isUnloaded ? latencyMs : Math.min(this.#window.roundTripMs, latencyMs)
  }

  /**
   * Records that a submission took `latencyMs` to be applied. `windowUsed` is the work that was in the window
   * just after the submission was added.
   */
  recordLatency(windowUsed: number, latencyMs: number): void {
    this.#window.record(windowUsed, latencyMs)
  }

  /** Forgets the measured latencies. */
  reset(): void {
    this.#window.reset()
  }

  get #msPerCommand(): number {
    return Math.max(this.#cost.msPerCommand, this.evaluationMs)
  }

  /**
   * Returns the work that may be submitted however long it takes. A delay that this node has not caused, such
   * as a slow fsync or the load of other members, would otherwise reduce the window to one command
   * per round trip.
   */
  #minimum(): number {
    const { limits } = this.#options
    const affordable = this.#cost.isMeasured ? limits.maxBacklogMs / 4 / this.#msPerCommand : initialWindow
    return Math.max(1, Math.min(limits.minWindow, affordable))
  }
}
