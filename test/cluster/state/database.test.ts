import { describe, expect, onTestFinished, vi } from 'vitest'
import type { SnapshotPolicy } from '../../../src/cluster/api/options.ts'
import { recoverCluster } from '../../../src/cluster/operations/recover.ts'
import { concatChunks } from '../../../src/common/encoding/chunks.ts'
import { deferred } from '../../../src/common/time/async.ts'
import type { Entry } from '../../../src/core/types.ts'
import { WalStorage } from '../../../src/storage/wal/wal-storage.ts'
import { type Contents, DiskMachine } from '../../support/disk-machine.ts'
import { callsOf } from '../../support/node-calls.ts'
import { clusterTest, type Host, type NodeCluster, numericIdTest } from '../../support/node-cluster.ts'
import { fill, range, rejectionOf, track } from '../helpers.ts'
import { inNewSession } from '../sessions.ts'

/** Bootstraps a cluster of on-disk state machines, and returns their disks. */
async function bootstrapOnDisk(
  cluster: NodeCluster,
  size: number,
  everyEntries = 1000,
  mayGrow = size === 1,
) {
  const disks = range(5).map((): { synced: Contents } => ({ synced: { items: [], records: new Map() } }))
  const disk = (id: number) => disks[id] as { synced: Contents }
  const options = {
    machine: ({ id }: Host) => new DiskMachine(disk(id)),
    snapshots: { everyEntries, trailingEntries: 0 },
  }
  const leader = await (mayGrow ? cluster.bootstrapFirst(options) : cluster.bootstrap(size, options))
  return { leader, disk, machine: (id: number) => cluster.host(id).machine as DiskMachine }
}

clusterTest('resumes from its applied index, with its sessions and membership', async (cluster) => {
  const { leader, machine } = await bootstrapOnDisk(cluster, 1)
  const inSession = await inNewSession(leader)
  await callsOf(leader).propose('a', {}, inSession)
  await leader.propose('b', { idempotencyKey: 'b' })
  await leader.changeMembership({ add: 2, as: 'learner', address: 'two' })
  machine(1).sync()
  await leader.propose('lost with the power, and replayed')
  const node = await cluster.restart(1)
  expect(node.members()).toMatchObject([{ id: 1 }, { id: 2, address: 'two' }])
  expect((await callsOf(node).propose('a', {}, inSession)).result).toBe(1)
  expect((await node.propose('b', { idempotencyKey: 'b' })).result).toBe(2)
  expect(machine(1).calls.filter((call) => call !== 'commit')).toEqual(['apply'])
  expect(machine(1).items).toHaveLength(3)
})

clusterTest('the log is compacted up to the synced index, without snapshots', async (cluster) => {
  const { leader, disk, machine } = await bootstrapOnDisk(cluster, 3, 10)
  for (const i of range(35)) await leader.propose(i)
  await cluster.converged()
  for (const id of cluster.ids) {
    expect(cluster.node(id).status().firstIndex).toBeGreaterThan(25)
    expect(disk(id).synced.items.length).toBeLessThan(35)
    expect(machine(id).calls).not.toContain('snapshot')
    expect(cluster.host(id).snapshotFiles).toEqual([])
  }
  await Promise.all(cluster.ids.map((id) => cluster.restart(id)))
  expect(await cluster.converged()).toEqual(range(35))
})

describe('compaction across restarts', () => {
  /** Restarts node 1 without losing a commit of its database. */
  async function restart(cluster: NodeCluster, snapshots: SnapshotPolicy | false) {
    await cluster.stop(1)
    const machine = cluster.host(1).machine as DiskMachine
    machine.sync()
    return cluster.start(1, { snapshots })
  }

  for (const threshold of [{ everyEntries: 20 }, { everyBytes: 20_000 }]) {
    clusterTest(`no single process needs to reach ${JSON.stringify(threshold)}`, async (cluster) => {
      const { machine } = await bootstrapOnDisk(cluster, 1, 1000, false)
      for (const _ of range(10)) {
        const node = await restart(cluster, { ...threshold, trailingEntries: 0 })
        for (let i = 0; i < 8; i++) await fill(node, 1, 1000)
        expect(machine(1).calls.filter((call) => call === 'apply')).toHaveLength(8)
        expect(node.status().lastIndex - node.status().firstIndex).toBeLessThan(30)
      }
    })
  }

  for (const [snapshots, maxRead] of [
    [{ everyEntries: 10 }, 10],
    [{ everyBytes: 10_000 }, 12],
    [false, 0],
  ] as const) {
    const title = `the policy ${JSON.stringify(snapshots)} adds at most ${maxRead} entries to what a start reads`
    // A sole member with a name also searches its log for peers.
    numericIdTest(title, async (cluster) => {
      const { leader } = await bootstrapOnDisk(cluster, 1)
      for (const _ of range(50)) await fill(leader, 1, 1000)
      const { applied, firstIndex } = leader.status()
      // The core searches the applied entries for configuration changes, and reads the last entry twice more.
      const readByCore = applied - firstIndex + 1 + 2
      const entries = vi.spyOn(WalStorage.prototype, 'entries')
      onTestFinished(() => entries.mockRestore())

      await restart(cluster, snapshots)
      await cluster.sleep(100)
      const read = entries.mock.results.flatMap(({ value }) => value as Entry[])
      expect(read.filter(({ index }) => index <= applied).length).toBeLessThanOrEqual(readByCore + maxRead)
      expect(cluster.host(1).eventsOf('snapshotTaken')).toHaveLength(snapshots === false ? 0 : 1)
    })
  }
})

clusterTest('commands that commit during a slow transaction share the next one', async (cluster) => {
  const { leader, machine } = await bootstrapOnDisk(cluster, 1)
  const commit = machine(1).commit.bind(machine(1))
  machine(1).commit = (records) => cluster.sleep(100).then(() => commit(records))
  machine(1).calls.length = 0
  await Promise.all(range(50).map((i) => cluster.sleep(i).then(() => leader.propose(i))))
  expect(machine(1).calls.filter((call) => call === 'commit').length).toBeLessThanOrEqual(3)
})

clusterTest('a failed batch is rolled back', async (cluster) => {
  const { leader, machine } = await bootstrapOnDisk(cluster, 1)
  machine(1).commit = () => Promise.reject(new Error('disk full'))
  await expect(fill(leader, 3)).rejects.toThrow('disk full')
  expect((await cluster.failure(1)).message).toContain('failed in commit: disk full')
  expect(machine(1).items).toEqual([])
})

clusterTest('a failed sync stops the node before the log is compacted', async (cluster) => {
  const { leader, machine } = await bootstrapOnDisk(cluster, 1)
  await leader.propose('a')
  machine(1).sync = () => BigInt('EIO') as never
  await expect(leader.snapshot()).rejects.toThrow('EIO')
  await cluster.failure(1)
  await cluster.restart(1)
  expect(await cluster.converged()).toEqual(['a'])
})

clusterTest('a new member receives a snapshot made on demand, which is then deleted', async (cluster) => {
  const { leader, machine } = await bootstrapOnDisk(cluster, 1, 10)
  await leader.propose('a', { idempotencyKey: 'a' })
  await fill(leader, 20)
  await cluster.join(2)
  expect(machine(1).calls.filter((call) => call === 'snapshot')).toHaveLength(1)
  expect(cluster.host(1).snapshotFiles).toEqual([])
  const joiner = await cluster.restart(2)
  expect((await joiner.propose('a', { idempotencyKey: 'a' })).result).toBe(1)
  expect(machine(2).calls).not.toContain('restore')
  expect(await cluster.converged()).toHaveLength(21)
})

for (const delayMs of [0, 3000])
  clusterTest(
    `a copy is deleted if its follower is removed ${delayMs} ms after a failure`,
    async (cluster) => {
      const { leader, machine } = await bootstrapOnDisk(cluster, 1)
      const host = cluster.host(1)
      track(cluster.start(2))
      await cluster.until(() => machine(1).calls.includes('snapshot'))
      cluster.crash(2)
      await cluster.until(() => host.logs.some(({ message }) => message.startsWith('could not send')))
      await cluster.sleep(delayMs)
      expect(host.snapshotFiles).toHaveLength(1)
      await leader.changeMembership({ remove: 'n2' })
      await cluster.sleep(3000)
      expect(host.snapshotFiles).toEqual([])
    },
  )

for (const crashAt of ['before', 'after'])
  clusterTest(
    `a recovery skips ahead despite a crash ${crashAt} its snapshot is written`,
    async (cluster) => {
      const { leader, machine } = await bootstrapOnDisk(cluster, 3, 4)
      await fill(leader, 6)
      for (const id of cluster.ids) await cluster.stop(id)
      const storage = await cluster.openStorage(1)
      await recoverCluster(storage, { acceptDataLoss: true, clock: cluster.host(1).clock })
      await storage.close()
      const started = cluster.start(1)
      if (crashAt === 'after') await started
      else await cluster.until(() => machine(1).calls.includes('snapshot'))
      const node = await cluster.restart(1)
      expect((await node.propose(6)).revision).toBeGreaterThan(1e15)
      await node.snapshot()
      await cluster.restart(1)
      await cluster.join(4)
      expect(await cluster.converged()).toEqual(range(7))
    },
  )

clusterTest('a restore that a crash interrupts is repeated', async (cluster) => {
  const { leader, machine } = await bootstrapOnDisk(cluster, 1)
  await fill(leader, 5)
  const started = cluster.start(2)
  const joiner = machine(2)
  const restore = joiner.restore.bind(joiner)
  joiner.restore = async (bytes) => {
    await restore(bytes)
    joiner.items = ['incomplete']
    joiner.sync()
    return new Promise(() => {})
  }
  await started
  await cluster.until(() => joiner.items.includes('incomplete'))
  await cluster.restart(2)
  expect(await cluster.converged()).toEqual(range(5))
})

clusterTest('a restore waits until an open view has been released', async (cluster) => {
  const { leader, machine } = await bootstrapOnDisk(cluster, 3)
  const gate = deferred<Uint8Array>()
  const bytes = machine(3).snapshot()
  Object.assign(machine(3), { snapshot: () => ({ serialize: () => gate.promise }) })
  cluster.partition([3], [1, 2])
  const backup = concatChunks(cluster.node(3).backup({ consistency: 'local' }))
  await cluster.sleep(400)
  await fill(leader, 5)
  await leader.snapshot()
  cluster.network.heal()
  await cluster.sleep(1000)
  expect(machine(3).calls).not.toContain('restore')
  gate.resolve(bytes)
  await backup
  expect(await cluster.converged()).toEqual(range(5))
  expect(machine(3).calls).toContain('restore')
})

describe('start refuses a database that', () => {
  const expectMismatch = async (cluster: NodeCluster, id: number, problem: string): Promise<void> => {
    const error = await rejectionOf(cluster.restart(id))
    expect(error).toMatchObject({ code: 'ERR_DATABASE_MISMATCH' })
    expect(error.message).toContain(problem)
  }

  clusterTest('is behind the compacted log, or missing', async (cluster) => {
    const { leader, disk } = await bootstrapOnDisk(cluster, 1)
    const old = disk(1).synced
    await fill(leader, 5)
    await leader.snapshot()
    await leader.propose(5)
    const current = disk(1).synced
    for (const contents of [old, { items: [], records: new Map() }]) {
      disk(1).synced = contents
      await expectMismatch(cluster, 1, 'empty or behind')
    }
    disk(1).synced = current
    await cluster.restart(1)
    expect(await cluster.converged()).toEqual(range(6))
  })

  clusterTest('is ahead of its log', async (cluster) => {
    const { leader, disk } = await bootstrapOnDisk(cluster, 1)
    await leader.snapshot()
    disk(1).synced.records.set('applied', Uint8Array.of(100, 2, 0, 0, 0))
    await expectMismatch(cluster, 1, 'entry 100 of term 2, which is not in the log')
  })

  clusterTest('belongs to another node, or has lost its log', async (cluster) => {
    const { leader, disk } = await bootstrapOnDisk(cluster, 2)
    await leader.propose('a')
    await leader.snapshot()
    disk(2).synced = disk(1).synced
    await expectMismatch(cluster, 2, 'another Raft log')
    cluster.wipe(1)
    await expectMismatch(cluster, 1, 'another Raft log')
    // The advice of the error.
    disk(1).synced.records.clear()
    await cluster.restart(1, { members: undefined })
    expect(await cluster.converged([1])).toEqual(['a'])
  })
})
