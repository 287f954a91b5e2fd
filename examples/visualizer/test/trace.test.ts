import { describe, expect, test } from 'vitest'
import { InteractiveSim } from '../../../tools/core-sim/index.ts'
import { type Pause, runLesson } from '../lessons/lesson.ts'
import { figure8 } from '../lessons/figure-8.ts'
import { firstElectionTime, defaultRecording } from '../session/default-run.ts'
import { SimSource } from '../source/simulated.ts'
import { describeRecord } from '../trace/describe.ts'
import { spaceTime } from '../trace/space-time.ts'
import { leaderOf, stateHash } from '../trace/view.ts'
import { Trace } from '../trace/trace.ts'

const second = 1_000_000

function runWithFaults(): SimSource {
  const run = new SimSource(defaultRecording(7))
  run.advance(3 * second)
  for (let value = 1; value <= 12; value++) {
    run.act({ kind: 'submit', node: 'leader', key: 4, value })
    run.advance(run.endTime + 100_000)
  }
  run.act({ kind: 'crash', node: 'leader' })
  run.advance(8 * second)
  run.act({ kind: 'partition', groups: [[2, 3]] })
  run.advance(11 * second)
  return run
}

describe('view(t)', () => {
  const run = runWithFaults()
  const times = Array.from({ length: 60 }, (_, i) => Math.floor((i * 11 * second) / 59))

  test('returns the same views in any access order', () => {
    const forwards = times.map((t) => stateHash(run.trace.view(t)))
    const backwards = times.toReversed().map((t) => stateHash(run.trace.view(t)))
    expect(backwards.toReversed()).toEqual(forwards)
    const shuffled = times.map((_, i) => times[(i * 37) % times.length] as number)
    expect(shuffled.map((t) => stateHash(run.trace.view(t)))).toEqual(
      shuffled.map((t) => forwards[times.indexOf(t)]),
    )
    expect(new Set(forwards).size).toBeGreaterThan(30)
  })

  test('agrees with the status of each node', () => {
    const view = run.trace.view(11 * second)
    for (const { isUp, status, log, commit, applied } of view.nodes) {
      if (!isUp) continue
      expect(log.last).toBe(status?.lastIndex)
      expect(log.base).toBe((status?.firstIndex ?? 0) - 1)
      expect(commit).toBe(status?.commit)
      expect(applied).toBe(status?.applied)
    }
    expect(view.links.length).toBe(12)
  })

  test('matches a replay of the serialized recording', () => {
    const trace = new Trace()
    const session = new InteractiveSim(
      JSON.parse(JSON.stringify(run.recording, encodeInfinity), decodeInfinity) as typeof run.recording,
      (record) => {
        trace.push(record)
      },
    )
    session.run(11 * second)
    expect(times.map((t) => stateHash(trace.view(t)))).toEqual(times.map((t) => stateHash(run.trace.view(t))))
  })

  test('forks an identical past that can then diverge', () => {
    const t = 4 * second
    const fork = run.fork(t)
    expect(stateHash(fork.trace.view(t))).toBe(stateHash(run.trace.view(t)))
    const leaderId = leaderOf(fork.trace.view(t))?.id
    fork.act({ kind: 'pause', node: 'leader' })
    fork.advance(8 * second)
    expect(leaderOf(fork.trace.view(8 * second))?.id).not.toBe(leaderId)
  })

  test('starts the default run during an election', () => {
    const recording = defaultRecording(7)
    const source = new SimSource(recording)
    const at = firstElectionTime(recording)
    source.advance(at)
    const view = source.trace.view(at)
    expect(view.flights.some(({ message }) => message.type === 'MsgVote')).toBe(true)
    expect(view.nodes.some(({ status }) => status?.role === 'candidate')).toBe(true)
  })

  test('describes every record without missing values', () => {
    const descriptions = run.trace.records.map((record) => describeRecord(record)?.text ?? '')
    expect(descriptions.some((text) => text.includes('leads term 1'))).toBe(true)
    expect(descriptions.filter((text) => /undefined|\[object|NaN/.test(text))).toEqual([])
  })
})

test('records the first index of a log truncation', () => {
  const { recording, at } = runLesson(figure8).find(({ step }) => step.title.includes('overwritten')) as Pause
  const source = new SimSource(recording)
  source.advance(at)
  const { nodes } = source.trace.view(at)
  const truncated = nodes.filter(({ truncatedAt }) => truncatedAt > 0)
  expect(new Set(truncated.map(({ truncatedFrom }) => truncatedFrom))).toEqual(new Set([3]))
})

function encodeInfinity(_: string, value: unknown): unknown {
  return value === Infinity ? '∞' : value
}

function decodeInfinity(_: string, value: unknown): unknown {
  return value === '∞' ? Infinity : value
}

test('clips messages to the time range of the space-time diagram', () => {
  const run = runWithFaults()
  const width = 1000
  for (let from = 2.9 * second; from < 3.1 * second; from += 10_000) {
    const svg = spaceTime(run.trace, {
      from,
      to: from + 100_000,
      width,
      height: 300,
      now: from,
      color: () => '#000000',
    })
    const ends = [...svg.matchAll(/<\/title><path d="M(\S+) \S+L(\S+) /g)].flatMap(([, a, b]) => [
      Number(a),
      Number(b),
    ])
    expect(Math.min(...ends)).toBeGreaterThanOrEqual(54)
    expect(Math.max(...ends)).toBeLessThanOrEqual(width - 36)
  }
})
