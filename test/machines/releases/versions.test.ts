/** Which data and which callers a release of a machine runs for. */

import { defineMachine, type MachineNode, type Machines, map, table } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { connectTo } from '../../client/cluster.ts'
import { clusterTest, type NodeCluster } from '../../support/node-cluster.ts'
import { accessOf, running, start } from '../cluster.ts'

type Account = { euros?: number; cents?: number }

const toCents = (row: Account): Account => ({ cents: 100 * row.euros! })

/** @param convert - the migration to version 2. The first release has none */
function release(convert?: (row: Account) => Account, minVersion?: number) {
  const usesEuros = (version: number): boolean => convert === undefined || (minVersion === 1 && version < 2)
  const bank = defineMachine({
    state: () => ({ accounts: table<Account>([['ann', { euros: 0 }]]), fired: 0 }),
    commands: {
      deposit({ state, version }, euros: number) {
        const row = state.accounts.get('ann')!
        if (usesEuros(version)) row.euros! += euros
        else row.cents! += 100 * euros
      },
      remind: ({ setTimer }, afterMs: number) => setTimer('reminder', { afterMs }),
    },
    queries: { load: ({ state }) => state.accounts.get('ann'), fired: ({ state }) => state.fired },
    onTimer: ({ state, version }) => void (state.fired = version),
    minVersion,
    initialVersion: 1,
    migrations: convert === undefined ? {} : { 2: { name: 'cents', rows: { accounts: convert } } },
  })
  return { bank, other: map<number>() }
}

async function deploy(cluster: NodeCluster, machines: Machines, ids = cluster.ids): Promise<void> {
  for (const id of ids) await (await cluster.restart(id, running(machines))).barrier()
}

const refused = (reason: string, text = '') => ({
  code: 'ERR_REFUSED',
  reason,
  message: expect.stringContaining(text) as string,
})

for (const leader of [1, 3])
  clusterTest(
    `a release is paused until its migration has run, while node ${leader} leads`,
    async (cluster) => {
      const on = await start(cluster, release())
      await on(1).bank.deposit(5)
      await deploy(cluster, release(toCents), [1, 2])
      await cluster.elect(leader)
      await cluster.sleep(2000)
      const blocked = refused('version-not-active', `earlier release: ${cluster.node(3).name}.`)
      for (const id of [1, 2]) {
        await expect(on(id).bank.deposit(1)).rejects.toMatchObject(blocked)
        await expect(on(id).bank.load()).rejects.toMatchObject(blocked)
        await on(id).other.set('a', id)
        expect(cluster.node(id).health()).toBe('ready')
        expect(accessOf(cluster, id).statuses()[0]?.pause?.problem).toEqual(blocked.message)
      }
      // The command of the earlier release would run the code of the leader.
      if (leader === 1) await expect(on(3).bank.deposit(1)).rejects.toMatchObject(blocked)
      expect(await on(3).bank.load()).toEqual({ euros: 5 })
      await deploy(cluster, release(toCents), [3])
      await cluster.sleep(2000)
      await on(3).bank.deposit(1)
      expect(await on(1).bank.load()).toEqual({ cents: 600 })
      expect(accessOf(cluster, 1).statuses()[0]?.pause).toBeNull()
    },
  )

clusterTest(
  'a failed migration pauses commands, queries and timers until it is corrected',
  async (cluster) => {
    const on = await start(cluster, release())
    await on(1).bank.deposit(5)
    await on(1).bank.remind(30_000)
    const faulty = (): never => {
      throw new Error('bad row')
    }
    await deploy(cluster, release(faulty))
    await cluster.sleep(31_000)
    const failed = refused('incompatible-data', 'the migration has failed')
    await expect(on(2).bank.deposit(1)).rejects.toMatchObject(failed)
    await expect(on(2).bank.load()).rejects.toMatchObject(failed)
    await deploy(cluster, release(toCents))
    await cluster.sleep(2000)
    expect([await on(2).bank.load(), await on(2).bank.fired()]).toEqual([{ cents: 500 }, 2])
  },
)

clusterTest('a query waits for a migration in progress, until its timeout', async (cluster) => {
  const counter = (step?: () => string | undefined) => ({
    counter: defineMachine({
      state: () => ({}),
      commands: {},
      queries: { version: ({ version }) => version },
      initialVersion: 1,
      migrations: step === undefined ? {} : { 2: { name: 'long', step } },
    }),
  })
  const on = await start(cluster, counter())
  await on(1).counter.version()
  let steps = 0
  let mayEnd = false
  const next = counter(() => (mayEnd ? undefined : String(++steps)))
  await deploy(cluster, next)
  await cluster.until(() => steps > 0)
  cluster.latencyMs = 20
  const { machines } = await connectTo(cluster, next)
  const waiting = [on(2).counter.version(), machines.counter.version()]
  for (const caller of [on(2), machines])
    await expect(caller.counter.with({ timeoutMs: 300 }).version()).rejects.toMatchObject(
      refused('migrating'),
    )
  mayEnd = true
  expect(await Promise.all(waiting)).toEqual([2, 2])
})

clusterTest('the first query of a lone member waits for the migration', async (cluster) => {
  cluster.initialMembers = [1]
  const bank = () => (cluster.node(1) as unknown as MachineNode<ReturnType<typeof release>>).machines.bank
  await cluster.start(1, running(release()))
  await bank().deposit(5)
  await cluster.restart(1, running(release(toCents)))
  expect(await bank().load()).toEqual({ cents: 500 })
})

clusterTest(
  'a release with `minVersion` 1 serves both releases throughout, with their keys',
  async (cluster) => {
    const on = await start(cluster, release())
    const old = (await connectTo(cluster, release())).machines.bank
    await on(1).bank.with({ idempotencyKey: 'first' }).deposit(1)
    for (const id of cluster.ids) {
      await deploy(cluster, release(toCents, 1), [id])
      await on(id).bank.with({ idempotencyKey: 'first' }).deposit(1)
      await on(id).bank.deposit(1)
      await old.deposit(1)
    }
    await cluster.sleep(2000)
    expect(await old.load()).toEqual({ cents: 700 })
  },
)

clusterTest('an outdated client is refused for that machine only, and told to deploy', async (cluster) => {
  await start(cluster, release())
  const { bank, other } = (await connectTo(cluster, release())).machines
  await bank.deposit(5)
  const outdated = refused('outdated-client', 'Deploy the client')
  const watched = bank.watch().next()
  watched.catch(() => {})
  await deploy(cluster, release(toCents))
  // Until the client has noticed that its member restarted, the outcome of a command is unknown.
  await cluster.sleep(4000)
  for (const call of [() => bank.deposit(1), () => bank.load(), () => bank.watch().next(), () => watched])
    await expect(call()).rejects.toMatchObject(outdated)
  await other.set('a', 1)
  expect(await (await connectTo(cluster, release(toCents))).machines.bank.load()).toEqual({ cents: 500 })
})

clusterTest('the leader refuses an outdated client whose member still serves it', async (cluster) => {
  await start(cluster, release(toCents, 1))
  await deploy(cluster, release(toCents), [1])
  await cluster.elect(1)
  const { bank } = (await connectTo(cluster, release(), [2])).machines
  await expect(bank.deposit(1)).rejects.toMatchObject(refused('outdated-client'))
  expect(await bank.load()).toEqual({ cents: 0 })
})

clusterTest('a client that is deployed before the members needs `minVersion`', async (cluster) => {
  await start(cluster, release())
  const { bank } = (await connectTo(cluster, release(toCents))).machines
  for (const call of [() => bank.deposit(1), () => bank.load(), () => bank.watch().next()])
    await expect(call()).rejects.toMatchObject(refused('version-not-active'))
  const tolerant = (await connectTo(cluster, release(toCents, 1))).machines.bank
  await tolerant.deposit(1)
  expect(await tolerant.load()).toEqual({ euros: 1 })
})

clusterTest(
  'a machine with migrations that is new in a release works during the rollout',
  async (cluster) => {
    const { other } = release()
    await start(cluster, { other })
    await deploy(cluster, release(toCents), [1, 2])
    await cluster.elect(1)
    const { bank } = (cluster.node(2) as unknown as MachineNode<ReturnType<typeof release>>).machines
    await bank.deposit(1)
    await bank.remind(0)
    await cluster.sleep(500)
    expect([await bank.load(), await bank.fired(), cluster.node(2).status().version]).toEqual([
      { cents: 100 },
      2,
      1,
    ])
    await deploy(cluster, release(toCents), [3])
    await cluster.until(() => cluster.node(2).status().version === 2)
    expect(await bank.load()).toEqual({ cents: 100 })
  },
)

clusterTest('a release that lacks a migration of the data is paused', async (cluster) => {
  const migrations = { 3: { name: 'nothing', step() {} } }
  const later = defineMachine({ state: () => ({}), commands: {}, migrations })
  const on = await start(cluster, { ...release(toCents), later })
  await on(1).bank.deposit(1)
  await deploy(cluster, { ...release(), later })
  const lacking = refused('incompatible-data', 'the migration to version 2, which this release lacks')
  await expect(on(2).bank.deposit(1)).rejects.toMatchObject(lacking)
  await expect(on(2).bank.load()).rejects.toMatchObject(lacking)
})

clusterTest('a migration that never ends on the initial state pauses only its machine', async (cluster) => {
  const endless = defineMachine({
    state: () => ({}),
    commands: {},
    initialVersion: 1,
    migrations: { 2: { name: 'pages', step: (_, cursor = '0') => String(Number(cursor) + 1) } },
  })
  const on = await start(cluster, { endless, other: map<number>() })
  await on(2).other.set('a', 1)
  await cluster.sleep(100)
  expect(accessOf(cluster, 1).statuses()[0]?.migration).toMatchObject({ name: 'pages', failure: null })
})

clusterTest('a `holdVersion` that would pause a machine is refused at the start', async (cluster) => {
  const on = await start(cluster, release())
  await expect(cluster.restart(3, running(release(toCents), { holdVersion: 1 }))).rejects.toMatchObject({
    code: 'ERR_INVALID_OPTION',
    message: expect.stringContaining('at least 2, because the machine bank') as string,
  })
  await cluster.restart(3, running(release(toCents, 1), { holdVersion: 1 }))
  await on(3).bank.deposit(1)
})
