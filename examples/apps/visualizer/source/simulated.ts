import { type Action, type Recording, InteractiveSim } from '../../../../tools/sim/core/index.ts'
import { Trace } from '../trace/trace.ts'
import type { Badge, Source } from './source.ts'

/** `advance` simulates in slices and blocks the page for at most about this long. */
const advanceBudgetMs = 4000
const sliceDuration = 1_000_000

/** A source that runs the simulator in the page. */
export class SimSource implements Source {
  readonly kind = 'simulated'
  readonly trace = new Trace()
  readonly #sim: InteractiveSim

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

  /** Returns whether there are no records after `t`. */
  isAtEnd(t: number): boolean {
    return this.trace.countAt(t) === this.trace.records.length
  }

  /** Performs an action at the simulator's current time. Returns the rejection reason, or `null`. */
  act(action: Action): string | null {
    return this.#sim.act(action)
  }

  /** Replays the recording up to `t` in a new simulator, without its later actions. */
  rewind(t: number): SimSource {
    const { script, ...rest } = this.recording
    const at = Math.floor(t)
    const source = new SimSource({
      ...rest,
      checkRecovery: false,
      script: script.filter((scheduled) => scheduled.at <= at),
    })
    source.advance(at)
    return source
  }
}
