/** Mistakes in migrations, and the way back to the earlier release. */

import {
  defineMachine,
  type MachineNode,
  type Machines,
  map,
  type Migration,
  type Table,
  table,
} from 'quorate-raft/machines'
import { expect, test } from 'vitest'
import { restoreBackup } from '../../../src/cluster/operations/restore.ts'
import { connectTo } from '../../client/cluster.ts'
import { clusterTest, type NodeOptions, type NodeCluster } from '../../support/node-cluster.ts'
import { accessOf, running, start } from '../cluster.ts'

type User = { plan?: string }
type State = { rows: Table<User> }
type Migrations = Record<number, Migration<State>>

function machine(migrations: Migrations, minVersion?: number) {
  return defineMachine({
    state: (): State => ({ rows: table() }),
    commands: {
      add({ state, emit, version }, name: string) {
        emit(name)
        state.rows.set(name, {})
        return version
      },
    },
    queries: { get: ({ state }, name: string) => state.rows.get(name) },
    initialVersion: 1,
    migrations,
    minVersion,
  })
}

function release(users: Migrations = {}, admins: Migrations = {}, minVersion?: number) {
  return { admins: machine(admins, minVersion), users: machine(users, minVersion), other: map<number>() }
}

const plan: Migration<State> = { name: 'plan', rows: { rows: (user) => ({ ...user, plan: 'free' }) } }
/** A backfill that lacks its `return`. */
const faulty = { name: 'plan', rows: { rows: (user: User) => void (user.plan ??= 'free') } } as never

/** Returns a migration that continues until the test lets it end. */
function longMigration() {
  const progress = { steps: 0, mayEnd: false }
  const migration: Migration<State> = {
    name: 'plan',
    step({ state }) {
      state.rows.set('ann', { plan: 'long' })
      return progress.mayEnd ? undefined : String(++progress.steps)
    },
  }
  return { progress, migration }
}

async function startUsers(cluster: NodeCluster) {
  const on = await start(cluster, release())
  await on(1).users.add('ann')
  await on(1).admins.add('ann')
  cluster.latencyMs = 20
  return on
}

/** A rolling restart, followed by enough time for an activation. */
async function deploy(cluster: NodeCluster, machines: Machines, ids = cluster.ids, options?: NodeOptions) {
  for (const id of ids) {
    await cluster.stop(id)
    await (await cluster.start(id, running(machines, options))).barrier()
  }
  await cluster.sleep(2000)
}

const migrationsOf = (cluster: NodeCluster, id: number) =>
  accessOf(cluster, id)
    .statuses()
    .flatMap(({ migration }) => migration ?? [])
const machinesOf = (cluster: NodeCluster, id: number) =>
  (cluster.node(id) as unknown as MachineNode<ReturnType<typeof release>>).machines

async function expectRolledBack(cluster: NodeCluster): Promise<void> {
  for (const id of cluster.ids) {
    const { users, admins } = machinesOf(cluster, id)
    for (const one of [users, admins]) expect([await one.get('ann'), await one.add('bob')]).toEqual([{}, 1])
    expect([cluster.node(id).status().version, migrationsOf(cluster, id)]).toEqual([1, []])
  }
}

const lacks = (required: number) => ({ code: 'ERR_APP_VERSION', required })
const paused = { reason: 'incompatible-data' }

test('a migration cannot be numbered by date', () => {
  machine({ 10_000: plan })
  for (const version of [10_001, 261_231, 20_261_231_120_000])
    expect(() => machine({ [version]: plan })).toThrow(`keys are integers from 2 to 10000, got "${version}"`)
})

test('two keys cannot name the same migration', () => {
  const migrations = Object.fromEntries(['2', '02'].map((key) => [key, plan]))
  expect(() => machine(migrations)).toThrow('one key for each version, got "02"')
})

clusterTest('migrations with padded numbers all run, in the order of their numbers', async (cluster) => {
  const append = (version: number): Migration<{ seen: number[] }> => ({
    name: `append ${version}`,
    step: ({ state }) => void state.seen.push(version),
  })
  const history = defineMachine({
    state: () => ({ seen: [] as number[] }),
    commands: {},
    queries: { seen: ({ state }) => state.seen },
    initialVersion: 1,
    migrations: Object.fromEntries([
      ['02', append(2)],
      ['3', append(3)],
    ]),
  })
  await cluster.bootstrap(1, running({ history }))
  const { machines } = cluster.node(1) as unknown as MachineNode<{ history: typeof history }>
  expect(await machines.history.seen()).toEqual([2, 3])
})

clusterTest('the limit of versions also applies to a state machine and to `holdVersion`', async (cluster) => {
  const stateMachine = { version: 10_001, apply() {}, snapshot: () => new Uint8Array(), restore() {} }
  await cluster.bootstrap(1)
  for (const options of [{ machine: () => stateMachine as never }, { holdVersion: 10_001 }])
    await expect(cluster.restart(1, options)).rejects.toThrow('an integer from 1 to 10000')
})

clusterTest('a release that skips a number neither starts nor joins', async (cluster) => {
  const on = await startUsers(cluster)
  const skipping = running(release({ 3: plan }))
  await expect(cluster.restart(3, skipping)).rejects.toMatchObject(lacks(2))
  const { options } = cluster
  cluster.options = { ...options, ...skipping }
  await expect(cluster.join(4)).rejects.toMatchObject(lacks(2))
  expect(
    cluster
      .node(1)
      .clusterStatus()
      .members.map(({ version }) => version),
  ).toEqual([1, 1, 1])
  const complete = release({ 3: plan }, { 2: plan })
  await cluster.restart(3, running(complete))
  await deploy(cluster, complete, [1, 2])
  expect(await on(1).users.get('ann')).toEqual({ plan: 'free' })
})

clusterTest('a backfill that has nothing to do succeeds', async (cluster) => {
  const on = await startUsers(cluster)
  await deploy(cluster, release({ 2: { name: 'plan', rows: { rows: (user) => user } } }))
  expect(await on(1).users.add('bob')).toBe(2)
})

for (const kind of ['failed', 'unfinished'])
  for (const source of ['log', 'snapshot'])
    clusterTest(
      `the earlier release starts from a ${source} with a migration that is ${kind}`,
      async (cluster) => {
        const on = await startUsers(cluster)
        const oldClient = await connectTo(cluster, release())
        await deploy(cluster, release({ 2: kind === 'failed' ? faulty : longMigration().migration }))
        expect(migrationsOf(cluster, 1).map(({ failure }) => failure !== null)).toEqual([kind === 'failed'])
        if (source === 'snapshot') for (const id of cluster.ids) await cluster.node(id).snapshot()
        await deploy(cluster, release())
        await expectRolledBack(cluster)
        expect(await oldClient.machines.users.add('cy')).toBe(1)
        const { users } = (await connectTo(cluster, release({ 2: plan }))).machines
        await expect(users.add('cy')).rejects.toMatchObject({ reason: 'version-not-active' })
        // The number is free again, for another name and another machine.
        await deploy(cluster, release({ 2: { ...plan, name: 'renamed' } }, { 2: plan }))
        for (const row of [users.get('ann'), users.get('cy'), on(1).admins.get('bob')])
          expect(await row).toEqual({ plan: 'free' })
        await expect(cluster.restart(3, running(release()))).rejects.toMatchObject(lacks(2))
      },
    )

clusterTest('the rollback of one follower ends a migration in progress', async (cluster) => {
  await startUsers(cluster)
  const { progress, migration } = longMigration()
  await deploy(cluster, release({ 2: migration }, {}, 1))
  await cluster.elect(1)
  await cluster.sleep(1000)
  await deploy(cluster, release(), [3])
  progress.mayEnd = true
  await cluster.sleep(2000)
  await expectRolledBack(cluster)
})

for (const exit of ['stop', 'crash'] as const)
  clusterTest(`after the ${exit} of a leader, the next attempt waits for that member`, async (cluster) => {
    const on = await startUsers(cluster)
    await deploy(cluster, release({ 2: faulty }))
    await cluster.elect(1)
    await deploy(cluster, release({ 2: plan }), [2, 3])
    await cluster[exit](1)
    await cluster.sleep(5000)
    await expect(on(2).users.get('ann')).rejects.toMatchObject(paused)
    expect(cluster.node(2).clusterStatus().blockedBy).toEqual(['n1'])
    await cluster.start(1, running(release()))
    await deploy(cluster, release(), [2, 3])
    await expectRolledBack(cluster)
  })

clusterTest('`holdVersion` holds a version that has been rolled back', async (cluster) => {
  const on = await startUsers(cluster)
  await deploy(cluster, release({ 2: faulty }))
  await deploy(cluster, release())
  await deploy(cluster, release({ 2: plan }, {}, 1), cluster.ids, { holdVersion: 1 })
  await expectRolledBack(cluster)
  await cluster.node(2).activateVersion()
  expect(await on(2).users.add('bob')).toBe(2)
})

for (const source of ['log', 'snapshot'])
  clusterTest(
    `a member that finds a completed migration in a ${source} pauses only that machine`,
    async (cluster) => {
      const on = await startUsers(cluster)
      const { progress, migration } = longMigration()
      const next = release({ 2: migration }, { 3: faulty })
      await deploy(cluster, next, cluster.ids, { snapshots: { trailingEntries: 0, maxRetainedBytes: 0 } })
      await cluster.elect(1)
      await cluster.sleep(1000)
      cluster.crash(3)
      progress.mayEnd = true
      const keyed = { idempotencyKey: 'key' }
      await on(1).users.with(keyed).add('bob')
      await cluster.sleep(3000)
      if (source === 'snapshot') await cluster.node(1).snapshot()
      await (await cluster.start(3, running(release()))).barrier()
      await cluster.elect(3)
      for (const call of [on(3).users.get, on(3).users.add])
        await expect(call('ann')).rejects.toMatchObject(paused)
      const oldClient = await connectTo(cluster, release(), [3])
      for (const { users } of [on(3), oldClient.machines])
        await expect(users.with(keyed).add('bob')).rejects.toMatchObject({ code: 'ERR_RESULT_OUTDATED' })
      for (const { users } of [on(3), oldClient.machines]) {
        const events = users.watch({ after: '0' })
        expect(await events.next()).toMatchObject({ value: { event: 'ann' } })
        await expect(events.next()).rejects.toMatchObject({ reason: 'incompatible-data' })
      }
      await on(3).admins.add('bob')
      await on(3).other.set('a', 1)
      // The second of two migrations has failed, so only a correction helps.
      await expect(cluster.restart(3, running(release()))).rejects.toMatchObject(lacks(2))
      const corrected = release({ 2: migration }, { 3: plan })
      await cluster.restart(3, running(corrected))
      await deploy(cluster, corrected, [1, 2])
      expect(await on(3).admins.get('bob')).toEqual({ plan: 'free' })
    },
  )

clusterTest(
  'a member whose migration has completed under another name pauses only that machine',
  async (cluster) => {
    const on = await startUsers(cluster)
    await deploy(cluster, release({ 2: longMigration().migration }))
    await deploy(cluster, release({ 2: { ...plan, name: 'renamed' } }), [3])
    await cluster.elect(3)
    await on(3).users.add('bob')
    await expect(on(1).users.get('ann')).rejects.toMatchObject(paused)
    await on(1).other.set('a', 1)
  },
)

clusterTest(
  'no later migration of another machine prevents the rollback of a failed one',
  async (cluster) => {
    const on = await startUsers(cluster)
    await deploy(cluster, release({ 2: faulty }, { 3: plan }))
    await expect(on(1).admins.get('ann')).rejects.toThrow('the preceding migration of users has failed')
    await deploy(cluster, release())
    await expectRolledBack(cluster)
  },
)

for (const kind of ['succeeds', 'does not end'])
  clusterTest(`a new machine whose migration ${kind} can be rolled back`, async (cluster) => {
    await startUsers(cluster)
    const guests = machine({ 2: kind === 'succeeds' ? plan : longMigration().migration })
    await deploy(cluster, { ...release(), guests })
    expect(cluster.node(1).status().version).toBe(2)
    await cluster.node(1).snapshot()
    await deploy(cluster, release())
    await expectRolledBack(cluster)
  })

for (const version of [1, 2])
  clusterTest(
    `a backup needs the release of its last completed migration, version ${version}`,
    async (cluster) => {
      await startUsers(cluster)
      const completed = version === 1 ? {} : { 2: plan }
      await deploy(cluster, release({ ...completed, [version + 1]: faulty }))
      const clock = cluster.time.createClock()
      cluster.host(4).clock = clock
      const storage = await cluster.openStorage(4)
      const backup = cluster.node(1).backup()
      expect(await restoreBackup(storage, { name: 'n4', backup, clock })).toMatchObject({ version })
      await storage.close()
      for (const id of [1, 2, 3]) cluster.crash(id)
      const unsuitable = version === 1 ? release({ 3: plan }) : release()
      await expect(cluster.start(4, running(unsuitable))).rejects.toMatchObject(lacks(2))
      await cluster.restart(4, running(release(completed)))
      expect(await machinesOf(cluster, 4).users.add('bob')).toBe(version)
    },
  )

clusterTest('a migration of a new machine above its `minVersion` prevents a rollback', async (cluster) => {
  await startUsers(cluster)
  const next = { ...release(), guests: machine({ 2: plan }, 1) }
  await deploy(cluster, next, [1])
  await cluster.elect(1)
  await deploy(cluster, next, [2, 3])
  await expect(cluster.restart(3, running(release()))).rejects.toMatchObject(lacks(2))
})

clusterTest('a cluster cannot return to a version before its first', async (cluster) => {
  const on = await start(cluster, release({ 2: plan }, {}, 1))
  await on(3).other.set('a', 1)
  await expect(cluster.restart(3, running(release()))).rejects.toMatchObject(lacks(2))
})

clusterTest("another machine's migration raises the `version` of a command", async (cluster) => {
  const on = await startUsers(cluster)
  await deploy(cluster, release({ 3: faulty }, { 2: plan }, 1))
  expect([await on(1).users.add('bob'), await on(1).users.get('ann')]).toEqual([2, {}])
})

/** Returns a migration whose step is too slow while `stall.isOn`. */
function lateMigration(cluster: NodeCluster) {
  const stall = { isOn: true, runs: 0 }
  const migration: Migration<State> = {
    name: 'plan',
    step({ state }) {
      stall.runs++
      const leader = cluster.ids.find((id) => cluster.node(id).status().role === 'leader') as number
      if (stall.isOn) cluster.host(leader).clock.advance(600)
      state.rows.set('ann', { plan: 'free' })
    },
  }
  return { stall, migration }
}

clusterTest('a migration that was too slow is tried again, at intervals that double', async (cluster) => {
  // Each process has its own delay, so a change of the leader would add attempts.
  await cluster.bootstrap(1, running(release(), { electionTimeoutMs: 1000 }))
  const users = () => (cluster.node(1) as unknown as MachineNode<ReturnType<typeof release>>).machines.users
  await users().add('ann')
  const { stall, migration } = lateMigration(cluster)
  await deploy(cluster, release({ 2: migration }), [1], { electionTimeoutMs: 1000 })
  await expect(users().get('ann')).rejects.toThrow('was too slow. The leader will try it again')
  expect(accessOf(cluster, 1).statuses()).toContainEqual(
    expect.objectContaining({ migration: expect.objectContaining({ isLate: true }) as object }),
  )
  // An attempt has two runs. The delays are 5, 10, 20 and 40 seconds.
  await cluster.sleep(60_000)
  expect(stall.runs).toBe(8)

  stall.isOn = false
  await cluster.sleep(30_000)
  expect(await users().get('ann')).toEqual({ plan: 'free' })
})

clusterTest('three members complete a migration that was too slow on each of them', async (cluster) => {
  const on = await startUsers(cluster)
  const { stall, migration } = lateMigration(cluster)
  await deploy(cluster, release({ 2: migration }))
  for (const id of cluster.ids) {
    await cluster.elect(id)
    await cluster.sleep(3000)
  }
  stall.isOn = false
  await cluster.sleep(30_000)
  expect(await on(2).users.get('ann')).toEqual({ plan: 'free' })
})

clusterTest('a machine serves between late attempts, which wait for a rollback', async (cluster) => {
  const on = await startUsers(cluster)
  const { stall, migration } = lateMigration(cluster)
  await deploy(cluster, release({ 2: migration }, {}, 1))
  expect(await on(2).users.add('bob')).toBe(1)

  // The next attempt would succeed, and is due while a member is down for its rollback.
  stall.isOn = false
  const leader = (await cluster.leader()).status().id
  const [follower, other] = cluster.ids.filter((id) => id !== leader) as [number, number]
  await cluster.stop(follower)
  await cluster.sleep(20_000)
  expect(await on(leader).users.add('eve')).toBe(1)
  await (await cluster.start(follower, running(release()))).barrier()
  await deploy(cluster, release(), [other, leader])
  expect([await on(2).users.get('ann'), stall.runs]).toEqual([{}, 2])
})

clusterTest('a renamed correction of a late migration is not reported as late', async (cluster) => {
  const on = await startUsers(cluster)
  await deploy(cluster, release({ 2: lateMigration(cluster).migration }))
  await deploy(cluster, release({ 2: { name: 'faster', step() {} } }))
  await cluster.sleep(10_000)
  await expect(on(2).users.get('ann')).rejects.toThrow('the migration has failed')
})

clusterTest('a migration that throws is not tried again', async (cluster) => {
  await startUsers(cluster)
  let runs = 0
  const step = (): void => {
    runs++
    throw new Error('faulty')
  }
  await deploy(cluster, release({ 2: { name: 'plan', step } }))
  await cluster.sleep(30_000)
  expect(runs).toBe(1)
})
