/** The version that the result of `state()` has. */

import { combineMachines, defineMachine, type Machines, type Migration, table } from 'quorate-raft/machines'
import { startTestCluster } from 'quorate-raft/testing'
import { expect, test } from 'vitest'
import { clusterTest, type NodeCluster } from '../../support/node-cluster.ts'
import { running, start } from '../cluster.ts'

type State = { fee?: number; euros?: number; sweeps?: number }

const times = (factor: number): Migration<State> => ({
  name: `times ${factor}`,
  step: ({ state }) => void (state.fee = factor * (state.fee as number)),
})

function release(initial: State, migrations: Migration<State>[] = [], initialVersion?: number) {
  const shop = defineMachine({
    state: () => ({ ...initial }),
    commands: {},
    queries: { fee: ({ state }) => state.fee, sweeps: ({ state }) => state.sweeps },
    onTimer: ({ state }) => void (state.sweeps = (state.sweeps ?? 0) + 1),
    initialVersion,
    migrations: Object.fromEntries(migrations.map((migration, i) => [i + 2, migration])),
  })
  return { shop }
}

async function deploy(cluster: NodeCluster, machines: Machines): Promise<void> {
  for (const id of cluster.ids) await (await cluster.restart(id, running(machines))).barrier()
  await cluster.sleep(2000)
}

test('`initialVersion` is required only if a migration changes the value of state()', () => {
  const withRows = (rows: [string, number][]) => {
    const shop = defineMachine({
      state: () => ({ fees: table(rows) }),
      commands: {},
      migrations: { 2: { name: 'cents', rows: { fees: (euros) => 100 * euros } } },
    })
    return { shop }
  }
  for (const machines of [release({ fee: 500 }, [times(1), times(100)]), withRows([['a', 500]])])
    expect(() => combineMachines(machines)).toThrow('`initialVersion` to be declared in the machine shop')
  for (const machines of [release({ fee: 0 }, [times(100)]), withRows([])])
    expect(() => combineMachines(machines)).not.toThrow()
})

for (const [initialVersion, fee] of [
  [1, 5],
  [3, 5000],
] as const)
  clusterTest(`a new cluster runs only the migrations after version ${initialVersion}`, async (cluster) => {
    const on = await start(cluster, release({ fee }, [times(100), times(10)], initialVersion))
    expect(await on(2).shop.fee()).toBe(5000)
    await deploy(cluster, release({ fee: 1 }, [times(100), times(10), times(2)], 4))
    expect(await on(2).shop.fee()).toBe(10_000)
  })

clusterTest(
  'a migration does not convert the new initial value of a field that it finds missing',
  async (cluster) => {
    const on = await start(cluster, release({}))
    await on(2).shop.fee()
    const latest = release({ fee: 500 }, [times(100)], 2)
    await deploy(cluster, latest)
    await expect(on(2).shop.fee()).rejects.toThrow('its earlier value, and all migrations before 2 but')
    await deploy(cluster, release({ fee: 5 }))
    await deploy(cluster, latest)
    expect(await on(2).shop.fee()).toBe(500)
  },
)

test('the advice for a new field works after another machine has migrated', async () => {
  const other = (migrations: Migration<State>[]) => release({}, migrations).shop
  const shop = (initial: State, migrations = {}, initialVersion?: number) =>
    defineMachine({
      state: () => ({ ...initial }),
      commands: {},
      queries: { fee: ({ state }) => state.fee },
      migrations,
      initialVersion,
    })
  await using cluster = await startTestCluster({
    seed: 1,
    size: 1,
    machines: { other: other([]), shop: shop({}) },
  })
  const feeWith = async (definition: ReturnType<typeof shop>) => {
    await cluster.advance(1000)
    const node = await cluster.restartNode('node-1', {
      machines: { other: other([unsweep]), shop: definition },
    })
    await cluster.advance(3000)
    return node.machines.shop.fee()
  }
  const latest = shop({ fee: 500 }, { 3: times(100) }, 3)
  await expect(feeWith(latest)).rejects.toThrow('all migrations before 3 but no others')
  expect([await feeWith(shop({ fee: 5 })), await feeWith(latest)]).toEqual([5, 500])
})

clusterTest('a migration may assign a new field that has its version', async (cluster) => {
  const on = await start(cluster, release({ euros: 7 }))
  await on(2).shop.fee()
  const step = ({ state }: { state: State }): void => {
    state.fee = 100 * (state.euros as number)
    delete state.euros
  }
  await deploy(cluster, release({ euros: 0, fee: 500 }, [{ name: 'fee', step }], 2))
  expect(await on(2).shop.fee()).toBe(700)
})

const sweep: Migration<State> = { name: 'sweep', step: ({ setTimer }) => setTimer('sweep', { afterMs: 100 }) }
const unsweep: Migration<State> = { name: 'unsweep', step: ({ clearTimer }) => clearTimer('sweep') }
const sweepAndFail: Migration<State> = {
  name: 'sweep',
  step(context) {
    context.setTimer('sweep', { afterMs: 100 })
    throw new Error('The state has a later shape')
  },
}

/** Returns the fee and the number of sweeps of a new cluster. */
async function create(machines: ReturnType<typeof release>, size = 1) {
  await using cluster = await startTestCluster({ seed: 1, size, machines })
  const { shop } = (await cluster.leader()).machines
  await cluster.advance(1000)
  return [await shop.fee(), await shop.sweeps()]
}

/** Renames `euros` to `fee`. It changes nothing if `euros` is missing. */
const rename: Migration<State> = {
  name: 'rename',
  step({ state }) {
    if (state.euros !== undefined) state.fee = 100 * state.euros
    delete state.euros
  },
}
const double: Migration<State> = {
  name: 'double',
  step: ({ state }) => void (state.euros = 2 * (state.euros ?? 0)),
}

const setTo = (version: number, last: number): string =>
  `Set it to ${version}, and let state() return the values as they are after migration ${last}`
const addTimer = (version: number, skipped: number): string =>
  `add migration ${version}, which only sets the timers of migration ${skipped}. Existing clusters run it too`

// After its migrations, each machine has the state `{ fee: 500 }`.
test.for<[string, first: State, Migration<State>[], declared: number | undefined, advice: string]>([
  ['a skipped timer', { fee: 5 }, [sweep, times(100)], 3, `Keep it, and ${addTimer(4, 2)}`],
  ['a skipped timer before a renaming', { euros: 5 }, [sweep, rename], 3, `Keep it, and ${addTimer(4, 2)}`],
  [
    'a skipped timer after a conversion',
    { fee: 5 },
    [times(100), sweep],
    3,
    `Keep it, and ${addTimer(4, 3)}`,
  ],
  [
    'a timer before a conversion',
    { fee: 5 },
    [sweep, times(100)],
    2,
    `${setTo(3, 3)}. Also ${addTimer(4, 2)}`,
  ],
  ['a timer after a conversion', { fee: 5 }, [times(100), sweep], undefined, setTo(2, 3)],
  ['a second conversion', { fee: 5 }, [times(10), times(10)], 2, setTo(3, 3)],
  ['a conversion before a renaming', { euros: 2.5 }, [double, rename], undefined, setTo(2, 3)],
])(
  'the advice for %s works on a new cluster, and on one with data',
  async ([, first, list, declared, advice]) => {
    const message = await Promise.try(() => create(release({ fee: 500 }, list, declared))).then(
      String,
      String,
    )
    expect(message).toContain(advice)
    const version = Number(/Set it to (\d+)/.exec(message)?.[1] ?? declared)
    const advised = release(
      { fee: 500 },
      message.includes('add migration') ? [...list, sweep] : list,
      version,
    )
    expect(await create(advised)).toEqual([500, list.includes(sweep) ? 1 : undefined])

    await using cluster = await startTestCluster({ seed: 1, size: 1, machines: release(first) })
    for (const machines of [release({ fee: 500 }, list, 3), advised]) {
      await cluster.advance(1000)
      const node = await cluster.restartNode('node-1', { machines })
      await cluster.advance(3000)
      expect(await node.machines.shop.fee()).toBe(500)
    }
  },
)

test('the advice names the next number of all machines', async () => {
  const shop = release({ fee: 5 }, [sweep], 2).shop
  const other = defineMachine({
    state: () => ({}),
    commands: {},
    migrations: { 3: { name: 'none', step() {} } },
  })
  await expect(startTestCluster({ size: 1, machines: { shop, other } })).rejects.toThrow(addTimer(4, 2))
})

test('three new members refuse a skipped timer, even if its migration fails on state()', async () => {
  await expect(create(release({ fee: 5 }, [sweepAndFail], 2), 3)).rejects.toThrow('which sets a timer')
})

test('a skipped timer is accepted if a subsequent migration sets or clears it', async () => {
  expect(await create(release({ fee: 500 }, [sweep, times(100), sweep], 3))).toEqual([500, 1])
  expect(await create(release({ fee: 500 }, [sweep, times(100), unsweep], 4))).toEqual([500, undefined])
})

clusterTest(
  'a machine with data ignores the rule, also on a member that has lost its disk',
  async (cluster) => {
    const on = await start(cluster, release({ fee: 5 }))
    await on(2).shop.fee()
    const migrations = [sweep, times(10), times(10)]
    const machines = release({ fee: 500 }, migrations, 3)
    await deploy(cluster, machines)
    await cluster.stop(3)
    cluster.wipe(3)
    const node = await cluster.start(3, running(machines))
    expect(node.metrics().machines).toMatchObject([{ dataBytes: 0, problem: null }])
    expect(await on(3).shop.with({ consistency: 'local' }).fee()).toBe(500)
    await node.barrier()
    expect([await on(3).shop.fee(), await on(3).shop.sweeps()]).toEqual([500, 1])

    await deploy(cluster, release({ fee: 5 }, migrations, 1))
    expect([await on(3).shop.fee(), await on(3).shop.sweeps()]).toEqual([500, 1])
  },
)

clusterTest('a new machine that breaks the rule is refused, and stops no member', async (cluster) => {
  const other = release({ fee: 1 }).shop
  const on = await start(cluster, { other } as { other: typeof other; shop: typeof other })
  await on(2).other.fee()
  const migrations = [sweep, times(100)]
  await deploy(cluster, { other, ...release({ fee: 500 }, migrations, 3) })
  await expect(on(2).shop.fee()).rejects.toThrow('Keep it, and add migration 4,')
  expect(cluster.node(2).metrics().machines).toMatchObject([{ problem: null }, { problem: 'paused' }])
  expect(await on(2).other.fee()).toBe(1)

  await deploy(cluster, { other, ...release({ fee: 500 }, [...migrations, sweep], 3) })
  expect([await on(2).shop.fee(), await on(2).shop.sweeps()]).toEqual([500, 1])
})
