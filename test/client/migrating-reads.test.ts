/** The reads of a client while one of several machines migrates. */

import { defineMachine, map } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { running, start } from '../machines/cluster.ts'
import { clusterTest, type NodeCluster } from '../support/node-cluster.ts'
import { connectTo } from './cluster.ts'

/**
 * Connects a client while `orders` migrates, and the migration of `users` is next. Neither machine serves a
 * query until `finish` is called.
 */
async function startMigration(cluster: NodeCluster) {
  const orders = { state: () => ({}), commands: { put() {} }, queries: { count: () => 0 } }
  const on = await start(cluster, {
    values: map<number>(),
    orders: defineMachine(orders),
    users: defineMachine(orders),
  })
  await on(1).orders.put()
  await on(1).users.put()

  let isDone = false
  const step = (_: unknown, cursor = '0') => (isDone ? undefined : String(Number(cursor) + 1))
  const migrations = { 2: { name: 'long', step } }
  const next = {
    values: map<number>(),
    orders: defineMachine({ ...orders, migrations }),
    users: defineMachine({ ...orders, migrations: { 3: { name: 'next', step } } }),
  }
  // The latency keeps the number of steps low.
  cluster.latencyMs = 50
  for (const id of cluster.ids) await cluster.restart(id, running(next))
  await cluster.until(() => cluster.node(2).status().version === 3)
  const { machines, network } = await connectTo(cluster, next, [2])
  await cluster.sleep(1000)
  return { ...machines, network, finish: () => void (isDone = true) }
}

clusterTest("a read of an expired key does not wait for another machine's migration", async (cluster) => {
  const { values } = await startMigration(cluster)
  await values.set('key', 1, { ttlMs: 1000 })
  cluster.filter = (message) => message.type !== 'MsgApp' || message.entries.length === 0
  await cluster.sleep(3000)
  const read = values.with({ timeoutMs: 3000 }).get('key')
  await cluster.sleep(500)
  cluster.filter = () => true
  expect(await read).toBeUndefined()
  expect(cluster.node(2).metrics().machines).toContainEqual(expect.objectContaining({ problem: 'migrating' }))
})

for (const [name, title] of [
  ['orders', 'the migrating machine'],
  ['users', 'a machine that migrates next'],
] as const)
  clusterTest(`a read of ${title} is not repeated until the migration ends`, async (cluster) => {
    const { [name]: machine, network, finish } = await startMigration(cluster)
    let attempts = 0
    network.route = (message) => {
      if (message.includes('"type":"query"')) attempts++
      return 1
    }
    const count = machine.count()
    await cluster.sleep(1500)
    expect(attempts).toBe(1)
    finish()
    expect(await count).toBe(0)
  })
