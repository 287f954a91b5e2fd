/** The holders of semaphores and the values of elections, in the quota and in backups. */

import { locks, type LocksClient, map } from 'quorate-raft/machines'
import { openNode, restoreBackup } from 'quorate-raft/node'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../../../tools/support/temporary.ts'
import { clusterTest } from '../../../support/node-cluster.ts'
import { running, start, take } from '../../cluster.ts'

const machines = { locks: locks(), values: map<string>() }
const ttlMs = 600_000

/** Resolves with the token once this process leads. */
function lead(client: LocksClient, value: string): Promise<number> {
  return new Promise((resolve) => {
    client
      .election('leader', { value, ttlMs })
      .run(({ token }) => resolve(token))
      .catch(() => {})
  })
}

clusterTest('semaphores and elections count toward the quota, but work above it', async (cluster) => {
  const on = await start(cluster, machines)
  const size = (): number =>
    cluster
      .node(1)
      .metrics()
      .machines.find(({ name }) => name === 'locks')!.dataBytes
  await on(1).values.set('large', 'x'.repeat(20_000))
  for (const id of [1, 2, 3]) await cluster.restart(id, running(machines, { maxDataBytes: 10_000 }))
  await expect(on(1).values.set('a', 'x')).rejects.toMatchObject({ reason: 'quota-exceeded' })

  await on(1).locks.acquire('moves', { limit: 2, ttlMs })
  const withOneHolder = size()
  const second = await on(1).locks.acquire('moves', { limit: 2, ttlMs })
  expect(size()).toBeGreaterThan(withOneHolder + 100)
  await second.release()
  expect(size()).toBeLessThan(withOneHolder + 100)

  await lead(on(1).locks, 'x'.repeat(1000))
  expect(size()).toBeGreaterThan(withOneHolder + 1000)
})

test('a restored cluster has the holders of a semaphore and the value of an election', async () => {
  await using node = await openNode({ name: 'a', directory: temporaryDirectory(), machines })
  const first = await node.machines.locks.acquire('moves', { limit: 2, ttlMs })
  const second = await node.machines.locks.acquire('moves', { limit: 2, ttlMs })
  const token = await lead(node.machines.locks, '10.0.0.1:80')
  const member = { name: 'b', directory: temporaryDirectory() }
  await restoreBackup({ ...member, backup: node.backup() })
  await Promise.all([first.release(), second.release()])

  await using restored = await openNode({ ...member, machines })
  const client = restored.machines.locks
  const leaders = client.election('leader').observe()
  expect(await take(leaders, 1)).toEqual([{ member: 'a', token, value: '10.0.0.1:80' }])
  const { held } = await client.query('moves')
  expect(held).toMatchObject([first, second].map((lock) => ({ member: 'a', token: lock.token, limit: 2 })))

  const options = { limit: 2, ifAvailable: true } as const
  expect(await client.acquire('moves', options)).toBeNull()
  await client.forceRelease('moves', { token: first.token })
  expect(await client.request('moves', options, (lock) => lock.token)).toBeGreaterThan(second.token)
})
