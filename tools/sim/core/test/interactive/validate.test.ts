import { describe, expect, test } from 'vitest'
import { randomConfig, validateAction, validateRecording, faultFreeConfig } from '../../index.ts'

const valid = {
  config: faultFreeConfig(1),
  excludedFaults: [],
  script: [{ at: 5, action: { kind: 'crash', node: 'leader' } }],
  checkRecovery: false,
}

describe('input validation', () => {
  test('accepts valid recordings', () => {
    expect(validateRecording(valid)).toBeNull()
    expect(validateRecording({ ...valid, config: randomConfig(3), excludedFaults: ['drop-1x'] })).toBeNull()
    expect(validateRecording(JSON.parse(JSON.stringify(valid)))).toBeNull()
  })

  test.each<[string, unknown]>([
    ['a recording must be an object', null],
    ['config is missing', {}],
    ['config.voters must be an integer from 1 to 9', withConfig({ voters: 1e9 })],
    ['a cluster can have at most 9 nodes', withConfig({ voters: 9, learners: 1 })],
    ['config.fifo must be a boolean', withConfig({ fifo: 1 })],
    ['config.faults.drop must be an integer from 0 to 1e9', withConfig({ faults: { drop: -1 } })],
    [
      'config.disabledRules may contain only one-vote, up-to-date, current-term',
      withConfig({ disabledRules: [1] }),
    ],
    ['config.raft is missing', withConfig({ raft: null })],
    ['script must be an array of at most 10000 actions', { ...valid, script: {} }],
    ['a scripted action must have a valid time', { ...valid, script: [{ action: { kind: 'heal' } }] }],
    ['unknown action "explode"', { ...valid, script: [{ at: 1, action: { kind: 'explode' } }] }],
    ['excludedFaults must be an array of at most 10000 names', { ...valid, excludedFaults: [1] }],
  ])('rejects an invalid recording: %s', (message, value) => {
    expect(validateRecording(value)).toBe(message)
  })

  test.each<[unknown, RegExp]>([
    [{ kind: 'submit', node: 1, key: 'x', value: 0 }, /^submit: key and value/],
    [{ kind: 'submit', node: 0, key: 'x', value: '1' }, /^submit: node/],
    [{ kind: 'read', node: 1, key: 3 }, /^read: key/],
    [{ kind: 'partition', nodes: [0] }, /^partition: /],
    [{ kind: 'delay', delay: 1e12 }, /^delay: /],
    [{ kind: 'change', changes: [{ type: 'AddNode', nodeId: 77 }], transition: 'auto' }, /^change: /],
    [{ kind: 'toString' }, /unknown action/],
    ['heal', /must have a kind/],
  ])('rejects the invalid action %j', (action, message) => {
    expect(validateAction(action)).toMatch(message)
  })
})

function withConfig(overrides: object): unknown {
  return { ...valid, config: { ...valid.config, ...overrides } }
}
