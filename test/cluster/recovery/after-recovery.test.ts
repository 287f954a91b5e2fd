/** The other members start with empty storages and their usual options after a recovery or a restore. */

import { expect, test } from 'vitest'
import { recoverCluster } from '../../../src/cluster/operations/recover.ts'
import { restoreBackup } from '../../../src/cluster/operations/restore.ts'
import { concatChunks } from '../../../src/common/encoding/chunks.ts'
import { clusterTest, type NodeOptions, NodeCluster } from '../../support/node-cluster.ts'

const members = { n1: 'host-1', n2: 'host-2', n3: 'host-3' }
const byDns = { join: ['app'] }

function start(cluster: NodeCluster, host: number, options: NodeOptions) {
  return cluster.start(host, { name: `n${host}`, electionTimeoutMs: 500, ...options })
}

function ready(cluster: NodeCluster): Promise<void> {
  return cluster.until(() => cluster.ids.every((host) => cluster.node(host).health() === 'ready'))
}

/**
 * Node 4 joins the initial members 1 to 3, which then lose their disks. Node 4 is recovered or restored, and
 * started.
 */
async function survive(cluster: NodeCluster, how: string, initial: NodeOptions, survivor: NodeOptions) {
  cluster.network.setRecords('app', Object.values(members))
  await Promise.all([1, 2, 3].map((host) => start(cluster, host, initial)))
  await cluster.node(1).propose('kept')
  const backup = await concatChunks((await start(cluster, 4, { join: ['host-3'] })).backup())
  await ready(cluster)
  await cluster.stop(4)
  for (const host of how === 'restore' ? [1, 2, 3, 4] : [1, 2, 3]) cluster.wipe(host)
  const clock = cluster.time.createClock()
  cluster.host(4).clock = clock
  const storage = await cluster.openStorage(4)
  await (how === 'restore'
    ? restoreBackup(storage, { name: 'n4', backup, clock })
    : recoverCluster(storage, { acceptDataLoss: true, clock }))
  await storage.close()
  await start(cluster, 4, survivor)
  await ready(cluster)
}

test.each([
  ['recover', 'the same `members`', { members }, { members }, [1, 2]],
  ['recover', 'the same `members`', { members }, { members }, [1, 2, 3]],
  ['recover', 'only a lost member in `join`', { members }, { join: ['host-3'] }, [1, 2]],
  ['recover', 'a DNS name that omits it', { members }, byDns, [1, 2, 3]],
  ['restore', 'the same `members`', { members }, { members }, [1, 2, 3]],
  ['restore', 'only one member in `join`', { members }, { join: ['host-3'] }, [1, 2, 3]],
  ['restore', 'a DNS name that omits it', { members }, byDns, [1, 2, 3]],
])('empty nodes join an unlisted node: %s with %s, case %#', (how, _, initial, survivor, returning) =>
  new NodeCluster().run(async (cluster) => {
    await survive(cluster, how, initial, survivor)
    // The invitations last across a restart and a long pause.
    await cluster.restart(4, { name: 'n4', electionTimeoutMs: 500, ...survivor })
    await cluster.sleep(10_025)
    await Promise.all(returning.map((host) => start(cluster, host, initial)))
    await ready(cluster)
    expect(await cluster.converged()).toEqual(['kept'])
  }),
)

clusterTest(
  'invited nodes do not bootstrap after a restart while the recovered node is down',
  async (cluster) => {
    await survive(cluster, 'recover', { members }, { members })
    cluster.intercept = () => Promise.reject(new Error('lost'))
    for (const host of [1, 2]) await start(cluster, host, { members })
    await cluster.sleep(500)
    cluster.intercept = (_, send) => send()
    for (const host of [1, 2, 4]) cluster.crash(host)
    const starts = [1, 2].map((host) => start(cluster, host, { members, joinTimeoutMs: 5000 }))
    expect(await Promise.allSettled(starts)).toMatchObject(starts.map(() => ({ status: 'rejected' })))
  },
)

clusterTest('the invitations end once a member runs at one of the addresses', async (cluster) => {
  await survive(cluster, 'recover', { members }, { members })
  await start(cluster, 1, { members })
  await ready(cluster)
  await cluster.sleep(500)
  await cluster.restart(4, { name: 'n4', members })
  // The address of a former member is reused for an unrelated cluster.
  for (const host of [2, 5]) await start(cluster, host, { members: { n2: 'host-2', n5: 'host-5' } })
  expect(await cluster.converged([2, 5])).toEqual([])
})

clusterTest('an invited node prefers the running cluster that its options name', async (cluster) => {
  await survive(cluster, 'recover', { members }, { members })
  await (await cluster.found(5, { name: 'n5' })).propose('named')
  cluster.intercept = () => Promise.reject(new Error('lost'))
  const started = start(cluster, 2, { join: ['host-5'] })
  await cluster.sleep(1000)
  cluster.intercept = (_, send) => send()
  await started
  expect(await cluster.converged([2, 5])).toEqual(['named'])
})
