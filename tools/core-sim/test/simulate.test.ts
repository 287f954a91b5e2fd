import { randomConfig, simulateRawNode } from '../index.ts'
import { expect, test } from 'vitest'
import { testSeeds } from './seeds.ts'

testSeeds(1, 5)

test('rejects unknown options', () => {
  const config = randomConfig(1)
  const [stateMachine, prevote, trace] = [{ stateMachine: {} }, { prevote: true }, { trace: true }]
  expect(() => simulateRawNode({ ...config, ...stateMachine })).toThrow('Unknown option `stateMachine`')
  expect(() => simulateRawNode({ ...config, raft: { ...config.raft, ...prevote } })).toThrow(
    'Unknown option `prevote`',
  )
  expect(() => simulateRawNode(config, { unchecked: true, ...trace })).toThrow('Unknown option `trace`')
})
