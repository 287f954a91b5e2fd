/**
 * Counts this node's submitted proposals until they are applied, and decides how much the next batch may add
 * (docs/internals/architecture.md).
 */

import { invariant } from '../../base/errors.ts'
import { type Link, LinkedList } from '../../common/linked-list.ts'
import type { LogIndex, Term } from '../../core/types.ts'
import type { Config } from '../runtime/config.ts'
import type { Tasks } from '../runtime/tasks.ts'
import type { Applier } from '../state/applier.ts'
import type { Backlog } from './backlog.ts'
import type { Lane, Queued } from './proposal-queue.ts'
import { localLatencyMs, Window } from './window.ts'

/** An amount of proposals. Work is measured in small commands, so a large command counts several times. */
export interface Amount {
  readonly commands: number
  readonly work: number
  /** The part of `work` that has high priority. */
  readonly priorityWork: number
}

/** The part of the window that a submission occupies until it is applied, even if no caller waits for it. */
export interface WindowSlot extends Amount {
  readonly term: Term
  /** The work in the window just after the submission was added. */
  readonly windowUsed: number
  readonly submittedAt: number
  /** The indexes of the submission's entries, or `null` until the leader has reported them. */
  entries: { readonly first: LogIndex; readonly last: LogIndex } | null
  /** Whether `committed` has measured the time until the first entry was committed. */
  isRoundTripMeasured: boolean
  link: Link<WindowSlot> | null
}

type Options = Config<'clock' | 'limits'>

export interface WindowParts {
  readonly tasks: Tasks
  readonly backlog: Pick<Backlog, 'isMeasured' | 'msPerCommand'>
  readonly applier: Pick<Applier, 'index' | 'term'>
}

type Parts = WindowParts & { readonly queue: { readonly size: number } }

/** The window of a node that has never applied a command. */
const initialWindow = 16

export class ProposalWindow {
  /** The time per command that the leader has recently needed to evaluate this node's commands. */
  evaluationMs = 0
  readonly #options: Options
  readonly #parts: Parts
  /** Oldest first. */
  readonly #slots = new LinkedList<WindowSlot>()
  readonly #window: Window
  #commands = 0
  #priorityWork = 0
  /** The work of the oldest submission that this node has already applied. */
  #appliedWork = 0

  constructor(options: Options, parts: Parts) {
    this.#options = options
    this.#parts = parts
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

  enter(proposals: readonly Queued[], term: Term): WindowSlot {
    const work = proposals.reduce((sum, proposal) => sum + proposal.work, 0)
    const slot: WindowSlot = {
      commands: proposals.length,
      work,
      priorityWork: proposals.reduce((sum, one) => (one.lane === 'high' ? sum + one.work : sum), 0),
      term,
      windowUsed: this.work + work,
      submittedAt: this.#options.clock.now(),
      entries: null,
      isRoundTripMeasured: false,
      link: null,
    }
    slot.link = this.#slots.add(slot)
    this.#window.used += work
    this.#commands += slot.commands
    this.#priorityWork += slot.priorityWork
    return slot
  }

  /** Records that the leader has appended a submission as `count` entries. */
  appended(slot: WindowSlot, first: LogIndex, count: number): void {
    slot.entries = { first, last: first + count - 1 }
    // A follower may apply the entries before the response arrives.
    if (first <= this.#parts.applier.index) this.advance()
  }

  /** Records that a submission was refused as a whole, or got no response. */
  failed(slot: WindowSlot): void {
    this.leave(slot)
    this.#window.reset()
  }

  /** Measures the submissions that have been applied, and makes room for further submissions. */
  advance(): void {
    const { applier, tasks, queue } = this.#parts
    for (const slot of this.#slots) {
      // A submission of an earlier term has been applied, or never will be.
      if (slot.term >= applier.term) {
        if (slot.entries === null) continue
        if (slot.entries.last > applier.index) return
      }

      this.#window.record(slot.windowUsed, this.#options.clock.now() - slot.submittedAt)
      this.leave(slot)
      if (queue.size > 0) tasks.wake()
    }
  }

  leave(slot: WindowSlot): void {
    const wasInWindow = this.#slots.delete(slot.link)
    if (!wasInWindow) return
    this.#window.used -= slot.work
    this.#commands -= slot.commands
    this.#priorityWork -= slot.priorityWork
    this.#appliedWork = 0
    // Work that stayed in the window would reduce the room for good, until the node submits nothing.
    invariant(this.#slots.size > 0 || this.work === 0, 'only submissions occupy the window')
  }

  /** Records that some of this node's commands were applied, and returns their estimated work. */
  recordApplied(commands: number): number {
    // The proposals whose callers have stopped waiting count too, but their sizes are no longer known.
    const work = (commands * this.work) / Math.max(1, this.#commands)
    this.#appliedWork += work
    return work
  }

  /**
   * Measures the round trip of the oldest submission, once the commit index has reached it.
   *
   * Under load, the latency includes queueing, so only the lowest latency counts. However, the latency of a
   * small submission in an otherwise empty window replaces all earlier measurements. Otherwise the window
   * would stay too small after a disk or a link has become slower.
   */
  committed(index: LogIndex): void {
    const [oldest] = this.#slots
    if (oldest === undefined || oldest.isRoundTripMeasured || (oldest.entries?.first ?? Infinity) > index)
      return
    oldest.isRoundTripMeasured = true
    const latencyMs = this.#options.clock.now() - oldest.submittedAt
    const isUnloaded = oldest.work === oldest.windowUsed && oldest.work <= this.#options.limits.minWindow
    this.#window.roundTripMs = isUnloaded ? latencyMs : Math.min(this.#window.roundTripMs, latencyMs)
  }

  /** Empties the window, and forgets the measured latencies. */
  clear(): void {
    for (const slot of this.#slots) this.leave(slot)
    this.#window.reset()
  }

  get #msPerCommand(): number {
    return Math.max(this.#parts.backlog.msPerCommand, this.evaluationMs)
  }

  /**
   * Returns the work that may be submitted however long it takes. A delay that this node has not caused, such
   * as a slow fsync or the load of other members, would otherwise reduce the window to one command
   * per round trip.
   */
  #minimum(): number {
    const { limits } = this.#options
    const affordable = this.#parts.backlog.isMeasured
      ? limits.maxBacklogMs / 4 / this.#msPerCommand
      : initialWindow
    return Math.max(1, Math.min(limits.minWindow, affordable))
  }
}

/** Returns whether the window admits another proposal of a lane, after a batch of this size. */
export function hasRoom(room: Amount, lane: Lane, work: number, commands: number): boolean {
  if (lane === 'internal') return true
  return lane === 'high' ? work < room.priorityWork : work < room.work && commands < room.commands
}
