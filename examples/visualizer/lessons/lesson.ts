/** A lesson is a scripted run that pauses at each step to explain the state of the cluster. */

import { type Action, InteractiveSim, type Recording, type SimConfig } from '../../../tools/core-sim/index.ts'
import type { TraceRecord } from '../trace/record.ts'
import type { Check } from './checks.ts'
import type { Cue } from './cues.ts'

/** A statement about the run, followed by the checks that prove it at the step's pause. */
export type Claim = readonly [text: string, check: Check, ...checks: Check[]]

/**
 * A part of a caption. A plain string is a general statement about Raft, and must not name a node, a term,
 * an index or a value. Asterisks mark a word where it is defined, as in `*leader*`.
 */
export type Sentence = Claim | string

export interface Step {
  readonly title: string
  /** The title of an earlier step. The run returns to that step's pause and takes a different course. */
  readonly rewindTo?: string
  /** What happens between the previous pause and this one. */
  readonly cues: readonly Cue[]
  readonly caption: readonly Sentence[]
  /** Also shows how much of its log the leader knows each node to store. */
  readonly showsProgress?: true
}

export interface Lesson {
  /** As in `#lesson=name`. */
  readonly name: string
  readonly title: string
  /** Shown in the list of lessons. */
  readonly summary: string
  /** The relevant sections of the paper or thesis. */
  readonly section: string
  readonly config: SimConfig
  readonly steps: readonly Step[]
}

/** The point at which a step pauses. Times are in microseconds. */
export interface Pause {
  readonly step: Step
  /** Shared by all steps up to the next rewind. */
  readonly recording: Recording
  /** The time of the pause that the step continues from. */
  readonly from: number
  readonly at: number
}

export function textOf(sentence: Sentence): string {
  return typeof sentence === 'string' ? sentence : sentence[0]
}

/**
 * Runs a lesson and returns the pause of each step.
 * @throws Error if an action is rejected, or if an awaited event does not happen
 */
export function runLesson({ name, config, steps }: Lesson): readonly Pause[] {
  const pauses: Pause[] = []
  let run = new Run({ config, excludedFaults: [], script: [], checkRecovery: false }, 0)
  for (const step of steps) {
    const where = `Lesson "${name}", step "${step.title}"`
    if (step.rewindTo !== undefined) {
      const target = pauses.find((pause) => pause.step.title === step.rewindTo)
      if (target === undefined) throw new Error(`${where}: there is no earlier step "${step.rewindTo}"`)
      run = new Run(target.recording, target.at)
    }
    const from = run.now
    for (const [index, cue] of step.cues.entries()) {
      const error = run.perform(cue)
      if (error !== null) throw new Error(`${where}, cue ${index + 1}: ${error}`)
    }
    pauses.push({ step, recording: run.recording, from, at: run.now })
  }
  return pauses
}

/** The precision with which a run stops after an awaited event. */
const pollInterval = 1000
const maxWait = 10_000_000

/** A simulation that is advanced by cues. */
class Run {
  /** Its script grows as actions are performed. */
  readonly recording: Recording
  readonly #sim: InteractiveSim
  /** The records since the last poll. */
  readonly #records: TraceRecord[] = []

  /** Replays `recording` up to `until` and discards its later actions. */
  constructor(recording: Recording, until: number) {
    const script = recording.script.filter(({ at }) => at <= until)
    this.#sim = new InteractiveSim({ ...recording, script }, (record) => {
      this.#records.push(record)
    })
    this.recording = this.#sim.recording
    this.#sim.run(until)
  }

  get now(): number {
    return this.#sim.now
  }

  /** Returns the reason if the cue fails, or `null`. */
  perform(cue: Cue): string | null {
    if (typeof cue === 'object') return this.#act(cue)
    if (typeof cue === 'number') {
      this.#sim.run(this.now + cue * 1000)
      return null
    }
    for (let waited = 0; waited < maxWait; waited += pollInterval) {
      this.#records.length = 0
      this.#sim.run(this.now + pollInterval)
      if (this.#records.some(cue)) return null
    }
    return `the event did not happen within ${maxWait / 1_000_000} s`
  }

  #act(action: Action): string | null {
    // An action at the time of the previous pause would already be visible in that pause.
    this.#sim.run(this.now + 1)
    return this.#sim.act(action)
  }
}
