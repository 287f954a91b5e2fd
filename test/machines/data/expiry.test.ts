import { expect, test } from 'vitest'
import {
  type Decision,
  decideDowntime,
  type Observation,
  type Row,
} from '../../../src/machines/data/expiry.ts'

/** Each row below is from term 5, with the offset 10,000 and 700 ms of downtime. */
const row = (...steps: [steppedMs?: number, hiddenOutageMs?: number]): Row => [5, 10_000, 700, ...steps]

/** The observations of the row's leader, of a successor that has kept running, and after a restart. */
const leader = (changeMs: number): Observation => ({
  term: 5,
  offsetMs: 10_000 + changeMs,
  firstTerm: 5,
  setsTimer: false,
})
const successor = (changeMs: number): Observation => ({ ...leader(changeMs), term: 6 })
const restart = (changeMs: number): Observation => ({ ...successor(changeMs), firstTerm: 6 })
const withTimer = (observation: Observation): Observation => ({ ...observation, setsTimer: true })

type Example = [title: string, Row, Observation, Decision['case'], addedMs: number, Decision['steps']]

test.for<Example>([
  ['a change up to the tolerance', row(), leader(100), 'current', 0, []],
  ['a change down to the tolerance', row(), leader(-100), 'current', 0, []],
  ['no change after a step back', row(-3000, 0), leader(0), 'current', 0, []],
  ['a further timer after a step back', row(-3000, 3000), withTimer(leader(0)), 'current', 0, []],

  ['a step back', row(), leader(-101), 'behind', 0, [-101, 0]],
  ['a start with the clocks behind', row(), restart(-3000), 'behind', 0, [-3000, 0]],
  ['the first timer after a step back', row(-3000, 0), withTimer(leader(0)), 'behind', 0, [-3000, 3000]],
  ['a second step back', row(-3000, 3000), leader(-1000), 'behind', 0, [-4000, 3000]],
  ['an outage that is shorter than a step back', row(-3000, 3000), restart(2000), 'behind', 0, [-1000, 3000]],
  ['a step back after a step forward of another term', row(3000), successor(-3000), 'behind', 0, [-3000, 0]],

  ['an outage', row(), restart(5000), 'restarted', 4900, []],
  ['an outage within the tolerance', row(), restart(50), 'restarted', 0, []],
  [
    'an outage before a leader is known',
    row(),
    { ...restart(5000), firstTerm: Infinity },
    'restarted',
    4900,
    [],
  ],
  ['an outage after a step forward', row(3000), restart(5000), 'restarted', 4900, []],
  ['an outage after a step back', row(-3000, 0), restart(5000), 'restarted', 1900, []],
  ['an outage of twice a step back with a timer', row(-3000, 3000), restart(6000), 'restarted', 0, []],
  ['a longer outage after such a step', row(-3000, 3000), restart(7000), 'restarted', 900, []],

  ['a step forward', row(), leader(101), 'ahead', 0, [101]],
  ['a second step forward', row(3000), leader(1000), 'ahead', 0, [4000]],
  ['a step forward at a change of leader', row(), successor(3000), 'ahead', 0, [3000]],
  [
    'a step forward before a leader is known',
    row(),
    { ...leader(3000), firstTerm: Infinity },
    'ahead',
    0,
    [3000],
  ],

  ['a change of leader', row(), successor(100), 'level', 0, []],
  ['the correction of a step forward', row(3000), leader(-3100), 'level', 0, []],
  ['the correction of a step back', row(-3000, 3000), successor(3000), 'level', 0, []],
])('decides on %s', ([, recorded, observation, name, addedMs, steps]) => {
  expect(decideDowntime(recorded, observation)).toEqual({ case: name, totalMs: 700 + addedMs, steps })
})

test('the first row has no downtime', () => {
  expect(decideDowntime(undefined, restart(5000))).toEqual({ case: 'first', totalMs: 0, steps: [] })
})
