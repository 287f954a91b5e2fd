import { expect, test } from 'vitest'
import { Cluster } from './cluster.ts'

const totals = (cluster: Cluster): number[][] =>
  cluster.servers.map(({ replicas }) => replicas.map(({ total }) => total))

test('1,000 groups keep their own state through the failure of a server, with one batch per peer and tick', () => {
  const cluster = new Cluster(1000)
  const addGroupNumbers = (): void => {
    cluster.servers[1]?.replicas.forEach((replica, group) => replica.add(group))
    cluster.run(5)
  }
  cluster.run(60)
  expect(cluster.leaders()).toHaveLength(1000)
  for (const server of cluster.servers) expect(cluster.leaders([server]).length).toBeGreaterThan(200)
  const { batches } = cluster.sent
  addGroupNumbers()
  expect(cluster.sent.batches - batches).toBe(5 * 3 * 2)

  cluster.paused.add(1)
  cluster.run(60)
  addGroupNumbers()
  cluster.paused.clear()
  cluster.run(10)
  const expected = Array.from({ length: 1000 }, (_, group) => 2 * group)
  expect(totals(cluster)).toEqual([expected, expected, expected])
})

test.each([
  { missed: 150, source: 'the log' },
  { missed: 1500, source: 'snapshots' },
])('a server that has missed $missed entries catches up from $source', ({ missed, source }) => {
  const cluster = new Cluster(2)
  cluster.paused.add(3)
  cluster.run(60)
  for (const leader of cluster.leaders()) for (let count = 0; count < missed; count++) leader.add(1)
  cluster.run(5)
  for (const { raw } of cluster.leaders())
    expect(raw.status().firstIndex > missed).toBe(source === 'snapshots')
  cluster.paused.clear()
  cluster.run(10)
  expect(totals(cluster).flat()).toEqual(Array.from({ length: 6 }, () => missed))
})
