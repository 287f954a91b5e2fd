import { once } from 'node:events'
import { expect, vi } from 'vitest'
import { clusterTest, ListMachine, type NodeOptions, type NodeCluster } from '../../support/node-cluster.ts'
import { fill, outcomeOf, range, rejectionOf } from '../helpers.ts'

const members = { n1: 'host-1', n2: 'host-2', n3: 'host-3' }

function start(cluster: NodeCluster, host: number, options: NodeOptions = { members }) {
  return cluster.start(host, { name: `n${host}`, ...options })
}

function ready(cluster: NodeCluster): Promise<void> {
  return cluster.until(() => cluster.ids.every((host) => cluster.node(host).health() === 'ready'))
}

async function bootstrapNamed(cluster: NodeCluster) {
  for (const host of [1, 2, 3]) await start(cluster, host)
  await ready(cluster)
  const leader = await cluster.elect(1)
  await leader.propose('a')
  return leader
}

async function roles(cluster: NodeCluster, host = 1): Promise<string[]> {
  await cluster.node(host).barrier()
  return cluster
    .node(host)
    .members()
    .map(({ name, role, address }) => `${name} ${role} ${address}`)
    .sort()
}

clusterTest('a lone node with existing data grows as others join through any member', async (cluster) => {
  const machine = () => Object.assign(new ListMachine(), { items: ['existing'] })
  await cluster.found(1, { name: 'n1', machine })
  await start(cluster, 2, { join: ['host-1'] })
  await Promise.all([
    start(cluster, 3, { join: ['host-9', 'host-2', 'host-3'] }),
    start(cluster, 4, { join: ['host-2'], role: 'learner' }),
  ])
  await ready(cluster)
  expect(await roles(cluster)).toEqual([
    'n1 voter host-1',
    'n2 voter host-2',
    'n3 voter host-3',
    'n4 learner host-4',
  ])
  expect(await cluster.converged()).toEqual(['existing'])
})

clusterTest('a node that is not among the initial members joins through them', async (cluster) => {
  await bootstrapNamed(cluster)
  await start(cluster, 4, { members, autopilot: false })
  await ready(cluster)
  expect(await roles(cluster)).toContain('n4 learner host-4')
})

clusterTest('each node in turn loses its storage and returns under its name', async (cluster) => {
  await bootstrapNamed(cluster)
  const ids = new Set([1, 2, 3])
  for (const host of [1, 2, 3, 1]) {
    cluster.wipe(host)
    ids.add((await start(cluster, host)).id)
    await ready(cluster)
  }
  expect(ids.size).toBe(7)
  expect(await roles(cluster)).toEqual(['n1 voter host-1', 'n2 voter host-2', 'n3 voter host-3'])
  expect(await cluster.converged()).toEqual(['a'])
})

clusterTest(
  'a wiped initial member that starts before its peers rejoins once they are up',
  async (cluster) => {
    await bootstrapNamed(cluster)
    // The second time, its initial id has been removed. The last time, so have those of its peers, which get
    // no hello.
    for (const wiped of [3, 3, 2, 1]) {
      const others = [1, 2, 3].filter((host) => host !== wiped)
      for (const host of others) cluster.crash(host)
      cluster.wipe(wiped)
      const node = await start(cluster, wiped)
      const proposed = node.propose(wiped, { timeoutMs: 30_000 })
      await Promise.all([proposed, ...others.map((host) => start(cluster, host))])
      await ready(cluster)
      expect(node.id).toBeGreaterThan(3)
      expect(node.status().id).toBe(node.id)
    }
    expect(await cluster.converged()).toEqual(['a', 3, 3, 2, 1])
  },
)

clusterTest('a wiped leader does not send its request to join to its former id', async (cluster) => {
  await bootstrapNamed(cluster)
  cluster.wipe(1)
  await start(cluster, 1)
  await ready(cluster)
  const retries = cluster.host(1).logs.filter(({ message }) => message.startsWith('cannot join'))
  expect(new Set(retries.map(({ message }) => message))).toEqual(
    new Set(['cannot join the cluster yet; retrying: the cluster has no leader']),
  )
})

clusterTest('a wiped majority neither joins nor bootstraps another cluster', async (cluster) => {
  await bootstrapNamed(cluster)
  for (const host of [2, 3]) cluster.wipe(host)
  await cluster.sleep(1000)
  const attempt = () =>
    Promise.all([2, 3].map((host) => rejectionOf(start(cluster, host, { members, joinTimeoutMs: 3000 }))))
  expect(await attempt()).toMatchObject([{ reason: 'timeout' }, { reason: 'timeout' }])
  cluster.crash(1)
  expect(await attempt()).toMatchObject([{ code: 'ERR_JOIN' }, { code: 'ERR_JOIN' }])
})

clusterTest('a wiped member is replaced even if discovery takes most of joinTimeoutMs', async (cluster) => {
  const options = { members, heartbeatIntervalMs: 1000, electionTimeoutMs: 7000 }
  for (const host of [1, 2, 3]) await start(cluster, host, options)
  await ready(cluster)
  const leader = await cluster.elect(1)
  cluster.wipe(3)

  // Discovery waits 21 s for a host that drops packets, and the leader then watches the old member for 14 s.
  const starting = start(cluster, 3, { ...options, members: undefined, join: ['host-1', 'silent'] })
  const { transport } = cluster.host(3)
  const discover = transport.discover.bind(transport)
  vi.spyOn(transport, 'discover').mockImplementation(async (address, signal) => {
    if (address === 'silent') await once(signal!, 'abort')
    return discover(address, signal)
  })
  const node = await starting

  expect(leader.members().find(({ name }) => name === 'n3')?.id).toBe(node.id)
})

clusterTest('the name of a running member is refused', async (cluster) => {
  const leader = await bootstrapNamed(cluster)
  for (const name of ['n1', 'n2']) {
    const error = await rejectionOf(start(cluster, 4, { name, join: ['host-3'] }))
    expect(error).toMatchObject({ code: 'ERR_JOIN', reason: 'name-in-use' })
    cluster.wipe(4)
  }
  expect(leader.members().map(({ id }) => id)).toEqual([1, 2, 3])
})

clusterTest('an unreachable address is reported, and the node can be started again', async (cluster) => {
  const error = await rejectionOf(start(cluster, 2, { join: ['host-1'], joinTimeoutMs: 1000 }))
  expect(error).toMatchObject({ code: 'ERR_JOIN', reason: 'unreachable' })
  expect(error.message).toContain('host-1')
  await cluster.found(1, { name: 'n1' })
  await start(cluster, 2, { join: ['host-1'] })
})

clusterTest('a node records its new address, and a learner stays a learner', async (cluster) => {
  await bootstrapNamed(cluster)
  await start(cluster, 4, { members, role: 'learner' })
  cluster.crash(4)
  await start(cluster, 4, { members, role: 'learner', address: 'moved' })
  await ready(cluster)
  expect(await roles(cluster)).toContain('n4 learner moved')
})

clusterTest('the leader finds a new member that has moved before it received the log', async (cluster) => {
  await cluster.found(1, { name: 'n1' })
  await cluster.until(() => cluster.node(1).leader !== null)
  cluster.filter = () => false
  await start(cluster, 2, { join: ['host-1'], role: 'learner' })
  for (const host of [1, 2]) cluster.crash(host)
  const joiner = await start(cluster, 2, { join: ['host-1'], role: 'learner', address: 'second' })
  await start(cluster, 1, { join: ['second'], address: 'first' })
  await cluster.until(() => cluster.host(1).peers.get(joiner.id) === 'second')
  cluster.filter = () => true
  await ready(cluster)
  expect(await roles(cluster)).toEqual(['n1 voter first', 'n2 learner second'])
})

clusterTest('members are given by name', async (cluster) => {
  const leader = await bootstrapNamed(cluster)
  await start(cluster, 4, { members, role: 'learner' })
  await leader.changeMembership({ voterCount: 4 })
  await cluster.node(2).changeMembership({ promote: 'n4' })
  expect(await leader.transferLeadership('n4')).toBe('n4')
  await leader.changeMembership({ remove: 'n3' })
  expect(await roles(cluster)).toEqual(['n1 voter host-1', 'n2 voter host-2', 'n4 voter host-4'])
  await expect(leader.changeMembership({ remove: 'n3' })).rejects.toThrow('No member is named "n3"')
  expect(await outcomeOf(leader.transferLeadership('n3'))).toBe('not-a-voter')
})

clusterTest('the storage of another member is refused', async (cluster) => {
  await fill(await start(cluster, 1, {}), 2)
  await expect(cluster.restart(1, { name: 'other' })).rejects.toThrow('`name` to be n1')
  await cluster.restart(1, { name: 'n1' })
  expect(await cluster.converged()).toEqual(range(2))
})

clusterTest(
  'a wiped member that bootstraps a cluster by mistake is reported on both sides',
  async (cluster) => {
    await bootstrapNamed(cluster)
    cluster.wipe(3)
    await start(cluster, 3, {})
    await cluster.sleep(2000)
    await expect(cluster.restart(3, { name: 'n3', members })).rejects.toMatchObject({
      reason: 'other-cluster',
      fix: expect.stringContaining('move their directories aside') as unknown,
    })
    expect(cluster.host(1).warnings).toContainEqual(
      expect.stringMatching(/belong to different clusters.*move their directories aside/),
    )
  },
)

clusterTest(
  'an initial member says what it waits for, and joins a cluster that a peer starts meanwhile',
  async (cluster) => {
    await start(cluster, 2)
    await cluster.sleep(1000)
    expect(cluster.host(2).warnings).toEqual([
      expect.stringMatching(/waiting for the initial members n1, n3.*host-1.*host-3/),
    ])
    await (await start(cluster, 1, {})).stop()
    await (await cluster.restart(1, { name: 'n1', members })).propose('a')
    await ready(cluster)
    expect(await cluster.converged()).toEqual(['a'])
  },
)

clusterTest('an initial member reports no wait once all others have started', async (cluster) => {
  await start(cluster, 1)
  await start(cluster, 2)
  await cluster.sleep(1000)
  await start(cluster, 3)
  await ready(cluster)
  for (const id of [1, 2])
    expect(cluster.host(id).warnings).toEqual([
      expect.stringContaining('waiting for the initial members n3: '),
    ])
})

clusterTest('errors and logs give members by name', async (cluster) => {
  await bootstrapNamed(cluster)
  const joiner = await start(cluster, 4)
  await ready(cluster)
  expect(cluster.host(4).logs.map(({ message }) => message)).toContainEqual(
    expect.stringContaining('node n1 is the leader'),
  )
  cluster.latencyMs = 40
  await expect(joiner.propose('b', { timeoutMs: 20 })).rejects.toThrow('submitted to node n1')
  await cluster.stop(4)
  await expect(joiner.propose('c')).rejects.toThrow('Node n4 has stopped')
})

clusterTest('a node does not choose between two clusters', async (cluster) => {
  for (const host of [1, 2]) await start(cluster, host, {})
  await expect(start(cluster, 3, { join: ['host-1', 'host-2'] })).rejects.toThrow(
    'belong to different clusters',
  )
})

clusterTest('a mismatch of `members` that changes the ids is reported', async (cluster) => {
  await start(cluster, 3, { members: { n3: 'host-3', n4: 'host-4', n5: 'host-5' } })
  // As over TCP, a hello does not reach a node that has another id than its sender expects.
  cluster.intercept = (request, send) => (request.to === 3 ? Promise.reject(new Error('refused')) : send())
  await start(cluster, 2)
  await cluster.sleep(100)
  await cluster.stop(3)
  await start(cluster, 1)
  await cluster.sleep(5000)
  expect(cluster.node(2).status().state).toBe('starting')
  expect(cluster.host(2).warnings).toContainEqual(expect.stringContaining('`members` must be the same'))
})

clusterTest('a node asks again if the leader evicts it before it is admitted', async (cluster) => {
  cluster.options = { autopilot: { removalTimeoutMs: 150 } }
  const leader = await bootstrapNamed(cluster)
  const { transport } = cluster.host(1)
  const [send, request] = [transport.send.bind(transport), transport.request.bind(transport)]
  transport.send = (messages) => send(messages.filter(({ to }) => to <= 3))
  transport.request = (to, ...rest) =>
    to <= 3 ? request(to, ...rest) : Promise.reject(new Error('unreachable'))
  const joined = start(cluster, 4, { join: ['host-1'] })
  await cluster.until(() => leader.members().length === 4)
  await cluster.until(() => leader.members().length === 3)
  Object.assign(transport, { send, request })
  await joined
})

clusterTest('all members show when their cluster was created', async (cluster) => {
  await cluster.sleep(60_000)
  await start(cluster, 1)
  const startedAt = cluster.host(1).clock.wallTime()
  expect(cluster.node(1).clusterStatus().createdAt).toBeNull()
  for (const host of [2, 3]) await start(cluster, host)
  await ready(cluster)
  const readyAt = cluster.host(1).clock.wallTime()
  await cluster.sleep(2000)
  await start(cluster, 4)
  await cluster.restart(2, { name: 'n2', members })
  const times = new Set(cluster.ids.map((host) => cluster.node(host).clusterStatus().createdAt))
  expect([...times]).toEqual([expect.toSatisfy((time: number) => time > startedAt && time < readyAt)])
})

clusterTest(
  'a node joins, and an evicted one returns, if the members do not fit in a description',
  async (cluster) => {
    const leader = await cluster.found(1, { name: 'n1' })
    // With these addresses, 20 members take as much space as 800 usually do.
    const learner = (host: number) =>
      ({ join: ['host-1'], role: 'learner', address: `host-${host}`.padEnd(4000, 'x') }) as const
    for (let host = 2; host <= 21; host++) {
      await start(cluster, host, learner(host))
      if (host > 3) cluster.crash(host)
    }
    await leader.propose('a')
    expect(cluster.host(1).handler.describe().length).toBeLessThan(64 * 1024)
    await start(cluster, 22, { join: [learner(2).address] })
    await cluster.node(3).leave()
    await cluster.restart(3, { name: 'n3', ...learner(3) })
    await ready(cluster)
    expect(await cluster.converged()).toEqual(['a'])
  },
)

for (const electionTimeoutMs of [1000, 3000]) {
  clusterTest(
    `a wiped member with an election timeout of 150 ms rejoins a leader with ${electionTimeoutMs} ms in one attempt`,
    async (cluster) => {
      const leader = await cluster.bootstrap(3, { electionTimeoutMs, heartbeatIntervalMs: 100 })
      await leader.propose('a')
      cluster.wipe(3)

      await cluster.start(3, { electionTimeoutMs: 150, heartbeatIntervalMs: 50, joinTimeoutMs: 1 })
      await ready(cluster)

      expect(await roles(cluster)).toContain('n3 voter host-3')
      expect(await cluster.converged()).toEqual(['a'])
    },
  )
}

clusterTest('a joining node turns to the next leader if its request gets no response', async (cluster) => {
  await cluster.bootstrap(5, { electionTimeoutMs: 1000, heartbeatIntervalMs: 100 })
  cluster.wipe(5)
  const starting = cluster.start(5, { electionTimeoutMs: 150, heartbeatIntervalMs: 50 })
  cluster.intercept = async ({ to }, send) => {
    const response = send()
    await response.catch(() => {})
    return to === 1 && !cluster.host(1).isUp ? new Promise(() => {}) : response
  }
  await cluster.sleep(1000)
  cluster.crash(1)
  const crashedAt = cluster.time.now

  await starting

  expect(cluster.time.now - crashedAt).toBeLessThan(10_000)
})

for (const size of [1, 3]) {
  clusterTest(`a server of a cluster of ${size} is replaced under a new name`, async (cluster) => {
    await (await (size === 1 ? cluster.bootstrapFirst() : cluster.bootstrap(size))).propose('a')
    const added = await start(cluster, 4, { join: ['host-1'] })
    await ready(cluster)

    await added.changeMembership({ remove: 'n1' })
    cluster.wipe(1)

    expect(await cluster.converged()).toEqual(['a'])
    expect(added.members().filter(({ role }) => role === 'voter')).toHaveLength(size)
  })
}

clusterTest('a server is replaced under its old name, even if the old server returns', async (cluster) => {
  await bootstrapNamed(cluster)
  await cluster.stop(3)
  await start(cluster, 4, { name: 'n3', members: { ...members, n3: 'host-4' } })
  await ready(cluster)

  const old = await start(cluster, 3)
  await cluster.until(() => old.health() === 'removed')

  expect(await roles(cluster)).toEqual(['n1 voter host-1', 'n2 voter host-2', 'n3 voter host-4'])
  expect(await cluster.converged()).toEqual(['a'])
})

clusterTest(
  'a node starts if it is admitted and then removed between two requests to join',
  async (cluster) => {
    const leader = await bootstrapNamed(cluster)
    // The leader adds the node, but the node gets the refusal of a follower, as around an election.
    cluster.intercept = ({ type }, send) => {
      if (type !== 'join') return send()
      const { transport } = cluster.host(4)
      const request = transport.request.bind(transport)
      vi.spyOn(transport, 'request').mockImplementationOnce((to, bytes, signal) => {
        cluster
          .sleep(100)
          .then(() => request(to, bytes))
          .catch(() => {})
        return request(cluster.node(2).id, bytes, signal)
      })
      return send()
    }
    const starting = start(cluster, 4, { join: ['host-1'], electionTimeoutMs: 4000 })
    await cluster.until(() => leader.members().length === 4)
    await cluster.sleep(500)
    await leader.changeMembership({ remove: 'n4' })

    expect((await starting).health()).toBe('removed')
    expect(cluster.host(4).warnings.join()).toContain('cannot join the cluster yet')
  },
)
