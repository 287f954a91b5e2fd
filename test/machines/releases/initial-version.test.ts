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
    await expect(on(2).shop.fee()).rejects.toThrow('Deploy the release that added the field first')
    await deploy(cluster, release({ fee: 5 }))
    await deploy(cluster, latest)
    expect(await on(2).shop.fee()).toBe(500)
  },
)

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

const toOne = 'Set it to 1, and let state() return the values as they were before the first migration'

test.for([
  ['a timer that precedes a conversion', [sweep, times(100)], undefined, toOne, [1, 5], [500, 1]],
  ['a skipped timer', [sweep, times(100)], 3, toOne, [1, 5], [500, 1]],
  ['a skipped timer after a conversion', [times(100), sweep], 3, 'Set it to 2,', [2, 500], [500, 1]],
  ['a second conversion', [times(10), times(10)], 2, 'Set it to 3,', [3, 500], [500, undefined]],
] as const)('the advice for %s works', async ([, list, declared, advice, [version, fee], expected]) => {
  const migrations = [...list]
  await expect(async () => create(release({ fee: 500 }, migrations, declared))).rejects.toThrow(advice)
  expect(await create(release({ fee }, migrations, version))).toEqual(expected)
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
  await expect(on(2).shop.fee()).rejects.toThrow(toOne)
  expect(cluster.node(2).metrics().machines).toMatchObject([{ problem: null }, { problem: 'paused' }])
  expect(await on(2).other.fee()).toBe(1)

  await deploy(cluster, { other, ...release({ fee: 5 }, migrations, 1) })
  expect([await on(2).shop.fee(), await on(2).shop.sweeps()]).toEqual([500, 1])
})
