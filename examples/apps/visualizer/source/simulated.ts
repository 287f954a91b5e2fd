import { type Action, type Recording, InteractiveSim } from '../../../../tools/sim/core/index.ts'
import { formatFailure } from '../trace/client.ts'
import type { TraceRecord } from '../trace/record.ts'
import { Trace } from '../trace/trace.ts'
import type { Badge, Source } from './source.ts'

/** `advance` simulates in slices and blocks the page for at most about this long. */
const advanceBudgetMs = 4000
const sliceDuration = 1_000_000
/** How far, and in which steps, `advanceToRecord` simulates ahead. */
export const maxLookahead = 3_000_000
export const lookaheadStep = 1000

export const runEnded = 'the run has ended; rewind to try something else'

/** A source that runs the simulator in the page. */
export class SimSource implements Source {
  readonly kind = 'simulated'
  readonly trace = new Trace()
  #sim: InteractiveSim
  /** Receives the records of the simulator. `#attempt` redirects them while they may still be discarded. */
  #onRecord = (record: TraceRecord): void => this.#add(record)
  /** Receives the reason if the user's latest request fails. */
  #latestRequest: { readonly id: number; readonly onFailure: (text: string) => void } | null = null

  /** @throws OptionsError if the recording's Raft options are invalid */
  constructor(recording: Recording) {
    this.#sim = this.#simulate(recording, 0)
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

  /** Returns whether there are no records and no actions after `t`. */
  isAtEnd(t: number): boolean {
    const { trace, recording } = this
    return trace.countAt(t) === trace.records.length && recording.script.every(({ at }) => at <= t)
  }

  /**
   * Performs an action at the simulator's current time. Returns `null`, or the reason for a refusal, which
   * leaves the run unchanged.
   * @param onFailure - Receives the reason if a request fails later.
   */
  act(action: Action, onFailure: (text: string) => void = () => {}): string | null {
    if (this.isFinished) return runEnded

    let refusal: string | null = null
    this.#attempt((records) => {
      refusal = this.#sim.act(action)
      const request = records.find((record) => record.type === 'requested')
      if (request !== undefined) this.#latestRequest = { id: request.id, onFailure }
      return refusal === null
    })
    return refusal
  }

  /** Simulates until a record matches. If none does within `maxLookahead`, the run stays unchanged. */
  advanceToRecord(matches: (record: TraceRecord) => boolean): void {
    if (this.isFinished) return

    const limit = this.endTime + maxLookahead
    this.#attempt((records) => {
      while (this.endTime < limit && !this.isFinished) {
        const known = records.length
        this.#sim.run(this.endTime + lookaheadStep)
        if (records.slice(known).some(matches)) return true
      }
      return false
    })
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

  /**
   * Calls `change` with the list that collects its records, and undoes the change unless it returns true.
   *
   * Even a refused call affects a node: it emits trace events, and can abort a leadership transfer. The
   * simulator cannot step back, so a new one replays the run up to the same time.
   */
  #attempt(change: (records: readonly TraceRecord[]) => boolean): void {
    const { endTime } = this
    const recording = { ...this.recording, script: [...this.recording.script] }
    const addToTrace = this.#onRecord

    const records: TraceRecord[] = []
    this.#onRecord = (record) => void records.push(record)
    try {
      const isKept = change(records)
      if (isKept) for (const record of records) addToTrace(record)
      else {
        this.#onRecord = () => {}
        this.#sim = this.#simulate(recording, endTime)
      }
    } finally {
      this.#onRecord = addToTrace
    }
  }

  #add(record: TraceRecord): void {
    this.trace.push(record)
    if (record.type === 'responded' && record.status !== 'done' && record.id === this.#latestRequest?.id)
      this.#latestRequest.onFailure(formatFailure(record))
  }

  #simulate(recording: Recording, until: number): InteractiveSim {
    const sim = new InteractiveSim(recording, (record) => this.#onRecord(record))
    sim.run(until)
    return sim
  }
}
