/** Reads of a key whose time to live has ended, but whose timer has not fired. */

import { RaftNode } from 'quorate-raft/cluster'
import { map, type MapClient } from 'quorate-raft/machines'
import { expect, vi } from 'vitest'
import { decodeMessage, encodeMessage } from '../../../../src/client/protocol.ts'
import type { EmbeddedNode } from '../../../../src/cluster/operations/embedding.ts'
import type { Encoded } from '../../../../src/common/encoding/encoded.ts'
import { fireTimers } from '../../../../src/machines/api/call.ts'
import { ClientConnection } from '../../../../src/node/clients/service.ts'
import { connectTo } from '../../../client/cluster.ts'
import { clusterTest, type NodeCluster } from '../../../support/node-cluster.ts'
import { memberCaller } from '../../callers.ts'
import { accessOf, running, start } from '../../cluster.ts'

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
  const started: EmbeddedNode[] = []
  const embedding = { rejoin: null, onStarted: (node: EmbeddedNode) => void started.push(node) }
  const release = { RaftNode: { start: (options: never) => RaftNode.embed(options, embedding) } }
  const on = await start(cluster, machines, { release: release as never })
  const setLost = (isLost: boolean): void => started.forEach((node) => node.reportDirectory(isLost))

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

/**
 * Starts members whose commits take three seconds, and a client of the last member. A key expires every
 * 400 ms. The value of each key is the time at which it expires.
 */
async function startSlow(cluster: NodeCluster, size: number) {
  const timing = { electionTimeoutMs: undefined, heartbeatIntervalMs: undefined, timeoutMs: 10_000 }
  await cluster.bootstrap(size, running(machines, timing))
  const members = cluster.ids
    .slice(0, 2)
    .map((id) => memberCaller<typeof machines>(cluster, id).machines.values)
  const client = (await connectTo(cluster, machines, [members.length])).machines.values
  // More keys would fill the WAL's segment. Starting another takes so many slow calls that reads time out.
  const keys = Array.from({ length: 70 }, (_, i) => {
    const ttlMs = 400 * (i + 1)
    return { key: String(1000 + i), value: cluster.time.now + ttlMs, ttlMs }
  })
  await members[0]!.update(keys)
  // A commit takes a write and a sync.
  for (const id of cluster.ids) cluster.host(id).diskLatencyMs = 1500
  await cluster.sleep(6000)
  return { readers: [...members, client], client, keys }
}

for (const size of [1, 3]) {
  clusterTest(`under slow commits, no get finds a long-expired key (size ${size})`, async (cluster) => {
    const { readers, keys } = await startSlow(cluster, size)
    const reads: Promise<unknown>[] = []
    for (let i = 0; i < 25; i++) {
      for (const ageMs of [2050, 3500]) {
        const { key } = keys.findLast(({ value }) => value <= cluster.time.now - ageMs)!
        reads.push(...readers.map((values) => values.get(key)))
      }
      await cluster.sleep(330)
    }
    expect(new Set(await Promise.all(reads))).toEqual(new Set([undefined]))
  })

  clusterTest(`under slow commits, lists end, and no omitted key returns (size ${size})`, async (cluster) => {
    const { readers } = await startSlow(cluster, size)
    const propose = vi.spyOn(accessOf(cluster, size === 1 ? 1 : 2).node, 'propose')
    const startedAt = cluster.time.now
    let latestFirst = 0
    const check = async (values: MapClient<number>): Promise<void> => {
      const [beganAt, earlierFirst] = [cluster.time.now, latestFirst]
      const [, expiresAt] = (await values.list({ limit: 1 })).entries[0]!
      expect(beganAt - expiresAt).toBeLessThan(2000)
      // No key returns that an earlier list has omitted.
      expect(expiresAt).toBeGreaterThanOrEqual(earlierFirst)
      latestFirst = Math.max(latestFirst, expiresAt)
    }
    await Promise.all(
      Array.from({ length: 40 }, (_, i) =>
        cluster.sleep(330 * i).then(() => Promise.all(readers.map(check))),
      ),
    )
    // A leader also proposes the commands that fire its timers.
    const perSecond = size === 1 ? 1.5 : 1
    expect(propose.mock.calls.length).toBeLessThan((perSecond * (cluster.time.now - startedAt)) / 1000)
  })
}

clusterTest('under slow commits, more lists end than a connection may have pending', async (cluster) => {
  const { client } = await startSlow(cluster, 1)
  const lists = Array.from({ length: 500 }, (_, i) =>
    cluster.sleep(10 * i).then(() => client.list({ limit: 1 })),
  )
  expect((await Promise.all(lists)).every(({ entries }) => entries.length === 1)).toBe(true)
})

clusterTest('with fast disks, the reads of short-lived keys neither wait nor write', async (cluster) => {
  const on = await start(cluster, machines)
  const client = (await connectTo(cluster, machines, [2])).machines
  const propose = vi.spyOn(accessOf(cluster, 2).node, 'propose')
  // After the pause, the latest command is older than any key may be overdue.
  await on(1).values.set('long', 1, { ttlMs: 60_000 })
  await cluster.sleep(4000)
  for (let i = 0; i < 40; i++) {
    const before = cluster.time.now
    await Promise.all([on(2), client].flatMap(({ values }) => [values.get(String(i - 1)), values.list()]))
    expect(cluster.time.now - before).toBeLessThan(20)
    await on(1).values.set(String(i), 1, { ttlMs: 50 + 10 * i })
    await cluster.sleep(50)
  }
  expect(propose).not.toHaveBeenCalled()
})

clusterTest('a list reads the timer of each overdue key once', async (cluster) => {
  const on = await start(cluster, { ...machines, other: map<number>() })
  const access = accessOf(cluster, 1)
  const { propose } = access.node
  vi.spyOn(access.node, 'propose').mockImplementation((call, ...rest) =>
    call === fireTimers ? new Promise(() => {}) : propose(call, ...rest),
  )
  await on(1).values.update(Array.from({ length: 100 }, (_, i) => ({ key: String(i), value: 1, ttlMs: 100 })))
  await cluster.sleep(2000)
  // By the time of this command, all keys are overdue.
  await on(1).other.set('key', 1)

  const get = vi.spyOn(access.find('values').store.rows('timers'), 'get')
  expect((await on(1).values.list()).entries).toEqual([])
  expect(get).toHaveBeenCalledTimes(100)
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

clusterTest("a client's read that times out while it waits is refused with `migrating`", async (cluster) => {
  await startRefusing(cluster)
  const { values } = (await connectTo(cluster, machines, [2])).machines
  const reads = [50, 100, 250, 1000].flatMap((timeoutMs) =>
    Array.from({ length: 20 }, (_, i) =>
      cluster.sleep(7 * i).then(() => values.with({ timeoutMs }).get('key')),
    ),
  )
  await Promise.all(reads.map((read) => expect(read).rejects.toMatchObject(refusal)))
})

/** Replaces `waitedMs` in every later request that a member receives. */
function sendWaitedMs(waitedMs: unknown): Disposable {
  const { prototype } = ClientConnection
  const onMessage: (message: Encoded) => void = Reflect.get(prototype, 'onMessage')
  return vi.spyOn(prototype, 'onMessage').mockImplementation(function (this: ClientConnection, message) {
    const { header, value } = decodeMessage(message)
    onMessage.call(this, encodeMessage({ ...(header as object), waitedMs }, value))
  })
}

clusterTest('a member refuses an invalid `waitedMs`, and keeps the connection', async (cluster) => {
  await start(cluster, machines)
  const { values } = (await connectTo(cluster, machines, [2])).machines
  for (const waitedMs of [-1, 0.5, 1e300, '5', null, [5]]) {
    using _ = sendWaitedMs(waitedMs)
    await expect(values.get('key')).rejects.toMatchObject({ code: 'ERR_INVALID_OPTION', option: 'waitedMs' })
  }
  expect(await values.get('key')).toBeUndefined()
  expect(cluster.host(2).warnings).toEqual([])
})

clusterTest('under slow commits, a client that sends no `waitedMs` gets no expired key', async (cluster) => {
  const { client, keys } = await startSlow(cluster, 1)
  using _ = sendWaitedMs(undefined)
  const { key } = keys.findLast(({ value }) => value <= cluster.time.now - 2050)!
  expect(await client.get(key)).toBeUndefined()
})

clusterTest('with fast commits, the list of a client that sends no `waitedMs` ends', async (cluster) => {
  const { setLost } = await startRefusing(cluster)
  const { values } = (await connectTo(cluster, machines, [2])).machines
  using _ = sendWaitedMs(undefined)
  const list = values.list()
  await cluster.sleep(500)
  setLost(false)
  expect((await list).entries.map(([key]) => key)).toEqual(['later', 'permanent'])
})
