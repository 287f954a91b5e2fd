import { expect, test } from 'vitest'
import { Catalog, type Group } from '../../src/host/catalog.ts'
import { initialMembership } from '../../src/node/state/membership.ts'

const [a, b, c] = [
  { name: 'a', id: 1 },
  { name: 'b', id: 2 },
  { name: 'c', id: 3 },
] as const

const newCatalog = () =>
  new Catalog(() => initialMembership([a, b, c].map(({ id, name }) => ({ id, name, address: null }))))

const policy = { replicaCount: 1, isPinned: true }

function create(catalog: Catalog, group: string) {
  return catalog.apply({ type: 'create', group, hosts: [a], policy, reuseName: false, isRestored: false })
}

test('ignores the completion of a move whose target has changed since', () => {
  const catalog = newCatalog()
  create(catalog, 'g')
  catalog.apply({ type: 'place', group: 'g', hosts: [b], policy })
  const { id, version } = catalog.groups.get('g') as Group
  catalog.apply({ type: 'place', group: 'g', hosts: [c], policy })
  catalog.apply({ type: 'joined', group: 'g', id, version })
  expect(catalog.groups.get('g')?.replicas.map(({ state }) => state)).toEqual([
    'active',
    'leaving',
    'joining',
  ])
})

test('ignores a plan for an earlier version of a group', () => {
  const catalog = newCatalog()
  create(catalog, 'g')
  const { id, version } = catalog.groups.get('g') as Group
  catalog.apply({ type: 'place', group: 'g', hosts: [b], policy })
  catalog.apply({ type: 'replan', group: 'g', id, version, hosts: [c] })
  expect(catalog.groups.get('g')?.target).toEqual(['b'])
})

test('a move that fails restores the earlier number of replicas', () => {
  const catalog = newCatalog()
  create(catalog, 'g')
  catalog.apply({ type: 'place', group: 'g', hosts: [a, b], policy: { replicaCount: 2, isPinned: false } })
  const { id, version } = catalog.groups.get('g') as Group
  catalog.apply({ type: 'failed', group: 'g', id, version, replica: id + 1, reason: '', avoidsHost: true })
  expect(catalog.groups.get('g')).toMatchObject({ target: ['a'], policy })
})

test('a snapshot carries the groups, the moves, the deleted names and the next id', () => {
  const [leader, follower] = [newCatalog(), newCatalog()]
  for (const catalog of [leader, follower]) create(catalog, 'old')
  follower.takeChanges()
  leader.apply({ type: 'delete', group: 'old' })
  create(leader, 'g')
  leader.apply({ type: 'move', group: 'g', from: 'a', to: b })
  follower.restore(leader.snapshot())
  expect([...follower.takeChanges()].sort()).toEqual(['g', 'old'])
  expect([...follower.moving]).toEqual(['g'])
  expect(create(follower, 'old')?.[0]).toBe('deleted')
  for (const catalog of [leader, follower]) create(catalog, 'next')
  expect(follower.groups).toEqual(leader.groups)
  for (const { load } of [leader, follower]) expect(Object.fromEntries(load)).toEqual({ a: 2, b: 1 })
})

test('refuses a snapshot with a field of a later release', () => {
  const snapshot = Buffer.from(JSON.stringify({ nextId: 1, groups: [], deleted: [], quotas: [] }))
  expect(() => newCatalog().restore(snapshot)).toThrow(/unknown field "quotas".*Upgrade quorate/)
})
