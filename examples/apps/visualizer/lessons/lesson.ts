/** A lesson is a scripted run that pauses at each step to explain the state of the cluster. */

import {
  type Action,
  InteractiveSim,
  type Recording,
  type Rule,
  type SimConfig,
} from '../../../../tools/sim/core/index.ts'
import { emptyRecording } from '../session/default-run.ts'
import type { Part, Scope } from '../stage/scope.ts'
import type { TraceRecord } from '../trace/record.ts'
import type { Check } from './checks.ts'
import type { Cue } from './cues.ts'

/**
 * A statement about the run, and the checks that prove it at the step's pause. The first one's subject is
 * highlighted.
 */
export type Claim = readonly [text: string, check: Check, ...checks: Check[]]

/**
 * A part of a caption. A plain string is a general statement about Raft, and must not name a node, a term,
 * an index or a value. Asterisks mark a word where it is defined, as in `*leader*`.
 */
export type Sentence = Claim | string

export interface Step {
  /** Lets a later step return to this one. */
  readonly label?: string
  /** The label of an earlier step. The run returns to that step's pause and takes a different course. */
  readonly rewindTo?: string
  /** With `rewindTo`, a rule that the nodes ignore from now on. The previous step offers a switch for it. */
  readonly disables?: Rule
  /** Starts a new run with this configuration. */
  readonly config?: SimConfig
  /** What happens between the previous pause and this one. */
  readonly cues?: readonly Cue[]
  /** The parts of the page that appear with this step, and stay. */
  readonly reveals?: readonly Part[]
  readonly caption: readonly Sentence[]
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
  /** Draws the logs large, and the nodes small. */
  readonly isAboutLogs?: true
  /** The invariant that the safety indicator shows. */
  readonly property?: string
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
  /** The highest index that any node has appended. */
  readonly lastIndex: number
}

export function textOf(sentence: Sentence): string {
  return typeof sentence === 'string' ? sentence : sentence[0]
}

/** Returns the elements that a step highlights. */
export function subjectsOfStep({ caption }: Step): Set<string> {
  return new Set(caption.flatMap((sentence) => (typeof sentence === 'string' ? [] : sentence[1].subjects)))
}

/** Returns what the page shows at a step. */
export function scopeAt(pauses: readonly Pause[], index: number): Scope {
  return {
    parts: new Set(pauses.slice(0, index + 1).flatMap(({ step }) => step.reveals ?? [])),
    subjects: subjectsOfStep((pauses[index] as Pause).step),
    // The columns keep their size from step to step.
    columns: Math.max(...pauses.map(({ lastIndex }) => lastIndex)),
  }
}

/**
 * Runs a lesson and returns the pause of each step.
 * @throws Error if an action is rejected, or if an awaited event does not happen
 */
export function runLesson({ name, config, steps }: Lesson): readonly Pause[] {
  const pauses: Pause[] = []
  let run = new Run(emptyRecording(config), 0)
  for (const step of steps) {
    const where = `Lesson "${name}", step ${pauses.length + 1}`
    if (step.config !== undefined) run = new Run(emptyRecording(step.config), 0)
    if (step.rewindTo !== undefined) {
      const target = pauses.find((pause) => pause.step.label === step.rewindTo)
      if (target === undefined) throw new Error(`${where}: there is no earlier step "${step.rewindTo}"`)
      const disabledRules = step.disables === undefined ? [] : [step.disables]
      run = new Run({ ...target.recording, config: { ...target.recording.config, disabledRules } }, target.at)
    }
    const from = run.now
    for (const [index, cue] of (step.cues ?? []).entries()) {
      const error = run.perform(cue)
      if (error !== null) throw new Error(`${where}, cue ${index + 1}: ${error}`)
    }
    pauses.push({ step, recording: run.recording, from, at: run.now, lastIndex: run.lastIndex })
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
  lastIndex = 1
  readonly #sim: InteractiveSim
  /** The records since the last poll. */
  readonly #records: TraceRecord[] = []

  /** Replays `recording` up to `until` and discards its later actions. */
  constructor(recording: Recording, until: number) {
    const script = recording.script.filter(({ at }) => at <= until)
    this.#sim = new InteractiveSim({ ...recording, script }, (record) => {
      this.#records.push(record)
      if (record.type === 'status') this.lastIndex = Math.max(this.lastIndex, record.status.lastIndex)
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
