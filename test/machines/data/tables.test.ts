import { inspect } from 'node:util'
import * as fc from 'fast-check'
import { CommandRejectedError, type SnapshotView } from 'quorate-raft/cluster'
import {
  type CommandContext,
  defineMachine,
  map,
  type Table,
  table,
  type TableRange,
} from 'quorate-raft/machines'
import { expect, test, vi } from 'vitest'
import { concatChunks } from '../../../src/common/encoding/chunks.ts'
import { MachineSet } from '../../../src/machines/machine-set.ts'
import { clusterTest } from '../../support/node-cluster.ts'
import { start, take, updateAll } from '../cluster.ts'

const entry = { term: 1, revision: 1, version: 1, elapsed: 0, timestamp: 0 }

/** A machine has data only once a command has stored its initial state. */
function checksumOf({
  set,
  run,
}: Pick<ReturnType<typeof open>, 'set'> & { run: (body: () => void) => unknown }): unknown {
  run(() => {})
  return set.checksum()
}

/** Returns a machine without a node, whose commands and queries are the functions that the test passes. */
function open<State extends object>(state: () => State) {
  type Body = (context: CommandContext<State>) => unknown
  const machine = defineMachine({
    state,
    commands: { run: (context, body: Body) => body(context) },
    queries: { read: (context, body: (state: State) => unknown) => body(context.state as State) },
  })
  const set = new MachineSet({ machine })
  return {
    set,
    run: (body: Body) => set.apply(['machine', 'run', body], entry),
    read: (body: (state: State) => unknown) => set.query(['machine', 'read', body], entry),
  }
}

const capture = (set: MachineSet) => set.snapshot()
const bytesOf = async (view: SnapshotView) => concatChunks(view.serialize() as AsyncIterable<Uint8Array>)

async function restore(set: MachineSet, bytes: Uint8Array): Promise<void> {
  async function* chunks() {
    yield* [bytes.subarray(0, 3), await Promise.resolve(bytes.subarray(3))]
  }
  await set.restoreFrom(chunks(), entry)
}

function select<Value>(rows: Map<string, Value>, range: TableRange) {
  const { prefix = '', after, before, reverse = false, limit } = range
  return [...rows]
    .filter(([key]) => key.startsWith(prefix) && (after === undefined || key > after))
    .filter(([key]) => before === undefined || key < before)
    .sort(([a], [b]) => (a < b === reverse ? 1 : -1))
    .slice(0, limit)
}

test('a table behaves like a sorted Map, through rollbacks and snapshots', async () => {
  type Row = { count: number }
  type Step = (rows: Table<Row>, model: Map<string, Row>) => void
  const key = fc.string({ unit: fc.constantFrom('a', '1', '\0', '\ud800', '\uffff'), maxLength: 3 })
  const range = fc.record(
    { prefix: key, after: key, before: key, reverse: fc.boolean(), limit: fc.nat(50) },
    { requiredKeys: [] },
  )
  const step = fc.oneof(
    fc.tuple(key, fc.nat(3)).map<Step>(([name, count]) => (rows, model) => {
      for (const target of [rows, model]) target.set(name, { count })
    }),
    // The tree gets a second level above 32 rows, and a third one at about 500.
    fc.tuple(key, fc.nat(600)).map<Step>(([prefix, length]) => (rows, model) => {
      for (let count = 0; count < length; count++)
        for (const target of [rows, model]) target.set(`${prefix}${count}`, { count })
    }),
    key.map<Step>((name) => (rows, model) => expect(rows.delete(name)).toBe(model.delete(name))),
    key.map<Step>((name) => (rows, model) => {
      expect([rows.has(name), rows.get(name), rows.size]).toEqual([
        model.has(name),
        model.get(name),
        model.size,
      ])
      for (const row of [rows.get(name), model.get(name)]) if (row !== undefined) row.count++
    }),
    range.map<Step>((one) => (rows, model) => expect([...rows.entries(one)]).toEqual(select(model, one))),
    range.map<Step>((one) => (rows, model) => {
      expect([...rows.values(one)]).toEqual(select(model, one).map(([, row]) => row))
    }),
    fc.constant<Step>((rows, model) => {
      for (const target of [rows, model]) target.clear()
    }),
    range.map<Step>((one) => (rows, model) => {
      for (const name of rows.keys(one)) rows.delete(name)
      for (const [name] of select(model, one)) model.delete(name)
    }),
  )
  const commands = fc.array(fc.tuple(fc.array(step, { maxLength: 6 }), fc.boolean(), fc.boolean()))
  const create = (rows: Iterable<[string, Row]> = []) => open(() => ({ rows: table(rows) }))
  const property = fc.property(commands, async (list) => {
    const { set, run, read } = create()
    let model = new Map<string, Row>()
    const snapshots: [SnapshotView, Map<string, Row>][] = []
    for (const [steps, isRejected, takesSnapshot] of list) {
      const next = new Map(Array.from(model, ([name, row]) => [name, { ...row }]))
      const command = () =>
        run(({ state }) => {
          for (const one of steps) one(state.rows, next)
          if (isRejected) throw new CommandRejectedError('rejected')
        })
      if (isRejected) expect(command).toThrow(expect.objectContaining({ reason: 'rejected' }))
      else command()
      if (!isRejected) model = next
      if (takesSnapshot) snapshots.push([capture(set), model])
    }
    expect(read(({ rows }) => [...rows])).toEqual(select(model, {}))
    // The checksum does not depend on the history of the rows.
    expect(checksumOf({ set, run })).toBe(checksumOf(create(model)))
    for (const [view, expected] of snapshots) {
      await restore(set, await bytesOf(view))
      expect(read(({ rows }) => [...rows])).toEqual(select(expected, {}))
    }
  })
  await fc.assert(property, { seed: 1 })
})

test('fields and rows keep every value of the default codec, also in a snapshot', () => {
  const data = fc.anything({ withBigInt: true, withDate: true, withMap: true, withSet: true })
  const property = fc.property(fc.oneof(data, fc.constant('table')), async (value) => {
    const { set, run, read } = open(() => ({ field: null as unknown, rows: table() }))
    run(({ state }) => state.rows.set('key', (state.field = value)))
    await restore(set, await bytesOf(capture(set)))
    expect(read(({ field, rows }) => [field, [...rows]])).toEqual([value, [['key', value]]])
  })
  return fc.assert(property, { seed: 1 })
})

test('the checksum depends on the table, the key and the value of each row', () => {
  const states = [
    { a: table(Object.entries({ x: 1, y: 2 })), b: table() },
    { a: table(Object.entries({ x: 2, y: 1 })), b: table() },
    { a: table(Object.entries({ x: 1, z: 2 })), b: table() },
    { a: table(), b: table(Object.entries({ x: 1, y: 2 })) },
  ]
  expect(new Set(states.map((state) => checksumOf(open(() => state)))).size).toBe(states.length)
})

test('the state is like an object, whose tables can be added, swapped, replaced and deleted', async () => {
  type State = Record<string, Table<number> | number>
  const initial = (): State => ({ a: table([['x', 1]]), b: table([['y', 2]]), c: table([['z', 3]]), n: 0 })
  const { set, run, read } = open(initial)
  const contents = () =>
    read((state) =>
      Object.entries(state).map(([name, one]) =>
        [name, typeof one === 'number' ? one : [...one]].flat(2).join(),
      ),
    )
  run(({ state }) => {
    ;(state['a'] as Table<number>).set('w', 0)
    Object.assign(state, { a: state['b'], b: state['a'], d: state['c'], n: table([['v', 4]]) })
    delete state['c']
  })
  expect(contents()).toEqual(['a,y,2', 'b,w,0,x,1', 'd,z,3', 'n,v,4'])
  run(({ state }) => void Object.assign(state, { a: table(), b: 5, c: table(), d: state['d'] }))
  expect(contents()).toEqual(['a', 'b,5', 'c', 'd,z,3', 'n,v,4'])
  expect(read((state) => ['b' in state, 'e' in state, state['constructor']])).toEqual([
    true,
    false,
    undefined,
  ])
  expect(read((state) => inspect(state, { depth: 3 }))).toMatch(/b: 5[^]*'z' => 3/)
  // No row of a former table remains.
  const fresh = open((): State => ({ a: table(), b: table(), c: table(), n: 0 }))
  fresh.run(({ state }) => void Object.assign(state, { b: 5, d: table([['z', 3]]), n: table([['v', 4]]) }))
  expect(await bytesOf(capture(set))).toEqual(await bytesOf(capture(fresh.set)))
})

test('`set` keeps the object until the command ends', () => {
  const { run, read } = open(() => ({ carts: table<string[]>() }))
  const cart: string[] = []
  run(({ state }) => {
    state.carts.set('ann', cart)
    cart.push('tea')
    state.carts.get('ann')!.push('milk')
  })
  cart.push('later')
  expect(cart).toEqual(['tea', 'milk', 'later'])
  expect(read(({ carts }) => carts.get('ann'))).toEqual(['tea', 'milk'])
})

test('a query changes nothing, and an object in two rows becomes two copies', () => {
  const { run, read } = open(() => ({ rows: table<number[]>() }))
  const shared = [1]
  run(({ state }) => ['a', 'b'].map((key) => state.rows.set(key, shared)))
  shared.push(2)
  run(({ state }) => state.rows.get('a')?.push(3))
  read(({ rows }) => [rows.get('a')?.push(4), rows.delete('b')])
  expect(read(({ rows }) => Object.fromEntries(rows))).toEqual({ a: [1, 3], b: [1] })
})

type Loose = { count: number; field: Record<string, unknown>; rows: Table<Record<string, unknown>> }

test.each<[string, (state: Loose) => unknown]>([
  [
    'a row in state.rows. The default codec cannot encode an instance of URL at `home`',
    ({ rows }) => rows.set('b', { home: new URL('http://a') }),
  ],
  [
    'a row in state.rows. The default codec cannot encode an iterator at `names`',
    ({ rows }) => rows.set('b', { names: rows.keys() }),
  ],
  [
    'a row in state.rows. The default codec cannot encode a function',
    ({ rows }) => Object.assign(rows.get('a') ?? {}, { call() {} }),
  ],
  [
    '"field" in the state. The default codec cannot encode a circular',
    ({ field }) => (field['self'] = field),
  ],
  ['large collections in top-level tables', ({ field }) => (field['nested'] = table())],
  ['a property of state.rows, which is a table', ({ rows }) => Object.assign(rows, { b: {} })],
  ['the limit is 67108864', ({ rows }) => rows.set('b', { text: 'x'.repeat(2 ** 26) })],
  ['Expected `key` to be a string', ({ rows }) => rows.set(1 as never, {})],
  ['Unknown option `range.start`', ({ rows }) => [...rows.keys({ start: 'a' } as never)]],
])('a command is rejected and changes nothing: %s', (message, body) => {
  const { run, read } = open((): Loose => ({ count: 0, field: {}, rows: table([['a', {}]]) }))
  expect(() => run(({ state }) => void [state.count++, body(state)])).toThrow(message)
  expect(read(({ count, field, rows }) => [count, field, [...rows]])).toEqual([0, {}, [['a', {}]]])
})

test('a command is rejected if a snapshot could not hold its event', () => {
  const { run, read } = open(() => ({ count: 0 }))
  for (const event of [new URL('http://a'), { text: 'x'.repeat(2 ** 27) }])
    expect(() => run(({ state, emit }) => void [state.count++, emit(event)])).toThrow(/cannot (encode|emit)/i)
  expect(read(({ count }) => count)).toBe(0)
})

test('an initial state that is not a plain object is refused', () => {
  for (const state of [new Map(), [], table()])
    expect(() => open(() => state)).toThrow('Expected `machine.state()` to be a plain object')
})

test('a range decodes only the rows that it returns, and a snapshot or a checksum none', () => {
  const { set, run, read } = open(() => ({
    rows: table(Array.from({ length: 5000 }, (_, i) => [`key-${i}`, i])),
  }))
  run(() => {})
  using parse = vi.spyOn(JSON, 'parse')
  using stringify = vi.spyOn(JSON, 'stringify')
  read(({ rows }) => [...rows.entries({ prefix: 'key-3', limit: 10 })].length)
  capture(set)
  void set.checksum()
  expect([parse.mock.calls.length, stringify.mock.calls.length]).toEqual([10, 1])
})

test('a truncated snapshot and one of another format are refused', async () => {
  const { set } = open(() => ({ count: 0 }))
  await expect(restore(set, (await bytesOf(capture(set))).slice(0, -11))).rejects.toThrow('truncated')
  await expect(restore(set, Buffer.from('\0\0\0\x0b[["Map",0]]'))).rejects.toThrow('not written by')
  for (const later of ['\0\0\0\x0c["format",6]', '\0\0\0\x0c["format",4]\0\0\0\x08["next"]'])
    await expect(restore(set, Buffer.from(later))).rejects.toThrow('Upgrade quorate-raft')
})

const bank = defineMachine({
  state: () => ({ accounts: table([['ann', { balance: 100 }]]), fees: 0 }),
  commands: {
    transfer({ state, emit, setTimer, clearTimer }, from: string, to: string, amount: number) {
      ;(state.accounts.get(from) as { balance: number }).balance -= amount + 1
      state.fees++
      emit(`sent ${amount}`)
      clearTimer('fail')
      setTimer('unexpected', { afterMs: 0 })
      if (amount > 100) throw new CommandRejectedError('insufficient')
      ;(state.accounts.get(to) as { balance: number }).balance += amount
    },
    remind: ({ setTimer }, key: string, afterMs: number) => setTimer(key, { afterMs }),
    fees: ({ state }) => state.fees,
  },
  queries: { all: ({ state }) => [state.fees, ...state.accounts] },
  onTimer({ state, emit, setTimer }, key) {
    emit(`${key} ${state.fees}`)
    if (key !== 'fail') return
    state.fees++
    setTimer(key, { afterMs: 0 })
    throw new Error('failed')
  },
})

clusterTest('a command or a timer handler that throws changes no row, timer or event', async (cluster) => {
  const on = await start(cluster, { bank })
  // Queries see only applied effects. Only a handler that follows in the same batch would see a change in the
  // leader's draft.
  await Promise.all(['fail', 'last'].map((key) => on(1).bank.remind(key, 500)))
  const calls = [
    on(2).bank.transfer('ann', 'nobody', 30),
    on(2).bank.transfer('ann', 'ann', 200),
    on(2).bank.fees(),
  ]
  expect(await Promise.allSettled(calls)).toMatchObject([
    { reason: { reason: 'exception' } },
    { reason: { reason: 'insufficient' } },
    { value: 0 },
  ])
  for (const id of cluster.ids) {
    expect(await take(on(id).bank.watch({ after: '0' }), 1)).toMatchObject([{ event: 'last 0' }])
    expect(await on(id).bank.all()).toEqual([0, ['ann', { balance: 100 }]])
  }
  expect(cluster.host(1).warnings).toEqual([
    expect.stringContaining('The command bank.transfer threw'),
    'The timer handler of bank has failed for the key "fail", and will be retried: failed',
  ])
})

clusterTest(
  'commands are applied while a snapshot is serialized, and are not part of it',
  async (cluster) => {
    const { values } = (await start(cluster, { values: map() }))(1)
    // The store receives chunks of 1 MiB, and the rows that change below are not in the first one.
    await updateAll(
      values,
      Array.from({ length: 5000 }, (_, i) => ({ key: `k${i}`, value: 'x'.repeat(600), ttlMs: 60_000 })),
    )
    const store = cluster.host(1).storage.snapshotStore
    const save = store.save.bind(store)
    let text = ''
    let writes = 0
    async function* interleave(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>) {
      for await (const chunk of chunks) {
        text += Buffer.from(chunk).toString()
        if (text.includes('"rows"')) await values.with({ timeoutMs: 100 }).set(`k${4999 - writes++}`, 'later')
        yield chunk
      }
    }
    vi.spyOn(store, 'save').mockImplementation((chunks) => save(interleave(chunks)))
    await cluster.node(1).snapshot()
    expect([writes > 2, text.includes('later')]).toEqual([true, false])
  },
)

clusterTest('a large plain field logs one warning, and a large table none', async (cluster) => {
  const users = defineMachine({
    state: () => ({ plain: new Map<string, string>(), rows: table<string>() }),
    commands: {
      add: ({ state }, field: 'plain' | 'rows', name: string) =>
        void state[field].set(name, 'x'.repeat(20_000)),
    },
  })
  const on = await start(cluster, { users })
  for (const name of 'abcd') await on(1).users.add('rows', name)
  await on(1).users.add('plain', 'a')
  expect(cluster.host(1).warnings).toEqual([])
  for (const name of 'bcd') {
    await on(1).users.add('plain', name)
    await cluster.sleep(name === 'b' ? 61_000 : 0)
  }
  expect(cluster.host(1).warnings).toEqual([expect.stringMatching(/field plain of users .* table\(\)/)])
})

clusterTest('one command clears a table that is larger than an effect may be', async (cluster) => {
  const logs = defineMachine({
    state: () => ({ lines: table<string>() }),
    commands: {
      add({ state }, batch: number) {
        for (let i = 0; i < 50; i++) state.lines.set(`${batch}/${i}`, '')
      },
      restart({ state }) {
        state.lines.clear()
        state.lines.set('first', 'line')
      },
    },
    queries: { all: ({ state }) => [...state.lines] },
  })
  const on = await start(cluster, { logs }, { maxCommandBytes: 1000 })
  for (let batch = 0; batch < 20; batch++) await on(1).logs.add(batch)
  await on(2).logs.restart()
  for (const id of cluster.ids) expect(await on(id).logs.all()).toEqual([['first', 'line']])
})

clusterTest('a map is listed backwards in pages', async (cluster) => {
  const { values } = (await start(cluster, { values: map<number>() }))(1)
  await values.update(['a', 'b1', 'b2', 'b3', 'c'].map((key, value) => ({ key, value })))
  const range = { prefix: 'b', reverse: true, limit: 2 }
  expect(await values.list(range)).toMatchObject({
    entries: [
      ['b3', 3],
      ['b2', 2],
    ],
    more: true,
  })
  expect(await values.list({ ...range, before: 'b2' })).toMatchObject({ entries: [['b1', 1]], more: false })
})
