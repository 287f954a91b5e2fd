import { describe, expect, test } from 'vitest'
import { Session } from 'quorate/sim'
import { firstMoment, firstRecording } from '../session/first.ts'
import { Simulated } from '../source/simulated.ts'
import { tell } from '../trace/narrate.ts'
import { spaceTime } from '../trace/space-time.ts'
import { stateHash } from '../trace/state-hash.ts'
import { Trace } from '../trace/trace.ts'
import { leaderOf } from '../trace/view.ts'

const second = 1_000_000

function busy(): Simulated {
  const run = new Simulated(firstRecording(7))
  run.advance(3 * second)
  for (let value = 1; value <= 12; value++) {
    run.act({ kind: 'submit', node: 'leader', key: 4, value })
    run.advance(run.reach + 100_000)
  }
  run.act({ kind: 'crash', node: 'leader' })
  run.advance(8 * second)
  run.act({ kind: 'partition', groups: [[2, 3]] })
  run.advance(11 * second)
  return run
}

describe('view(t)', () => {
  const run = busy()
  const times = Array.from({ length: 60 }, (_, at) => Math.floor((at * 11 * second) / 59))

  test('is the same, whichever way time is gone through', () => {
    const forwards = times.map((t) => stateHash(run.trace.view(t)))
    const backwards = times.toReversed().map((t) => stateHash(run.trace.view(t)))
    expect(backwards.toReversed()).toEqual(forwards)
    const odd = times.map((_, at) => times[(at * 37) % times.length] as number)
    expect(odd.map((t) => stateHash(run.trace.view(t)))).toEqual(odd.map((t) => forwards[times.indexOf(t)]))
    expect(new Set(forwards).size).toBeGreaterThan(30)
  })

  test('is what the nodes themselves say', () => {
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

  test('equals that of the same recording, run elsewhere', () => {
    const trace = new Trace()
    const session = new Session(
      JSON.parse(JSON.stringify(run.recording, infinite), finite) as typeof run.recording,
      (fact) => {
        trace.push(fact)
      },
    )
    session.run(11 * second)
    expect(times.map((t) => stateHash(trace.view(t)))).toEqual(times.map((t) => stateHash(run.trace.view(t))))
  })

  test('the past can be forked, and is as it was up to there', () => {
    const t = 4 * second
    const fork = run.fork(t)
    expect(stateHash(fork.trace.view(t))).toBe(stateHash(run.trace.view(t)))
    const led = leaderOf(fork.trace.view(t))?.id
    fork.act({ kind: 'pause', node: 'leader' })
    fork.advance(8 * second)
    expect(leaderOf(fork.trace.view(8 * second))?.id).not.toBe(led)
  })

  test('the first frame is an election', () => {
    const recording = firstRecording(7)
    const first = new Simulated(recording)
    const at = firstMoment(recording)
    first.advance(at)
    const view = first.trace.view(at)
    expect(view.flights.some(({ message }) => message.type === 'MsgVote')).toBe(true)
    expect(view.nodes.some(({ status }) => status?.role === 'candidate')).toBe(true)
  })

  test('all that happens can be told', () => {
    const told = run.trace.facts.map((fact) => tell(fact)?.text ?? '')
    expect(told.some((text) => text.includes('leads term 1'))).toBe(true)
    expect(told.filter((text) => /undefined|\[object|NaN/.test(text))).toEqual([])
  })
})

function infinite(_: string, value: unknown): unknown {
  return value === Infinity ? '∞' : value
}

function finite(_: string, value: unknown): unknown {
  return value === '∞' ? Infinity : value
}

test('a space-time diagram keeps to its lanes, whenever a message left or arrives', () => {
  const run = busy()
  const width = 1000
  for (let from = 2.9 * second; from < 3.1 * second; from += 10_000) {
    const svg = spaceTime(run.trace, {
      from,
      to: from + 100_000,
      width,
      height: 300,
      now: from,
      colour: () => '#000000',
    })
    const ends = [...svg.matchAll(/<\/title><path d="M(\S+) \S+L(\S+) /g)].flatMap(([, a, b]) => [
      Number(a),
      Number(b),
    ])
    expect(Math.min(...ends)).toBeGreaterThanOrEqual(54)
    expect(Math.max(...ends)).toBeLessThanOrEqual(width - 36)
  }
})
