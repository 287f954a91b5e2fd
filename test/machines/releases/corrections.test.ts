/** What a failed release leaves behind, how it is reported, and how it is corrected. */

import { defineMachine, type Machines, type Migration, type Table, table } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { clusterTest, type NodeCluster } from '../../support/node-cluster.ts'
import { running, start } from '../cluster.ts'

type State = { prices: Table<number>; fired: string[]; fee?: number; rates?: Table<number> }

/** The stored prices are in euros, cents or mills, depending on the number of migrations. */
function release(migrations: readonly Migration<State>[] = [], fields: Partial<State> = {}) {
  const perEuro = [1, 100, 1000][migrations.length]!
  const shop = defineMachine({
    state: (): State => ({ prices: table(), fired: [], ...fields }),
    commands: {
      set: ({ state }, item: string, euros: number) => state.prices.set(item, euros * perEuro),
      remind: ({ setTimer }, key: string, afterMs: number) => setTimer(key, { afterMs }),
    },
    queries: {
      euros: ({ state }) => [...state.prices.values()].map((price) => price / perEuro),
      fee: ({ state }) => state.fee,
      rates: ({ state }) => [...state.rates!.values()],
      fired: ({ state }) => state.fired,
    },
    onTimer: ({ state }, key) => (key === 'faulty' ? fail() : state.fired.push(key)),
    initialVersion: 1,
    migrations: Object.fromEntries(migrations.map((migration, i) => [i + 2, migration])),
  })
  return { shop }
}

function fail(): never {
  throw new Error('faulty')
}

const faulty: Migration<State> = { name: 'cents', rows: { prices: fail } }
const cents: Migration<State> = { name: 'cents', rows: { prices: (price) => 100 * price } }
const mills: Migration<State> = { name: 'mills', rows: { prices: (price) => 10 * price } }

async function deploy(cluster: NodeCluster, machines: Machines, ids = cluster.ids): Promise<void> {
  for (const id of ids) {
    await cluster.stop(id)
    await (await cluster.start(id, running(machines))).barrier()
  }
  await cluster.sleep(2000)
}

const problems = (cluster: NodeCluster) =>
  cluster.ids.map((id) => cluster.node(id).metrics().machines[0]?.problem)

for (const [outcome, original] of [
  ['failed', faulty],
  ['succeeded', cents],
] as const)
  for (const order of ['123', '132', '213', '231', '312', '321'])
    clusterTest(
      `a correction with a further migration is right in the order ${order} if the original has ${outcome}`,
      async (cluster) => {
        const on = await start(cluster, release())
        await on(1).shop.set('tea', 3)
        await deploy(cluster, release([original]))
        const refused = (error: unknown) => expect(error).toMatchObject({ code: 'ERR_REFUSED' })

        for (const restarted of Array.from(order, Number)) {
          await deploy(cluster, release([cents, mills]), [restarted])
          await cluster.elect(1)
          await cluster.sleep(2000)
          for (const id of cluster.ids) {
            await on(id).shop.set(`${restarted} ${id}`, 3).catch(refused)
            await on(id)
              .shop.euros()
              .then((all) => expect(new Set(all)).toEqual(new Set([3])), refused)
          }
        }
        expect(new Set(await on(2).shop.euros())).toEqual(new Set([3]))
      },
    )

clusterTest('a release that never served leaves no field behind, and is in the metrics', async (cluster) => {
  const on = await start(cluster, release())
  await on(1).shop.set('tea', 3)
  await deploy(cluster, release([faulty], { fee: 5 }), [1])
  expect(problems(cluster)).toEqual(['paused', null, null])
  await deploy(cluster, release([faulty], { fee: 5 }), [2, 3])
  expect(new Set(problems(cluster))).toEqual(new Set(['migration-failed']))
  expect(cluster.ids.flatMap((id) => cluster.host(id).warnings).join()).toContain('must store the same shape')

  await deploy(cluster, release())
  expect(await on(1).shop.fee()).toBeUndefined()
  await deploy(cluster, release([cents], { fee: 500 }))
  expect(await on(1).shop.fee()).toBe(500)
  expect(problems(cluster)).toEqual([null, null, null])
})

const addFee: Migration<State> = {
  name: 'first',
  step: ({ state }) => state.prices.set('fee', state.fee!),
}
const inLaterStep: Migration<State> = {
  name: 'first',
  step: ({ state }, cursor) => (cursor === undefined ? 'next' : void state.fee!++),
}

for (const [use, first, fee] of [
  ['ignores', cents, 500],
  ['has a step that ignores', { name: 'first', step: ({ state }) => state.prices.set('jam', 2) }, 500],
  ['reads', addFee, 5],
  ['changes in a later step', inLaterStep, 6],
  ['assigns its initial value to', { name: 'first', step: ({ state }) => void (state.fee = 5) }, 5],
  ['deletes', { name: 'first', step: ({ state }) => void delete state.fee }, undefined],
] satisfies [string, Migration<State>, number | undefined][])
  clusterTest(
    `a new field is ${fee} after a correction, if a completed migration ${use} it`,
    async (cluster) => {
      const on = await start(cluster, release())
      await on(1).shop.set('tea', 3)
      await deploy(cluster, release([first, { ...faulty, name: 'mills' }], { fee: 5 }))
      await deploy(cluster, release([first, mills], { fee: 500 }))
      expect(await on(1).shop.fee()).toBe(fee)
    },
  )

const doubleRates: Migration<Required<State>> = { name: 'first', rows: { rates: (rate) => 2 * rate } }

for (const [use, first, rates] of [
  ['ignores', cents, [500]],
  ['converts', doubleRates, [10]],
] satisfies [string, Migration<State>, number[]][])
  clusterTest(`a completed migration that ${use} a new table leaves it consistent`, async (cluster) => {
    const on = await start(cluster, release())
    await on(1).shop.set('tea', 3)
    await deploy(cluster, release([first, { ...faulty, name: 'mills' }], { rates: table([['a', 5]]) }))
    await deploy(cluster, release([first, mills], { rates: table([['b', 500]]) }))
    expect(await on(1).shop.rates()).toEqual(rates)
  })

clusterTest(
  'a new machine whose migration fails stores only the fields that it has used',
  async (cluster) => {
    const other = defineMachine({ state: () => ({}), commands: {} })
    const on = await start<ReturnType<typeof release>>(cluster, { other } as never)
    const prices = (price: number) => table([['tea', price]])
    await deploy(cluster, release([cents, { ...faulty, name: 'mills' }], { prices: prices(3), fee: 5 }))
    expect(new Set(problems(cluster))).toEqual(new Set(['migration-failed']))

    await deploy(cluster, release([cents, mills], { prices: prices(4), fee: 500 }))
    expect([await on(1).shop.euros(), await on(1).shop.fee()]).toEqual([[3], 500])
  },
)

clusterTest('initial values that are too large fail while a rollback is possible', async (cluster) => {
  const on = await start(cluster, release())
  await on(1).shop.set('tea', 3)
  await deploy(cluster, release([cents, mills], { rates: table([['x'.repeat(5e6), 1]]) }))
  expect(cluster.ids.flatMap((id) => cluster.host(id).warnings).join()).toContain('state() of shop produced')

  await deploy(cluster, release())
  expect(await on(1).shop.euros()).toEqual([3])
})

clusterTest('a failing timer and a running migration are in the metrics', async (cluster) => {
  const on = await start(cluster, release())
  await on(1).shop.remind('faulty', 0)
  await cluster.until(() => problems(cluster)[1] === 'timer-failed')
  cluster.latencyMs = 100
  await deploy(cluster, release([{ name: 'endless', step: (_, cursor = '') => `${cursor}.` }]))
  await cluster.until(() => problems(cluster)[1] === 'migrating')
})

clusterTest('an old member does not advise deleting a new field', async (cluster) => {
  await start(cluster, release())
  await deploy(cluster, release([], { fee: 5 }), [1])
  await cluster.elect(1)
  await cluster.until(() => cluster.host(2).warnings.join().includes('does not declare: fee'))
  expect(cluster.host(2).warnings.join()).not.toMatch(/delet/)
})

function moveTimer(lastStep: () => void): Migration<State> {
  return {
    name: 'move',
    step({ setTimer, clearTimer }, cursor) {
      if (cursor !== undefined) return lastStep()
      clearTimer('old')
      setTimer('new', { afterMs: 5000 })
      return 'last'
    },
  }
}

for (const fails of [false, true])
  clusterTest(
    `a migration that ${fails ? 'fails changes no' : 'succeeds moves a'} timer`,
    async (cluster) => {
      const on = await start(cluster, release())
      await on(1).shop.remind('old', 20_000)
      await deploy(cluster, release([moveTimer(fails ? fail : () => {})]))
      if (fails) await deploy(cluster, release())
      expect(await on(1).shop.fired()).toEqual([])
      await cluster.sleep(25_000)
      expect(await on(1).shop.fired()).toEqual([fails ? 'old' : 'new'])
    },
  )

clusterTest('a migration sets its timer on a new cluster, and without `onTimer`', async (cluster) => {
  const migration = moveTimer(() => {})
  const shop = defineMachine({
    state: (): State => ({ prices: table(), fired: [] }),
    commands: {},
    queries: { fired: ({ state }) => state.fired },
    initialVersion: 1,
    migrations: { 2: migration },
  })
  const on = await start(cluster, { shop })
  await cluster.sleep(6000)
  expect(await on(1).shop.fired()).toEqual([])
  await deploy(cluster, release([migration]))
  await cluster.sleep(6000)
  expect(await on(1).shop.fired()).toEqual(['new'])
})
