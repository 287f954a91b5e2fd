import type { OpenNodeOptions, OpenNodeStorageOptions } from 'quorate-raft/node'
import { expectTypeOf, test } from 'vitest'
import type { Machines } from '../../../src/machines/api/definition.ts'
import type { WithMachines } from '../../../src/machines/options.ts'
import type { OptionName } from '../../../src/node/member/options.ts'

// The type check of `npm run check` evaluates this assertion.
test('the table of options has exactly the options of the overloads of openNode', () => {
  expectTypeOf<OptionName>().toEqualTypeOf<
    keyof OpenNodeStorageOptions<never, never> | keyof WithMachines<OpenNodeOptions<never, never>, Machines>
  >()
})
