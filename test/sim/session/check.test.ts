import { describe, expect, test } from 'vitest'
import { randomConfig, flawOfAction, flawOfRecording, faultFreeConfig } from 'quorate/sim'

const good = {
  setup: faultFreeConfig(1),
  without: [],
  script: [{ at: 5, action: { kind: 'crash', node: 'leader' } }],
  judged: false,
}

describe('what comes out of a link', () => {
  test('is taken if it is a recording', () => {
    expect(flawOfRecording(good)).toBeNull()
    expect(flawOfRecording({ ...good, setup: randomConfig(3), without: ['drop-1x'] })).toBeNull()
    expect(flawOfRecording(JSON.parse(JSON.stringify(good)))).toBeNull()
  })

  test.each<[string, unknown]>([
    ['it is not a recording', null],
    ['it has no setup', {}],
    ['setup.voters is not a whole number from 1 to 9', setup({ voters: 1e9 })],
    ['there are more than 9 nodes', setup({ voters: 9, learners: 1 })],
    ['setup.fifo is neither true nor false', setup({ fifo: 1 })],
    ['setup.faults.drop is not a rate', setup({ faults: { drop: -1 } })],
    ['setup.raft is missing', setup({ raft: null })],
    ['the script is not a list of up to 10000 actions', { ...good, script: {} }],
    ['an action of the script has no time', { ...good, script: [{ action: { kind: 'heal' } }] }],
    ['there is no action "explode"', { ...good, script: [{ at: 1, action: { kind: 'explode' } }] }],
    ['without is not a list of up to 10000 names', { ...good, without: [1] }],
  ])('is refused in a sentence: %s', (why, value) => {
    expect(flawOfRecording(value)).toBe(why)
  })

  test.each<[unknown, RegExp]>([
    [{ kind: 'submit', node: 1, key: 4, value: 0 }, /^submit: value/],
    [{ kind: 'submit', node: 0, key: 4, value: 1 }, /^submit: node/],
    [{ kind: 'read', node: 1, key: 3 }, /^read: key/],
    [{ kind: 'cut', from: 1, to: 1 }, /^cut: /],
    [{ kind: 'link', from: 1, to: 2, loss: 0, delay: 1e12 }, /^link: delay/],
    [{ kind: 'change', changes: [{ type: 'AddNode', nodeId: 77 }], transition: 'auto' }, /^change: /],
    [{ kind: 'toString' }, /no action/],
    [{ kind: 'disk', node: 1, trick: 'melt', for: 0 }, /^disk: no such trick/],
    ['heal', /no kind/],
  ])('has no action that is none: %j', (action, why) => {
    expect(flawOfAction(action)).toMatch(why)
  })
})

function setup(part: object): unknown {
  return { ...good, setup: { ...good.setup, ...part } }
}
