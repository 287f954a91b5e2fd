/** Reads of a key whose time to live has ended, but whose timer has not fired. */

import { RaftNode } from 'quorate-raft/cluster'
import { map } from 'quorate-raft/machines'
import { expect, vi } from 'vitest'
import type { StartedNode } from '../../../../src/cluster/operations/start.ts'
import { connectTo } from '../../../client/cluster.ts'
import { clusterTest, type NodeCluster } from '../../../support/node-cluster.ts'
import { accessOf, start } from '../../cluster.ts'

const machines = { values: map<number>() }
const refusal = { code: 'ERR_REFUSED', reason: 'migrating' }

for (const consistency of ['linearizable', 'lease'] as const)
  clusterTest(`a ${consistency} read omits no key that the next leader finds`, async (cluster) => {
    const on = await start(cluster, machines, { leases: true })
    await on(1).values.set('key', 1, { ttlMs: 2000 })
    // The leader keeps its quorum, but commits nothing. Node 3 applies the write only after the outage.
    cluster.network.isolate(3)
    cluster.filter = (message) => message.type !== 'MsgApp' || message.entries.length === 0
    await cluster.sleep(3500)
    await expect(on(1).values.with({ consistency }).get('key')).rejects.toMatchObject(refusal)

    cluster.crash(1)
    cluster.filter = () => true
    cluster.network.heal()
    await cluster.elect(3)
    expect(await on(3).values.get('key')).toBe(1)
  })

/** Starts three members that have stored an overdue key, and refuse all commands with `directory-lost`. */
async function startRefusing(cluster: NodeCluster, keys = ['key']) {
  const started: StartedNode[] = []
  const embedding = { rejoin: null, onStarted: (node: StartedNode) => void started.push(node) }
  const release = { RaftNode: { start: (options: never) => RaftNode.embed(options, embedding) } }
  const on = await start(cluster, machines, { release: release as never })
  const setLost = (isLost: boolean): void => started.forEach((node) => node.directories.record(isLost))

  await on(1).values.set('permanent', 1)
  await on(1).values.set('later', 1, { ttlMs: 3_600_000 })
  await on(1).values.update(keys.map((key) => ({ key, value: 1, ttlMs: 2000 })))
  setLost(true)
  await cluster.sleep(3500)
  await expect(on(1).values.set('other', 1)).rejects.toMatchObject({ reason: 'directory-lost' })
  return { on, setLost }
}

clusterTest('while commands are refused, only a read that meets an overdue key fails', async (cluster) => {
  const { on, setLost } = await startRefusing(cluster)
  const client = (await connectTo(cluster, machines, [2])).machines
  for (const { values } of [on(1), on(2), client]) {
    const before = cluster.time.now
    expect([await values.get('permanent'), await values.get('missing')]).toEqual([1, undefined])
    expect((await values.list({ after: 'key' })).entries).toHaveLength(2)
    expect(await values.with({ consistency: 'local' }).get('key')).toBeUndefined()
    expect(cluster.time.now - before).toBeLessThan(100)

    const reads = [values.get('key'), values.describe('key'), values.list()]
    await Promise.all(reads.map((read) => expect(read).rejects.toMatchObject(refusal)))
  }

  const reads = [on(1), on(2), client].map(({ values }) => values.get('key'))
  await cluster.sleep(500)
  setLost(false)
  expect(await Promise.all(reads)).toEqual([undefined, undefined, undefined])
})

clusterTest('a scan works while commands are refused, even if the empty key is overdue', async (cluster) => {
  await startRefusing(cluster, ['', 'key'])
  const options = { signal: new AbortController().signal, timeoutMs: undefined }
  const pages = await Array.fromAsync(
    accessOf(cluster, 2).operate(false, ['values', 'scan', '', 'keys'], options),
  )
  expect(pages.flat()).toMatchObject([{ key: 'later' }, { key: 'permanent' }])
})

clusterTest('a member pauses after a refused command', async (cluster) => {
  const { on } = await startRefusing(cluster)
  const propose = vi.spyOn(accessOf(cluster, 2).node, 'propose')
  const values = on(2).values.with({ timeoutMs: 1000 })
  await Promise.allSettled(Array.from({ length: 50 }, () => values.get('key')))
  await cluster.sleep(1000)
  expect(propose.mock.calls.length).toBeGreaterThan(5)
  expect(propose.mock.calls.length).toBeLessThan(12)
})

clusterTest('one command serves the reads of a member whose time is ahead for a second', async (cluster) => {
  const on = await start(cluster, machines)
  await on(1).values.set('key', 1, { ttlMs: 60_000 })
  const { node } = accessOf(cluster, 2)
  const time = node.time.bind(node)
  vi.spyOn(node, 'time').mockImplementation(() => {
    const { timestamp, elapsed } = time()
    return { timestamp: timestamp + 120_000, elapsed: elapsed + 120_000 }
  })
  const propose = vi.spyOn(node, 'propose')

  const endsAt = cluster.time.now + 2500
  while (cluster.time.now < endsAt) {
    expect(await on(2).values.describe('key')).toMatchObject({ value: 1, expiresInMs: 0 })
    await cluster.sleep(50)
  }
  expect(propose).toHaveBeenCalledTimes(3)
})

clusterTest('under slow commits, a list ends, and has no key that was long overdue', async (cluster) => {
  const on = await start(cluster, machines)
  const client = (await connectTo(cluster, machines, [2])).machines
  // Each value is the time at which its key expires.
  const updates = Array.from({ length: 400 }, (_, i) => {
    const ttlMs = 100 * (i + 1)
    return { key: String(1000 + i), value: cluster.time.now + ttlMs, ttlMs }
  })
  await on(1).values.update(updates)
  for (const id of cluster.ids) cluster.host(id).diskLatencyMs = 750
  await cluster.sleep(5000)

  const propose = vi.spyOn(accessOf(cluster, 2).node, 'propose')
  const startedAt = cluster.time.now
  const overdueMs: Promise<number>[] = []
  // A commit takes several calls of the file system, and so longer than the default timeout.
  const first = (values: typeof client.values) => values.with({ timeoutMs: 30_000 }).list({ limit: 1 })
  for (let i = 0; i < 150; i++) {
    const { now } = cluster.time
    for (const { values } of [on(1), on(2), client])
      overdueMs.push(first(values).then(({ entries }) => now - entries[0]![1]))
    await cluster.sleep(70)
  }
  expect(Math.max(...(await Promise.all(overdueMs)))).toBeLessThan(2000)
  expect(propose.mock.calls.length).toBeLessThan((cluster.time.now - startedAt) / 1000)
  for (const id of cluster.ids) cluster.host(id).diskLatencyMs = 0.1
})

clusterTest("the reads that wait leave room for a client's other reads", async (cluster) => {
  const { setLost } = await startRefusing(cluster)
  const { values } = (await connectTo(cluster, machines, [2])).machines
  const reads = Array.from({ length: 300 }, () => values.get('key'))
  await cluster.sleep(150)
  const before = cluster.time.now
  expect(await values.get('permanent')).toBe(1)
  expect(cluster.time.now - before).toBeLessThan(100)
  setLost(false)
  expect(new Set(await Promise.all(reads))).toEqual(new Set([undefined]))
})
