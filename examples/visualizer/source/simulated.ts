import { type Action, type Recording, InteractiveSim } from '../../../tools/core-sim/index.ts'
import { Trace } from '../trace/trace.ts'
import type { Badge, Source } from './source.ts'

/** `advance` simulates in slices and blocks the page for at most about this long. */
const advanceBudgetMs = 4000
const sliceDuration = 1_000_000

/** A source that runs the simulator in the page. Each branch has its own instance. */
export class SimSource implements Source {
  readonly kind = 'simulated'
  readonly trace = new Trace()
  readonly #sim: InteractiveSim
  /** The latest time that has been displayed. */
  #displayedUntil = 0

  /** @throws OptionsError if the recording's Raft options are invalid */
  constructor(recording: Recording) {
    this.#sim = new InteractiveSim(recording, (record) => {
      this.trace.push(record)
    })
  }

  get recording(): Recording {
    return this.#sim.recording
  }

  get endTime(): number {
    return this.#sim.now
  }

  get isFinished(): boolean {
    return this.#sim.isFinished
  }

  /** Simulates up to `until`, or until the real-time budget runs out. */
  advance(until: number): void {
    const goal = Math.floor(until)
    const deadline = performance.now() + advanceBudgetMs
    while (this.endTime < goal && !this.isFinished && performance.now() < deadline)
      this.#sim.run(Math.min(goal, this.endTime + sliceDuration))
  }

  badge(): Badge {
    return { text: `seed ${this.recording.config.seed}`, state: 'simulated' }
  }

  markDisplayed(t: number): void {
    this.#displayedUntil = Math.max(this.#displayedUntil, t)
  }

  /** Returns whether the records after `t` are undisplayed lookahead, which can be discarded without branching. */
  isLookahead(t: number): boolean {
    const { checkRecovery, script } = this.recording
    return (
      !checkRecovery && !this.isAtEnd(t) && t >= this.#displayedUntil && script.every(({ at }) => at <= t)
    )
  }

  /** Returns whether there are no records after `t`. */
  isAtEnd(t: number): boolean {
    return this.trace.countAt(t) === this.trace.records.length
  }

  /** Performs an action at the simulator's current time. Returns the rejection reason, or `null`. */
  act(action: Action): string | null {
    return this.#sim.act(action)
  }

  /** Replays the recording up to `t` in a new simulator. */
  fork(t: number): SimSource {
    const { script, ...rest } = this.recording
    const at = Math.floor(t)
    const branch = new SimSource({
      ...rest,
      checkRecovery: false,
      script: script.filter((scheduled) => scheduled.at <= at),
    })
    branch.advance(at)
    return branch
  }
}
