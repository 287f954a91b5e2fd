/** Releases that rename a field or a machine, or that add a property inside a stored field. */

import {
  combineMachines,
  defineMachine,
  type Machines,
  map,
  type Migration,
  type Table,
  table,
} from 'quorate-raft/machines'
import { expect, test } from 'vitest'
import { MachineSet } from '../../../src/machines/machine-set.ts'
import { connectTo } from '../../client/cluster.ts'
import { clusterTest, type NodeCluster } from '../../support/node-cluster.ts'
import { accessOf, start } from '../cluster.ts'

type State = Record<string, unknown>

function release(initial: () => State, migration?: Migration<State>, minVersion?: number) {
  const app = defineMachine({
    state: initial,
    commands: {
      add: ({ state }, field: string) => (state[field] as Table<number>).set('ann', 100),
      assign: ({ state }, field: string, value: unknown) => void (state[field] = value),
    },
    queries: {
      get: ({ state }, field: string) => state[field],
      ann: ({ state }, field: string) => (state[field] as Table<number>).get('ann'),
    },
    initialVersion: 1,
    minVersion,
    migrations: migration === undefined ? {} : { 2: migration },
  })
  return { app, other: map<number>() }
}

const tables =
  (...fields: string[]) =>
  (): State =>
    Object.fromEntries(fields.map((field) => [field, table()]))
const step = (change: (state: State) => unknown): Migration<State> => ({
  name: 'change',
  step: ({ state }) => void change(state),
})
const refusal = (text: string) => ({
  reason: 'incompatible-data',
  message: expect.stringContaining(text) as string,
})

async function deploy(cluster: NodeCluster, machines: Machines, droppedNames?: string[], ids = cluster.ids) {
  const machine = () => combineMachines(machines, { droppedNames }) as never
  for (const id of ids) await (await cluster.restart(id, { machine })).barrier()
  await cluster.sleep(2000)
}

async function startWithRow(cluster: NodeCluster, initial = tables('old')) {
  const on = await start(cluster, release(initial))
  await on(1).app.add('old')
  return on
}

clusterTest('a renamed field is refused until the rollback', async (cluster) => {
  const on = await startWithRow(cluster)
  const renamed = refusal('Otherwise add "app.old" to the member\'s option `droppedNames`')
  await deploy(cluster, release(tables('new')), [], [2])
  await expect(on(2).app.ann('new')).rejects.toMatchObject(renamed)
  await deploy(cluster, release(tables('new')))
  await expect(on(2).app.add('new')).rejects.toMatchObject(renamed)
  expect(accessOf(cluster, 2).statuses()[0]?.pause?.problem).toContain('drops the stored field old')
  await on(2).other.set('a', 1)
  await deploy(cluster, release(tables('old')))
  expect(await on(2).app.ann('old')).toBe(100)
})

clusterTest('`droppedNames` permits a drop, is needed once, and keeps the rollback', async (cluster) => {
  const on = await startWithRow(cluster)
  await deploy(cluster, release(tables('new')), ['app.old'])
  await on(2).app.add('new')
  await deploy(cluster, release(tables('new', 'more')))
  await on(2).app.add('more')
  await deploy(cluster, release(tables('old')))
  expect(await on(2).app.ann('old')).toBe(100)
  expect(cluster.host(2).warnings.join()).not.toContain('is paused')
})

clusterTest('what an earlier release or a rollback has left only warns', async (cluster) => {
  const on = await startWithRow(cluster)
  for (const fields of [[], ['a'], ['a', 'b'], ['a'], ['a', 'c']])
    await deploy(cluster, release(tables(...fields)))
  await on(2).app.add('c')
  expect(accessOf(cluster, 2).statuses()[0]?.warnings).toEqual([expect.stringContaining('declare: b, old.')])
})

const copy = (state: State) => (state['new'] = table([...(state['old'] as Table<number>)]))
const moves = {
  copies: step(copy),
  moves: step((state) => [(state['new'] = state['old']), delete state['old']]),
}

for (const [verb, migration] of Object.entries(moves))
  clusterTest(`a migration that ${verb} the data permits a rename without a pause`, async (cluster) => {
    const on = await startWithRow(cluster)
    const next = release(tables('new'), migration, 1)
    await deploy(cluster, next, [], [1])
    await cluster.elect(1)
    await on(1).app.add('old')
    await deploy(cluster, next)
    expect(await on(2).app.ann('new')).toBe(100)
  })

const unrelated: Record<string, Migration<State>> = {
  'does nothing': step(() => {}),
  'converts the new table': { name: 'change', rows: { new: (row: unknown) => row } },
  'only reads the old table': step((state) => state['old']),
}

for (const [title, migration] of Object.entries(unrelated))
  clusterTest(`a migration that ${title} fails at a rename, and keeps the rollback`, async (cluster) => {
    const on = await startWithRow(cluster)
    for (const minVersion of [undefined, 1]) {
      await deploy(cluster, release(tables('new'), migration, minVersion))
      await expect(on(2).app.ann('new')).rejects.toMatchObject(refusal('`droppedNames`'))
      await deploy(cluster, release(tables('old')))
      expect(await on(2).app.ann('old')).toBe(100)
    }
  })

clusterTest('an added property is refused until a migration sets it', async (cluster) => {
  const first = release(() => ({ limits: { day: { sum: 1 } } }))
  const on = await start(cluster, first)
  await on(1).app.get('limits')
  const edited = (): State => ({ limits: { day: { sum: 1, count: 2 } } })
  for (const migration of [undefined, step(() => {})]) {
    await deploy(cluster, release(edited, migration))
    await expect(on(2).app.get('limits')).rejects.toMatchObject(refusal('lack: limits.day.count.'))
  }

  const next = release(
    edited,
    step((state) => Object.assign(state, edited())),
  )
  await deploy(cluster, next)
  expect(await on(2).app.get('limits')).toEqual({ day: { sum: 1, count: 2 } })
  await on(2).app.assign('limits', { day: {} })
  await deploy(cluster, next)
  expect(await on(2).app.get('limits')).toEqual({ day: {} })
})

clusterTest(
  'a property that is `undefined`, or whose object is gone, needs no migration',
  async (cluster) => {
    const on = await start(
      cluster,
      release(() => ({ a: {}, b: {} })),
    )
    await on(1).app.assign('b', null)
    await deploy(
      cluster,
      release(() => ({ a: { note: undefined }, b: { count: 1 } })),
    )
    expect(await on(2).app.get('a')).toEqual({})
  },
)

clusterTest(
  'only the new name of a renamed machine is refused, and clients are not checked',
  async (cluster) => {
    const [flags, other] = [map<number>(), map<number>()]
    const on = await start(cluster, { old: flags, other } as Record<
      'old' | 'new' | 'third' | 'other',
      typeof flags
    >)
    await on(1).old.set('a', 1)
    await (await connectTo(cluster, { new: flags, other })).machines.other.set('a', 1)

    await deploy(cluster, { new: flags, other })
    await expect(on(2).new.get('a')).rejects.toMatchObject(refusal('add "old" to'))
    await expect(on(2).new.set('a', 2)).rejects.toMatchObject(refusal('add "old" to'))
    expect(cluster.node(2).metrics().machines).toContainEqual(
      expect.objectContaining({ name: 'new', problem: 'paused' }),
    )
    await on(2).other.set('a', 2)

    await deploy(cluster, { new: flags, other }, ['old'])
    await on(2).new.set('a', 2)
    await deploy(cluster, { new: flags, third: flags, other })
    await on(2).third.set('a', 3)
    await deploy(cluster, { old: flags, other })
    expect(await on(2).old.get('a')).toBe(1)
  },
)

clusterTest('data without a recorded declaration accepts one release', async (cluster) => {
  /** Like a member of 1.0.0-rc.1. */
  class Unrecording extends MachineSet {
    constructor(machines: Machines) {
      super(machines)
      for (const instance of this.replica.instances.values()) instance.declarationWrites = () => []
    }
  }
  const first = { ...release(() => ({ old: table(), limits: {} })), gone: map() }
  await cluster.bootstrap(3, { machine: () => new Unrecording(first) as never })
  await accessOf(cluster, 1).node.propose(['app', 'add', 'old'])
  const read = (...call: [string, string, string]) => accessOf(cluster, 2).node.read(call)

  await deploy(cluster, { ...release(() => ({ new: table(), limits: { sum: 1 } })), added: map() })
  expect([await read('app', 'get', 'limits'), await read('added', 'get', 'a')]).toEqual([{}, undefined])
  expect(
    accessOf(cluster, 2)
      .statuses()
      .flatMap(({ warnings }) => warnings),
  ).toHaveLength(3)
  await deploy(cluster, release(tables('newer')))
  await expect(read('app', 'ann', 'newer')).rejects.toMatchObject(refusal('drops the stored field'))
  await deploy(cluster, first)
  expect(await read('app', 'ann', 'old')).toBe(100)
})

test('`droppedNames` must be a list of names', () => {
  expect(() => combineMachines({ a: map() }, { droppedNames: 'b' as never })).toThrow('`droppedNames`')
})
