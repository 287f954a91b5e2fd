import { expect } from 'vitest'
import { clusterTest } from '../../support/node-cluster.ts'
import { fill, holdInRestore, SlowMachine, stallDisk } from '../helpers.ts'

clusterTest('health follows a node through its life', async (cluster) => {
  cluster.initialMembers = [1, 2, 3]
  const node = await cluster.start(1)
  const states: string[] = []
  const reach = (state: string) =>
    cluster.until(() => {
      if (states.at(-1) !== node.health()) states.push(node.health())
      return node.health() === state
    })
  await reach('starting')
  await Promise.all([cluster.start(2), cluster.start(3), reach('ready')])
  cluster.partition([1], [2, 3])
  await reach('no-quorum')
  cluster.network.heal()
  await reach('ready')
  expect(states).toEqual(['starting', 'ready', 'electing', 'no-quorum', 'ready'])
  await cluster.node(2).changeMembership({ remove: 1 })
  await reach('removed')
  await cluster.stop(1)
  expect(node.health()).toBe('stopped')
})

clusterTest('a node is starting until it has caught up', async (cluster) => {
  const leader = await cluster.bootstrap(3, { snapshots: false })
  cluster.crash(3)
  await fill(leader, 100)
  const node = await cluster.start(3, { machine: (host) => new SlowMachine(host, 20) })
  await cluster.until(() => node.health() === 'ready')
  expect(cluster.host(3).machine.items).toHaveLength(100)
  await cluster.restart(3)
  await cluster.converged()
  await holdInRestore(cluster, 2)
  expect(cluster.node(2).health()).toBe('starting')
})

clusterTest('a graceful stop causes no warning, and does not hide a later crash', async (cluster) => {
  await cluster.bootstrap(3)
  const logged = () => cluster.host(1).logs.filter(({ fields }) => fields['peer'] === 'n2')
  await cluster.sleep(1000)
  await cluster.node(2).stop()
  await cluster.stop(2)
  await cluster.sleep(1000)
  await cluster.start(2)
  await cluster.sleep(1000)
  cluster.crash(2)
  await cluster.sleep(1000)
  expect(logged().map(({ level }) => level)).toEqual(['info', 'info', 'warn'])
})

clusterTest('a learner without a leader has no quorum', async (cluster) => {
  await cluster.bootstrapFirst()
  const learner = await cluster.join(2, 'learner')
  cluster.crash(1)
  await cluster.until(() => learner.health() === 'no-quorum')
})

clusterTest(
  'elections, membership changes, snapshots and lost peers are logged with fields',
  async (cluster) => {
    const leader = await cluster.bootstrap(3)
    await leader.snapshot()
    await cluster.join(4)
    cluster.crash(2)
    await cluster.sleep(1000)
    await cluster.start(2)
    await cluster.sleep(100)
    const { term } = leader.status()
    const logged = (id: number, text: string) =>
      cluster.host(id).logs.findLast(({ message }) => message.includes(text))
    expect(logged(1, 'started an election')).toMatchObject({ level: 'info', fields: { node: 'n1', term } })
    expect(logged(3, 'is the leader')?.fields).toEqual({ node: 'n3', leader: 'n1', term })
    expect(logged(3, 'membership')?.fields).toMatchObject({ voters: ['n1', 'n2', 'n3', 'n4'], learners: [] })
    expect(logged(1, 'took a snapshot')?.fields).toHaveProperty('durationMs')
    expect(logged(1, 'sent the snapshot')?.fields).toMatchObject({ peer: 'n4' })
    expect(logged(4, 'restored')?.fields).toHaveProperty('index')
    expect(cluster.host(1).logs.filter(({ message }) => message.includes('contact'))).toMatchObject([
      { level: 'warn', fields: { peer: 'n2' } },
      { level: 'info', fields: { peer: 'n2' } },
    ])
  },
)

clusterTest('metrics report latencies, queues, lag and leader changes', async (cluster) => {
  const leader = await cluster.bootstrap(3, { machine: (host) => new SlowMachine(host, 2) })
  const before = leader.metrics()
  cluster.crash(3)
  cluster.latencyMs = 10
  cluster.host(1).diskLatencyMs = 5
  for (let i = 0; i < 20; i++) await leader.propose(i)
  const metrics = leader.metrics()
  expect(metrics.commit.count - before.commit.count).toBe(20)
  expect([metrics.fsync, metrics.commit, metrics.apply].map(({ p50Ms }) => Math.round(p50Ms))).toEqual([
    5, 20, 2,
  ])
  expect(metrics.followers).toMatchObject([
    { name: 'n2', lagEntries: 0, isActive: true },
    { name: 'n3', lagEntries: 20, isActive: false },
  ])
  const resume = stallDisk(cluster.host(1))
  const pending = Promise.all([fill(leader, 5), leader.waitForApplied(21)])
  await cluster.sleep(5)
  expect(leader.metrics()).toMatchObject({ pendingProposals: 5, pendingReads: 1, isLeader: true })
  expect(leader.metrics().pendingWrites).toBeGreaterThan(0)
  resume()
  await pending
  await cluster.elect(2)
  expect(leader.metrics()).toMatchObject({
    leaderChanges: before.leaderChanges + 1,
    followers: [],
    isReady: true,
    hasLeader: true,
  })
})
