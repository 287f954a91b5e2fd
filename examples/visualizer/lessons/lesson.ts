/** A lesson is a scripted run with explanations attached to selected events. */

import {
  type Action,
  faultFreeConfig,
  type Recording,
  InteractiveSim,
  type SimConfig,
} from 'quorate/sim/raw-node'
import { encodeKey, encodeValue } from '../session/key-codec.ts'
import type { TraceRecord } from '../trace/record.ts'
import { Trace } from '../trace/trace.ts'
import type { ClusterView } from '../trace/view.ts'

export interface Step {
  readonly title: string
  readonly text: string
  /** Selects the step's trigger: the first matching record after the previous step's trigger. */
  readonly when: (record: TraceRecord, view: ClusterView) => boolean
  /** Microseconds from the trigger to the pause, so that its effect is visible. */
  readonly delay: number
}

export interface Lesson {
  /** As in `#lesson=name`. */
  readonly name: string
  readonly title: string
  readonly intro: string
  /** The relevant sections of the paper or thesis. */
  readonly section: string
  readonly recording: Recording
  readonly steps: readonly Step[]
  /** Checks the final state. Used by the tests. */
  readonly checkFinalState: (view: ClusterView) => boolean
}

export function step(title: string, text: string, when: Step['when'], delayMs: number): Step {
  return { title, text, when, delay: delayMs * 1000 }
}

type ScriptLine = readonly [seconds: number, action: Action]

export function scenario(seed: number, config: Partial<SimConfig>, lines: readonly ScriptLine[]): Recording {
  return {
    config: { ...faultFreeConfig(seed), ...config },
    excludedFaults: [],
    script: lines.map(([seconds, action]) => ({ at: Math.round(seconds * 1_000_000), action })),
    checkRecovery: false,
  }
}

/** Returns the action that submits a command such as `x=5`. */
export function submit(text: string, node: number | 'leader' = 'leader'): Action {
  const [name = '', value = ''] = text.split('=')
  return { kind: 'submit', node, key: encodeKey(name) ?? 0, value: encodeValue(value) ?? 1 }
}

/** Matches a core trace event, optionally on one node. */
export function traced(type: string, node: number | null = null): Step['when'] {
  return (record) =>
    record.type === 'traced' && record.event.type === type && (node === null || record.node === node)
}

export function actionTaken(kind: Action['kind']): Step['when'] {
  return (record) => record.type === 'action' && record.action.kind === kind && record.refused === null
}

/** Matches the sending of a message of this type. */
export function sent(type: string): Step['when'] {
  return (record) => record.type === 'sent' && record.message.type === type
}

const maxDuration = 20_000_000

/** Runs a lesson and returns the pause time of each step, stopping at a step that never triggers. */
export function runLesson({ recording, steps }: Lesson): {
  readonly pauseTimes: readonly number[]
  readonly trace: Trace
} {
  const trace = new Trace()
  const sim = new InteractiveSim(recording, (record) => {
    trace.push(record)
  })
  const pauseTimes: number[] = []
  let scanned = 0
  while (pauseTimes.length < steps.length && sim.now < maxDuration && !sim.isFinished) {
    sim.run(sim.now + 20_000)
    for (; scanned < trace.records.length && pauseTimes.length < steps.length; scanned++) {
      const record = trace.records[scanned] as TraceRecord
      const next = steps[pauseTimes.length] as Step
      if (next.when(record, trace.viewAfter(scanned + 1))) pauseTimes.push(record.at + next.delay)
    }
  }
  sim.run(Math.max(sim.now, (pauseTimes.at(-1) ?? 0) + 400_000))
  return { pauseTimes, trace }
}
