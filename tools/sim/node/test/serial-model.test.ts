import { defineMachine } from 'quorate-raft/machines'
import { expect, test } from 'vitest'
import { SerialModel } from '../machines/serial-model.ts'

const release = (state: object) => ({
  notes: defineMachine({ state: () => ({ ...state }), commands: { touch() {} } }),
})

// Only then may a command of the workload be too large.
test('a machine lacks initial values until a command stores them, and again for a new field', () => {
  const model = new SerialModel()
  const first = release({ a: 1 })
  expect(model.lacksInitialValues(first, 'notes')).toBe(true)

  const entry = { revision: 1, term: 1, timestamp: 0, elapsed: 0, version: 1 }
  model.apply(first, ['notes', 'touch'], entry, {
    outcome: '',
    machines: ['notes'],
    downtimes: new Map(),
    downtimeChanges: 0,
    requiredVersion: 1,
    exceedsQuota: false,
  })
  expect(model.lacksInitialValues(first, 'notes')).toBe(false)
  expect(model.lacksInitialValues(release({ a: 1, b: 2 }), 'notes')).toBe(true)
})
