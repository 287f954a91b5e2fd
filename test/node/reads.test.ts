import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import type { Consistency, NodeId, TransportHandler } from 'quorate'
import { MemTransport } from 'quorate/testing'
import { afterEach, expect, test } from 'vitest'
import { DriverCluster } from '../support/driver-cluster.ts'

setFlagsFromString('--expose-gc')
const collectGarbage = runInNewContext('gc') as () => void

let cluster: DriverCluster
afterEach(() => cluster.stop())

test('a read sees every write that was finished before it, on every node (thesis §6.4)', async () => {
  cluster = await DriverCluster.start(3)
  for (let i = 1; i <= 30; i++) {
    await cluster.node((i % 3) + 1).propose({ add: 1, to: 'x' })
    expect(await cluster.node(((i + 1) % 3) + 1).read('x')).toBe(i)
  }
})

test('a follower that has yet to get what a read has to see answers it only then (thesis §6.4)', async () => {
  // Given a follower whose entries are held up, and nothing else
  let heldUp: (() => void)[] | null = []
  class Late extends MemTransport {
    override start(self: NodeId, handler: TransportHandler): Promise<void> {
      return super.start(self, {
        receive: (message) => {
          const take = (): void => handler.receive(message)
          if (message.type === 'MsgApp' && heldUp !== null) heldUp.push(take)
          else take()
        },
        unreachable: (peer) => handler.unreachable(peer),
        snapshotSent: (peer, outcome) => handler.snapshotSent(peer, outcome),
        handleRequest: (peer, question) => handler.handleRequest!(peer, question),
      })
    }
  }
  cluster = await DriverCluster.start(3)
  const id = (await cluster.followers())[0]!.id
  await cluster.remove(id)
  const late = await cluster.add(id, { transport: new Late(cluster.network) })
  await (await cluster.leader()).propose({ add: 1, to: 'x' })

  // When it is asked
  let answer: number | null = null
  const read = late.read('x').then((value) => (answer = value))
  await new Promise((resolve) => setTimeout(resolve, 100))

  // Then
  expect(answer).toBeNull()
  const entries = heldUp
  heldUp = null
  for (const take of entries) take()
  expect(await read).toBe(1)
})

test('a leader that was replaced without knowing answers no read', async () => {
  cluster = await DriverCluster.start(3)
  const old = await cluster.leader()
  await old.propose({ add: 1, to: 'x' })
  cluster.network.isolate(old.id)
  const next = await cluster.leader([1, 2, 3].filter((id) => id !== old.id))
  await next.propose({ add: 1, to: 'x' })
  await expect(old.read('x', { timeoutMs: 60 })).rejects.toMatchObject({ reason: 'timeout' })
  expect(await old.read('x', { consistency: 'local' })).toBe(1)
  cluster.network.heal()
  expect(await old.read('x')).toBe(2)
})

test('a read is answered also where the leader takes longer to say the index than an election does', async () => {
  cluster = await DriverCluster.start(3)
  const [follower] = await cluster.followers()
  await follower!.propose({ add: 1, to: 'x' })
  // There and back is gone twice: to the leader, and from there to a majority.
  cluster.delay = 40
  expect(await follower!.read('x', { timeoutMs: 2000 })).toBe(1)
})

test('reads in vain leave nothing behind, however long nobody leads', async () => {
  cluster = await DriverCluster.start(3)
  const [lonely] = await cluster.followers()
  cluster.network.isolate(lonely!.id)
  await expect.poll(() => lonely!.leader).toBeNull()
  const readInVain = async (): Promise<number> => {
    const reads = Array.from({ length: 500 }, () => lonely!.read('x', { timeoutMs: 1000 }))
    const settled = await Promise.allSettled(reads)
    expect(settled.every(({ status }) => status === 'rejected')).toBe(true)
    collectGarbage()
    return process.memoryUsage().heapUsed
  }
  const before = await readInVain()
  expect((await readInVain()) - before).toBeLessThan(2e6)
})

test('a barrier names the index that is applied then', async () => {
  cluster = await DriverCluster.start(3)
  const { index } = await cluster.node(1).propose({ add: 1, to: 'x' })
  for (const id of [1, 2, 3]) {
    expect(await cluster.node(id).barrier()).toBeGreaterThanOrEqual(index)
    expect(cluster.node(id).status().applied).toBeGreaterThanOrEqual(index)
  }
})

test('a lease answers without a round of messages, and a linearizable read asks for one all the same', async () => {
  cluster = await DriverCluster.start(3, { leases: true })
  const leader = await cluster.leader()
  await leader.propose({ add: 1, to: 'x' })
  const read = (consistency: 'lease' | 'linearizable') =>
    Promise.all(Array.from({ length: 20 }, () => leader.read('x', { consistency })))
  await read('lease')
  const heartbeats: unknown[] = []
  leader.on('messageSent', ({ message }) => {
    if (message.type === 'MsgHeartbeat' && message.context !== null) heartbeats.push(message)
  })
  const rounds = async (consistency: Consistency) => {
    heartbeats.length = 0
    for (let i = 0; i < 20; i++) await leader.read('x', { consistency })
    return heartbeats.length
  }
  const byLease = await rounds('lease')
  const requireQuorum = await rounds('linearizable')
  expect(requireQuorum).toBeGreaterThanOrEqual(20 * 2)
  expect(byLease).toBeLessThan(requireQuorum / 2)
  // Who misspells it gets no weaker read.
  expect(await rounds('linearisable' as Consistency)).toBeGreaterThanOrEqual(20 * 2)
})

// Broken: each asked again by itself, and that kept the nodes too busy to elect somebody until all had given up.
test('thousands of reads that wait for a leader do not keep the group from electing one', async () => {
  cluster = await DriverCluster.start(3)
  await cluster.node(1).propose({ add: 1, to: 'x' })
  const leader = await cluster.leader()
  const others = await cluster.followers()
  cluster.network.isolate(leader.id)
  const reads = others.flatMap((node) =>
    Array.from({ length: 5000 }, () => node.read('x', { timeoutMs: 20_000 })),
  )
  expect(new Set(await Promise.all(reads))).toEqual(new Set([1]))
})

test('a read that waits for a leader ends with its node, and is not asked for any more when it has given up', async () => {
  cluster = await DriverCluster.start(3)
  const leader = await cluster.leader()
  const [node] = await cluster.followers()
  for (const { id } of cluster.nodes.values()) cluster.network.isolate(id)
  await expect.poll(() => node!.leader).toBeNull()
  await expect(node!.read('x', { timeoutMs: 50 })).rejects.toMatchObject({ reason: 'timeout' })
  const last = node!.read('x')
  await cluster.remove(node!.id)
  await expect(last).rejects.toMatchObject({ reason: 'stopped' })
  cluster.network.heal()
  expect(await leader.read('x')).toBe(0)
})

test('a leader that stood still does not rely on its lease when it wakes (thesis §6.4.1)', async () => {
  let ahead = 0
  const clock = { now: () => performance.now() + ahead }
  cluster = await DriverCluster.start(3, { leases: true })
  const others = [1, 2, 3]
  for (const id of others) await cluster.remove(id)
  for (const id of others) await cluster.add(id, id === 1 ? { clock: () => clock.now() } : {})
  await cluster.leader()
  await cluster.node(1).transferLeadership(1)
  await cluster.node(1).propose({ add: 1, to: 'x' })
  await cluster.node(1).read('x', { consistency: 'lease' })
  cluster.network.isolate(1)
  // As if the process had been stopped for ten seconds: others may lead by now, and its timers have yet to fire.
  ahead += 10_000
  const read = cluster.node(1).read('x', { consistency: 'lease', timeoutMs: 100 })
  await expect(read).rejects.toMatchObject({ reason: 'timeout' })
})
