import {
  defineMachine,
  type MachineNode,
  map,
  type Migration,
  type Table,
  table,
} from 'quorate-raft/machines'
import { expect } from 'vitest'
import { connectTo } from '../../client/cluster.ts'
import { clusterTest, type NodeCluster } from '../../support/node-cluster.ts'
import { accessOf, running, start } from '../cluster.ts'

type Account = { euros: number } | { cents: number }
type State = { accounts: Table<Account> }

function release(migration?: Migration<State>) {
  const bank = defineMachine({
    state: (): State => ({ accounts: table([['initial', { euros: 1 }]]) }),
    commands: {
      open({ state, version }, first: number, count: number) {
        for (let i = first; i < first + count; i++)
          state.accounts.set(String(i), version < 2 ? { euros: 1 } : { cents: 100 })
        return version
      },
      audit() {},
    },
    queries: {
      shapes: ({ state, version }) => [
        version,
        ...new Set(Array.from(state.accounts, ([, row]) => JSON.stringify(row))),
      ],
    },
    ...(migration && { initialVersion: 1, minVersion: 1, migrations: { 2: migration } }),
  })
  return { bank, other: map<number>() }
}

const toCents = (row: Account): Account => ({ cents: 'euros' in row ? 100 * row.euros : NaN })
const cents: Migration<State> = { name: 'cents', rows: { accounts: toCents } }
const [before, after] = [
  [1, '{"euros":1}'],
  [2, '{"cents":100}'],
]

/** Starts a cluster with 1,000 accounts, whose migration takes many steps. */
async function startBank(cluster: NodeCluster) {
  const on = await start(cluster, release(), { maxCommandBytes: 2000, checksumIntervalMs: 100 })
  for (let first = 0; first < 1000; first += 100) await on(1).bank.open(first, 100)
  return on
}

async function rollOut(cluster: NodeCluster, migration: Migration<State>): Promise<void> {
  for (const id of cluster.ids) await cluster.restart(id, running(release(migration)))
}

/** Waits until the members have confirmed another attempt, and it has succeeded. */
function migrated(cluster: NodeCluster): Promise<void> {
  return cluster.until(() =>
    cluster.ids.every((id) => accessOf(cluster, id).find('bank').upgrade.requiredVersion === 2),
  )
}

const forms: [string, Migration<State>][] = [
  ['rows', cents],
  [
    'steps',
    {
      name: 'cents',
      step({ state }, cursor) {
        const page = [...state.accounts.entries({ after: cursor, limit: 20 })]
        for (const [key, row] of page) state.accounts.set(key, toCents(row))
        return page.at(-1)?.[0]
      },
    },
  ],
]

for (const [form, migration] of forms)
  clusterTest(
    `a migration of ${form} converts each row once, through snapshots and a leader change`,
    async (cluster) => {
      const on = await startBank(cluster)
      await rollOut(cluster, migration)
      const leader = await cluster.leader()
      const [survivor, third] = cluster.ids.filter((id) => id !== leader.id) as [number, number]
      await cluster.until(() => cluster.node(survivor).status().version === 2)
      await cluster.sleep(20)
      // Only the commands of the machine wait, and its queries see the old data.
      const opened = on(survivor).bank.open(1000, 1)
      await on(survivor).other.set('a', 1)
      await cluster.node(third).snapshot()
      expect(await on(survivor).bank.shapes()).toEqual(before)
      cluster.crash(leader.id)
      await cluster.restart(third, running(release(migration)))
      await (await cluster.leader([survivor, third])).transferLeadership(third)
      // The next attempt waits for all members.
      expect(await opened).toBe(1)
      await cluster.start(leader.id, running(release(migration)))
      await migrated(cluster)
      for (const id of cluster.ids) expect(await on(id).bank.shapes()).toEqual(after)
      expect(cluster.ids.flatMap((id) => cluster.host(id).eventsOf('stateMismatch'))).toEqual([])
    },
  )

for (const caller of ['member', 'client'])
  clusterTest(`the commands of a ${caller} that wait for a migration delay no others`, async (cluster) => {
    const on = await startBank(cluster)
    // Checksums are forwarded like commands.
    cluster.options = { ...cluster.options, checksumIntervalMs: 60_000 }
    let isDone = false
    const migration: Migration<State> = {
      name: 'long',
      step: (_context, cursor = '0') => (isDone ? undefined : String(Number(cursor) + 1)),
    }
    await rollOut(cluster, migration)
    await cluster.until(() => cluster.node(2).status().version === 2)
    cluster.latencyMs = 10
    await cluster.elect(1)
    await cluster.sleep(500)
    // The client can reach only a follower, so it does not move to the leader.
    const { bank, other } =
      caller === 'member' ? on(2) : (await connectTo(cluster, release(migration), [2])).machines
    const waiting = Array.from({ length: 600 }, (_, i) =>
      bank.with(i % 2 === 0 ? {} : { idempotencyKey: String(i) }).open(1000 + i, 1),
    )
    await cluster.sleep(1000)
    let forwarded = 0
    cluster.intercept = ({ type }, send) => {
      if (type === 'propose') forwarded++
      return send()
    }
    await expect(bank.with({ timeoutMs: 300 }).open(0, 1)).rejects.toMatchObject({ reason: 'migrating' })
    await other.with({ timeoutMs: 100 }).set('a', 1)
    expect(forwarded).toBe(2)
    isDone = true
    expect(new Set(await Promise.all(waiting))).toEqual(new Set([2]))
  })

clusterTest('a lone member migrates before it runs the first command of a new release', async (cluster) => {
  const bank = () => (cluster.node(1) as unknown as MachineNode<ReturnType<typeof release>>).machines.bank
  cluster.initialMembers = [1]
  await cluster.start(1, running(release()))
  expect(await bank().open(0, 100)).toBe(1)
  await cluster.restart(1, running(release(cents)))
  expect(await bank().open(0, 1)).toBe(2)
  expect(await bank().shapes()).toEqual(after)
})

clusterTest('a command that times out during a migration is refused', async (cluster) => {
  const on = await startBank(cluster)
  await rollOut(cluster, { name: 'endless', step: (_context, cursor = '0') => String(Number(cursor) + 1) })
  await cluster.until(() => cluster.node(1).status().version === 2)
  await expect(on(1).bank.with({ timeoutMs: 250 }).open(0, 1)).rejects.toMatchObject({
    reason: 'migrating',
    applied: 'no',
  })
})

clusterTest(
  'a migration that throws leaves the old data in service, until a corrected one is deployed',
  async (cluster) => {
    const on = await startBank(cluster)
    const faulty = (row: Account, key: string): Account => {
      if (key === '500') throw new TypeError('bad row')
      return toCents(row)
    }
    await rollOut(cluster, { name: 'cents', rows: { accounts: faulty } })
    const problem =
      'The migration of bank to version 2 has failed: bad row (in the row "500" of state.accounts)'
    await cluster.until(() => cluster.ids.some((id) => cluster.host(id).warnings.join().includes(problem)))
    expect(await on(2).bank.open(1000, 1)).toBe(1)
    expect(await on(2).bank.shapes()).toEqual(before)
    const { lastIndex } = cluster.node(2).status()
    await cluster.sleep(50)
    expect(cluster.node(2).status().lastIndex).toBeLessThan(lastIndex + 5)
    await rollOut(cluster, cents)
    await migrated(cluster)
    expect(await on(2).bank.shapes()).toEqual(after)
  },
)

/** Rolls out a migration that fails, and resolves with the message of that failure. */
async function failMigration(cluster: NodeCluster, migration: Migration<State>): Promise<string> {
  const failure = () =>
    cluster.ids.flatMap((id) => cluster.host(id).warnings).find((message) => message.includes('has failed'))
  await rollOut(cluster, migration)
  await cluster.until(() => failure() !== undefined)
  await cluster.sleep(100)
  return failure()!
}

const miscounted: Migration<State> = {
  name: 'cents',
  rows: {
    accounts(_, key) {
      if (key === 'initial') throw new TypeError('bad row')
      return { cents: 1 }
    },
  },
}

clusterTest('a corrected migration does not continue a retry of the faulty one', async (cluster) => {
  const on = await startBank(cluster)
  await failMigration(cluster, miscounted)
  await cluster.elect(1)
  await cluster.restart(2, running(release(miscounted)))
  await cluster.restart(3, running(release(cents)))
  await on(3).bank.shapes()
  await cluster.node(1).transferLeadership(2)
  await cluster.until(() => accessOf(cluster, 2).find('bank').rows.staged !== null)
  await cluster.node(2).transferLeadership(3)
  await migrated(cluster)
  expect(await on(3).bank.shapes()).toEqual(after)
})

clusterTest('a corrected migration does not continue one that has not ended', async (cluster) => {
  const on = await startBank(cluster)
  await rollOut(cluster, {
    name: 'cents',
    step({ state }, cursor = '0') {
      state.accounts.set('0', { cents: 1 })
      return String(Number(cursor) + 1)
    },
  })
  await cluster.until(() => cluster.node(1).status().version === 2)
  await cluster.sleep(100)
  await rollOut(cluster, cents)
  await migrated(cluster)
  expect(await on(1).bank.shapes()).toEqual(after)
})

clusterTest('a renamed correction stops no member, and is reported', async (cluster) => {
  const on = await startBank(cluster)
  expect(await failMigration(cluster, miscounted)).toContain('the same version and the name "cents"')
  await cluster.restart(3, running(release({ ...cents, name: 'all-cents' })))
  await cluster.elect(3)
  await cluster.sleep(1000)
  expect(cluster.host(3).warnings.join()).toContain(
    `it was started as "cents", which the leader's release lacks`,
  )
  for (const id of cluster.ids) expect(await on(id).bank.shapes()).toEqual(before)
})

type Untyped = Record<string, unknown>

for (const [mistake, migration, problem] of [
  ['deletes', { name: 'a', rows: { accounts: (row: Untyped) => delete row['euros'] } }, 'returned a boolean'],
  ['assigns', { name: 'a', rows: { accounts: (row: Untyped) => (row['tags'] = []) } }, 'returned an array'],
  [
    'assigns a field',
    { name: 'a', step: ({ state }: { state: Untyped }) => (state['limits'] = {}) },
    'return nothing or a new cursor',
  ],
] as const)
  clusterTest(`an arrow function that ${mistake} and returns the result changes no data`, async (cluster) => {
    const on = await startBank(cluster)
    expect(await failMigration(cluster, migration as never)).toContain(problem)
    expect(await on(1).bank.shapes()).toEqual(before)
  })

clusterTest('a row function that lacks its `return` changes no data', async (cluster) => {
  const on = await startBank(cluster)
  const migration = { name: 'cents', rows: { accounts: (row: Account) => void toCents(row) } }
  expect(await failMigration(cluster, migration as never)).toContain('the function returned nothing')
  expect(await on(1).bank.shapes()).toEqual(before)
})

clusterTest(
  'a row function may change a single row in place, in the first of many steps',
  async (cluster) => {
    const on = await startBank(cluster)
    const accounts = (row: Account, key: string): Account => {
      if (key === '0') Object.assign(row, { euros: 2 })
      return row
    }
    await rollOut(cluster, { name: 'gift', rows: { accounts } })
    await cluster.until(() => cluster.node(1).status().version === 2)
    await on(1).bank.audit()
    expect(await on(1).bank.shapes()).toEqual([2, '{"euros":2}', '{"euros":1}'])
  },
)

clusterTest(
  'a machine with the highest version cannot be omitted, but a migration deletes its rows',
  async (cluster) => {
    const on = await startBank(cluster)
    await rollOut(cluster, cents)
    await cluster.until(() => cluster.node(3).status().version === 2)
    await on(3).bank.audit()
    await cluster.node(3).snapshot()
    const { other } = release()
    await expect(cluster.restart(3, running({ other }))).rejects.toThrow(
      'With `machines`, the version is the highest number in `migrations`',
    )
    const bank = defineMachine({
      state: () => ({ accounts: table() }),
      commands: { size: ({ state }) => state.accounts.size },
      initialVersion: 1,
      migrations: {
        3: {
          name: 'drop',
          step({ state }) {
            const keys = [...state.accounts.keys({ limit: 100 })]
            for (const key of keys) state.accounts.delete(key)
            return keys.at(-1)
          },
        },
      },
    })
    for (const id of [3, 2, 1]) await cluster.restart(id, running({ bank, other }))
    await cluster.until(() => cluster.node(3).status().version === 3)
    const { machines } = cluster.node(3) as unknown as MachineNode<{ bank: typeof bank }>
    expect(await machines.bank.size()).toBe(0)
  },
)

clusterTest(
  'a member with another migration for an active version stops, and names both',
  async (cluster) => {
    const on = await startBank(cluster)
    await rollOut(cluster, cents)
    await cluster.until(() => cluster.node(3).status().version === 2)
    await on(3).bank.audit()
    await cluster.node(3).snapshot()
    await expect(cluster.restart(3, running(release({ name: 'owners', rows: {} })))).rejects.toThrow(
      /version 2 with the migration "cents", but this release has the migration "owners"/,
    )
    await cluster.restart(3, running(release(cents)))
    expect(await on(3).bank.shapes()).toEqual(after)
  },
)

clusterTest(
  'a member stops if its migration has a version that another machine has used',
  async (cluster) => {
    await startBank(cluster)
    const other = defineMachine({
      state: () => ({}),
      commands: {},
      migrations: { 2: { name: 'a', step() {} } },
    })
    for (const id of cluster.ids) await cluster.restart(id, running({ ...release(), other }))
    await cluster.until(() => cluster.node(3).status().version === 2)
    await cluster.sleep(100)
    await cluster.restart(3, running({ ...release(cents), other }))
    expect((await cluster.failure(3)).message).toContain('has reached version 2 without a migration')
  },
)

clusterTest('a new cluster never shows the data from before its migrations', async (cluster) => {
  const on = await start(cluster, release(cents))
  expect([await on(2).bank.shapes(), await on(2).bank.open(0, 1), await on(3).bank.shapes()]).toEqual([
    after,
    2,
    after,
  ])
})

clusterTest('a migration replaces a field, which `state()` does not bring back', async (cluster) => {
  type Tags = { names?: string[]; counts?: Table<number> }
  const tags = (migrations = {}) => ({
    tags: defineMachine({
      state: (): Tags => ({ names: [] }),
      commands: {
        add: ({ state }, tag: string) => void (state.names?.push(tag) ?? state.counts?.set(tag, 1)),
      },
      queries: {
        all: ({ state }) => [Object.keys(state), [...(state.counts?.keys() ?? [])]],
      },
      initialVersion: 1,
      migrations,
    }),
  })
  const count: Migration<Tags> = {
    name: 'count',
    step({ state }) {
      state.counts = table(state.names?.map((tag) => [tag, 1]))
      delete state.names
    },
  }
  await (await start(cluster, tags()))(1).tags.add('a')
  for (const id of cluster.ids) await cluster.restart(id, running(tags({ 2: count })))
  await cluster.until(() => cluster.node(1).status().version === 2)
  const { machines } = cluster.node(1) as unknown as MachineNode<ReturnType<typeof tags>>
  await machines.tags.add('b')
  expect(await machines.tags.all()).toEqual([['counts'], ['a', 'b']])
})

clusterTest('a migration deletes a large table in one step', async (cluster) => {
  const on = await startBank(cluster)
  await rollOut(cluster, { name: 'drop', step: ({ state }) => void (state.accounts = table()) })
  await cluster.until(() => cluster.node(1).status().version === 2)
  await on(1).bank.audit()
  expect(await on(2).bank.shapes()).toEqual([2])
})
