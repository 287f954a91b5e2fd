import { expect } from 'vitest'
import { clusterTest, type TestCluster } from '../support/driver-cluster.ts'

const timing = { heartbeatIntervalMs: 100, electionTimeoutMs: 1000 }

async function timeToWrite(cluster: TestCluster, id: number): Promise<number> {
  const start = cluster.time.now
  await cluster.node(id).propose('a')
  return cluster.time.now - start
}

for (const size of [3, 5])
  for (const isBehind of [false, true])
    clusterTest(
      `${size} voters replace a crashed leader at once${isBehind ? ', although the first is behind' : ''}`,
      async (cluster) => {
        const leader = await cluster.bootstrap(size, timing)
        const { term } = leader.status()
        cluster.filter = ({ type, from, to }) => !isBehind || type !== 'MsgApp' || from !== 1 || to !== 2
        await leader.propose('before')
        await cluster.sleep(50)
        cluster.crash(1, true)
        expect(await timeToWrite(cluster, 2)).toBeLessThan(150)
        expect(cluster.node(2).status().term).toBe(term + 1)
        expect(await cluster.converged()).toEqual(['before', 'a'])
      },
    )

clusterTest('with leases, the election waits for the timeout', async (cluster) => {
  await cluster.bootstrap(3, { ...timing, leases: true })
  cluster.crash(1, true)
  expect(await timeToWrite(cluster, 2)).toBeGreaterThan(850)
})

clusterTest('sequential writes wait for one sync each, on any member', async (cluster) => {
  await cluster.bootstrap(3, timing)
  await cluster.sleep(500)
  for (const id of cluster.ids) cluster.host(id).diskLatencyMs = 50
  const syncs: number[] = []
  for (const id of cluster.ids) {
    await cluster.sleep(500)
    for (let i = 0; i < 4; i++) syncs.push(Math.round((await timeToWrite(cluster, id)) / 50))
  }
  // A member also has writes of its own now and then.
  expect(syncs.join('')).toMatch(/^1*2?1*$/)
})
