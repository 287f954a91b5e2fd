import { expect } from 'vitest'
import { recoverCluster } from '../../../src/cluster/operations/recover.ts'
import { readMetadata } from '../../../src/cluster/peers/identity/metadata.ts'
import { encodeRequest } from '../../../src/cluster/peers/rpc/request-envelope.ts'
import { concatChunks } from '../../../src/common/encoding/chunks.ts'
import { clusterTest, ListMachine, type NodeCluster } from '../../support/node-cluster.ts'
import { outcomeOf, recordMessages } from '../helpers.ts'

/** The machine of the clone. */
const clone = 9
const timeoutMs = 150

/** Starts a copy of a node's disk. The peers reach the copy if it takes over, and otherwise the original. */
async function startClone(cluster: NodeCluster, id: number, takesOver: boolean): Promise<void> {
  cluster.host(clone).owner = id
  cluster.host(clone).options = cluster.host(id).options
  await cluster.start(clone, { address: `host-${takesOver ? id : clone}` })
  if (!takesOver) cluster.network.register(cluster.node(id).id, cluster.host(id).transport)
}

async function writeFor(cluster: NodeCluster, timeouts: number, through = 1): Promise<void> {
  for (let i = 0; i < 3 * timeouts; i++) {
    await cluster.node(through).propose('x')
    await cluster.sleep(timeoutMs / 3)
  }
}

function shutOut(cluster: NodeCluster, machines: readonly number[]): number[] {
  return machines.filter((id) => cluster.node(id).health() === 'shut-out')
}

for (const [role, id] of Object.entries({ leader: 1, follower: 2, learner: 4 }))
  for (const copy of ['cold', 'hot and idle', 'hot and behind'])
    for (const takesOver of [false, true])
      clusterTest(
        `one process is shut out if the clone of a ${role} is ${copy}${takesOver ? ' and takes over its address' : ''}`,
        async (cluster) => {
          await cluster.bootstrap(3)
          await cluster.join(4, 'learner')
          await cluster.sleep(4 * timeoutMs)
          if (copy === 'cold') await cluster.stop(id)
          cluster.host(clone).disk = cluster.host(id).disk.durableCopy()
          if (copy === 'cold') await (await cluster.start(id)).barrier()
          if (copy === 'hot and behind') await writeFor(cluster, 2, 3)
          await startClone(cluster, id, takesOver)
          await cluster.sleep(10 * timeoutMs)
          await writeFor(cluster, 3, 3)
          const losers = shutOut(cluster, [1, 2, 3, 4, clone])
          // A current copy that has the member's address cannot be told from a restart.
          if (copy === 'hot and idle' && takesOver) expect([[id], [clone]]).toContainEqual(losers)
          else expect(losers).toEqual([clone])
          await cluster.converged([1, 2, 3, 4, clone].filter((machine) => machine !== losers[0]))
        },
      )

clusterTest('the current clone of a sole voter is shut out, although it leads', async (cluster) => {
  await cluster.bootstrapFirst()
  await cluster.join(2, 'learner')
  await cluster.sleep(4 * timeoutMs)
  cluster.host(clone).disk = cluster.host(1).disk.durableCopy()
  await startClone(cluster, 1, false)
  await cluster.sleep(10 * timeoutMs)
  expect(shutOut(cluster, [1, 2, clone])).toEqual([clone])
})

/**
 * Starts a clone of the leader, node 1, and then stops intercepting requests. The leader must keep its term.
 */
async function expectLeaderToOutlastClone(cluster: NodeCluster): Promise<void> {
  const leader = cluster.node(1)
  const { term } = leader.status()
  cluster.host(clone).disk = cluster.host(1).disk.durableCopy()
  await startClone(cluster, 1, false)
  await cluster.sleep(2 * timeoutMs)
  cluster.intercept = (_, send) => send()
  await cluster.sleep(10 * timeoutMs)
  expect(shutOut(cluster, [1, clone])).toEqual([clone])
  expect(leader.status().term).toBe(term)
}

clusterTest(
  'a member that awaits its first snapshot does not follow the clone of its leader',
  async (cluster) => {
    const leader = await cluster.bootstrapFirst()
    await leader.propose('a')
    cluster.intercept = (request, send) =>
      request.type === 'snapshot' ? Promise.reject(new Error('lost')) : send()
    const joined = cluster.join(2, 'learner')
    await cluster.sleep(6 * timeoutMs)
    await expectLeaderToOutlastClone(cluster)
    await joined
  },
)

clusterTest('a new member knows the process of its leader from its admission', async (cluster) => {
  const leader = await cluster.bootstrapFirst()
  await leader.propose('a')
  // After the admission, the next hello or report that the new member gets is that of the clone.
  cluster.intercept = (request, send) =>
    request.type === 'report' ||
    (request.type === 'hello' && request.from !== clone && request.hello.cluster !== null)
      ? Promise.reject(new Error('lost'))
      : send()
  const joined = cluster.join(2, 'learner')
  await cluster.sleep(timeoutMs)
  await expectLeaderToOutlastClone(cluster)
  await joined
})

clusterTest('a member that has just joined does not follow the clone of its leader', async (cluster) => {
  const leader = await cluster.bootstrapFirst()
  await leader.propose('a')
  // Only the requests of the new member arrive, and it sends no report yet.
  cluster.intercept = ({ type, from }, send) =>
    from === 1 || type === 'report' ? Promise.reject(new Error('lost')) : send()
  const joined = cluster.join(2, 'learner')
  await cluster.sleep(timeoutMs)
  await expectLeaderToOutlastClone(cluster)
  await joined
})

for (const preVote of [true, false])
  clusterTest(`campaigns do not count as newer data, with preVote: ${preVote}`, async (cluster) => {
    cluster.options = { raft: { preVote } }
    await cluster.bootstrap(3)
    await cluster.sleep(4 * timeoutMs)
    cluster.network.isolate(2)
    const progress = () => readMetadata(cluster.host(2).storage, {})?.incarnation?.progress
    const before = progress()
    await cluster.sleep(10 * timeoutMs)
    expect(progress()).toBe(before ?? NaN)
  })

clusterTest(
  'a clone that has been outranked does not catch up through its own elections',
  async (cluster) => {
    await cluster.bootstrap(3)
    await cluster.sleep(4 * timeoutMs)
    cluster.host(clone).disk = cluster.host(2).disk.durableCopy()
    cluster.options = { raft: { preVote: false } }
    await startClone(cluster, 2, false)
    await cluster.sleep(timeoutMs / 2)
    // The original has answered. Now it is down, and the clone does not learn of the answer.
    cluster.crash(2)
    cluster.intercept = (request, send) =>
      request.type === 'hello' ? Promise.reject(new Error('lost')) : send()
    await cluster.sleep(10 * timeoutMs)
    cluster.intercept = (_, send) => send()
    await cluster.start(2)
    await cluster.sleep(10 * timeoutMs)
    expect(shutOut(cluster, [2, clone])).toEqual([clone])
  },
)

clusterTest(
  'a member with unreported writes is kept if two peers report its clone at once',
  async (cluster) => {
    const leader = await cluster.bootstrap(3)
    await cluster.sleep(4 * timeoutMs)
    await leader.propose('reported')
    await cluster.sleep(timeoutMs / 2)
    cluster.host(clone).disk = cluster.host(1).disk.durableCopy()
    await leader.propose('unreported')
    cluster.host(1).diskLatencyMs = 5
    // With its clock behind, the clone appears to be the earlier process.
    const clock = Object.assign(cluster.time.createClock(), { wallOffsetMs: -60_000 })
    cluster.options = { clock }
    await startClone(cluster, 1, false)
    await cluster.sleep(10 * timeoutMs)
    expect(shutOut(cluster, [1, clone])).toEqual([clone])
  },
)

clusterTest('one of two copies that start together is shut out', async (cluster) => {
  await cluster.bootstrap(3)
  await cluster.stop(2)
  cluster.host(clone).disk = cluster.host(2).disk.durableCopy()
  await Promise.all([cluster.start(2), startClone(cluster, 2, true)])
  await cluster.sleep(10 * timeoutMs)
  expect(shutOut(cluster, [2, clone])).toHaveLength(1)
})

for (const change of ['writes', 'a restart', 'writes too recent to be reported'])
  clusterTest(
    `a disk that is rolled back past ${change} stays shut out, and gives backups`,
    async (cluster) => {
      await (await cluster.bootstrap(3)).propose('kept')
      await cluster.sleep(4 * timeoutMs)
      const old = cluster.host(2).disk.durableCopy(() => true)
      if (change === 'writes') await writeFor(cluster, 3)
      else if (change === 'a restart') await (await cluster.restart(2)).barrier()
      else await cluster.node(2).propose('x')
      cluster.crash(2)
      cluster.host(2).disk = old
      await cluster.start(2)
      await cluster.until(() => cluster.node(2).health() === 'shut-out')
      expect(cluster.host(2).logs.at(-1)).toMatchObject({
        level: 'error',
        fields: { err: { code: 'ERR_SHUT_OUT' } },
      })
      await cluster.sleep(timeoutMs)
      const messages = recordMessages(cluster, 'MsgPreVote')
      for (const id of [1, 3]) cluster.crash(id)
      const node = await cluster.restart(2)
      const refusal = { reason: 'shut-out', cause: { code: 'ERR_SHUT_OUT' } }
      await expect(node.propose('y')).rejects.toMatchObject(refusal)
      await expect(node.read(null, { consistency: 'local' })).rejects.toMatchObject(refusal)
      expect(Buffer.from(await concatChunks(node.backup({ consistency: 'local' }))).includes('"kept"')).toBe(
        true,
      )
      await cluster.sleep(10 * timeoutMs)
      expect(messages).toEqual([])
      expect(node.status()).toMatchObject({ state: 'shut-out', leader: null })

      await cluster.stop(2)
      cluster.host(2).clock = cluster.time.createClock()
      const storage = await cluster.openStorage(2)
      await recoverCluster(storage, { acceptDataLoss: true, clock: cluster.host(2).clock })
      await storage.close()
      expect(await (await cluster.start(2)).read(null)).toContain('kept')
    },
  )

clusterTest(
  'a restarted member ignores the votes of an old copy that never learns of it',
  async (cluster) => {
    await cluster.bootstrap(3)
    await cluster.sleep(4 * timeoutMs)
    const old = cluster.host(2).disk.durableCopy()
    // Node 3 misses entries that only nodes 1 and 2 have, but hears of the progress of node 2.
    cluster.filter = ({ type, to }) => type !== 'MsgApp' || to !== 3
    await writeFor(cluster, 4)
    for (const id of [1, 2]) cluster.crash(id)
    cluster.filter = () => true
    cluster.intercept = (request, send) =>
      request.type === 'hello' ? Promise.reject(new Error('lost')) : send()
    cluster.host(2).disk = old
    await Promise.all([cluster.start(2), cluster.restart(3)])
    expect(await outcomeOf(cluster.node(3).propose('overwrites'))).toContain('timeout')
    expect([2, 3].map((id) => cluster.node(id).leader)).toEqual([null, null])
  },
)

clusterTest('restarts, crash loops and delayed requests shut no member out', async (cluster) => {
  await cluster.bootstrap(3)
  const delayed: (() => Promise<unknown>)[] = []
  cluster.intercept = async (request, send) => {
    const envelope = encodeRequest({ request, fingerprint: cluster.host(1).fingerprint, payloads: [] })
    if (request.type === 'hello' || request.type === 'report')
      delayed.push(() => cluster.host(request.to).handler.handleRequest(request.from, envelope))
    return send()
  }
  for (const ids of [[2], [1], [1, 2, 3], [3, 3, 3, 3], [1, 2, 1, 2]]) {
    await writeFor(cluster, 2)
    for (const id of ids) await cluster.restart(id)
    await cluster.converged()
    for (const deliver of delayed.slice()) await deliver()
  }
  expect(shutOut(cluster, [1, 2, 3])).toEqual([])
  await cluster.sleep(5 * timeoutMs)
  const stored = cluster.host(2).storage.metadata()
  await cluster.sleep(20 * timeoutMs)
  expect(cluster.host(2).storage.metadata()).toEqual(stored)
})

clusterTest('an old copy cannot complete the quorum of a read with a deposed leader', async (cluster) => {
  // The long timeout keeps node 1 from noticing that it has been replaced.
  cluster.host(1).options = { electionTimeoutMs: 20_000 }
  await cluster.bootstrap(3)
  await cluster.sleep(4 * timeoutMs)
  cluster.host(clone).disk = cluster.host(2).disk.durableCopy()
  await (await cluster.restart(2)).propose('old')
  await cluster.sleep(4 * timeoutMs)

  cluster.intercept = () => Promise.reject(new Error('lost'))
  cluster.filter = ({ from, to }) => from !== 1 && to !== 1
  await (await cluster.leader([2, 3])).propose('new')
  cluster.crash(2)
  cluster.crash(3)

  const sent: string[] = []
  cluster.filter = ({ type }) => sent.push(type) > 0 && type.startsWith('MsgRead')
  await startClone(cluster, 2, true)
  const { term, role } = cluster.node(1).status()
  const { handler } = cluster.host(clone)
  const { fingerprint } = cluster.host(1)
  handler.receive({ type: 'MsgHeartbeat', from: 1, to: 2, term, commit: 0, context: null, fingerprint })

  await expect(cluster.node(clone).read(null, { timeoutMs })).rejects.toThrow('No leader has confirmed')
  expect(role).toBe('leader')
  expect(sent).toContain('MsgReadIndex')
  expect(sent).not.toContain('MsgReadIndexResp')
})

clusterTest('a follower does not relay a read, and the reader repeats it', async (cluster) => {
  await cluster.bootstrap(3)
  const requests = recordMessages(cluster, 'MsgReadIndex', false)
  const read = cluster.node(2).read(null)
  await cluster.until(() => requests.length === 1)
  cluster.host(3).handler.receive({ ...requests[0]!, to: 3 })
  await cluster.sleep(2)
  expect(requests).toHaveLength(1)

  cluster.filter = () => true
  expect(await read).toEqual([])
})

clusterTest(
  'a new member that has accepted a copy of its leader returns to the original',
  async (cluster) => {
    await cluster.bootstrapFirst({ autopilot: false })
    await cluster.join(2, 'learner')
    cluster.intercept = (request, send) =>
      request.type === 'snapshot' ? Promise.reject(new Error('lost')) : send()
    await cluster.start(3, { role: 'learner', join: ['host-1', 'host-2'] })
    await cluster.sleep(4 * timeoutMs)

    // Only the new member sees the copy, which looks like a restart.
    await cluster.stop(2)
    await cluster.stop(1)
    cluster.host(clone).disk = cluster.host(1).disk.durableCopy()
    await startClone(cluster, 1, true)
    await cluster.sleep(10 * timeoutMs)
    cluster.crash(clone)

    cluster.partition([3], [1, 2])
    await Promise.all([cluster.start(1), cluster.start(2)])
    await writeFor(cluster, 10)
    cluster.intercept = (_, send) => send()
    cluster.network.heal()
    await cluster.converged([1, 2, 3])
  },
)

// With many writes, the copy outranks the original, and has only a snapshot to send.
for (const timeouts of [1, 12])
  clusterTest(
    `a learner keeps its newer data if another learner follows an old copy of the sole voter for ${timeouts * timeoutMs} ms`,
    async (cluster) => {
      const snapshots = { everyEntries: 25, minRatio: 0, trailingEntries: 0 }
      const original = await cluster.bootstrapFirst({ snapshots })
      for (const id of [2, 3]) await cluster.join(id, 'learner')
      await cluster.sleep(4 * timeoutMs)
      const old = cluster.host(1).disk.durableCopy(() => true)

      // Only node 2 hears of the later writes.
      cluster.crash(3)
      await original.propose('later')
      await writeFor(cluster, 4)
      for (const id of [1, 2]) cluster.crash(id)

      // To node 3, the copy looks like a restart.
      cluster.host(1).disk = old
      await Promise.all([cluster.start(1), cluster.start(3)])
      await writeFor(cluster, timeouts, 3)

      const learner = await cluster.start(2)
      await cluster.sleep(20 * timeoutMs)
      expect(await learner.read(null, { consistency: 'local' })).toContain('later')
      expect(learner.health()).toBe('no-quorum')
    },
  )

clusterTest(
  'a learner that replays a change to one voter does not accept an old copy of that voter',
  async (cluster) => {
    const original = await cluster.bootstrap(3)
    for (let i = 0; i < 100; i++) await original.propose('x')
    await original.changeMembership({ voterCount: 1 })
    await cluster.sleep(20 * timeoutMs)
    const old = cluster.host(1).disk.durableCopy(() => true)

    cluster.crash(3)
    await writeFor(cluster, 4)
    for (const id of [1, 2]) cluster.crash(id)
    cluster.host(1).disk = old
    await Promise.all([cluster.start(1), cluster.start(3)])
    await writeFor(cluster, 2, 3)

    // The first hellos arrive while node 2 has the three voters of its snapshot.
    class SlowMachine extends ListMachine {
      override apply(command: unknown): unknown {
        cluster.host(2).clock.advance(1)
        return super.apply(command)
      }
    }
    const learner = await cluster.start(2, { machine: () => new SlowMachine() })
    await cluster.sleep(20 * timeoutMs)
    expect(learner.health()).toBe('no-quorum')
  },
)
