import { MemStorage, OptionsError, RawNode } from 'quorate-raft'
import { expect, test } from 'vitest'
import { deviationsOf, etcdCompat } from '../../src/core/deviations.ts'

test('every deviation is enabled by default and disabled by etcdCompat', () => {
  expect(new Set(Object.values(deviationsOf({})))).toEqual(new Set([true]))
  expect(new Set(Object.values(deviationsOf({ ...etcdCompat })))).toEqual(new Set([false]))
})

test.each(['etcdCompat', 'deviations'])('RawNode rejects %s as an unknown option', (name) => {
  expect(() => new RawNode({ id: 1, storage: new MemStorage(), [name]: true })).toThrow(OptionsError)
})
