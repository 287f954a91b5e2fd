import { locks, map } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { connectTo } from '../../../client/cluster.ts'
import { outcomeOf, range } from '../../../cluster/helpers.ts'
import { clusterTest } from '../../../support/node-cluster.ts'
import { start as startMembers, timeout } from '../../cluster.ts'

const machines = { locks: locks(), values: map() }

clusterTest('a busy, distant client that limits its waits recovers from an outage', async (cluster) => {
  await startMembers(cluster, machines)
  const { machines: client, network } = await connectTo(cluster, machines)
  cluster.latencyMs = 100
  network.route = () => 100
  const startedAt = cluster.time.now
  cluster.filter = () => cluster.time.now < startedAt + 2000 || cluster.time.now > startedAt + 5000

  let lastAbortAt = Infinity
  for (let round = 0; cluster.time.now < lastAbortAt + 3000; round++) {
    for (const i of range(3)) {
      client.locks
        .request(`${round} ${i}`, { signal: timeout(cluster, 2000) }, () => {})
        .catch(() => (lastAbortAt = cluster.time.now))
    }
    for (const _ of range(8)) void outcomeOf(client.values.set('counter', round))
    await cluster.sleep(20)
    expect(cluster.time.now - startedAt).toBeLessThan(38_000)
  }
})
