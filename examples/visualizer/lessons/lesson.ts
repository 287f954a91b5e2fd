/** A lesson is a scenario: a run, and the moments of it at which something is said. The tests run them too. */

import { type Action, faultFreeConfig, type Recording, Session, type Setup } from 'quorate/sim'
import { keyOf, valueOf } from '../session/words.ts'
import type { Fact } from '../trace/fact.ts'
import { Trace } from '../trace/trace.ts'
import type { ClusterView } from '../trace/view.ts'

/** A moment of a lesson. */
export interface Step {
  readonly title: string
  readonly text: string
  /** Is it this fact, after the moment before? */
  readonly when: (fact: Fact, view: ClusterView) => boolean
  /** Microseconds after it, so that it is seen happening. */
  readonly after: number
}

export interface Lesson {
  /** As in `#lesson=name`. */
  readonly name: string
  readonly title: string
  readonly intro: string
  /** Where to read on. */
  readonly section: string
  readonly recording: Recording
  readonly steps: readonly Step[]
  /** What is true at its end. */
  readonly ends: (view: ClusterView) => boolean
}

/** A step: after `when`, and so many milliseconds. */
export function step(title: string, text: string, when: Step['when'], ms: number): Step {
  return { title, text, when, after: ms * 1000 }
}

/** Seconds and an action. */
type Line = readonly [seconds: number, action: Action]

export function scenario(seed: number, setup: Partial<Setup>, lines: readonly Line[]): Recording {
  return {
    setup: { ...faultFreeConfig(seed), ...setup },
    without: [],
    script: lines.map(([seconds, action]) => ({ at: Math.round(seconds * 1_000_000), action })),
    judged: false,
  }
}

/** `x=5`, at the leader. */
export function submit(text: string, node: number | 'leader' = 'leader'): Action {
  const [name = '', word = ''] = text.split('=')
  return { kind: 'submit', node, key: keyOf(name) ?? 0, value: valueOf(word) ?? 1 }
}

/** The core told this of itself. */
export function traced(type: string, node: number | null = null): Step['when'] {
  return (fact) => fact.what === 'traced' && fact.event.type === type && (node === null || fact.node === node)
}

export function acted(kind: Action['kind']): Step['when'] {
  return (fact) => fact.what === 'acted' && fact.action.kind === kind && fact.refused === null
}

/** A message of this type leaves. */
export function left(type: string): Step['when'] {
  return (fact) => fact.what === 'left' && fact.message.type === type
}

/** Longest that a lesson may be, in microseconds of its own time. */
const longest = 20_000_000

/** When each step comes; up to the first that never does. */
export function momentsOf({ recording, steps }: Lesson): {
  readonly moments: readonly number[]
  readonly trace: Trace
} {
  const trace = new Trace()
  const session = new Session(recording, (fact) => {
    trace.push(fact)
  })
  const moments: number[] = []
  let looked = 0
  while (moments.length < steps.length && session.now < longest && !session.isOver) {
    session.run(session.now + 20_000)
    for (; looked < trace.facts.length && moments.length < steps.length; looked++) {
      const fact = trace.facts[looked] as Fact
      const next = steps[moments.length] as Step
      if (next.when(fact, trace.viewAfter(looked + 1))) moments.push(fact.at + next.after)
    }
  }
  session.run(Math.max(session.now, (moments.at(-1) ?? 0) + 400_000))
  return { moments, trace }
}
