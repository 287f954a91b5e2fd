/** What happens to stored data when a release edits `state()`. */

import { defineMachine, type Machines, map, type Migration, type Table, table } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { connectTo } from '../../client/cluster.ts'
import { clusterTest, type NodeCluster } from '../../support/node-cluster.ts'
import { accessOf, running, start } from '../cluster.ts'

type State = Record<string, unknown>

function release(initial: () => State, migration?: Migration<State>, version = 2) {
  const app = defineMachine({
    state: initial,
    commands: {
      add: ({ state }, key: string) => (state['items'] as Table<number>).set(key, 1),
      assignTable: ({ state }, field: string) => void (state[field] = table()),
    },
    queries: {
      get: ({ state }, field: string) => state[field],
      keys: ({ state }) => [...(state['items'] as Table<number>).keys()],
    },
    initialVersion: 1,
    migrations: migration === undefined ? {} : { [version]: migration },
  })
  return { app, other: map<number>() }
}

async function deploy(cluster: NodeCluster, machines: Machines, ids = cluster.ids): Promise<void> {
  for (const id of ids) await (await cluster.restart(id, running(machines))).barrier()
  await cluster.sleep(2000)
}

const reported = (cluster: NodeCluster) =>
  accessOf(cluster, 2)
    .statuses()
    .flatMap(({ warnings }) => warnings)
const logged = (cluster: NodeCluster) => cluster.host(2).warnings.filter((message) => /\bapp\b/.test(message))

clusterTest('all members read one initial value, although no command has run', async (cluster) => {
  let calls = 0
  const machines = release(() => ({ key: ++calls }))
  cluster.initialMembers = [1, 2, 3]
  await Promise.all([1, 2, 3].map((id) => cluster.start(id, running(machines))))
  const keys = await Promise.all(
    [1, 2, 3].map((id) => accessOf(cluster, id).node.read(['app', 'get', 'key'])),
  )
  expect(new Set(keys).size).toBe(1)
  expect(await (await connectTo(cluster, machines)).machines.app.get('key')).toBe(keys[0])
})

clusterTest(
  "a member uses its own value only while the leader's release lacks the field",
  async (cluster) => {
    let calls = 0
    const on = await start(
      cluster,
      release(() => ({})),
    )
    await deploy(
      cluster,
      release(() => ({ key: ++calls })),
      [2, 3],
    )
    const read = () => Promise.all([2, 3].map((id) => on(id).app.get('key')))
    expect(await read()).toEqual([1, 2])
    const { lastIndex } = cluster.node(1).status()
    expect(await read()).toEqual([1, 2])
    expect(cluster.node(1).status().lastIndex).toBe(lastIndex)
    cluster.latencyMs = 20
    await cluster.node(1).transferLeadership(3)
    expect(await read()).toEqual([2, 2])
  },
)

clusterTest('a leader stores initial values without a call', async (cluster) => {
  await start(
    cluster,
    release(() => ({ key: 7 })),
  )
  await cluster.sleep(100)
  expect(accessOf(cluster, 2).find('app').store.rows('fields').get('key')).toBe('7')
})

clusterTest('initial values that exceed the limit of an effect are reported once', async (cluster) => {
  const machines = release(() => ({ key: 'x'.repeat(10_000) }))
  const on = await start(cluster, machines, { maxCommandBytes: 1000 })
  await cluster.sleep(100)
  const { lastIndex } = cluster.node(1).status()
  await cluster.sleep(1000)
  expect(cluster.node(1).status().lastIndex).toBe(lastIndex)
  expect(cluster.host(1).warnings.filter((message) => message.includes('state() of app'))).toHaveLength(1)
  await on(2).other.set('a', 1)
})

const kinds = { 'a plain value': (rows: [string, number][] = []) => new Map(rows), 'a table': table<number> }

for (const [from, to] of [
  ['a plain value', 'a table'],
  ['a table', 'a plain value'],
] as const)
  clusterTest(`a field that changes from ${from} to ${to} needs a migration`, async (cluster) => {
    const on = await start(
      cluster,
      release(() => ({ items: kinds[from]() })),
    )
    await on(1).app.add('a')
    const edited = (): State => ({ items: kinds[to]() })
    await deploy(cluster, release(edited))
    const problem = `its field items is stored as ${from}, but state() declares ${to}. That change needs a migration`
    const refusal = { reason: 'incompatible-data', message: expect.stringContaining(problem) as string }
    await expect(on(2).app.add('b')).rejects.toMatchObject(refusal)
    await expect(on(2).app.keys()).rejects.toMatchObject(refusal)
    expect(logged(cluster).join()).toContain(problem)
    await on(2).other.set('a', 1)
    const step = ({ state }: { state: State }) =>
      void (state['items'] = kinds[to]([...(state['items'] as Table<number>)]))
    await deploy(cluster, release(edited, { name: 'convert', step }))
    await on(2).app.add('b')
    expect(await on(2).app.keys()).toEqual(['a', 'b'])
  })

clusterTest('what a command or a migration has changed is not taken for an edit', async (cluster) => {
  const initial = (): State => ({ items: null, totals: { euros: 0 } })
  const on = await start(cluster, release(initial))
  await on(1).app.assignTable('items')
  await on(1).app.assignTable('extra')
  const step = ({ state }: { state: State }) => void (state['totals'] = { cents: 0 })
  await deploy(cluster, release(initial, { name: 'cents', step }))
  await on(2).app.add('a')
  expect([reported(cluster), logged(cluster)]).toEqual([[], []])
})

clusterTest(
  'stored fields and machines that the release does not declare are named, and kept',
  async (cluster) => {
    const first = release(() => ({ items: table() }))
    const on = await start(cluster, first)
    await on(1).app.add('a')
    await deploy(
      cluster,
      release(() => ({})),
    )
    expect(reported(cluster)).toEqual([expect.stringContaining('state() does not declare: items.')])
    expect(logged(cluster)).toEqual(reported(cluster))
    await deploy(cluster, { other: first.other })
    expect(reported(cluster)).toEqual([expect.stringContaining('The machine app has stored data')])
    expect(logged(cluster)).toContain(reported(cluster)[0])
    await deploy(cluster, first)
    expect(await on(2).app.keys()).toEqual(['a'])
  },
)

clusterTest('a warning names a deleted field that a later release declares again', async (cluster) => {
  const initial = () => ({ limit: 1 })
  const on = await start(cluster, release(initial))
  expect(await on(2).app.get('limit')).toBe(1)
  await deploy(cluster, release(initial, { name: 'delete', step: ({ state }) => void delete state['limit'] }))
  expect(reported(cluster)).toEqual([])
  await deploy(cluster, release(initial, { name: 'unrelated', step() {} }, 3))
  expect(reported(cluster)).toEqual([expect.stringContaining('an earlier migration has deleted: limit')])
  await deploy(
    cluster,
    release(initial, { name: 'assign', step: ({ state }) => void (state['limit'] = 2) }, 4),
  )
  expect(reported(cluster)).toEqual([])
  expect(await on(2).app.get('limit')).toBe(2)
})
