import { MemStorage, type NodeId } from 'quorate-raft'
import { expect, test } from 'vitest'
import { inspectLog, recoverCluster } from '../../../src/cluster/operations/recover.ts'
import { type Metadata, readMetadata } from '../../../src/cluster/peers/identity/metadata.ts'
import { clusterTest, numericIdTest, type NodeCluster, type TestNode } from '../../support/node-cluster.ts'
import { fill, outcomeOf, range, track } from '../helpers.ts'

/** Crashes all nodes, and restarts `id` as the only voter. */
async function recover(cluster: NodeCluster, id: NodeId): Promise<TestNode> {
  await cluster.stop(id)
  for (const other of cluster.ids) cluster.crash(other)
  const storage = await cluster.openStorage(id)
  await recoverCluster(storage, {
    acceptDataLoss: true,
    random: () => 0.5,
    clock: cluster.time.createClock(),
  })
  await storage.close()
  const node = await cluster.start(id)
  await node.barrier()
  return node
}

clusterTest(
  'the survivor keeps its whole log, gets a new identity and accepts new members',
  async (cluster) => {
    const leader = await cluster.bootstrap(3)
    const { clusterId } = leader.status()
    await leader.propose('committed')
    cluster.network.isolate(1)
    await outcomeOf(leader.propose('uncommitted', { timeoutMs: 20 }))
    expect((await recover(cluster, 1)).status().clusterId).not.toBe(clusterId)
    cluster.network.heal()
    for (const id of [4, 5]) await cluster.join(id)
    cluster.crash(1)
    expect(await cluster.converged()).toEqual(['committed', 'uncommitted'])
    expect(cluster.node(4).status().confState.voters).toEqual(
      [1, 4, 5].map((host) => cluster.node(host).id).sort((a, b) => a - b),
    )
  },
)

clusterTest('old members that return stay separate, and both sides report it', async (cluster) => {
  await (await cluster.bootstrap(3)).propose('common')
  const survivor = await recover(cluster, 1)
  for (const id of [4, 5]) await cluster.join(id)
  await survivor.propose('recovered')
  const { term } = survivor.status()
  for (const id of [2, 3]) await cluster.start(id)
  await fill(cluster.node(2), 30)
  await cluster.sleep(1000)
  expect(await cluster.converged([2, 3])).toEqual(['common', ...range(30)])
  await cluster.stop(2)
  await cluster.until(() => [1, 4, 5].every((id) => cluster.node(id).health() === 'ready'))
  expect(await cluster.converged([1, 4, 5])).toEqual(['common', 'recovered'])
  expect(survivor.status()).toMatchObject({ role: 'leader', term })
  for (const id of [1, 3])
    expect(cluster.host(id).warnings).toContainEqual(expect.stringContaining('separate histories'))
})

/** Recovers nodes 1 and 2, and returns node 1, which is running. */
async function recoverTwo(cluster: NodeCluster): Promise<TestNode> {
  await cluster.bootstrap(3)
  await cluster.stop(2)
  const storage = await cluster.openStorage(2)
  await recoverCluster(storage, { acceptDataLoss: true, clock: cluster.time.createClock() })
  await storage.close()
  return recover(cluster, 1)
}

clusterTest('the second of two survivors that are both recovered does not start', async (cluster) => {
  await recoverTwo(cluster)
  await expect(cluster.start(2)).rejects.toMatchObject({ code: 'ERR_JOIN', reason: 'other-cluster' })
})

numericIdTest('two survivors that are both recovered form separate clusters', async (cluster) => {
  const first = await recoverTwo(cluster)
  expect((await cluster.start(2)).status().clusterId).not.toBe(first.status().clusterId)
  expect(await outcomeOf(first.changeMembership({ add: 2 }))).toBe('invalid-conf-change')
})

clusterTest('a learner that joined later can be the survivor', async (cluster) => {
  await (await cluster.bootstrapFirst()).propose('a')
  await cluster.join(2, 'learner')
  await recover(cluster, 2)
  await cluster.join(3)
  expect(await cluster.converged()).toEqual(['a'])
})

clusterTest('recovers from the middle of a joint change', async (cluster) => {
  const leader = await cluster.bootstrap(3)
  leader.once('logAppended', () => cluster.network.isolate(1))
  track(leader.changeMembership({ replace: { voters: [1] } }))
  await cluster.sleep(50)
  const { lastIndex, term } = leader.status()
  const { storage } = cluster.host(1)
  expect(inspectLog(storage)).toMatchObject({
    lastIndex,
    lastTerm: term,
    confState: { voters: [1], votersOutgoing: [1, 2, 3] },
  })
  expect((await recover(cluster, 1)).status().confState).toMatchObject({ voters: [1], votersOutgoing: [] })
})

clusterTest('an interrupted recovery can be repeated', async (cluster) => {
  await (await cluster.bootstrap(3)).propose('a')
  await cluster.stop(1)
  const storage = await cluster.openStorage(1)
  storage.write = () => Promise.reject(new Error('interrupted'))
  const clock = cluster.time.createClock()
  await expect(recoverCluster(storage, { acceptDataLoss: true, clock })).rejects.toThrow('interrupted')
  await cluster.restart(1)
  await recover(cluster, 1)
  await recover(cluster, 1)
  expect(await cluster.converged()).toEqual(['a'])
})

clusterTest('the refusal to recover a removed member names that member', async (cluster) => {
  await (await cluster.bootstrap(3)).changeMembership({ remove: 'n3' })
  await cluster.until(() => cluster.node(3).status().state === 'removed')
  await expect(recover(cluster, 3)).rejects.toThrow('Cannot recover from node n3: it is not a member')
})

test.each<[object, string]>([
  [{ id: 1 }, '`acceptDataLoss`'],
  [{ id: 1, acceptDataLoss: 'yes' }, '`acceptDataLoss`'],
  [{ acceptDataLoss: true }, '`id`'],
  [{ id: 1, acceptDataLoss: true, voters: [1] }, '`voters`'],
  [{ id: 3, acceptDataLoss: true }, 'not a member'],
])('rejects %j without writing', async (options, problem) => {
  const storage = MemStorage.bootstrap({ voters: [1, 2] })
  await expect(recoverCluster(storage, options as never)).rejects.toThrow(problem)
  expect(storage.lastIndex()).toBe(1)
})

function withMetadata(metadata: string | Uint8Array): MemStorage {
  const storage = MemStorage.bootstrap({ voters: [1, 2, 3] })
  storage.saveMetadata(Buffer.from(metadata))
  return storage
}

test.each(['["a:1"]', '{"node":2,"cluster":"c"}', 'null', 'storageId', '', Uint8Array.of(0xff, 0)])(
  'with `id`, recovers a RawNode that has the metadata %j, and keeps that',
  async (metadata) => {
    const storage = withMetadata(metadata)
    await expect(recoverCluster(storage, { acceptDataLoss: true })).rejects.toMatchObject({
      code: 'ERR_STORAGE',
      fix: expect.stringContaining('pass `id`') as string,
    })
    await recoverCluster(storage, { id: 1, acceptDataLoss: true })
    expect(inspectLog(storage).confState).toMatchObject({ voters: [1], votersOutgoing: [] })
    expect(Buffer.from(storage.metadata()!)).toEqual(Buffer.from(metadata))
  },
)

clusterTest('with `id`, the metadata of a RaftNode is still checked and renewed', async (cluster) => {
  const { id } = await cluster.bootstrap(3)
  const stored = JSON.parse(Buffer.from(cluster.host(1).storage.metadata()!).toString()) as Metadata
  const options = { id, acceptDataLoss: true, clock: cluster.time.createClock() }
  for (const [change, code] of [
    [{ node: id + 1 }, 'ERR_INVALID_OPTION'],
    [{ storageId: null }, 'ERR_STORAGE'],
    [{ cluster: undefined }, 'ERR_STORAGE'],
    [{ cluster: { ...stored.cluster, initialMembers: [null] } }, 'ERR_STORAGE'],
    [{ cluster: { ...stored.cluster, formatLevel: 1000 } }, 'ERR_UNSUPPORTED_FORMAT'],
  ] as const) {
    const storage = withMetadata(JSON.stringify({ ...stored, ...change }))
    await expect(recoverCluster(storage, options)).rejects.toMatchObject({ code })
    expect(storage.lastIndex()).toBe(1)
  }

  const storage = withMetadata(JSON.stringify(stored))
  await recoverCluster(storage, options)
  expect(readMetadata(storage, { id })?.cluster?.id).not.toBe(stored.cluster?.id)
})
