/** The states of `assess`. The other files of this folder test what follows from them in a cluster. */

import { defineMachine, type Machine, table } from 'quorate-raft/machines'
import { expect, test } from 'vitest'
import { Store } from '../../../src/machines/data/store.ts'
import { assess } from '../../../src/machines/releases/assess.ts'
import { examineRelease, type Release } from '../../../src/machines/releases/release.ts'
import { Replica } from '../../../src/machines/replica/replica.ts'

function shop(state: () => object, options: object = {}): Machine {
  return defineMachine({ state, commands: {}, ...options })
}

function releaseOf({ resolved }: Machine): Release {
  return examineRelease('shop', resolved, resolved.version, [])
}

/** Returns the data that a cluster has after starting with this release. */
function dataOf(machine: Machine): Store {
  const { version } = machine.resolved
  const instance = new Replica({ shop: machine }, version, []).find('shop')
  const store = new Store()
  return store.withWrites(instance.withInitialValues(store, version)[1])
}

const items = () => ({ items: 0 })
const asTable = () => ({ items: table() })
const renamed = () => ({ goods: 0 })
const migration = (name: string, minVersion: number) => ({
  migrations: { 2: { name, step() {} } },
  minVersion,
})
const first = shop(items)
const cents = shop(items, migration('cents', 2))
const incompatible = (...causes: string[]) => ({ state: 'incompatible', causes })
const behind = { state: 'behind', neededVersion: 2 }

test.each<[title: string, stored: Machine, release: Machine, expected: object]>([
  ['the same release', cents, cents, { state: 'servable' }],
  ['an added field', first, shop(() => ({ items: 0, coupons: 0 })), { state: 'uninitialized' }],
  ['a migration that the release needs', first, cents, behind],
  ['a migration that it does not need', first, shop(items, migration('cents', 1)), { state: 'servable' }],
  ['a rollback', cents, first, incompatible('ahead')],
  ['a rollback across a renaming', cents, shop(renamed), incompatible('ahead', 'edit')],
  ['another migration for a version', cents, shop(items, migration('euros', 2)), incompatible('conflict')],
  ['a renamed field', first, shop(renamed), incompatible('edit')],
  ['a renamed field with a migration', first, shop(renamed, migration('rename', 2)), behind],
  ['a changed field', first, shop(asTable), incompatible('changed-field')],
  ['a changed field with any migration', first, shop(asTable, migration('convert', 1)), behind],
])('assesses %s', (_, stored, release, expected) => {
  expect(assess(releaseOf(release), dataOf(stored))).toMatchObject(expected)
})

test('a machine without data is new, unless it may be a dropped machine under another name', () => {
  expect(assess(releaseOf(first), new Store())).toEqual({ state: 'new' })
  expect(assess(releaseOf(first), new Store(), 'store')).toMatchObject(incompatible('edit'))
})

test('data is behind for a caller that needs a later version', () => {
  expect(assess(releaseOf(first), dataOf(first), undefined, 2)).toEqual(behind)
})
