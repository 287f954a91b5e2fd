/** A storage that passes the suite is enough for a RaftNode. */

import { seededRandom } from 'quorate-raft'
import { storageSuite } from 'quorate-raft/testing'
import { describe, expect, test } from 'vitest'
import { toAsyncStorage } from '../../src/cluster/api/storage-adapter.ts'
import { deferred } from '../../src/common/time/async.ts'
import { clusterTest, ListMachine, NodeCluster } from '../support/node-cluster.ts'
import {
  asynchronousStorage,
  Disk,
  type MinimalStorage,
  synchronousStorage,
} from './storage-suite/minimal-storage.ts'
import { plainHooks } from './storage-suite/plain-storage.ts'

type Open = (disk: Disk, wait: () => Promise<void>) => MinimalStorage

const early: Open = (disk, wait) => asynchronousStorage(disk, 'early', wait)
const late: Open = (disk, wait) => asynchronousStorage(disk, 'late', wait)
const noDelay = () => Promise.resolve()
const ids = [1, 2, 3]

async function crashRepeatedly(cluster: NodeCluster, open: Open, seed: number): Promise<void> {
  const random = seededRandom(seed)
  const pick = () => 1 + Math.floor(3 * random())
  const disks = new Map(ids.map((id) => [id, new Disk()]))
  function start(id: number) {
    const disk = disks.get(id)!.after('crash')
    disks.set(id, disk)
    const wait = (maxMs: number) =>
      new Promise<void>((resolve) => cluster.host(id).clock.setTimer(maxMs * random() ** 2, resolve))
    // A slow snapshot lets that of the leader overtake it.
    class SlowMachine extends ListMachine {
      override snapshot() {
        const bytes = super.snapshot() as Uint8Array
        return { serialize: () => wait(800).then(() => bytes) }
      }
    }
    return cluster.start(id, {
      storage: open(disk, () => wait(30)),
      machine: () => new SlowMachine(),
      snapshots: { everyEntries: 3, trailingEntries: seed % 3, minRatio: 0 },
    })
  }
  cluster.initialMembers = ids
  await Promise.all(ids.map(start))
  const acknowledged: number[] = []
  let next = 0
  for (let round = 0; round < 10; round++) {
    await cluster.leader()
    cluster.network.isolate(pick())
    for (let step = 0; step < 20; step++) {
      if (step === 14) cluster.network.heal()
      const command = next++
      cluster
        .node(pick())
        .propose(command)
        .then(
          () => acknowledged.push(command),
          () => {},
        )
      await cluster.sleep(80 * random())
    }
    await cluster.sleep(500 * random() ** 2)
    const victims = random() < 0.5 ? ids : [pick()]
    for (const id of victims) cluster.crash(id)
    await Promise.all(victims.map(start))
  }
  await cluster.sleep(5000)
  const items = (await cluster.converged(ids)) as number[]
  expect(items).toEqual(expect.arrayContaining(acknowledged))
  expect(new Set(items).size).toBe(items.length)
  expect(acknowledged.length).toBeGreaterThan(20)
  expect(ids.flatMap((id) => cluster.host(id).eventsOf('snapshotInstalled'))).not.toEqual([])
}

/** Starts node 3 on `storage`, and isolates it until it needs the leader's snapshot. */
async function isolateFollower(cluster: NodeCluster, storage: MinimalStorage): Promise<void> {
  cluster.host(3).options = { storage }
  const leader = await cluster.bootstrap(3, { snapshots: { trailingEntries: 0 } })
  cluster.network.isolate(3)
  await cluster.sleep(400)
  await leader.propose('a')
  await leader.snapshot()
}

describe.each(['Storage', 'AsyncStorage'] as const)('the smallest %s', (kind) => {
  storageSuite({ test, ...plainHooks(kind), seeds: [1] })
})

describe.each<[string, Open]>([
  ['synchronous writes', synchronousStorage],
  ['writes that are visible early', early],
  ['writes that are visible late', late],
])('a minimal storage with %s', (_, open) => {
  const crash = ({ disk }: MinimalStorage) => open(disk.after('crash'), noDelay)
  storageSuite<MinimalStorage>({
    test,
    seeds: [1],
    create: () => open(new Disk(), noDelay),
    reopen: ({ disk }) => open(disk.after('reopen'), noDelay),
    crash,
    async crashDuring(storage, batch, steps) {
      if (steps === 0) return crash(storage)
      await toAsyncStorage(storage).write(batch)
      return null
    },
  })

  test.each([1, 2, 3])('keeps the acknowledged commands of nodes that crash, with seed %i', (seed) =>
    new NodeCluster(seed).run((cluster) => crashRepeatedly(cluster, open, seed)),
  )

  clusterTest("is not given a snapshot that the leader's has superseded", async (cluster) => {
    const storage = open(new Disk(), () => cluster.sleep(20))
    await isolateFollower(cluster, storage)
    const { machine, node } = cluster.host(3)
    const { commit } = node.status()
    const superseded = cluster.until(() => node.status().commit > commit)
    machine.snapshot = () => ({ serialize: () => superseded.then(() => Buffer.from('[]')) })
    cluster.network.heal()
    await node.snapshot()
    expect(await cluster.converged(ids)).toEqual(['a'])
    expect(storage.disk.store.files.size).toBe(1)
  })
})

clusterTest('a snapshot is kept until its successor is durable, and not only visible', async (cluster) => {
  let wait = noDelay
  const storage = early(new Disk(), () => wait())
  await isolateFollower(cluster, storage)
  const ownWrite = deferred()
  const firstIndex = storage.firstIndex()
  // The node's own snapshot is written just before the leader's, whose write never completes.
  cluster.intercept = async ({ type }, send) => {
    if (type === 'snapshot' && wait === noDelay) {
      wait = () => ownWrite.promise
      void cluster.node(3).snapshot()
      await cluster.until(() => storage.confState().index >= firstIndex)
      wait = () => deferred().promise
    }
    return send()
  }
  cluster.network.heal()
  await cluster.until(() => storage.firstIndex() > firstIndex)
  ownWrite.resolve()
  await cluster.until(() => cluster.host(3).eventsOf('snapshotTaken').length > 0)
  await cluster.restart(3, { storage: early(storage.disk.after('crash'), noDelay) })
  expect(await cluster.converged(ids)).toEqual(['a'])
})

clusterTest('a node stops if its store reports a damaged snapshot with a plain error', async (cluster) => {
  const disk = new Disk()
  await isolateFollower(cluster, synchronousStorage(disk))
  disk.store.files.get = () => undefined
  cluster.network.heal()
  expect((await cluster.failure(3)).message).toContain('missing')
})
