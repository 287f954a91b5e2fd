import { MemStorage, type NodeId, LogLostError } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { clusterTest, numericIdTest, NodeCluster } from '../../support/node-cluster.ts'
import { fill, outcomeOf, range, recordRequests, rejectionOf, track } from '../helpers.ts'

function startAll(cluster: NodeCluster, ids: readonly NodeId[]): Promise<unknown> {
  return Promise.all(ids.map((id) => cluster.start(id)))
}

/** Checks that the running nodes form one working cluster, and that none has reported a conflict. */
async function expectOneCluster(cluster: NodeCluster): Promise<void> {
  const { ids } = cluster
  await Promise.all(ids.map((id) => cluster.node(id).propose(id)))
  expect(await cluster.converged()).toEqual(expect.arrayContaining(ids))
  expect(new Set(ids.map((id) => cluster.node(id).status().clusterId)).size).toBe(1)
  expect(ids.flatMap((id) => mismatchedPeers(cluster, id))).toEqual([])
}

function mismatchedPeers(cluster: NodeCluster, id: NodeId): string[] {
  return [
    ...new Set(
      cluster
        .host(id)
        .eventsOf('clusterMismatch')
        .map(({ peer }) => peer),
    ),
  ].toSorted()
}

/**
 * Starts a node, cuts its power before its `step`th disk call, and restarts it. Returns false if it was
 * running by then.
 */
async function crashWhileStarting(cluster: NodeCluster, id: NodeId, step: number): Promise<boolean> {
  const host = cluster.host(id)
  let calls = 0
  host.disk.fault = ({ op }) => void (op !== 'close' && op !== 'open' && calls++)
  track(cluster.start(id))
  const hasApplied = () => host.isUp && host.node.status().applied > 1
  await cluster.until(() => calls >= step || hasApplied())
  if (hasApplied()) return false
  await cluster.restart(id)
  return true
}

describe('bootstrapping', () => {
  clusterTest('each bootstrapping gets a unique id, which survives a restart', async (cluster) => {
    const { clusterId } = (await cluster.bootstrap(3)).status()
    expect(clusterId).toMatch(/^[\da-f]{13}$/)
    expect((await cluster.restart(2, { members: undefined, join: ['gone'] })).status().clusterId).toBe(
      clusterId,
    )
    await expectOneCluster(cluster)
    for (const id of [1, 2, 3]) cluster.wipe(id)
    expect((await cluster.bootstrap(3)).status().clusterId).not.toBe(clusterId)
  })

  clusterTest('a majority of the initial members waits, and says for whom', async (cluster) => {
    cluster.initialMembers = [1, 2, 3]
    await startAll(cluster, [1, 2])
    await cluster.sleep(10_000)
    expect(cluster.host(1).warnings.join()).toContain('waiting for the initial members n3: ')
    await expect(cluster.node(1).propose('a', { timeoutMs: 1000 })).rejects.toThrow(
      'has not bootstrapped or joined',
    )
    expect(cluster.node(1).status()).toMatchObject({ state: 'starting', clusterId: null })
    await cluster.start(3)
    await expectOneCluster(cluster)
  })

  for (const [name, size, early] of [
    ['a sole initial member', 1, []],
    ['one of three initial members', 3, [2, 3]],
  ] as const)
    test(`${name} may lose power at any step`, async () => {
      const progress = { step: 0, hasCrashed: true }
      while (progress.hasCrashed)
        await new NodeCluster(++progress.step).run(async (cluster) => {
          cluster.initialMembers = range(size).map((i) => i + 1)
          await startAll(cluster, early)
          progress.hasCrashed = await crashWhileStarting(cluster, 1, progress.step)
          await expectOneCluster(cluster)
        })
      expect(progress.step).toBeGreaterThan(10)
    })

  test('initial members converge after bootstrapping under any combination of one-way link failures', async () => {
    const links = [1, 2, 3].flatMap((from) =>
      [1, 2, 3].filter((to) => to !== from).map((to) => [from, to] as const),
    )
    for (const cuts of range(2 ** links.length))
      await new NodeCluster(cuts).run(async (cluster) => {
        cluster.initialMembers = [1, 2, 3]
        for (const [i, [from, to]] of links.entries())
          if ((cuts >> i) % 2 === 1) cluster.network.cut(`host-${from}`, `host-${to}`)
        await startAll(cluster, cluster.initialMembers)
        await cluster.sleep(700)
        cluster.network.heal()
        await expectOneCluster(cluster)
      })
  })

  numericIdTest(
    'initial members with different voters report it and never form two histories',
    async (cluster) => {
      for (const id of [1, 2, 3])
        await cluster.start(id, { bootstrap: { voters: id < 3 ? [1, 2, 3] : [1, 2, 3, 4, 5] } })
      await cluster.sleep(1000)
      for (const id of [4, 5]) await cluster.start(id, { bootstrap: { voters: [1, 2, 3, 4, 5] } })
      const errors = await Promise.all(
        [1, 3].map((id) => rejectionOf(cluster.node(id).propose(id, { timeoutMs: 2000 }))),
      )
      for (const { message } of errors)
        expect(message).toContain('`bootstrap` must be the same on all initial members')
      expect([1, 3].map((id) => mismatchedPeers(cluster, id))).toEqual([
        ['3', '4', '5'],
        ['1', '2'],
      ])
      for (const id of [4, 5]) cluster.crash(id)
      await cluster.restart(3, { bootstrap: { voters: [1, 2, 3] } })
      await cluster.node(3).propose('corrected')
      expect(await cluster.converged()).toEqual(['corrected'])
    },
  )

  numericIdTest('initial members with different addresses report it', async (cluster) => {
    for (const id of [1, 2])
      await cluster.start(id, { bootstrap: { voters: [1, 2], addresses: { 1: `host${id}` } } })
    await cluster.sleep(1000)
    expect(cluster.host(1).warnings).toEqual([
      expect.stringContaining('[1 at host2, 2], but this node has [1 at host1, 2]'),
    ])
    expect(cluster.node(2).status().state).toBe('starting')
  })
})

describe('wiped storage', () => {
  for (const bootstrap of [{ voters: [1, 2, 3] }, undefined])
    numericIdTest(
      `a wiped initial member stops ${bootstrap ? 'with' : 'without'} bootstrap, even if there is no leader`,
      async (cluster) => {
        await cluster.bootstrap(3)
        cluster.crash(1)
        cluster.wipe(3)
        await cluster.restart(2)
        await cluster.start(3, { bootstrap })
        expect(await cluster.failure(3)).toBeInstanceOf(LogLostError)
        expect(cluster.host(3).storage.hardState()).toBeNull()
      },
    )

  numericIdTest(
    'initial members that were found wiped cannot start while the third is down',
    async (cluster) => {
      await cluster.bootstrap(3)
      for (const id of [2, 3]) {
        cluster.wipe(id)
        await cluster.start(id)
        await cluster.failure(id)
      }
      cluster.crash(1)
      for (const id of [2, 3]) await expect(cluster.restart(id)).rejects.toThrow(LogLostError)
    },
  )

  for (const source of ['log', 'snapshot'])
    numericIdTest(`a wiped joiner is recognized from the ${source}, and can be replaced`, async (cluster) => {
      await cluster.bootstrap(3, { snapshots: false })
      await cluster.join(4)
      await cluster.converged()
      if (source === 'snapshot') for (const id of [1, 2, 3]) await cluster.node(id).snapshot()
      cluster.wipe(4)
      await Promise.all([1, 2, 3, 4].map((id) => cluster.restart(id)))
      expect(await cluster.failure(4)).toBeInstanceOf(LogLostError)
      await cluster.node(1).changeMembership({ remove: 4 })
      await cluster.join(5)
    })

  /** Wipes two of three members, and starts them long before they can reach the third. */
  async function wipeTwo(cluster: NodeCluster): Promise<void> {
    await (await cluster.bootstrap(3)).propose('old')
    await cluster.converged()
    for (const id of [1, 2]) cluster.wipe(id)
    cluster.partition([1, 2], [3])
    await startAll(cluster, [1, 2])
    await cluster.sleep(20_000)
    cluster.network.heal()
  }

  clusterTest('two wiped initial members wait for a third that is slow to connect', async (cluster) => {
    await wipeTwo(cluster)
    await cluster.sleep(3000)
    for (const id of [1, 2]) {
      expect(cluster.node(id).status()).toMatchObject({ state: 'starting', clusterId: null })
      expect(cluster.host(id).warnings).toContainEqual(expect.stringContaining('under a new id'))
    }
  })

  numericIdTest('two wiped initial members stop once a third that is slow has connected', async (cluster) => {
    await wipeTwo(cluster)
    for (const id of [1, 2]) expect(await cluster.failure(id)).toMatchObject({ code: 'ERR_LOG_LOST' })
  })
})

describe('joining', () => {
  test('a joiner adopts the cluster id, and may lose power at any step', async () => {
    const progress = { step: 0, hasCrashed: true }
    while (progress.hasCrashed)
      await new NodeCluster(++progress.step).run(async (cluster) => {
        await (await cluster.bootstrapFirst()).changeMembership({ voterCount: 2 })
        progress.hasCrashed = await crashWhileStarting(cluster, 2, progress.step)
        await cluster.until(() => cluster.node(1).status().confState.voters.length === 2)
        await expectOneCluster(cluster)
      })
    expect(progress.step).toBeGreaterThan(10)
  })

  numericIdTest(
    'a node that has bootstrapped its own cluster cannot be added to another',
    async (cluster) => {
      const leader = await cluster.bootstrap(3)
      await fill(leader, 3)
      const other = await cluster.start(4, { bootstrap: { voters: [4] } })
      await other.propose('other')
      await expect(leader.changeMembership({ add: 4 }, { timeoutMs: 1000 })).rejects.toMatchObject({
        reason: 'learner-behind',
      })
      expect(await other.read(null)).toEqual(['other'])
      expect([1, 4].map((id) => mismatchedPeers(cluster, id))).toEqual([['4'], ['1']])
    },
  )

  clusterTest('nodes with equal identities exchange no hello requests', async (cluster) => {
    await cluster.bootstrap(3)
    await cluster.join(4)
    const hellos = recordRequests(cluster, 'hello')
    await cluster.sleep(1000)
    expect(hellos).toEqual([])
  })
})

describe('start', () => {
  numericIdTest('rejects the storage of another node', async (cluster) => {
    const storage = new MemStorage()
    await cluster.start(1, { storage })
    await expect(cluster.start(2, { storage })).rejects.toThrow('1, as for the node that wrote this storage')
  })

  clusterTest('rejects the storage of a RawNode, and points to the guide', async (cluster) => {
    const storage = MemStorage.bootstrap({ voters: [1] })
    await expect(cluster.start(1, { storage })).rejects.toThrow(
      /a log without a cluster identity.*raw-node.md#moving-to-raftnode/,
    )
    storage.saveMetadata(Buffer.from('["127.0.0.1:7201"]'))
    await expect(cluster.start(1, { storage })).rejects.toThrow(
      /not written by a RaftNode.*raw-node.md#moving-to-raftnode/,
    )
  })

  clusterTest('rejects malformed metadata', async (cluster) => {
    const storage = new MemStorage()
    storage.saveMetadata(Buffer.from('{"node":1,"storageId":1}'))
    expect(await outcomeOf(cluster.start(1, { storage }))).toBe('StorageError')
  })
})
