/** The cost of the ticks by which registrations expire, and the promises that depend on their interval. */

import { map } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { connectTo } from '../../../client/cluster.ts'
import { clusterTest } from '../../../support/node-cluster.ts'
import { running, start, take } from '../../cluster.ts'

const machines = { values: map<number>() }
const ttlMs = 2000

clusterTest('an idle registration writes at most eight entries per ttlMs', async (cluster) => {
  const on = await start(cluster, machines)
  await on(2).values.register('a', 1, { ttlMs })
  await cluster.sleep(2 * ttlMs)
  const before = cluster.node(1).metrics().commitIndex
  await cluster.sleep(5 * ttlMs)
  expect(cluster.node(1).metrics().commitIndex - before).toBeLessThanOrEqual(40)
})

for (const termMs of [100, 600, 1500, 2600])
  clusterTest(
    `with terms of ${termMs} ms, only the key of a dead process expires, and soon`,
    async (cluster) => {
      const on = await start(cluster, machines)
      const { client, clock } = await connectTo(cluster, machines, [3])
      await client.machines.values.register('dead', 1, { ttlMs })
      await on(3).values.register('live', 1, { ttlMs })
      // By now, the ticks have their longest interval.
      await cluster.sleep(2 * ttlMs + 50)
      clock.crash()
      const diedAt = cluster.time.now
      const expiry = take(on(3).values.watch(), 1).then(([item]) => [item?.event, cluster.time.now - diedAt])
      for (let i = 0; i * termMs < 3 * ttlMs; i++) {
        await cluster.node(1).transferLeadership(2 - (i % 2))
        await cluster.sleep(termMs)
      }
      const [event, afterMs] = await expiry
      expect(event).toEqual({ type: 'expire', key: 'dead' })
      expect(afterMs).toBeLessThan(1.7 * ttlMs)
      expect((await on(1).values.list()).entries).toEqual([['live', 1]])
    },
  )

clusterTest('a key survives a stall of the leader, even if the next renewal is late too', async (cluster) => {
  await cluster.bootstrap(1, running(machines))
  const { client, clock } = await connectTo(cluster, machines, [1])
  const { values } = client.machines
  await values.register('a', 1, { ttlMs })
  const { position } = await values.list()
  await cluster.sleep(2 * ttlMs)
  // Each round begins at another distance from the last renewal and the last tick.
  for (let i = 0; i < 10; i++) {
    await cluster.sleep(ttlMs + 50 * i)
    cluster.host(1).clock.pause(2 * ttlMs)
    clock.pause(2.4 * ttlMs)
    await cluster.sleep(2.4 * ttlMs)
  }
  expect((await values.list()).position).toBe(position)
})
