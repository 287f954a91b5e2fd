import { CommandRejectedError } from 'quorate'
import { combineMachines, defineMachine, type MachineNode, map, table } from 'quorate/machines'
import { openHost } from 'quorate/node'
import { startTestCluster } from 'quorate/testing'
import { expect, expectTypeOf, test, vi } from 'vitest'
import { z } from 'zod'
import { clusterTest } from '../support/driver-cluster.ts'
import { hostTest } from '../support/host-cluster.ts'
import { temporaryDirectory } from '../support/temporary.ts'
import { running, start } from './cluster.ts'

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
    deposit: [z.string().trim(), z.number().refine((amount) => Promise.resolve(amount > 0), 'too small')],
  },
})

test('the test cluster runs machines, whose types are inferred', async () => {
  await using cluster = await startTestCluster({ machines: { bank, flags: map({ schema: z.boolean() }) } })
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
  await expect(machines.flags.set('a', 1)).rejects.toThrow(
    'Cannot call flags.set, because argument 2 is invalid',
  )
  defineMachine({
    state: () => ({}),
    commands: { add: (_context, amount: number) => amount },
    // @ts-expect-error -- the output of the schema must fit the argument
    schemas: { add: [z.string()] },
  })
})

test('each group of a host has its own state, at the version that the machines name', async () => {
  const started: string[] = []
  await using host = await openHost({
    name: 'a',
    directory: temporaryDirectory(),
    logger: false,
    machines: { bank, flags: map<boolean>().since(2) },
    onReplicaStarted: (group, node) => void started.push(`${group}: ${typeof node.machines.bank.deposit}`),
  })
  for (const group of ['x', 'y']) await host.createGroup(group)
  const [x, y] = [(await host.group('x')).machines, (await host.group('y')).machines]
  await x.flags.set('a', true)
  expect([await x.flags.get('a'), await y.flags.get('a')]).toEqual([true, undefined])
  expect(started).toEqual(['x: function', 'y: function'])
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

clusterTest('bad calls fail for their caller alone', async (cluster) => {
  const on = await start(cluster, { bank, values: map() })
  const { lastIndex } = cluster.node(1).status()
  await expect(on(2).bank.deposit('a', -1)).rejects.toThrow('argument 2 is invalid: too small')
  await expect(on(2).values.set('a', { home: new URL('http://a') })).rejects.toThrow(
    /^Cannot call values.set, because argument 2 .* an instance of URL at `home`. Pass plain data/,
  )
  await expect(cluster.node(2).propose(['shop', 'buy'])).rejects.toThrow('Unknown machine "shop"')
  await expect(cluster.node(2).propose(['bank', 'constructor'])).rejects.toThrow(
    'Unknown method "constructor"',
  )
  await expect(cluster.node(2).read(5)).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT' })
  expect(cluster.node(1).status().lastIndex).toBe(lastIndex)
  await expect(on(2).bank.close()).rejects.toMatchObject({ reason: 'open' })
  await expect(on(2).bank.deposit('a', 13)).rejects.toMatchObject({ reason: 'command-threw' })
  for (const id of cluster.ids) {
    expect(await on(id).bank.account('a')).toBeUndefined()
    expect(cluster.host(id).warnings).toEqual(['The command bank.deposit threw: unlucky'])
  }
})

test.each([
  ['commands.a', { commands: { a: async () => {} } }, 'Do asynchronous work before the call'],
  ['commands', { commands: { watch() {} } }],
  ['queries', { commands: { a() {} }, queries: { a() {} } }],
  ['since.b', { commands: { a() {} }, since: { b: 2 } }],
  ['schemas.a', { commands: { a() {} }, schemas: { a: z.string() } }],
  ['migrations', { commands: {}, migrations: { 1() {} } }],
])('refuses an invalid %s', (option, definition, advice = '') => {
  expect(() => Reflect.apply(defineMachine, null, [{ state: () => ({}), ...definition }]) as unknown).toThrow(
    new RegExp(`option \`${option}\`.*${advice}`),
  )
})

test('the test cluster reports a command that is not deterministic', async () => {
  let calls = 0
  const bad = defineMachine({
    state: () => ({ value: 0 }),
    commands: { add: ({ state }) => (state.value = calls++) },
  })
  const cluster = await startTestCluster({ machines: { bad } })
  await (await cluster.leader()).machines.bad.add()
  await expect(cluster.stop()).rejects.toMatchObject({
    code: 'ERR_CONFORMANCE',
    message: expect.stringContaining('The states of node-1 and node-2 differ') as string,
  })
  expect(cluster.nodes).toEqual([])
})

clusterTest('initial members with different initial states do not bootstrap', async (cluster) => {
  cluster.initialMembers = [1, 2]
  for (const id of cluster.initialMembers)
    await cluster.start(id, running({ a: defineMachine({ state: () => ({ id }), commands: {} }) }))
  await cluster.until(() => cluster.host(1).warnings.some((message) => message.includes('initial state')))
})

type Tags = { set: Set<string> }
const tags = {
  state: (): Tags => ({ set: new Set() }),
  commands: { add: ({ state }: { state: Tags }, tag: string) => void state.set.add(tag) },
  queries: { all: ({ state }: { state: Tags }) => [...state.set] },
}

clusterTest('an upgrade adds a command and a machine, and migrates the state', async (cluster) => {
  const next = {
    tags: defineMachine({
      ...tags,
      commands: { ...tags.commands, remove: ({ state }, tag: string) => state.set.delete(tag) },
      since: { remove: 2 },
      migrations: { 2: ({ state }) => ({ set: new Set(Array.from(state.set, (tag) => tag.toLowerCase())) }) },
    }),
    flags: map<number>().since(2),
  }
  const old = await start(cluster, { tags: defineMachine(tags) })
  const on = (id: number) => (cluster.node(id) as MachineNode<typeof next>).machines
  await old(1).tags.add('A')
  await cluster.restart(1, running(next))
  for (const call of [
    () => on(1).tags.remove('A'),
    () => on(1).flags.set('a', 1),
    () => on(1).flags.get('a'),
  ])
    await expect(call()).rejects.toMatchObject({ reason: 'version-not-active' })
  // A rollback restores the snapshot of the new code.
  await cluster.node(1).snapshot()
  await cluster.restart(1, running({ tags: defineMachine(tags) }))
  for (const id of cluster.ids) await cluster.restart(id, running(next))
  await cluster.until(() => cluster.node(2).status().version === 2)
  await on(2).flags.set('a', 1)
  expect([await on(3).tags.all(), await on(3).tags.remove('a'), await on(1).flags.get('a')]).toEqual([
    ['a'],
    true,
    1,
  ])
})

const oldCode = { tags: defineMachine(tags) }
const checksumIntervalMs = 100

clusterTest(
  'an upgrade can add a machine without `since` while it is unused, and be rolled back',
  async (cluster) => {
    const on = await start(cluster, oldCode, { checksumIntervalMs })
    // The cluster keeps the state with which it was created.
    const changed = defineMachine({ ...tags, state: () => ({ set: new Set(['changed']) }) })
    for (const machines of [{ tags: changed, flags: map() }, oldCode]) {
      await cluster.restart(2, running(machines))
      await on(1).tags.add('a')
      await cluster.sleep(500)
      await cluster.node(2).snapshot()
      expect(await on(2).tags.all()).toEqual(['a'])
    }
    expect(cluster.ids.flatMap((id) => cluster.host(id).eventsOf('stateMismatch'))).toEqual([])
  },
)

hostTest('an upgraded host creates a group with a machine that the others lack', async (cluster) => {
  cluster.options = { stateMachine: () => combineMachines(oldCode), checksumIntervalMs }
  const stateMachine = () => combineMachines({ ...oldCode, flags: map() }) as never
  const [a] = await Promise.all([
    cluster.start('a', { stateMachine }),
    cluster.start('b'),
    cluster.start('c'),
  ])
  await a.createGroup('g', { hosts: ['a'] })
  await a.setReplicas('g', ['a', 'b', 'c'])
  await (await a.group('g')).propose(['tags', 'add', 'a'])
  await cluster.sleep(3000)
  expect(cluster.replicas('g').map((node) => node.metrics().stateMismatches)).toEqual([0, 0, 0])
})

clusterTest('a machine that is added later runs its earlier migrations', async (cluster) => {
  const late = defineMachine({
    ...tags,
    migrations: { 2: ({ state }) => void state.set.add('migrated') },
  }).since(3)
  const on = await start(cluster, { late })
  await cluster.node(1).snapshot()
  await cluster.restart(1)
  expect(await on(1).late.all()).toEqual(['migrated'])
})

for (const [addition, call] of [
  ['machine', ['more', 'add', 'a']],
  ['method', ['tags', 'insert', 'a']],
] as const)
  clusterTest(
    `a member stops rather than diverge at a ${addition} that was added without \`since\``,
    async (cluster) => {
      const commands = { ...tags.commands, insert: tags.commands.add }
      const next = running({ tags: defineMachine({ ...tags, commands }), more: oldCode.tags })
      await start(cluster, oldCode)
      for (const id of [1, 2]) await cluster.restart(id, next)
      await cluster.node(1).propose(call)
      expect((await cluster.failure(3)).message).toContain(`Unknown ${addition}`)
      await cluster.restart(3, next)
      expect(await cluster.node(3).read([call[0], 'all'])).toEqual(['a'])
      await cluster.node(3).snapshot()
      if (addition === 'machine')
        await expect(cluster.restart(3)).rejects.toThrow('the snapshot has the machine more')
    },
  )
