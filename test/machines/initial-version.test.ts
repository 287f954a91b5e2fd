/** The version that the result of `state()` has. */

import { combineMachines, defineMachine, type Machines, type Migration, table } from 'quorate-raft/machines'
import { expect, test } from 'vitest'
import { clusterTest, type NodeCluster } from '../support/node-cluster.ts'
import { running, start } from './cluster.ts'

type State = { fee?: number; euros?: number }

const times = (factor: number): Migration<State> => ({
  name: `times ${factor}`,
  step: ({ state }) => void (state.fee = factor * (state.fee as number)),
})

function release(initial: State, migrations: Migration<State>[] = [], initialVersion?: number) {
  const shop = defineMachine({
    state: () => ({ ...initial }),
    commands: {},
    queries: { fee: ({ state }) => state.fee },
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
  [2, 500],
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
