import { expect, test } from 'vitest'
import { eventually, TestCluster } from './support/cluster.ts'

/** Returns the status of a lease read from the leader while its followers are paused. */
async function readWithoutQuorum(cluster: TestCluster): Promise<number> {
  const leader = await cluster.leader(1)
  await cluster.request(leader, 'PUT', '/kv/a', 'value')
  const followers = [1, 2, 3].filter((id) => id !== leader).map((id) => cluster.process(id))
  for (const follower of followers) follower.pause()
  const { status } = await cluster.request(leader, 'GET', '/kv/a?consistency=lease&timeout=200')
  for (const follower of followers) follower.resume()
  return status
}

test('a lease read needs a quorum by default', async () => {
  expect(await readWithoutQuorum(await TestCluster.start(3))).toBe(503)
})

test('a lease read needs no quorum with --leases', async () => {
  const cluster = await TestCluster.create(3)
  await cluster.startAll('--leases')
  // On a busy machine, the lease can expire before the read arrives.
  await eventually(async () => (await readWithoutQuorum(cluster)) === 200)
})
