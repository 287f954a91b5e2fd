import { describe, expect, vi } from 'vitest'
import { track } from '../node/helpers.ts'
import { ListMachine } from '../support/driver-cluster.ts'
import {
  groupNames,
  type HostCluster,
  type HostOptions,
  hostTest,
  type TestHost,
} from '../support/host-cluster.ts'

const placement = (host: TestHost): string[] =>
  host.groups().map(({ hosts, isMoving }) => (isMoving ? 'moving' : hosts.join('')))
const areAllOn = (host: TestHost, names: string) => () => placement(host).every((hosts) => hosts === names)

async function add(cluster: HostCluster, name: string, options: HostOptions = {}): Promise<TestHost> {
  const host = await cluster.start(name, options)
  await cluster.until(() => host.health() === 'ready')
  return host
}

describe('the wanted number of replicas', () => {
  hostTest('a group that is created before the other hosts join is reported, and grows', async (cluster) => {
    cluster.options = { members: undefined }
    const a = await add(cluster, 'a')
    await a.createGroup('g')
    await a.createGroup('single', { replicaCount: 1 })
    await (await a.group('g')).propose('x')
    await add(cluster, 'b', { join: ['a'] })
    await cluster.sleep(15_000)
    // With two replicas, a stop of the second host would end the quorum.
    expect(placement(a)).toEqual(['a', 'a'])
    expect(a.degradedGroups()).toEqual([
      { name: 'g', stale: null, underReplicated: 'no-spare-host', missing: [] },
    ])
    const c = await add(cluster, 'c', { join: ['a'] })
    expect([placement(c), c.degradedGroups()]).toEqual([['abc', 'a'], []])
    expect(await (await c.group('g')).read(null)).toEqual(['x'])
  })

  hostTest('a new group gets no replica on a host whose join is interrupted', async (cluster) => {
    cluster.options = { members: undefined }
    const a = await add(cluster, 'a')
    track(cluster.start('b', { join: ['a'] }))
    while (a.hosts().length < 2) await cluster.sleep(0.1)
    cluster.crash('b')
    await a.createGroup('g', { replicaCount: 2 })
    await expect(a.createGroup('h', { hosts: ['a', 'b'] })).rejects.toThrow('has not finished joining')
    await add(cluster, 'b', { join: ['a'] })
    await (await a.group('g')).propose('x')
    await cluster.until(areAllOn(a, 'ab'))
  })

  hostTest('a dead host without a successor can be removed as the refusal advises', async (cluster) => {
    const [a] = await cluster.bootstrap()
    for (const name of 'de') await add(cluster, name)
    await a.createGroup('g', { replicaCount: 5 })
    await cluster.quiesced()
    cluster.crash('e')
    await cluster.sleep(5000)
    await expect(a.removeHost('e')).rejects.toThrow('`setReplicas`')
    expect(await a.setReplicas('g', 4)).toMatchObject({ hosts: ['a', 'b', 'c', 'd'] })
    await a.removeHost('e')
  })

  hostTest('setReplicas takes a number', async (cluster) => {
    const [a] = await cluster.bootstrap(['g'])
    expect(await a.setReplicas('g', 5)).toMatchObject({ hosts: ['a', 'b', 'c'], replicaCount: 5 })
    for (const name of 'de') await add(cluster, name)
    expect(placement(a)).toEqual(['abcde'])
    cluster.crash('a')
    const [b] = cluster.hosts as [TestHost]
    await cluster.sleep(5000)
    expect(await b.setReplicas('g', 3)).toMatchObject({ hosts: ['b', 'c', 'd'], replicaCount: 3 })
    await expect(b.setReplicas('g', 0)).rejects.toThrow('replicaCount')
    await expect(b.createGroup('h', { hosts: ['b'], replicaCount: 1 })).rejects.toThrow('replicaCount')
  })

  hostTest('concurrent creations spread over the hosts', async (cluster) => {
    const [a] = await cluster.bootstrap()
    for (const name of 'de') await add(cluster, name)
    await Promise.all(groupNames(8).map((name) => a.createGroup(name)))
    await cluster.quiesced()
    expect(cluster.hosts.map((host) => host.replicas().length)).toEqual([8, 4, 4, 4, 4])
  })
})

describe('zones', () => {
  hostTest(
    'replicas spread over a zone that is added, and return to one that has failed',
    async (cluster) => {
      const [a] = await Promise.all([
        cluster.start('a', { zone: 'x' }),
        cluster.start('b', { zone: 'y' }),
        cluster.start('c', { zone: 'y' }),
      ])
      await a.createGroup('g')
      await a.createGroup('pinned', { hosts: ['a', 'b', 'c'] })
      await add(cluster, 'd', { zone: 'z' })
      await cluster.until(() => placement(a).join() === 'abd,abc')
      await cluster.sleep(15_000)
      expect(a.clusterStatus().toleratesZoneLoss).toBe(false)
      await a.setReplicas('pinned', 3)
      await cluster.until(areAllOn(a, 'abd'))
      expect(a.clusterStatus().toleratesZoneLoss).toBe(true)
      cluster.crash('d')
      await cluster.until(areAllOn(a, 'abc'))
      await add(cluster, 'd', { zone: 'z' })
      await cluster.until(areAllOn(a, 'abd'))
    },
  )
})

describe('leave', () => {
  hostTest('no replica moves to a host that is also leaving', async (cluster) => {
    const created: string[] = []
    const [a, b, c] = await cluster.bootstrap(groupNames(4))
    const d = await add(cluster, 'd', { onReplicaStarted: (group) => void created.push(group) })
    for (const name of 'ef') await add(cluster, name)
    // The first host would otherwise be gone before the others start to leave.
    await a.createGroup('own', { hosts: ['d'] })
    await (await a.group('g0')).propose('x')
    await Promise.all([b, c, d].map((host) => host.leave()))
    await cluster.quiesced()
    expect([created, placement(a).slice(0, 4)]).toEqual([['own'], ['aef', 'aef', 'aef', 'aef']])
    expect(await cluster.leader('g0')?.read(null)).toEqual(['x'])
  })

  hostTest('groups shrink without a successor, and grow again', async (cluster) => {
    const [a, b, c] = await cluster.bootstrap(groupNames(2))
    await (await a.group('g0')).propose('x')
    await Promise.all([b.leave(), c.leave()])
    expect([placement(a), a.metrics().underReplicated]).toEqual([['a', 'a'], 2])
    for (const name of 'bc') await add(cluster, name)
    await cluster.until(areAllOn(a, 'abc'))
    expect(await (await a.group('g0')).read(null)).toEqual(['x'])
  })

  hostTest('if all hosts leave, the last copy waits for a successor', async (cluster) => {
    const hosts = await cluster.bootstrap(groupNames(2))
    const [a] = hosts
    const calls = hosts.map((host) => track(host.leave()))
    await cluster.sleep(30_000)
    await (await a.group('g0')).propose('x')
    expect([calls[0]?.outcome, placement(a)]).toEqual(['pending', ['a', 'a']])
    const d = await cluster.start('d')
    await cluster.until(() => calls.every(({ outcome }) => outcome === 'ok'))
    expect(await (await d.group('g0')).read(null)).toEqual(['x'])
  })

  hostTest('the last copy is reported at the deadline', async (cluster) => {
    const [a, b, c] = await cluster.bootstrap(groupNames(2))
    for (const host of [b, c]) track(host.leave())
    await expect(a.leave({ timeoutMs: 20_000 })).rejects.toMatchObject({
      reason: 'no-spare-host',
      message: expect.stringContaining(
        'Stopping it would take away the only copy of groups g0, g1',
      ) as string,
    })
    await (await a.group('g0')).propose('x')
  })

  hostTest('a host that a quorum needs waits while another is down, and stays a member', async (cluster) => {
    const [a, b] = await cluster.bootstrap(['g'])
    cluster.crash('c')
    const startedAt = cluster.time.now
    await expect(a.leave({ timeoutMs: 30_000 })).rejects.toMatchObject({
      reason: 'no-spare-host',
      message: expect.stringContaining('Stopping it would end the quorum of group g') as string,
    })
    expect(cluster.time.now - startedAt).toBeGreaterThanOrEqual(30_000)
    await add(cluster, 'c')
    await cluster.sleep(5000)
    expect([placement(b), a.health()]).toEqual([['abc'], 'ready'])
  })

  hostTest('the loss is also reported if the catalog has no quorum', async (cluster) => {
    const [a] = await cluster.bootstrap()
    await a.createGroup('g', { replicaCount: 1 })
    for (const name of 'bc') cluster.crash(name)
    await expect(a.leave({ timeoutMs: 30_000 })).rejects.toThrow('the only copy of group g')
  })
})

describe('readiness', () => {
  hostTest('a replacement also waits for the repairs that go to other hosts', async (cluster) => {
    const [a] = await cluster.bootstrap(groupNames(4))
    await add(cluster, 'd', { zone: 'x' })
    for (const name of groupNames(4)) await a.setReplicas(name, ['a', 'b', 'c'])
    cluster.crash('c')
    const e = await add(cluster, 'e')
    expect(placement(e)).toEqual(['abd', 'abd', 'abd', 'abd'])
  })

  hostTest('a replacement is not misled by the last report of the dead host', async (cluster) => {
    await cluster.bootstrap(['g'])
    const { transport } = cluster.machine('c')
    const request = transport.request.bind(transport)
    cluster.latencyMs = 20
    await new Promise<void>((resolve) => {
      transport.request = (to, bytes, signal) => {
        if (Buffer.from(bytes).includes('"type":"report"')) resolve()
        return request(to, bytes, signal)
      }
    })
    const replacement = add(cluster, 'd')
    // This network drops the packets of a stopped transport, so the crash follows the arrival of the report.
    await cluster.sleep(21)
    cluster.crash('c')
    expect(placement(await replacement)).toEqual(['abd'])
  })

  // A host is stalled while several of its replicas have failed.
  for (const count of [1, 2])
    hostTest(`a replacement waits for the retries of failed repairs (groups: ${count})`, async (cluster) => {
      await cluster.bootstrap(groupNames(count))
      cluster.crash('c')
      const restore = vi.fn(async () => {})
      for (let i = 0; i < 2 * count; i++) restore.mockRejectedValueOnce(new Error('I/O error'))
      const d = await cluster.start('d', {
        stateMachine: () => Object.assign(new ListMachine(), { restore }),
      })
      await cluster.until(() => d.health() === 'ready', 120_000)
      expect(placement(d)).toEqual(Array(count).fill('abd'))
    })

  const interruptions: Record<string, (cluster: HostCluster) => Promise<unknown>> = {
    'it is paused'(cluster) {
      cluster.machine('d').clock.pause(15_000)
      return cluster.sleep(15_000)
    },
    async 'it is cut off'(cluster) {
      for (const name of 'ab') cluster.cut('d', name)
      await cluster.sleep(15_000)
      cluster.network.heal()
    },
    async 'one of its links is down'(cluster) {
      cluster.cut('d', cluster.leader('g')?.name as string)
      await cluster.sleep(15_000)
      cluster.network.heal()
    },
    async 'another replica is stopped'(cluster) {
      const { host } = cluster.machine('b')
      await host?.stopGroup('g')
      await cluster.sleep(15_000)
      await host?.startGroup('g')
    },
    async 'another host is down'(cluster) {
      cluster.crash('b')
      await cluster.sleep(15_000)
      await cluster.start('b')
    },
  }
  for (const [interruption, interrupt] of Object.entries(interruptions))
    hostTest(`a replacement goes on waiting after ${interruption} for 15 s`, async (cluster) => {
      await cluster.bootstrap(['g'])
      cluster.crash('c')
      const d = await cluster.start('d', { role: 'learner' })
      await cluster.sleep(3000)
      await interrupt(cluster)
      await cluster.until(() => d.health() === 'ready', 60_000)
      expect(placement(d)).toEqual(['abd'])
    })

  hostTest(
    'a replacement that restarts goes on waiting, although a later host has joined',
    async (cluster) => {
      cluster.options = { autopilot: { voterTimeoutMs: 25_000 } }
      const [a] = await cluster.bootstrap(['g'])
      cluster.crash('c')
      await cluster.start('d', { role: 'learner' })
      await cluster.start('e', { role: 'learner' })
      await a.createGroup('h', { hosts: ['d'] })
      await cluster.sleep(1000)
      cluster.crash('d')
      const d = await add(cluster, 'd', { role: 'learner' })
      expect(placement(d)[0]).toMatch(/^ab[de]$/)
    },
  )

  hostTest('the time limit of a replacement excludes a copy, even to another host', async (cluster) => {
    cluster.options = { heartbeatIntervalMs: 100, electionTimeoutMs: 300, snapshots: { maxRate: 100 } }
    const [a] = await cluster.bootstrap(['g'])
    await (await a.group('g')).propose('x'.repeat(19_000))
    await cluster.leader('g')?.snapshot()
    await add(cluster, 'd')
    cluster.crash('c')
    const e = await cluster.start('e')
    await cluster.until(() => e.health() === 'ready', 300_000)
    expect(placement(e)).toEqual(['abd'])
  })

  for (const [fault, applyMs, count] of [
    ['are far behind', 200, 20],
    ['have stalled', 20_000, 1],
    ['were cut off', 0, 20],
  ] as const)
    hostTest(`a host that restarts waits for replicas that ${fault}`, async (cluster) => {
      cluster.options = { snapshots: { maxRate: 1000, trailingEntries: 0, maxRetainedBytes: 0 } }
      // With a single group, the host itself would be stalled.
      const [a] = await cluster.bootstrap(['g', 'h', 'i'])
      // A follower is restarted, so that the term does not change.
      const name = cluster.leader('g')?.name === 'c' ? 'b' : 'c'
      cluster.crash(name)
      for (let i = 0; i < count; i++) await (await a.group('g')).propose('x'.repeat(500))
      await cluster.sleep(3000)
      if (fault === 'were cut off') await cluster.leader('g')?.snapshot()
      const machine = new ListMachine()
      const apply = machine.apply.bind(machine)
      machine.apply = (...args) => cluster.sleep(applyMs).then(() => apply(...args))
      const host = await cluster.start(name, {
        stateMachine: (group) => (group === 'g' ? machine : new ListMachine()),
      })
      if (fault === 'were cut off') {
        await cluster.sleep(3000)
        for (const other of cluster.hosts) cluster.cut(name, other.name)
        await cluster.sleep(20_000)
        cluster.network.heal()
      }
      await cluster.until(() => host.health() === 'ready')
      expect(machine.items).toHaveLength(count)
    })

  hostTest('a host that restarts does not wait for a repair', async (cluster) => {
    cluster.options = { autopilot: { voterTimeoutMs: 60_000 } }
    const [a, b] = await cluster.bootstrap(['g'])
    await add(cluster, 'd')
    await a.createGroup('h', { hosts: ['a', 'c', 'd'] })
    cluster.crash('c')
    await b.stop()
    await add(cluster, 'b')
  })

  for (const obstacle of ['stopped replicas', 'no autopilot'])
    hostTest(
      `a new host does not wait for a replica that will not come because of ${obstacle}`,
      async (cluster) => {
        if (obstacle === 'no autopilot') cluster.options = { autopilot: false }
        const [a, b] = await cluster.bootstrap()
        await a.createGroup('g', { hosts: obstacle === 'no autopilot' ? ['a', 'b', 'c'] : ['b', 'c'] })
        const before = placement(a)
        if (obstacle === 'stopped replicas') await b.stopGroup('g')
        cluster.crash('c')
        await add(cluster, 'd')
        expect(placement(a)).toEqual(before)
      },
    )
})
