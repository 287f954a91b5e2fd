import { CommandRejectedError } from 'quorate-raft/cluster'
import { defineMachine, type Table, table } from 'quorate-raft/machines'
import { expect, test } from 'vitest'
import { MachineSet } from '../../src/machines/machine-set.ts'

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
