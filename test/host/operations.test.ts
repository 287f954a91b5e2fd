import { MemStorage, MemTransport, RaftNode } from 'quorate'
import { MemSharedStorage } from 'quorate/host'
import { describe, expect } from 'vitest'
import { ListMachine } from '../support/driver-cluster.ts'
import { groupNames, hostTest } from '../support/host-cluster.ts'

describe('moving replicas', () => {
  for (const from of ['a', 'b'])
    hostTest(`moves the ${from === 'a' ? 'leader' : 'follower'} under load, and back`, async (cluster) => {
      const [, , c] = await cluster.bootstrap(['g'])
      const d = await cluster.start('d')
      const node = await c.group('g')
      const stop = new AbortController()
      const written: number[] = []
      const writing = (async () => {
        while (!stop.signal.aborted)
          written.push((await node.propose(written.length + 1, { timeoutMs: 500 })).result as number)
      })()
      const expected = ['a', 'b', 'c', 'd'].filter((name) => name !== from)
      expect(await d.moveReplica('g', { from, to: 'd' })).toMatchObject({ hosts: expected, isMoving: false })
      await d.moveReplica('g', { from, to: 'd' })
      expect(
        node
          .members()
          .map(({ name }) => name)
          .sort(),
      ).toEqual(expected)
      await cluster.until(() => cluster.machine(from).storage.logs().length === 1)
      await d.moveReplica('g', { from: 'd', to: from })
      stop.abort()
      await writing
      await cluster.quiesced()
      expect(cluster.replicas('g')).toHaveLength(3)
      for (const replica of cluster.replicas('g')) expect(await replica.read(null)).toEqual(written)
    })

  hostTest('moves a sole replica, and changes the number of replicas', async (cluster) => {
    const [a, b, c] = await cluster.bootstrap()
    await a.createGroup('g', { hosts: ['a'] })
    await (await a.group('g')).propose('x')
    await a.moveReplica('g', { from: 'a', to: 'b' })
    expect(await (await b.group('g')).read(null)).toEqual(['x'])
    await a.setReplicas('g', ['a', 'b', 'c'])
    await a.setReplicas('g', ['c'])
    expect(await (await c.group('g')).read(null)).toEqual(['x'])
  })

  hostTest('replaces a dead host', async (cluster) => {
    const [, b] = await cluster.bootstrap(groupNames(3))
    await cluster.start('d')
    cluster.crash('a')
    await expect(b.removeHost('a')).rejects.toMatchObject({ code: 'ERR_REFUSED', reason: 'host-in-use' })
    await Promise.all(groupNames(3).map((name) => b.moveReplica(name, { from: 'a', to: 'd' })))
    await b.removeHost('a')
    expect(b.hosts().map(({ name }) => name)).toEqual(['b', 'c', 'd'])
    await cluster.quiesced()
    expect(b.metrics().peers.map(({ name }) => name)).toEqual(['c', 'd'])
  })

  hostTest('a move to a host that is down waits, and can be cancelled', async (cluster) => {
    const [a] = await cluster.bootstrap(['g0', 'g1'])
    await cluster.start('d', { role: 'learner' })
    cluster.crash('d')
    for (const name of ['g0', 'g1'])
      await expect(a.moveReplica(name, { from: 'a', to: 'd', timeoutMs: 3000 })).rejects.toMatchObject({
        code: 'ERR_OUTCOME_UNKNOWN',
      })
    expect(await a.setReplicas('g0', ['a', 'b', 'c'])).toMatchObject({ isMoving: false })
    expect((await a.group('g0')).members()).toHaveLength(3)
    await cluster.start('d', { role: 'learner' })
    await cluster.quiesced()
    expect(a.groups().map(({ hosts }) => hosts.join(''))).toEqual(['abc', 'bcd'])
  })

  hostTest('a replica that is removed before it has joined does not fail', async (cluster) => {
    const [a] = await cluster.bootstrap()
    cluster.crash('c')
    let mayStart = false
    const c = await cluster.start('c', {
      stateMachine: () => cluster.until(() => mayStart).then(() => new ListMachine()),
    })
    await a.createGroup('g')
    await cluster.until(() => c.replicas().length === 1)
    // Only the catalog uses `send`, so c does not learn of the move and keeps its replica.
    const id = c.hosts().find(({ name }) => name === 'c')?.id
    for (const { transport } of cluster.machines.values()) {
      const send = transport.send.bind(transport)
      transport.send = (messages) => send(messages.filter(({ to }) => to !== id))
    }
    await a.setReplicas('g', ['a', 'b'])
    mayStart = true
    await cluster.sleep(2000)
    expect(c.replicas()[0]?.error).toBeNull()
    expect(c.replicas()[0]?.node?.health()).toBe('removed')
  })

  for (const peers of [[], ['b', 'c']])
    hostTest(
      `rebuilds the replicas of a host that has lost its data, and starts before [${peers.join()}]`,
      async (cluster) => {
        const [, b] = await cluster.bootstrap(groupNames(4))
        for (const name of groupNames(4)) await (await b.group(name)).propose(name)
        for (const name of ['a', ...peers]) cluster.crash(name)
        cluster.machine('a').storage = new MemSharedStorage()
        const a = await cluster.start('a')
        for (const name of peers) await cluster.start(name)
        await cluster.until(() => a.health() === 'ready')
        expect(a.metrics().replicas).toBe(4)
        await cluster.until(() => a.metrics().moving === 0)
        cluster.crash('b')
        for (const name of groupNames(4)) expect(await (await a.group(name)).read(null)).toEqual([name])
      },
    )

  hostTest('reports a group whose only replica was on a lost disk', async (cluster) => {
    const [, b] = await cluster.bootstrap()
    await b.createGroup('g', { hosts: ['a'] })
    cluster.crash('a')
    cluster.machine('a').storage = new MemSharedStorage()
    const a = await cluster.start('a')
    await cluster.until(() => a.health() === 'ready')
    expect(cluster.machine('a').logs.join()).toContain('lost or corrupt replica of group g')
    await expect(a.group('g')).rejects.toThrow(/from a backup/)
  })

  hostTest('adds the replicas whose hosts are up while another is down', async (cluster) => {
    cluster.options = { autopilot: { voterTimeoutMs: Infinity } }
    const [a] = await cluster.bootstrap()
    await a.createGroup('g', { hosts: ['a'] })
    cluster.crash('c')
    await expect(a.setReplicas('g', ['c', 'b', 'a'], { timeoutMs: 25_000 })).rejects.toThrow(
      /continues in the background/,
    )
    const voters = (await a.group('g')).members().filter(({ role }) => role === 'voter')
    expect(voters.map(({ name }) => name)).toEqual(['a', 'b'])
  })

  hostTest('places a new group on hosts that are up', async (cluster) => {
    const [a] = await cluster.bootstrap(['g'])
    await cluster.start('d')
    cluster.crash('b')
    await cluster.sleep(3000)
    expect((await a.createGroup('h')).hosts).toEqual(['a', 'c', 'd'])
  })

  hostTest('removed hosts that return stop serving their groups', async (cluster) => {
    const [a] = await cluster.bootstrap()
    const start = () => Promise.all(['d', 'e'].map((name) => cluster.start(name, { role: 'learner' })))
    await start()
    await a.createGroup('g', { hosts: ['a', 'd', 'e'] })
    await cluster.quiesced()
    for (const name of ['d', 'e']) cluster.crash(name)
    await a.deleteGroup('g')
    for (const name of ['d', 'e']) await a.removeHost(name)
    const returned = await start()
    await cluster.until(() => returned.every((host) => host.health() === 'removed'))
    await cluster.until(() => cluster.replicas('g').length === 0)
    for (const host of returned)
      await expect((await host.group('g')).read(null)).rejects.toMatchObject({ reason: 'removed' })
  })

  hostTest('does not remove a voter that a quiesced group needs for its quorum', async (cluster) => {
    cluster.options = { autopilot: { voterTimeoutMs: Infinity } }
    const [a] = await cluster.bootstrap(['g'])
    cluster.crash('c')
    await cluster.sleep(10_000)
    await expect(a.setReplicas('g', ['a', 'c'], { timeoutMs: 10_000 })).rejects.toThrow(/not complete/)
    await (await a.group('g')).propose('x')
  })

  hostTest('removes dead replicas before live ones', async (cluster) => {
    const [a] = await cluster.bootstrap(['g'])
    cluster.crash('c')
    await cluster.sleep(5000)
    await a.setReplicas('g', ['a'], { timeoutMs: 10_000 })
    await (await a.group('g')).propose('x')
  })

  hostTest('rejects invalid moves and direct membership changes', async (cluster) => {
    const [a] = await cluster.bootstrap()
    await a.createGroup('g', { hosts: ['a'] })
    await a.createGroup('h')
    await expect(a.moveReplica('g', { from: 'b', to: 'c' })).rejects.toMatchObject({ reason: 'not-hosted' })
    await expect(a.moveReplica('g', { from: 'z', to: 'a' })).rejects.toMatchObject({ reason: 'unknown-host' })
    await expect(a.moveReplica('h', { from: 'a', to: 'b' })).rejects.toMatchObject({
      reason: 'already-hosted',
    })
    await expect(a.setReplicas('g', [])).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT' })
    await expect((await a.group('h')).changeMembership({ remove: 'b' })).rejects.toThrow(/setReplicas/)
  })
})

describe('leaders', () => {
  hostTest('drains a host, and balances the leaders after its restart', async (cluster) => {
    const [a, b, c] = await cluster.bootstrap(groupNames(12))
    await a.createGroup('sole', { hosts: ['a'] })
    await (await a.group('sole')).waitForLeader()
    expect(await a.drain()).toEqual(['sole'])
    expect([b, c].map((host) => host.metrics().leaders)).toEqual([6, 6])
    expect(await b.balanceLeaders()).toEqual({ a: 1, b: 6, c: 6 })
    await a.deleteGroup('sole')
    await a.stop()
    const restarted = await cluster.start('a')
    await cluster.until(() => restarted.health() === 'ready')
    expect(await b.balanceLeaders()).toEqual({ a: 4, b: 4, c: 4 })
  })

  hostTest('stopping a host leaves no group without a leader', async (cluster) => {
    const [a, b, c] = await cluster.bootstrap(groupNames(9))
    await a.stop()
    expect(b.metrics().leaders + c.metrics().leaders).toBe(9)
  })

  hostTest('balances among the reachable hosts', async (cluster) => {
    const [, b] = await cluster.bootstrap(groupNames(12))
    cluster.crash('a')
    await cluster.sleep(5000)
    expect(await b.balanceLeaders()).toEqual({ b: 6, c: 6 })
  })
})

hostTest('a host and a node that list each other as members report the mismatch', async (cluster) => {
  const members = { a: 'a', b: 'b' }
  await cluster.start('a', { members })
  await RaftNode.start({
    name: 'b',
    members,
    storage: new MemStorage(),
    transport: new MemTransport(cluster.network, { address: 'b' }),
    stateMachine: new ListMachine(),
    clock: cluster.time.createClock(),
    logger: false,
  })
  await cluster.until(() =>
    cluster.machine('a').logs.some((line) => line.includes('A RaftHost cannot join a cluster of RaftNodes')),
  )
})
