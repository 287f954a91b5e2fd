import { CommandRejectedError } from 'quorate-raft/cluster'
import { defineMachine, type Migration, type Table, table } from 'quorate-raft/machines'
import { expect, test } from 'vitest'
import { MachineSet } from '../../../src/machines/machine-set.ts'
import { clusterTest } from '../../support/node-cluster.ts'
import { running, start } from '../cluster.ts'

type Cart = { items: string[]; note?: unknown }
type State = { carts: Table<Cart>; orders: Table<Cart>; last?: Cart }
type Body = (state: State, user: string) => unknown

/** Returns a function that runs `body` as a command, and returns the stored state. */
function shop(body: Body) {
  const machine = defineMachine({
    state: (): State => ({ carts: table(), orders: table() }),
    commands: { run: ({ state }, user: string) => void body(state, user) },
    queries: { all: ({ state }) => ({ carts: [...state.carts], orders: [...state.orders] }) },
  })
  const set = new MachineSet({ machine })
  const entry = { term: 1, revision: 1, version: 1, elapsed: 0, timestamp: 0 }
  return (user: string) => {
    set.apply(['machine', 'run', user], entry)
    return set.query(['machine', 'all'], entry)
  }
}

test.each<[string, (state: State, user: string, empty: Cart) => unknown]>([
  ['a row', ({ carts }, user, empty) => carts.set(user, empty)],
  ['a shallow copy', ({ carts }, user, empty) => carts.set(user, { ...empty })],
  ['a shallowly frozen row', ({ carts }, user, empty) => carts.set(user, Object.freeze(empty))],
  [
    'a value in a Map',
    ({ carts }, user, empty) => carts.set(user, { items: [], note: new Map([[1, empty]]) }),
  ],
  [
    'a sealed row',
    ({ carts }, user, empty) => carts.set(user, Object.seal(Object.assign(empty, { items: null as never }))),
  ],
  ['a field', (state, _, empty) => (state.last = empty)],
  ['a row of a new table', (state, user, empty) => (state.carts = table([[user, empty]]))],
  [
    'a property that is assigned later',
    ({ carts }, user, empty) => {
      carts.set(user, { items: [] })
      carts.get(user)!.items = empty.items
    },
  ],
])('refuses a default that a second command stores as %s', (_, store) => {
  const empty = { items: [] }
  const run = shop((state, user) => store(state, user, empty))
  run('ann')
  expect(() => run('bob')).toThrow('that an earlier command has stored')
})

test('refuses a default that a rejected command has changed', () => {
  const empty: Cart = { items: [] }
  const run = shop(({ carts }, user) => {
    carts.set(user, empty)
    if (user !== 'eve') return
    empty.items.push(user)
    throw new CommandRejectedError('forbidden')
  })
  expect(() => run('eve')).toThrow(CommandRejectedError)
  expect(() => run('bob')).toThrow('that an earlier command has stored')
})

test('accepts a frozen constant, and a date or bytes until they change', () => {
  const [items, date, bytes] = [Object.freeze([]) as never, new Date(0), new Uint8Array(1)]
  const run = shop(({ carts }, user) => carts.set(user, { items, note: [date, bytes] }))
  run('ann')
  expect(run('bob')).toMatchObject({ carts: { length: 2 } })
  date.setTime(1)
  expect(() => run('eve')).toThrow('that an earlier command has stored')
})

test.each<[string, (cart: Cart) => Cart]>([
  ['itself', (cart) => cart],
  ['as a shallow copy', (cart) => ({ ...cart })],
])('refuses a row that changes after it was saved in a second table %s', (_, copy) => {
  const run = shop(({ carts, orders }, user) => {
    const cart = carts.get(user)
    if (cart === undefined) return carts.set(user, { items: ['tea'] })
    orders.set(user, copy(cart))
    cart.items.length = 0
  })
  run('ann')
  expect(() => run('ann')).toThrow('also in another row or field')
})

test('accepts an object in two rows if it does not change afterwards', () => {
  const run = shop(({ carts, orders }, user) => {
    const cart: Cart = { items: ['tea'] }
    orders.set(user, { ...cart })
    carts.set(user, cart)
    cart.note = 'ordered'
  })
  expect(run('ann')).toEqual({
    carts: [['ann', { items: ['tea'], note: 'ordered' }]],
    orders: [['ann', { items: ['tea'] }]],
  })
})

test('the advice for a shared default keeps the carts apart, and offers no copy', () => {
  const add = (empty: () => Cart) =>
    shop(({ carts }, user) => {
      const cart = carts.get(user) ?? empty()
      cart.items.push(`for ${user}`)
      carts.set(user, cart)
    })
  const constant = { items: [] }
  const faulty = add(() => constant)
  faulty('ann')
  expect(() => faulty('bob')).toThrow(/^(?!.*(copy|Clone)).*Create each default with a function/)

  const corrected = add(() => ({ items: [] }))
  corrected('ann')
  expect(corrected('bob')).toMatchObject({ carts: { 1: ['bob', { items: ['for bob'] }] } })
})

test('the advice for two rows does not hide a shared default', () => {
  const empty: Cart = { items: [] }
  const run = shop(({ carts, orders }, user) => {
    carts.set(user, empty)
    orders.set(user, structuredClone(empty))
    empty.items.push(user)
  })
  expect(run('ann')).toEqual({ carts: [['ann', { items: ['ann'] }]], orders: [['ann', { items: [] }]] })
  expect(() => run('bob')).toThrow('that an earlier command has stored')
})

test('the check leaves no visible trace, and accepts a changed object twice in one row', () => {
  const items: string[] = []
  const cart = { items, note: items }
  const run = shop(({ carts }, user) => {
    carts.set(user, cart)
    items.push('tea')
  })
  expect(run('ann')).toMatchObject({ carts: [['ann', { items: ['tea'], note: ['tea'] }]] })
  expect([Reflect.ownKeys(cart), Reflect.ownKeys(items)]).toEqual([
    ['items', 'note'],
    ['0', 'length'],
  ])
})

const archive = (copy: (cart: Cart) => Cart): Migration<State> => ({
  name: 'archive',
  step({ state }) {
    for (const [user, cart] of state.carts) {
      state.orders.set(user, copy(cart))
      cart.items = []
    }
  },
})
const constant = { items: ['gift'] }
const gifts: Migration<State> = {
  name: 'gifts',
  step({ state }, cursor) {
    state.orders.set(cursor ?? 'ann', constant)
    state.last = constant
    return cursor === undefined ? 'bob' : undefined
  },
}

for (const [title, migration, expected] of [
  ['fails if it changes an object in two rows', archive((cart) => cart), [['tea'], undefined]],
  ['may change an object after it has stored a copy', archive(structuredClone), [[], ['tea']]],
  ['may store a constant in each of its runs', gifts, [['tea'], ['gift']]],
] as const)
  clusterTest(`a step ${title}`, async (cluster) => {
    const release = (migrations: Record<number, Migration<State>>) => ({
      shop: defineMachine({
        state: (): State => ({ carts: table(), orders: table() }),
        commands: { fill: ({ state }) => state.carts.set('ann', { items: ['tea'] }) },
        queries: { items: ({ state }) => [state.carts.get('ann')?.items, state.orders.get('ann')?.items] },
        initialVersion: 1,
        minVersion: 1,
        migrations,
      }),
    })
    const on = await start(cluster, release({}))
    await on(1).shop.fill()
    for (const id of cluster.ids)
      await (await cluster.restart(id, running(release({ 2: migration })))).barrier()
    await cluster.sleep(3000)
    expect(await on(2).shop.items()).toEqual(expected)
    const warnings = cluster.ids.flatMap((id) => cluster.host(id).warnings).join()
    expect(warnings.includes('also in another row')).toBe(title.startsWith('fails'))
  })
