import { Readable } from 'node:stream'
import { type GroupError, MemSharedStorage, type SharedStorage } from 'quorate/host'
import { describe, expect, vi } from 'vitest'
import { withInternals } from '../../src/node/api/internals.ts'
import { track } from '../node/helpers.ts'
import { ListMachine } from '../support/driver-cluster.ts'
import { groupNames, type HostCluster, hostTest, type TestHost } from '../support/host-cluster.ts'

const placement = (host: TestHost): string[] => host.groups().map(({ target }) => target.join(''))
const names = (host: TestHost): string =>
  host
    .hosts()
    .map(({ name }) => name)
    .sort()
    .join('')
const stored = (cluster: HostCluster, name: string): number => cluster.machine(name).storage.logs().length - 1

const hang = () => new Promise<never>(() => {})
const fail = () => Promise.reject(new Error('no space left on device'))
const restoring = (restore: () => Promise<void>) => ({
  stateMachine: () => Object.assign(new ListMachine(), { restore }),
})

/** Returns a storage whose groups call `save` to store a snapshot. */
function withSnapshotStore(save: () => Promise<never>): SharedStorage {
  const inner = new MemSharedStorage()
  const snapshotStore = { save, read: () => Readable.from([]), delete: async () => {}, prune: async () => {} }
  return {
    logs: () => inner.logs(),
    deleteLog: (name) => inner.deleteLog(name),
    log: (name) => (name === '.catalog' ? inner.log(name) : { ...inner.log(name), snapshotStore }),
  }
}

async function add(cluster: HostCluster, ...added: string[]): Promise<TestHost[]> {
  const hosts = await Promise.all(added.map((name) => cluster.start(name)))
  await cluster.until(() => hosts.every((host) => host.health() === 'ready'))
  return hosts
}

for (const replacements of ['def', 'abc'])
  hostTest(
    `groups survive a rolling replacement by ${replacements} that only waits for readiness`,
    async (cluster) => {
      const [a] = await cluster.bootstrap(groupNames(4))
      for (const group of groupNames(4)) await (await a.group(group)).propose('x')
      await cluster.sleep(1000)
      for (const [i, name] of replacements.split('').entries()) {
        cluster.crash('abc'.charAt(i))
        cluster.machine('abc'.charAt(i)).storage = new MemSharedStorage()
        const join = (replacements.slice(0, i) + 'abc'.slice(i + 1)).split('')
        const host = await cluster.start(name, { members: undefined, join })
        await cluster.until(() => host.health() === 'ready')
        expect(host.groups().filter(({ hosts, isMoving }) => hosts.includes(name) && !isMoving)).toHaveLength(
          4,
        )
        for (const group of groupNames(4)) expect(await (await host.group(group)).read(null)).toEqual(['x'])
      }
    },
  )

for (const start of ['before the failure', 'twice'])
  hostTest(
    `a spare that starts ${start} takes over all replicas, although the catalog's leader changes`,
    async (cluster) => {
      cluster.options = withInternals({ limits: { maxJoiningReplicas: 1 } as object })
      const [a] = await cluster.bootstrap(groupNames(6))
      if (start === 'twice') cluster.crash('c')
      let d = await cluster.start('d')
      await cluster.sleep(3000)
      if (start !== 'twice') cluster.crash('c')
      await cluster.until(() => stored(cluster, 'd') === 4)
      for (const name of start === 'twice' ? ['b', 'd'] : ['b']) {
        cluster.crash(name)
        const host = await cluster.start(name)
        if (name === 'd') d = host
      }
      await cluster.until(
        () => d.health() === 'ready' && (start === 'twice' || a.metrics().underReplicated === 0),
        60_000,
      )
      expect(
        (start === 'twice' ? d : a)
          .groups()
          .filter(({ hosts, isMoving }) => hosts.includes('d') && !isMoving),
      ).toHaveLength(6)
    },
  )

describe('moves', () => {
  hostTest('the leader leaves even if all remaining hosts are draining', async (cluster) => {
    const [a, b, c] = await cluster.bootstrap(['g'])
    await b.drain()
    await c.drain()
    await a.setReplicas('g', ['b', 'c'], { timeoutMs: 20_000 })
  })

  hostTest('the old replica serves during a slow restore, which runs once', async (cluster) => {
    const [a, b] = await cluster.bootstrap(['g'])
    const restore = vi.fn(() => cluster.sleep(12_000))
    await cluster.start('d', restoring(restore))
    const move = track(a.moveReplica('g', { from: 'b', to: 'd' }))
    await cluster.sleep(11_000)
    await (await b.group('g')).propose('x')
    await cluster.until(() => move.outcome === 'ok' && stored(cluster, 'b') === 0)
    expect(restore).toHaveBeenCalledOnce()
  })

  for (const [fault, options, reason] of [
    ['fails to restore', restoring(fail), /host d has failed: .*no space left/],
    ['hangs in its restore', restoring(hang), /host d has not restored the state/],
    ['cannot store a snapshot', { storage: withSnapshotStore(fail) }, /host d has not restored the state/],
    ['is on a dead host', {}, /host d has not responded/],
  ] as const)
    hostTest(`a move is undone if the new replica ${fault}`, async (cluster) => {
      cluster.options = { stalledMoveTimeoutMs: 15_000 }
      const [a, b] = await cluster.bootstrap(['g'])
      await cluster.start('d', options)
      if (fault === 'is on a dead host') cluster.crash('d')
      await expect(a.moveReplica('g', { from: 'b', to: 'd', timeoutMs: 25_000 })).rejects.toMatchObject({
        reason: 'move-failed',
        message: expect.stringMatching(reason) as unknown,
      })
      await (await b.group('g')).propose('x')
      expect([placement(a), (await b.group('g')).members().length]).toEqual([['abc'], 3])
    })

  hostTest('a transfer that takes longer than the stall timeout is not undone', async (cluster) => {
    cluster.options = { stalledMoveTimeoutMs: 3000, snapshots: { maxRate: 1000 } }
    const [a] = await cluster.bootstrap(['g'])
    await (await a.group('g')).propose('x'.repeat(8000))
    await add(cluster, 'd')
    await a.moveReplica('g', { from: 'b', to: 'd' })
  })

  hostTest('a copy of the log that takes longer than the stall timeout is not undone', async (cluster) => {
    cluster.options = { stalledMoveTimeoutMs: 3000, raft: { maxSizePerMsg: 200, maxInflightMsgs: 1 } }
    const [a] = await cluster.bootstrap(['g'])
    const group = await a.group('g')
    await add(cluster, 'd')
    await group.snapshot()
    for (let i = 0; i < 150; i++) await group.propose('x'.repeat(200))
    cluster.latencyMs = 30
    await a.moveReplica('g', { from: 'b', to: 'd', timeoutMs: 25_000 })
  })

  hostTest(
    'a move whose steps together take longer than the stall timeout is not undone',
    async (cluster) => {
      cluster.options = { stalledMoveTimeoutMs: 7000 }
      const [a] = await cluster.bootstrap(['g'])
      const restore = () => cluster.sleep(5000)
      for (const name of 'de')
        await cluster.start(name, { stateMachine: () => Object.assign(new ListMachine(), { restore }) })
      await a.setReplicas('g', ['a', 'd', 'e'], { timeoutMs: 25_000 })
    },
  )

  for (const to of ['d', 'e'])
    hostTest(`moves that are stuck on host d do not delay one to host ${to}`, async (cluster) => {
      cluster.options = {
        members: undefined,
        ...withInternals({ limits: { maxConcurrentMoveSteps: 2 } as object }),
      }
      const a = await cluster.start('a')
      const stateMachine = (group: string) => (group === 'other' ? new ListMachine() : hang())
      for (const name of 'de') await cluster.start(name, { join: ['a'], stateMachine })
      for (const group of [...groupNames(8), 'other']) await a.createGroup(group, { hosts: ['a'] })
      for (const group of groupNames(8)) track(a.setReplicas(group, ['a', 'd']))
      await cluster.sleep(500)
      await a.setReplicas('other', ['a', to], { timeoutMs: to === 'd' ? 6000 : 2500 })
    })

  hostTest('transfers to a host whose disk hangs do not block those to another host', async (cluster) => {
    cluster.options = { maxConcurrentSnapshots: 1 }
    const [a] = await cluster.bootstrap()
    await cluster.start('d', { storage: withSnapshotStore(hang), maxConcurrentSnapshots: 8 })
    for (const group of [...groupNames(4), 'other']) await a.createGroup(group, { hosts: ['a'] })
    for (const group of groupNames(4)) track(a.setReplicas(group, ['a', 'd']))
    await cluster.sleep(2000)
    await a.setReplicas('other', ['a', 'b'], { timeoutMs: 12_000 })
  })

  hostTest('the old replica stays if the new one stops right after its promotion', async (cluster) => {
    const [a] = await cluster.bootstrap(['g'])
    const [d] = (await add(cluster, 'd')) as [TestHost]
    ;(await a.group('g')).on('membershipChanged', ({ confState }) => {
      if (confState.voters.length === 4) void d.stopGroup('g', { timeoutMs: 0 })
    })
    const move = track(a.moveReplica('g', { from: 'b', to: 'd' }))
    await cluster.sleep(20_000)
    expect([move.outcome, stored(cluster, 'b')]).toEqual(['pending', 1])
    await d.startGroup('g')
    await cluster.until(() => move.outcome === 'ok')
  })

  hostTest('the old replicas serve while most of the target is down', async (cluster) => {
    const [a, , c] = await cluster.bootstrap(['g'])
    await c.stopGroup('g')
    const move = track(a.setReplicas('g', ['c']))
    await cluster.sleep(10_000)
    await (await a.group('g')).propose('x')
    await c.startGroup('g')
    await cluster.until(() => move.outcome === 'ok')
  })

  hostTest('leaving replicas provide the state if the remaining one is lost', async (cluster) => {
    const [a] = await cluster.bootstrap(['g'])
    const [d] = (await add(cluster, 'd')) as [TestHost]
    await (await a.group('g')).propose('x')
    track(a.setReplicas('g', ['c']))
    while (a.groups()[0]?.hosts.length === 3) await cluster.sleep(1)
    cluster.crash('c')
    await a.setReplicas('g', ['d'], { timeoutMs: 30_000 })
    expect(await (await d.group('g')).read(null)).toEqual(['x'])
  })

  for (const absence of ['down', 'down since before the creation', 'cut off', 'slow to start'])
    hostTest(`a replica finds a quiesced group that has moved while it was ${absence}`, async (cluster) => {
      cluster.options = { autopilot: { voterTimeoutMs: Infinity } }
      const [a, b] = await cluster.bootstrap()
      const [d] = (await add(cluster, 'd', 'e')) as [TestHost]
      if (absence === 'down since before the creation') await a.stop()
      await b.createGroup('g', { hosts: ['a', 'b', 'c'] })
      await (await b.group('g')).propose('x')
      if (absence === 'cut off') for (const other of 'bcde') cluster.cut('a', other)
      else await a.stop()
      await b.moveReplica('g', { from: 'b', to: 'd' })
      await b.moveReplica('g', { from: 'c', to: 'e' })
      await (await d.group('g')).propose('y')
      await cluster.sleep(15_000)
      cluster.network.heal()
      // The leader's probe, which follows the host's return, does not reach a replica that starts later.
      const stateMachine = () =>
        cluster.sleep(absence === 'slow to start' ? 5000 : 0).then(() => new ListMachine())
      const returned = absence === 'cut off' ? a : await cluster.start('a', { stateMachine })
      await cluster.sleep(10_000)
      expect(await (await returned.group('g')).read(null, { consistency: 'local' })).toEqual(['x', 'y'])
      await cluster.quiesced()
    })
})

describe('removing a host', () => {
  const reasonOf = (call: Promise<unknown>) =>
    call.then(
      () => 'ok',
      (error: unknown) => (error as GroupError).reason,
    )
  const placements = {
    createGroup: (host: TestHost) => host.createGroup('new', { hosts: ['b', 'c', 'd'] }),
    moveReplica: (host: TestHost) => host.moveReplica('g', { from: 'c', to: 'd' }),
    setReplicas: (host: TestHost) => host.setReplicas('g', ['a', 'b', 'c', 'd']),
  }
  for (const [method, place] of Object.entries(placements))
    for (const delayMs of [0, 2, 3, 4, 6, 20])
      hostTest(`either the removal or ${method} ${delayMs} ms later is refused`, async (cluster) => {
        const [a, b] = await cluster.bootstrap(['g'])
        await add(cluster, 'd')
        const removal = reasonOf(a.removeHost('d'))
        await cluster.sleep(delayMs)
        const outcomes = [await reasonOf(place(b)), await removal, names(a)]
        expect([
          ['ok', 'host-in-use', 'abcd'],
          ['unknown-host', 'ok', 'abc'],
        ]).toContainEqual(outcomes)
      })

  hostTest('a steady stream of catalog changes does not prevent it', async (cluster) => {
    const [a, b] = await cluster.bootstrap()
    await add(cluster, 'd')
    const removal = track(a.removeHost('d'))
    const created: Promise<unknown>[] = []
    for (; removal.outcome === 'pending' && created.length < 200; await cluster.sleep(1))
      created.push(b.createGroup(`g${created.length}`, { hosts: ['a'] }))
    expect(removal.outcome).toBe('ok')
    await Promise.all(created)
  })
})

describe('a dead host', () => {
  hostTest('keeps its replicas during a short restart', async (cluster) => {
    const [a] = await cluster.bootstrap(['g'])
    await add(cluster, 'd')
    cluster.crash('c')
    await cluster.sleep(7000)
    await cluster.start('c')
    await cluster.sleep(30_000)
    expect(placement(a)).toEqual(['abc'])
  })

  hostTest('is replaced by a host that has lost its own replicas during a reboot', async (cluster) => {
    const [a, , c] = await cluster.bootstrap(groupNames(6))
    await add(cluster, 'd')
    const areAllOn = (expected: string) => () =>
      a.groups().every(({ hosts, isMoving }) => hosts.join('') === expected && !isMoving)
    await c.stop()
    await cluster.until(areAllOn('abd'))
    await add(cluster, 'c')
    cluster.crash('d')
    await cluster.until(areAllOn('abc'))
    await cluster.sleep(5000)
    cluster.crash('b')
    for (const group of groupNames(6)) await (await a.group(group)).propose('x')
  })

  hostTest(
    "is replaced as the catalog's leader, as a voter and in its groups if only its disk hangs",
    async (cluster) => {
      const hosts = await cluster.bootstrap(['g'])
      const [d] = (await add(cluster, 'd')) as [TestHost]
      const failed = d.clusterStatus().leader as string
      const { storage } = cluster.machine(failed)
      for (const name of storage.logs()) storage.log(name).write = () => new Promise(() => {})
      track((await (hosts.find(({ name }) => name !== failed) as TestHost).group('g')).propose('x'))
      const roleOf = (host: string) => d.hosts().find(({ name }) => name === host)?.role
      await cluster.until(
        () => roleOf(failed) === 'learner' && d.groups()[0]?.hosts.includes(failed) === false,
        60_000,
      )
    },
  )

  for (const loss of ['c is dead', 'c has lost its data'])
    hostTest(
      `a replica moves to another host if ${loss} and the first replacement fails`,
      async (cluster) => {
        cluster.options = { autopilot: { removalTimeoutMs: 10_000 } }
        const [a] = await cluster.bootstrap(['g'])
        await add(cluster, 'e')
        // The host with the fewest replicas is tried first.
        await a.createGroup('load', { hosts: ['e'] })
        cluster.crash('c')
        cluster.machine('c').storage = new MemSharedStorage()
        await cluster.start(loss === 'c is dead' ? 'd' : 'c', restoring(fail))
        await cluster.until(() => a.groups()[0]?.hosts.join('') === 'abe', 45_000)
      },
    )

  hostTest('groups whose restore hangs do not keep the others from the only spare host', async (cluster) => {
    const limits = { maxJoiningReplicas: 1 } as object
    cluster.options = { autopilot: { removalTimeoutMs: 5000 }, ...withInternals({ limits }) }
    const [a] = await cluster.bootstrap(groupNames(2))
    await cluster.start('d', { stateMachine: (group) => (group === 'g0' ? hang() : new ListMachine()) })
    cluster.crash('c')
    await cluster.until(() => a.groups()[1]?.hosts.includes('d') === true)
  })

  hostTest('loses the replicas of groups with a quorum, and keeps the others', async (cluster) => {
    cluster.options = { autopilot: { voterTimeoutMs: Infinity, removalTimeoutMs: 30_000 } }
    const [a, b] = await cluster.bootstrap(groupNames(40))
    await add(cluster, 'd', 'e')
    await a.createGroup('sole', { hosts: ['c'] })
    await a.createGroup('stopped', { hosts: ['a', 'b', 'c'] })
    await a.createGroup('wide', { hosts: ['a', 'b', 'c', 'd', 'e'] })
    await (await a.group('g0')).propose('x')
    await cluster.quiesced()
    await b.stopGroup('stopped')
    cluster.crash('c')
    await cluster.sleep(25_000)
    expect(a.metrics()).toMatchObject({ moving: 0, underReplicated: 43, stale: 1 })
    expect(a.degradedGroups()[0]).toEqual({
      name: 'g0',
      stale: null,
      underReplicated: 'waiting',
      missing: ['c'],
    })
    await cluster.sleep(30_000)
    expect(placement(a).slice(40)).toEqual(['c', 'abc', 'abcde'])
    expect([stored(cluster, 'd'), stored(cluster, 'e')]).toEqual([21, 21])
    expect(b.degradedGroups()).toEqual([
      { name: 'sole', stale: null, underReplicated: 'no-quorum', missing: ['c'] },
      { name: 'stopped', stale: 'stopped', underReplicated: 'no-quorum', missing: ['b', 'c'] },
      { name: 'wide', stale: null, underReplicated: 'no-spare-host', missing: ['c'] },
    ])
    expect(names(a)).toBe('abcde')
    await b.startGroup('stopped')
    await cluster.until(() => placement(a)[41] !== 'abc')
    await cluster.start('c')
    await cluster.quiesced()
    await cluster.until(() => stored(cluster, 'c') === 2 && a.degradedGroups().length === 0)
    for (const node of cluster.replicas('g0')) expect(await node.read(null)).toEqual(['x'])
  })

  hostTest(
    'is evicted once it has no replicas, and deletes its old ones when it returns',
    async (cluster) => {
      cluster.options = { autopilot: { removalTimeoutMs: 15_000 } }
      const [a] = await cluster.bootstrap(['g'])
      await add(cluster, 'd')
      cluster.crash('c')
      await cluster.until(() => names(a) === 'abd')
      expect(placement(a)).toEqual(['abd'])
      const c = await cluster.start('c')
      await cluster.until(() => c.health() === 'ready' && stored(cluster, 'c') === 0)
      await a.moveReplica('g', { from: 'a', to: 'c' })
    },
  )
})

describe('leave', () => {
  hostTest('moves the replicas away, including one that is placed meanwhile, and stops', async (cluster) => {
    const [a, b] = await cluster.bootstrap(groupNames(3))
    await a.createGroup('sole', { hosts: ['a'] })
    await (await a.group('sole')).propose('x')
    await add(cluster, 'd')
    const left = a.leave()
    await cluster.sleep(20)
    await b.createGroup('late', { hosts: ['a', 'b'] })
    await left
    expect([a.health(), stored(cluster, 'a')]).toEqual(['stopped', 0])
    await cluster.quiesced()
    expect([names(b), b.degradedGroups()]).toEqual(['bcd', []])
    expect(await cluster.leader('sole')?.read(null)).toEqual(['x'])
  })

  hostTest('is refused for the only host', async (cluster) => {
    const [a, b, c] = await cluster.bootstrap()
    await b.leave()
    await c.leave()
    await expect(a.leave({ timeoutMs: 10_000 })).rejects.toMatchObject({
      code: 'ERR_REFUSED',
      reason: 'no-voters-left',
    })
  })

  hostTest('is refused if a group has no quorum', async (cluster) => {
    const [a, b] = await cluster.bootstrap()
    await a.createGroup('g', { hosts: ['a', 'b'] })
    await b.stopGroup('g')
    await cluster.sleep(3000)
    await expect(a.leave({ timeoutMs: 10_000 })).rejects.toMatchObject({
      reason: 'no-quorum',
      message: expect.stringContaining('group g has no quorum') as string,
    })
    expect([placement(a), a.health()]).toEqual([['ab'], 'ready'])
  })
})

describe('evacuate', () => {
  for (const [gone, kept] of [
    ['de', 'abc'],
    ['ab', 'cde'],
  ] as const)
    hostTest(`all groups serve on ${kept} after ${gone} are evacuated and stopped`, async (cluster) => {
      await cluster.bootstrap()
      await add(cluster, 'd', 'e')
      const named = (name: string): TestHost => cluster.hosts.find((one) => one.name === name)!
      const host = named('c')
      const groups = ['abc', 'abd', 'ade', 'cde']
      for (const group of groups) {
        await host.createGroup(group, { hosts: group.split('') })
        await (await named(group.charAt(0)).group(group)).propose('x')
      }
      const leaving = gone.split('').map(named)
      await Promise.all(leaving.map((one) => one.evacuate()))
      await host.createGroup('late')
      await cluster.sleep(3000)
      expect(leaving.map((one) => [one.health(), one.replicas().length])).toEqual([
        ['ready', 0],
        ['ready', 0],
      ])
      await Promise.all(leaving.map((one) => one.stop()))
      for (const group of groups)
        expect(await (await named(kept.charAt(0)).group(group)).read(null)).toEqual(['x'])
      await cluster.until(() => names(host) === kept)
      expect(host.degradedGroups()).toEqual([])
    })
})

describe('health', () => {
  hostTest('a stalled disk is noticed while the catalog is idle', async (cluster) => {
    const [a, b] = await cluster.bootstrap(['g'])
    const events: string[] = []
    b.on('healthChanged', ({ to }) => events.push(to))
    const { storage } = cluster.machine('b')
    const stall = cluster.sleep(9000)
    for (const log of storage.logs().map((name) => storage.log(name))) {
      const write = log.write.bind(log)
      log.write = (batch) => stall.then(() => write(batch))
    }
    await (await a.group('g')).propose('x')
    await cluster.sleep(8000)
    expect(a.clusterStatus().members.find(({ name }) => name === 'b')?.health).toBe('disk-stalled')
    expect(a.degradedGroups()).toMatchObject([{ name: 'g', missing: ['b'] }])
    await cluster.sleep(5000)
    expect(events).toEqual(['disk-stalled', 'ready'])
  })

  hostTest('one stalled group leaves the host ready, but most of them do not', async (cluster) => {
    const [a, b] = await cluster.bootstrap(groupNames(3))
    await b.stop()
    const apply = () => new Promise(() => {})
    const stalled = await cluster.start('b', {
      stateMachine: () => Object.assign(new ListMachine(), { apply }),
    })
    await cluster.quiesced()
    for (const [i, health] of ['ready', 'apply-stalled'].entries()) {
      await (await a.group(`g${i}`)).propose('x')
      await cluster.sleep(7000)
      expect(stalled.health()).toBe(health)
      expect(stalled.degradedGroups()[i]).toMatchObject({ stale: 'apply-stalled', missing: ['b'] })
    }
  })

  hostTest('a host is never ready with a release that stops most of its replicas', async (cluster) => {
    const [a, b] = await cluster.bootstrap(groupNames(3))
    for (const name of ['g0', 'g1']) await (await a.group(name)).propose('x')
    await b.stop()
    const apply = () => {
      throw new TypeError('faulty release')
    }
    const faulty = await cluster.start('b', {
      stateMachine: () => Object.assign(new ListMachine(), { apply }),
    })
    const states = new Set([faulty.health()])
    faulty.on('healthChanged', ({ to }) => states.add(to))
    await cluster.sleep(7000)
    expect(faulty.health()).toBe('apply-stalled')
    expect(states).not.toContain('ready')
  })

  hostTest('the leader reports a stopped replica without resuming its group', async (cluster) => {
    const [a, b] = await cluster.bootstrap(['g'])
    await b.stopGroup('g')
    await cluster.sleep(3000)
    const sent = cluster.sentMessages()
    expect(a.degradedGroups()).toMatchObject([{ name: 'g', stale: null, missing: ['b'] }])
    expect(b.metrics()).toMatchObject({ stale: 1, underReplicated: 1 })
    await cluster.sleep(3000)
    expect(cluster.sentMessages()).toBe(sent)
  })
})

hostTest('a graceful stop is not logged as a lost host', async (cluster) => {
  const [, , c] = await cluster.bootstrap(['g'])
  await cluster.sleep(1000)
  await c.stop()
  await cluster.sleep(1000)
  expect(cluster.machine('b').logs.join()).not.toContain('lost contact')
  cluster.crash('a')
  await cluster.until(() => cluster.machine('b').logs.includes('lost contact with host a'))
})
