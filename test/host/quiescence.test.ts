import { describe, expect } from 'vitest'
import type { TestNode } from '../support/driver-cluster.ts'
import {
  groupNames,
  type HostCluster,
  type HostOptions,
  hostTest,
  type TestHost,
} from '../support/host-cluster.ts'

describe('quiescence', () => {
  hostTest('idle groups send nothing, and stay ready', async (cluster) => {
    await cluster.bootstrap(groupNames(3))
    const sent = cluster.sentMessages()
    const ticks = () => cluster.replicas('g0').map((node) => node.status().electionElapsed)
    const before = ticks()
    await cluster.sleep(20_000)
    expect(cluster.sentMessages()).toBe(sent)
    expect(ticks()).toEqual(before)
    expect(cluster.replicas('g0').map((node) => node.health())).toEqual(['ready', 'ready', 'ready'])
    expect(
      cluster
        .leader('g0')
        ?.metrics()
        .followers.map(({ isActive }) => isActive),
    ).toEqual([true, true])
  })

  hostTest(
    'a request on any replica resumes the group without an election; a local read does not',
    async (cluster) => {
      await cluster.bootstrap(['g'])
      const { term } = (cluster.leader('g') as TestNode).status()
      for (const node of cluster.replicas('g')) {
        for (const request of [() => node.propose('x'), () => node.read(null)]) {
          await cluster.sleep(5000)
          await node.read(null, { consistency: 'local' })
          expect(node.status().isQuiesced).toBe(true)
          const start = cluster.time.now
          await request()
          expect(cluster.time.now - start).toBeLessThan(20)
        }
      }
      expect(cluster.leader('g')?.status().term).toBe(term)
    },
  )

  hostTest('a wait on a quiesced replica times out', async (cluster) => {
    await cluster.bootstrap(['g'])
    for (const node of cluster.replicas('g'))
      await expect(node.waitForApplied(99, { timeoutMs: 3000 })).rejects.toMatchObject({ reason: 'timeout' })
  })

  for (const fault of ['crash', 'partition'] as const)
    hostTest(`a ${fault} of a host causes elections only in the groups that it led`, async (cluster) => {
      const [a, b, c] = await cluster.bootstrap(groupNames(9))
      const terms = () => groupNames(9).map((name) => cluster.leader(name)?.status().term)
      const before = terms()
      const wasLed = a.replicas().map(({ node }) => node?.leader === node?.id)
      if (fault === 'crash') cluster.crash('a')
      else cluster.network.isolate('a')
      await cluster.until(() => b.metrics().leaders + c.metrics().leaders === 9, 5000)
      expect(terms().map((term, i) => term !== before[i])).toEqual(wasLed)
      await cluster.until(() => b.metrics().quiesced + c.metrics().quiesced === 18)
    })

  hostTest(
    'an isolated host steps down, stops campaigning, and catches up when it returns',
    async (cluster) => {
      const [a, b] = await cluster.bootstrap(groupNames(3))
      let isLeading = false
      ;(await a.group('g0')).whileLeader(({ signal }) => {
        isLeading = true
        signal.addEventListener('abort', () => (isLeading = false))
      })
      await cluster.until(() => isLeading)
      cluster.network.isolate('a')
      await cluster.until(() => !isLeading, 4000)
      await cluster.sleep(15_000)
      expect(a.metrics()).toMatchObject({ quiesced: 3, leaderless: 3 })
      expect((await a.group('g0')).health()).toBe('no-quorum')
      for (const name of groupNames(3)) await (await b.group(name)).propose('x')
      await cluster.sleep(5000)
      cluster.network.heal()
      await cluster.quiesced()
      for (const { node } of a.replicas())
        expect(await node?.read(null, { consistency: 'local' })).toEqual(['x'])
    },
  )

  hostTest(
    'a heartbeat tells a returning follower the commit index, since a MsgApp may not',
    async (cluster) => {
      await cluster.bootstrap(['g'])
      const leader = cluster.leader('g') as TestNode
      const follower = cluster.replicas('g').find((node) => node !== leader) as TestNode
      let announced = 0
      follower.on('messageReceived', ({ message }) => {
        if (message.type === 'MsgHeartbeat') announced = message.commit
      })
      cluster.network.isolate(follower.name)
      await leader.propose('x')
      await cluster.sleep(3000)
      cluster.network.heal()
      await cluster.sleep(5000)
      expect(announced).toBe(leader.status().commit)
    },
  )

  hostTest('groups without a quorum elect leaders once it returns, without any request', async (cluster) => {
    await cluster.bootstrap(groupNames(3))
    for (const name of ['a', 'b', 'c']) cluster.network.isolate(name)
    await cluster.sleep(20_000)
    cluster.network.heal()
    await cluster.quiesced()
  })

  hostTest('a leader that is cut off from one follower learns that it was replaced', async (cluster) => {
    await cluster.bootstrap(groupNames(30))
    cluster.cut('a', 'b')
    await cluster.sleep(8000)
    expect(cluster.hosts.reduce((sum, host) => sum + host.metrics().leaders, 0)).toBe(30)
  })

  hostTest('a follower that cannot reach a new leader catches up when the link returns', async (cluster) => {
    const [a] = await cluster.bootstrap(['g'])
    cluster.cut('b', 'c')
    await cluster.sleep(3000)
    await a.drain()
    await cluster.leader('g')?.propose('x')
    await cluster.sleep(8000)
    // The keepalives of its host no longer cover the former leader.
    expect(cluster.replicas('g').filter(({ leader }) => leader === null)).toHaveLength(1)
    cluster.network.heal()
    await cluster.quiesced()
    for (const node of cluster.replicas('g'))
      expect(await node.read(null, { consistency: 'local' })).toEqual(['x'])
  })

  hostTest('the elections after the failure of a host have no split votes', async (cluster) => {
    const [, b, c] = await cluster.bootstrap(groupNames(60))
    const terms = groupNames(60).map((name) => cluster.leader(name)?.status().term ?? 0)
    cluster.latencyMs = 100
    cluster.crash('a')
    await cluster.until(() => b.metrics().leaders + c.metrics().leaders === 60)
    const elections = groupNames(60).map(
      (name, i) => (cluster.leader(name)?.status().term ?? 0) - (terms[i] ?? 0),
    )
    expect(Math.max(...elections)).toBe(1)
  })

  hostTest('followers notice a leader whose host restarts at once', async (cluster) => {
    await cluster.bootstrap(groupNames(3))
    cluster.crash('a')
    await cluster.start('a')
    await cluster.quiesced()
    expect(cluster.leader('g0')).toBeDefined()
  })

  hostTest('followers notice a leader that stops on a running host', async (cluster) => {
    await cluster.bootstrap(['g'])
    await cluster.leader('g')?.stop({ transfer: false })
    await cluster.until(() => cluster.leader('g') !== undefined, 5000)
  })

  hostTest(
    'a leader does not quiesce without a follower that it forgot after a delayed batch',
    async (cluster) => {
      const [a] = await cluster.bootstrap(['g'])
      const { transport } = cluster.machine('b')
      const request = transport.request.bind(transport)
      const id = a.hosts().find(({ name }) => name === 'a')?.id
      let deliverAgain: (() => Promise<unknown>) | undefined
      transport.request = (to, bytes) => {
        if (to === id && Buffer.from(bytes).includes('"batch"')) deliverAgain ??= () => request(to, bytes)
        return request(to, bytes)
      }
      await cluster.until(() => deliverAgain !== undefined)
      // The interruption changes the epoch of the link, so the earlier batch looks like another one.
      cluster.cut('a', 'b')
      await cluster.sleep(2000)
      cluster.network.heal()
      await cluster.quiesced()
      await cluster.leader('g')?.transferLeadership('a')
      await cluster.quiesced()
      await deliverAgain?.()
      await cluster.quiesced()
      expect(a.degradedGroups()).toEqual([])
    },
  )

  hostTest('a quiesced leader holds no lease', async (cluster) => {
    cluster.options = { leases: true }
    await cluster.bootstrap(['g'])
    const leader = cluster.leader('g') as TestNode
    await leader.read(null, { consistency: 'lease' })
    await cluster.quiesced()
    // A paused process does not notice the partition.
    cluster.machine(leader.name).clock.pause(6000)
    cluster.network.isolate(leader.name)
    await cluster.until(() => cluster.leader('g') !== leader)
    await cluster.leader('g')?.propose('x')
    await expect(leader.read(null, { consistency: 'lease' })).rejects.toMatchObject({ reason: 'timeout' })
  })

  hostTest('restarts a failed leader task of a quiesced group', async (cluster) => {
    await cluster.bootstrap(['g'])
    let runs = 0
    cluster.leader('g')?.whileLeader(async () => {
      await cluster.sleep(2000)
      if (++runs === 1) throw new Error('failed')
    })
    await cluster.until(() => runs === 2)
  })

  hostTest('can be disabled', async (cluster) => {
    const host = await cluster.start('a', { members: undefined, quiesceAfterMs: Infinity })
    await host.createGroup('g')
    await cluster.sleep(5000)
    expect(host.metrics()).toMatchObject({ leaders: 1, quiesced: 0 })
    cluster.crash('a')
    const restarted = await cluster.start('a', { members: undefined, quiesceAfterMs: Infinity })
    expect(restarted.metrics()).toMatchObject({ replicas: 1, quiesced: 0 })
  })
})

describe('after a restart of all hosts', () => {
  const local = { consistency: 'local' } as const

  async function restart(cluster: HostCluster, options: HostOptions = {}) {
    for (const name of 'abc') cluster.crash(name)
    const hosts = await Promise.all(['a', 'b', 'c'].map((name) => cluster.start(name, options)))
    await cluster.until(() => hosts.every((host) => host.health() === 'ready'))
    return hosts as [TestHost, TestHost, TestHost]
  }

  for (const request of ['propose', 'read', 'waitForLeader'] as const)
    hostTest(
      `idle groups are ready without a leader, until ${request} elects one at once`,
      async (cluster) => {
        await cluster.bootstrap(groupNames(2))
        await cluster.leader('g0')?.propose('x')
        await cluster.quiesced()
        const [, b] = await restart(cluster)
        await cluster.sleep(12_000)
        const node = await b.group('g0')
        expect([await node.read(null, local), node.health(), cluster.sentMessages()]).toEqual([
          ['x'],
          'ready',
          0,
        ])
        expect(b.metrics()).toMatchObject({
          dormant: 2,
          quiesced: 2,
          leaderless: 0,
          stale: 0,
          underReplicated: 0,
        })
        const start = cluster.time.now
        await (request === 'waitForLeader' ? node.waitForLeader() : node[request](null))
        expect(cluster.time.now - start).toBeLessThan(50)
        expect(b.metrics()).toMatchObject({ dormant: 1, leaders: 1 })
      },
    )

  hostTest(
    'a host that starts long before the others reports no quorum, and elects nothing',
    async (cluster) => {
      await cluster.bootstrap(['g'])
      for (const name of 'abc') cluster.crash(name)
      const a = await cluster.start('a')
      await cluster.sleep(15_000)
      expect(a.degradedGroups()).toMatchObject([{ stale: 'no-quorum' }])
      await Promise.all([cluster.start('b'), cluster.start('c')])
      await cluster.quiesced()
      expect([a.metrics().dormant, cluster.sentMessages()]).toEqual([1, 0])
    },
  )

  hostTest('a write whose commit index was lost becomes visible to local reads', async (cluster) => {
    await cluster.bootstrap(['g'])
    for (const { storage } of cluster.machines.values()) {
      const log = storage.log(storage.logs().find((name) => name.startsWith('g@')) as string)
      const write = log.write.bind(log)
      log.write = (batch) => (batch.mustSync ? write(batch) : Promise.resolve())
    }
    await cluster.leader('g')?.propose('x')
    await restart(cluster)
    for (const node of cluster.replicas('g')) expect(await node.read(null, local)).toEqual(['x'])
  })

  for (const when of ['before the restart', 'while it was dormant'])
    hostTest(`a replica catches up on a write that it missed ${when}`, async (cluster) => {
      await cluster.bootstrap(['g'])
      if (when === 'while it was dormant') await restart(cluster)
      cluster.network.isolate('c')
      await cluster.replicas('g')[0]?.propose('x')
      await cluster.sleep(3000)
      cluster.network.heal()
      if (when === 'before the restart') await restart(cluster)
      await cluster.sleep(3000)
      expect(await cluster.replicas('g')[2]?.read(null, local)).toEqual(['x'])
    })

  const reasons: Record<string, (cluster: HostCluster, a: TestHost) => unknown> = {
    'a leader task': (cluster) => cluster.replicas('g')[1]?.whileLeader(() => {}),
    'a move': (_, a) => a.setReplicas('g', ['a', 'b']),
    'a dead host': (cluster) => cluster.crash('c'),
    'a stopped replica': (_, a) => a.stopGroup('g'),
    'a new version': (cluster) => restart(cluster, { version: 2 }),
    'a host that leaves': (cluster, a) =>
      cluster
        .start('d')
        .then(() => cluster.sleep(2000))
        .then(() => a.leave()),
  }
  for (const [reason, cause] of Object.entries(reasons))
    hostTest(`a dormant group elects a leader for ${reason}`, async (cluster) => {
      await cluster.bootstrap(['g'])
      const [a] = await restart(cluster)
      expect(a.metrics().dormant).toBe(1)
      await cause(cluster, a)
      await cluster.until(() => cluster.leader('g') !== undefined, 15_000)
    })
})
