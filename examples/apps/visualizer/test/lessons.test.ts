import { isDeepStrictEqual } from 'node:util'
import { describe, expect, test } from 'vitest'
import { lessons as siteLessons } from '../../../../tools/docs/lessons.ts'
import type { Scene } from '../lessons/checks.ts'
import { restart, traced } from '../lessons/cues.ts'
import { lessons } from '../lessons/index.ts'
import { introduction } from '../lessons/introduction.ts'
import { type Claim, type Pause, runLesson, type Step, subjectsOfStep, textOf } from '../lessons/lesson.ts'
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

const wordsOf = ({ caption }: Step): number => caption.map(textOf).join(' ').split(' ').length

describe.each(lessons)('lesson $name', (lesson) => {
  const pauses = runLesson(lesson).map((pause) => ({ pause, scene: sceneAt(pause) }))

  test('every claim is true at its pause, and only a disabled rule causes a violation', () => {
    for (const { pause, scene } of pauses) {
      if (pause.recording.config.disabledRules.length === 0) expect(scene.view.violation).toBeNull()
      for (const [text, ...checks] of claimsOf(pause.step))
        for (const { actual, expected } of checks) expect.soft(actual(scene), text).toStrictEqual(expected)
    }
  })

  test('checks what has happened in each step in which time passes', () => {
    const weak = pauses.slice(1).filter(({ pause: { step, from, at } }, index) => {
      const checks = claimsOf(step).flatMap(([, ...rest]) => rest)
      const before = pauses[index]!.scene
      return (
        at - from > 5000 &&
        checks.every(({ actual, expected }) => isDeepStrictEqual(actual(before), expected))
      )
    })
    expect(weak.map(({ pause }) => pause.step.caption.map(textOf))).toEqual([])
  })

  test('has a check for every sentence that names a node, a value, a term or an index', () => {
    const unchecked = lesson.steps.flatMap(({ caption }) =>
      caption.filter((item) => typeof item === 'string'),
    )
    expect(unchecked.filter((text) => specific.test(text))).toEqual([])
  })

  test('has a short caption and a highlighted subject in every step', () => {
    expect(lesson.steps.filter((step) => wordsOf(step) > 25 || subjectsOfStep(step).size === 0)).toEqual([])
  })
})

test('the introduction opens on one node and one sentence', () => {
  const [first] = runLesson(introduction) as [Pause]
  expect(sceneAt(first).view.nodes).toHaveLength(1)
  expect(first.step.caption).toHaveLength(1)
  expect(first.step.reveals).toEqual(['values'])
})

test.each([
  ['split-vote', 'one-vote', 'ElectionSafety'],
  ['election-restriction', 'up-to-date', 'LeaderCompleteness'],
  ['figure-8', 'current-term', 'LeaderCompleteness'],
])('the last run of %s fails only because %s is disabled', (name, rule, invariant) => {
  const last = runLesson(lessons.find((lesson) => lesson.name === name)!).at(-1)!
  const { config } = last.recording
  expect([config.disabledRules, sceneAt(last).view.violation?.invariant]).toEqual([[rule], invariant])
  const recording = { ...last.recording, config: { ...config, disabledRules: [] } }
  expect(sceneAt({ ...last, recording, at: last.at + 1_000_000 }).view.violation).toBeNull()
})

test('lesson names are unique', () => {
  expect(new Set(lessons.map(({ name }) => name)).size).toBe(lessons.length)
})

test('the captions define each word where they first use it', () => {
  const text = lessons.flatMap(({ steps }) => steps.flatMap(({ caption }) => caption.map(textOf))).join(' ')
  const definitions = [...text.matchAll(/\*([^*]+)\*/g)]
  expect(definitions.map(([, word]) => word)).toEqual(
    expect.arrayContaining(['consensus', 'log', 'state machine', 'majority', 'term']),
  )
  const usedEarlier = definitions.filter(({ 1: word = '', index }) =>
    new RegExp(`\\b${word.replace(/s$/, '')}s?\\b`, 'i').test(text.slice(0, index)),
  )
  expect(usedEarlier.map(([, word]) => word)).toEqual([])
})

describe('runLesson', () => {
  const run = (step: Partial<Step>) => () => runLesson({ ...introduction, steps: [{ caption: [], ...step }] })

  test('reports a rejected action', () => {
    expect(run({ cues: [restart(1)] })).toThrow('step 1, cue 1: n1 is running')
  })

  test('reports an event that does not happen', () => {
    expect(run({ cues: [100, traced('snapshotSent')] })).toThrow('cue 2: the event did not happen')
  })

  test('reports a rewind to an unknown step', () => {
    expect(run({ rewindTo: 'Other' })).toThrow('there is no earlier step "Other"')
  })
})

test('the documentation site knows every lesson', () => {
  expect(siteLessons).toEqual(lessons.map(({ name, title }) => ({ name, title })))
})
