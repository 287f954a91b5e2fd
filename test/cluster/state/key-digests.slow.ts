import { test } from 'vitest'
import { checkKeys, machineKinds } from './key-digests-model.ts'

test.each(machineKinds)('keys agree with a model of whole commands, for a state machine %s', (kind) =>
  checkKeys(kind, 300),
)
