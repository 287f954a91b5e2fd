import { map } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { connectTo } from '../../client/cluster.ts'
import { clusterTest } from '../../support/node-cluster.ts'
import { start } from '../cluster.ts'

const machines = { values: map<number>() }

clusterTest('a client leaves an outvoted leader, and the other members keep writing', async (cluster) => {
  const on = await start(cluster, machines, { checksumIntervalMs: 1000 })
  const client = await connectTo(cluster, machines, [1, 2, 3])
  await client.machines.values.set('a', 1)
  const watcher = on(1).values.watch({ prefix: 'none', failIfStale: true }).next()
  const watchError = watcher.catch((error: unknown) => error)

  Object.assign(cluster.host(1).machine, { checksum: () => 'another' })
  await cluster.until(() => cluster.node(1).health() === 'diverged')
  await Promise.all([on(2).values.set('b', 2), client.machines.values.set('c', 3)])

  expect(await client.machines.values.get('b')).toBe(2)
  expect(cluster.node(2).status().leader).not.toBe('n1')
  await expect(on(1).values.get('a')).rejects.toMatchObject({ reason: 'diverged' })
  expect(await watchError).toMatchObject({ reason: 'stale' })
})
