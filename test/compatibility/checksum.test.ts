/**
 * During a rolling upgrade, members with different releases compare the checksums of their machines. If a
 * release computed another checksum for the same state, they would report healthy members as diverged. Do not
 * update these values.
 */

import { defineMachine, table } from 'quorate-raft/machines'
import { expect, test } from 'vitest'
import { MachineSet } from '../../src/machines/machine-set.ts'

const notes = defineMachine({
  state: () => ({ rows: table<unknown>(), count: 0 }),
  commands: {
    set: ({ state }, key: string, value: unknown) => state.rows.set(key, value),
    delete: ({ state }, key: string) => state.rows.delete(key),
    clear: ({ state }) => state.rows.clear(),
    increment: ({ state }) => ++state.count,
    announce: ({ emit }) => emit('event'),
  },
})

/** Each command, with the checksum after it. */
const fixture = [
  [['b', 'set', 'key', 1], '7d3a3305'],
  [['b', 'set', 'key', { nested: [true, null] }], '5aec62af'],
  [['b', 'set', 'é€😀', 'é€😀'], '7729712a'],
  [['b', 'set', 'date', new Date(1)], '7a19c1cd'],
  [['b', 'increment'], '7f9a49e4'],
  [['b', 'announce'], '7e5823d3'],
  [['a', 'set', 'key', 1], '3c879aa7'],
  [['b', 'delete', 'key'], 'ba85ff9d'],
  [['b', 'clear'], '7a432df0'],
] as const

/** The values are those of the data of 1.0.0-rc.1, which has no declaration, and another form of a date. */
class WithoutDeclarations extends MachineSet {
  override checksum(): string {
    for (const { store } of this.replica.instances.values()) store.apply([['meta', 'declaration', null]])
    const { store } = this.replica.instances.get('b')!
    if (store.rows('state.rows').get('date') !== undefined)
      store.apply([['state.rows', 'date', '~[["Date","1970-01-01T00:00:00.001Z"]]']])
    return super.checksum()
  }
}

test('machines have the same checksums as in earlier releases', () => {
  const machines = new WithoutDeclarations({ b: notes, a: notes, unused: notes })
  const actual = fixture.map(([command], i) => {
    const context = { term: 1, revision: i + 1, version: 1, elapsed: 0, timestamp: 0 }
    machines.apply([...command], context)
    return [command, machines.checksum()]
  })
  expect(actual).toEqual(fixture)
})
