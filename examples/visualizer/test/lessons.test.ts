import { isDeepStrictEqual } from 'node:util'
import { describe, expect, test } from 'vitest'
import type { Check, Scene } from '../lessons/checks.ts'
import { restart, traced } from '../lessons/cues.ts'
import { lessons } from '../lessons/index.ts'
import { introduction } from '../lessons/introduction.ts'
import { type Claim, type Pause, runLesson, type Step, textOf } from '../lessons/lesson.ts'
import { SimSource } from '../source/simulated.ts'

/** Matches a node, a value of x, or a numbered term or index. */
const specific = /\bn\d|x=\d|\b(term|index|indexes) \d/i

function claimsOf({ caption }: Pick<Step, 'caption'>): Claim[] {
  return caption.filter((sentence) => typeof sentence !== 'string')
}

/** Replays the recording as the page does, and returns the state at the pause. */
function sceneAt({ recording, from, at }: Pause): Scene {
  const source = new SimSource(recording)
  source.advance(at)
  const { records } = source.trace
  return { t: at, view: source.trace.view(at), records, recent: records.filter((record) => record.at > from) }
}

function passes({ actual, expected }: Check, scene: Scene): boolean {
  return isDeepStrictEqual(actual(scene), expected)
}

describe.each(lessons)('lesson $name', (lesson) => {
  const steps = runLesson(lesson).map((pause) => ({
    title: pause.step.title,
    caption: pause.step.caption,
    scene: sceneAt(pause),
  }))

  test.each(steps)('$title: every claim is true at the pause', (step) => {
    expect(step.scene.view.violation).toBeNull()
    for (const [text, ...checks] of claimsOf(step))
      for (const { actual, expected } of checks) expect.soft(actual(step.scene), text).toStrictEqual(expected)
  })

  test('has a check for every sentence that names a node, a value, a term or an index', () => {
    const unchecked = steps.flatMap(({ caption }) => caption.filter((item) => typeof item === 'string'))
    expect(unchecked.filter((text) => specific.test(text))).toEqual([])
  })

  test('has checks in every step, which do not already pass at the previous pause', () => {
    const weak = steps.filter((step, index) => {
      const checks = claimsOf(step).flatMap(([, ...rest]) => rest)
      const previous = steps[index - 1]?.scene
      return previous === undefined ? checks.length === 0 : checks.every((check) => passes(check, previous))
    })
    expect(weak.map(({ title }) => title)).toEqual([])
  })
})

test('lesson names are unique', () => {
  expect(new Set(lessons.map(({ name }) => name)).size).toBe(lessons.length)
})

test('the captions define each word where they first use it', () => {
  const text = lessons.flatMap(({ steps }) => steps.flatMap(({ caption }) => caption.map(textOf))).join(' ')
  const definitions = [...text.matchAll(/\*([^*]+)\*/g)]
  expect(definitions.map(([, word]) => word)).toEqual(
    expect.arrayContaining(['consensus', 'log', 'state machine', 'majority', 'terms']),
  )
  const usedEarlier = definitions.filter(({ 1: word = '', index }) =>
    new RegExp(`\\b${word.replace(/s$/, '')}s?\\b`, 'i').test(text.slice(0, index)),
  )
  expect(usedEarlier.map(([, word]) => word)).toEqual([])
})

describe('runLesson', () => {
  const run = (step: Partial<Step>) => () =>
    runLesson({ ...introduction, steps: [{ title: 'Only', cues: [], caption: [], ...step }] })

  test('reports a rejected action', () => {
    expect(run({ cues: [restart(1)] })).toThrow('step "Only", cue 1: node 1 is running')
  })

  test('reports an event that does not happen', () => {
    expect(run({ cues: [100, traced('snapshotSent')] })).toThrow('cue 2: the event did not happen')
  })

  test('reports a rewind to an unknown step', () => {
    expect(run({ rewindTo: 'Other' })).toThrow('there is no earlier step "Other"')
  })
})
