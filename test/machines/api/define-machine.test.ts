import { CommandRejectedError } from 'quorate-raft/cluster'
import { defineMachine, locks, map, table } from 'quorate-raft/machines'
import { startTestCluster } from 'quorate-raft/testing'
import { expect, expectTypeOf, test, vi } from 'vitest'
import { z } from 'zod'
import { clusterTest } from '../../support/node-cluster.ts'
import { accessOf, start } from '../cluster.ts'

const bank = defineMachine({
  state: () => ({ accounts: table<{ balance: number }>() }),
  eventKey: (event: { account: string; amount: number }) => event.account,
  commands: {
    deposit({ state, emit }, account: string, amount: number) {
      const entry = state.accounts.get(account) ?? { balance: 0 }
      state.accounts.set(account, entry)
      entry.balance += amount
      if (amount === 13) throw new RangeError('unlucky')
      emit({ account, amount })
      return entry
    },
    close() {
      throw new CommandRejectedError('open')
    },
  },
  queries: { account: ({ state }, account: string) => state.accounts.get(account) },
  schemas: {
    deposit: [z.string().trim(), z.number().refine((amount) => amount > 0, 'too small')],
  },
})

test('the test cluster runs machines, whose types are inferred', async () => {
  await using cluster = await startTestCluster({ seed: 1, machines: { bank, flags: map<boolean>() } })
  const { machines } = await cluster.leader()
  expectTypeOf(machines.bank.deposit).toEqualTypeOf<
    (account: string, amount: number) => Promise<{ balance: number }>
  >()
  expectTypeOf(machines.bank.with({}).account).returns.toEqualTypeOf<
    Promise<{ balance: number } | undefined>
  >()
  expectTypeOf(machines.flags.get).returns.toEqualTypeOf<Promise<boolean | undefined>>()
  const events = machines.bank.watch()
  expect(await machines.bank.deposit(' a ', 5)).toEqual({ balance: 5 })
  for await (const { event } of events) {
    expect(event.account).toBe('a')
    break
  }
  // @ts-expect-error -- the value must be a boolean
  await expect(machines.flags.set('a', undefined)).rejects.toThrow(
    'Cannot call flags.set, because argument 2 is invalid',
  )
  defineMachine({
    state: () => ({}),
    // @ts-expect-error -- the output of the schema must fit the argument
    commands: { add: (_context, amount: number) => amount },
    schemas: { add: [z.string()] },
  })
})

clusterTest('commands do not wait while a snapshot is written', async (cluster) => {
  const { values } = (await start(cluster, { values: map() }))(1)
  await values.set('a', 1)
  const store = cluster.host(1).storage.snapshotStore
  const save = store.save.bind(store)
  vi.spyOn(store, 'save').mockImplementation((chunks) => cluster.sleep(1000).then(() => save(chunks)))
  const snapshot = cluster.node(1).snapshot()
  await values.with({ timeoutMs: 100 }).set('a', 2)
  await snapshot
})

clusterTest('calls take options, and results are copies', async (cluster) => {
  const on = await start(cluster, { bank })
  for (const id of [1, 2])
    expect(await on(id).bank.with({ idempotencyKey: 'k' }).deposit('a', 5)).toEqual({ balance: 5 })
  for (const result of [await on(1).bank.deposit('a', 1), await on(1).bank.account('a')])
    Object.assign(result ?? {}, { balance: 0 })
  await expect(on(1).bank.with({ signal: AbortSignal.abort() }).deposit('a', 1)).rejects.toMatchObject({
    reason: 'aborted',
  })
  cluster.partition([1], [2, 3])
  await expect(on(1).bank.with({ timeoutMs: 50 }).account('a')).rejects.toMatchObject({ code: 'ERR_REFUSED' })
  expect(await on(1).bank.with({ consistency: 'local' }).account('a')).toEqual({ balance: 6 })
})

clusterTest('all machines share one set of idempotency keys', async (cluster) => {
  const { a, b } = (await start(cluster, { a: map(), b: map() }))(2)
  const options = { idempotencyKey: 'k' }
  await a.with(options).set('x', 1)
  await expect(b.with(options).set('x', 1)).rejects.toMatchObject({ reason: 'idempotency-key-reused' })
})

clusterTest('bad calls fail for their caller alone', async (cluster) => {
  const on = await start(cluster, { bank, values: map() })
  const { lastIndex } = cluster.node(1).status()
  await expect(on(2).bank.deposit('a', -1)).rejects.toThrow('argument 2 is invalid: too small')
  await expect(on(2).values.set('a', { home: new URL('http://a') })).rejects.toThrow(
    /^Cannot call values.set, because argument 2 .* an instance of URL at `home`. Pass plain data/,
  )
  await expect(accessOf(cluster, 2).node.propose(['shop', 'buy'])).rejects.toThrow(
    'No machine is named "shop"',
  )
  await expect(accessOf(cluster, 2).node.propose(['bank', 'constructor'])).rejects.toThrow(
    'Cannot call "constructor"',
  )
  await expect(accessOf(cluster, 2).node.read(5 as never)).rejects.toMatchObject({
    code: 'ERR_INVALID_ARGUMENT',
  })
  await expect(cluster.node(2).propose(['bank', 'deposit', 'a', -1])).rejects.toThrow('bypass their schemas')
  await expect(cluster.node(2).read(['values', 'get', 1])).rejects.toThrow('bypass their schemas')
  expect(cluster.node(1).status().lastIndex).toBe(lastIndex)
  await expect(on(2).bank.close()).rejects.toMatchObject({ reason: 'open' })
  await expect(on(2).bank.deposit('a', 13)).rejects.toMatchObject({ reason: 'exception' })
  for (const id of cluster.ids) {
    expect(await on(id).bank.account('a')).toBeUndefined()
    expect(cluster.host(id).warnings).toEqual(id === 1 ? ['The command bank.deposit threw: unlucky'] : [])
  }
})

clusterTest('`this` works in handlers that the compiler cannot check', async (cluster) => {
  const commands = {
    one: () => 1,
    two(): number {
      return this.one() + 1
    },
  }
  const on = await start(cluster, { numbers: defineMachine({ state: () => ({}), commands }) })
  expect(await on(2).numbers.two()).toBe(2)
})

const asyncStep: unknown = async () => {}

test.each([
  ['commands.a', { commands: { a: async () => {} } }, 'Do asynchronous work before the call'],
  ['commands', { commands: { watch() {} } }],
  ['queries', { commands: { a() {} }, queries: { a() {} } }],
  ['minVersion', { commands: {}, minVersion: 2 }],
  ['schemas.a', { commands: { a() {} }, schemas: { a: z.string() } }],
  ['migrations', { commands: {}, migrations: { 1: { name: 'a', step() {} } } }],
  [
    'migrations',
    { commands: {}, migrations: { '2026-12-31': { name: 'a', step() {} } } },
    'keys.*2026-12-31',
  ],
  ['migrations.2', { commands: {}, migrations: { 2() {} } }],
  ['migrations.2.events', { commands: {}, migrations: { 2: { name: 'a', step() {}, events: true } } }],
  ['migrations.2', { commands: {}, migrations: { 2: { name: 'a', step() {}, events: asyncStep } } }],
  ['initialVersion', { commands: {}, initialVersion: 2 }],
  ['migrations.2', { commands: {}, migrations: { 2: { name: '', step() {} } } }],
  ['migrations.2', { commands: {}, migrations: { 2: { rows: {} } } }],
  ['migrations.2', { commands: {}, migrations: { 2: { name: 'a', step: asyncStep } } }],
])('refuses an invalid %s', (option, definition, advice = '') => {
  expect(() => Reflect.apply(defineMachine, null, [{ state: () => ({}), ...definition }]) as unknown).toThrow(
    new RegExp(`option \`${option}\`.*${advice}`),
  )
})

test('a client that passes a fence as an argument is told to use `with`', async ({ onTestFinished }) => {
  const cluster = await startTestCluster({ seed: 1, size: 1, machines: { locks: locks(), values: map() } })
  onTestFinished(() => cluster.stop())
  const { machines } = await cluster.connect()
  const fence = await machines.locks.acquire('a')
  await expect(machines.values.set('a', 1, { fence } as never)).rejects.toThrow('belongs in `with`')
  await fence.release()
})
