import { describe, expect } from 'vitest'
import { withInternals } from '../../../src/cluster/api/internals.ts'
import { clusterTest, type NodeOptions, numericIdTest, type NodeCluster } from '../../support/node-cluster.ts'
import { forgeRequest, outcomeOf, recordRequests, stallDisk } from '../helpers.ts'

// The election timeout is 150 ms, so `voterTimeoutMs` is 1,500.
const members = { n1: 'host-1', n2: 'host-2', n3: 'host-3' }
const autopilot = { removalTimeoutMs: 5000 }

/** Starts a node that can join through any host, and waits until it is ready. */
async function add(cluster: NodeCluster, host: number, options: NodeOptions = {}): Promise<void> {
  const join = [1, 2, 3, 4, 5, 6, 7, 8, 9].map((other) => `host-${other}`)
  const node = await cluster.start(host, { name: `n${host}`, join, ...options })
  await cluster.until(() => node.health() === 'ready')
}

/** Returns the leader, n1, of three voters and `size - 3` other members. */
async function bootstrap(cluster: NodeCluster, size: number, options: NodeOptions = { autopilot }) {
  cluster.options = options
  await Promise.all([1, 2, 3].map((host) => add(cluster, host, { members })))
  const leader = await cluster.elect(1)
  await leader.propose('a')
  for (let host = 4; host <= size; host++) await add(cluster, host)
  return leader
}

/** Returns the voters and the learners that a host knows, as in `123|4`. */
function roles(cluster: NodeCluster, host = 1): string {
  const all = cluster.node(host).members()
  const list = (role: string) => all.flatMap((member) => (member.role === role ? member.name.slice(1) : []))
  return `${list('voter').sort().join('')}|${list('learner').sort().join('')}`
}

async function expectAfter(cluster: NodeCluster, ms: number, expected: string, host = 1): Promise<void> {
  await cluster.sleep(ms)
  expect(roles(cluster, host)).toBe(expected)
}

describe('voters', () => {
  clusterTest('each machine is replaced as soon as the previous replacement is ready', async (cluster) => {
    await bootstrap(cluster, 3)
    for (let host = 4; host <= 9; host++) {
      cluster.crash(host - 3)
      await add(cluster, host)
    }
    await expectAfter(cluster, 7000, '789|', 9)
    expect(await cluster.converged()).toEqual(['a'])
  })

  clusterTest('a late report of a dead voter does not make its replacement ready', async (cluster) => {
    await bootstrap(cluster, 3)
    const reports = recordRequests(cluster, 'report')
    await cluster.sleep(200)
    cluster.crash(3)
    const added = add(cluster, 4)
    await cluster.sleep(500)
    await forgeRequest(
      cluster.host(2),
      3,
      reports.findLast(({ from }) => from === 3)!,
    )
    await added
    expect(roles(cluster, 4)).toBe('124|3')
  })

  clusterTest('a replacement waits for its vote however long that takes', async (cluster) => {
    await bootstrap(cluster, 3, { autopilot: { voterTimeoutMs: 20_000 } })
    cluster.crash(3)
    const node = await cluster.start(4, { name: 'n4', join: ['host-1'] })
    await expectAfter(cluster, 19_000, '123|4')
    expect(node.health()).toBe('starting')
    await expectAfter(cluster, 2000, '124|3', 4)
    expect(node.health()).toBe('ready')
  })

  clusterTest('a replacement does not wait for a vote that never moves', async (cluster) => {
    await bootstrap(cluster, 3, { autopilot: { voterTimeoutMs: Infinity } })
    cluster.crash(3)
    await add(cluster, 4)
    await expectAfter(cluster, 5000, '123|4')
  })

  clusterTest('a replacement also waits while the vote is due to an older learner', async (cluster) => {
    await bootstrap(cluster, 4)
    await cluster.sleep(2000)
    cluster.crash(3)
    await add(cluster, 5)
    expect(roles(cluster, 5)).toMatch(/^12[45]\|3[45]$/)
  })

  clusterTest(
    'a learner that is ready but too slow to be promoted does not block the next one',
    async (cluster) => {
      const leader = await bootstrap(cluster, 5)
      cluster.host(4).diskLatencyMs = 170
      cluster.crash(3)
      for (let i = 0; i < 100; i++) await Promise.all([leader.propose('b'), cluster.sleep(40)])
      expect(roles(cluster)).toBe('125|34')
      cluster.host(4).diskLatencyMs = 0.1
      await cluster.until(() => roles(cluster).startsWith('124|'))
    },
  )

  clusterTest('further members stay learners until the count is raised', async (cluster) => {
    const leader = await bootstrap(cluster, 4, {})
    cluster.crash(4)
    await add(cluster, 5, { role: 'learner' })
    for (const host of [6, 7]) await add(cluster, host)
    await expectAfter(cluster, 15_000, '123|4567')
    await cluster.node(2).changeMembership({ voterCount: 5 })
    await expectAfter(cluster, 1000, '12367|45')
    await leader.changeMembership({ voterCount: 3 })
    await cluster.sleep(1000)
    expect(roles(cluster)).toMatch(/^1\d\d\|/)
    const sizes = cluster
      .host(1)
      .eventsOf('membershipChanged')
      .map(({ confState }) => confState.voters.length)
    expect(new Set(sizes)).toEqual(new Set([3, 5]))
  })

  for (const fault of ['a crash', 'a partition'])
    clusterTest(
      `a vote returns after ${fault}, even from a leader, and its member is ready only then`,
      async (cluster) => {
        await bootstrap(cluster, 4, {})
        if (fault === 'a crash') cluster.crash(3)
        else cluster.partition([1, 2, cluster.node(4).id], [3])
        await expectAfter(cluster, 3000, '124|3')
        await cluster.node(1).transferLeadership('n4')
        if (fault === 'a crash') await cluster.start(3, { name: 'n3', members })
        else cluster.network.heal()
        await expectAfter(cluster, 500, '124|3')
        await cluster.until(() => cluster.node(3).health() === 'ready')
        expect(roles(cluster, 3)).toBe('123|4')
        await cluster.sleep(500)
        expect(cluster.node(4).health()).toBe('ready')
      },
    )

  clusterTest('a member that learns of its demotion from a snapshot waits for its vote', async (cluster) => {
    const leader = await bootstrap(cluster, 4, { snapshots: { trailingEntries: 0 } })
    cluster.partition([1, 2, cluster.node(4).id], [3])
    await expectAfter(cluster, 3000, '124|3')
    await leader.snapshot()
    cluster.network.heal()
    await expectAfter(cluster, 700, '124|3', 3)
    const host = cluster.host(3)
    expect(host.eventsOf('snapshotInstalled')).toHaveLength(1)
    expect(host.eventsOf('membershipChanged').at(-1)?.confState.learners).toEqual([3])
    expect(host.node.health()).toBe('starting')
    await cluster.until(() => host.node.health() === 'ready')
    expect(roles(cluster, 3)).toBe('123|4')
  })

  clusterTest('a member that is too slow to get its vote back warns, as does the leader', async (cluster) => {
    const leader = await bootstrap(cluster, 4, {})
    cluster.crash(3)
    await expectAfter(cluster, 3000, '124|3')
    await cluster.start(3, { name: 'n3', members })
    cluster.host(3).diskLatencyMs = 170
    for (let i = 0; i < 120; i++) await Promise.all([leader.propose('b'), cluster.sleep(40)])
    expect(cluster.host(3).warnings.join()).toContain('a write to this disk takes up to')
    expect(cluster.host(1).warnings.join()).toContain('n3 has not caught up')
  })

  for (const [change, expected] of [
    [{ remove: 'n3' }, '124|5'],
    [{ remove: 'n1' }, '234|5'],
    [{ revoke: 'n3' }, '124|5'],
  ] as const)
    clusterTest(`${JSON.stringify(change)} never leaves two voters beside a learner`, async (cluster) => {
      await bootstrap(cluster, 5)
      if ('revoke' in change) await cluster.node(2).revoke(change.revoke)
      else await cluster.node(2).changeMembership(change)
      expect(roles(cluster, 2)).toBe(expected)
      const changes = cluster.host(2).eventsOf('membershipChanged')
      expect(Math.min(...changes.map(({ confState }) => confState.voters.length))).toBe(3)
    })

  for (const fault of ['dead', 'slow'])
    for (const size of [4, 5])
      clusterTest(`a removal from ${size} members passes over a ${fault} learner`, async (cluster) => {
        const leader = await bootstrap(cluster, size)
        if (fault === 'dead') cluster.crash(4)
        else cluster.host(4).diskLatencyMs = 500
        await leader.propose('b')
        await leader.changeMembership({ remove: 'n3' })
        expect(roles(cluster)).toBe(size === 4 ? '12|4' : '125|4')
      })

  clusterTest('a lone voter goes straight to three', async (cluster) => {
    const leader = await cluster.found(1, { name: 'n1' })
    await add(cluster, 2)
    await expectAfter(cluster, 5000, '1|2')
    await cluster.node(2).stop()
    await leader.propose('a')
    for (const host of [3, 4]) await add(cluster, host)
    expect(roles(cluster)).toBe('134|2')
  })

  clusterTest('the count is read at bootstrap, and survives a snapshot and a restart', async (cluster) => {
    const leader = await bootstrap(cluster, 3, { voterCount: 5 })
    cluster.options = {}
    await leader.snapshot()
    for (const host of [4, 5, 6]) await add(cluster, host)
    expect(roles(cluster)).toBe('12345|6')
    cluster.crash(1)
    await add(cluster, 1, { members, voterCount: 3 })
    expect([1, 6].map((host) => cluster.node(host).clusterStatus().voterCount)).toEqual([5, 5])
  })

  clusterTest('initial members with different counts do not bootstrap', async (cluster) => {
    await cluster.start(1, { name: 'n1', members, voterCount: 5 })
    await cluster.start(2, { name: 'n2', members })
    await cluster.sleep(5000)
    expect(cluster.node(1).clusterStatus().clusterId).toBeNull()
    expect(cluster.host(1).eventsOf('clusterMismatch')[0]?.message).toContain('`voterCount` 3')
  })

  clusterTest('a manual change may not add a voter, and an exchange is undone', async (cluster) => {
    const leader = await bootstrap(cluster, 4)
    const { id } = cluster.node(4)
    expect(await outcomeOf(cluster.node(2).changeMembership({ promote: 'n4' }))).toBe('too-many-voters')
    await leader.changeMembership({ replace: { voters: [1, 2, id], learners: [3] } })
    await expectAfter(cluster, 5000, '123|4')
  })

  clusterTest('the voters spread over the zones, and survive the loss of one', async (cluster) => {
    await bootstrap(cluster, 3, { zone: 'a' })
    await add(cluster, 4, { zone: 'b' })
    await add(cluster, 5, { zone: 'b' })
    await cluster.sleep(500)
    expect(cluster.node(1).clusterStatus().toleratesZoneLoss).toBe(false)
    await add(cluster, 6, { zone: 'c' })
    await expectAfter(cluster, 500, '146|235')
    expect(cluster.node(5).clusterStatus().toleratesZoneLoss).toBe(true)
    for (const host of [1, 2, 3]) cluster.crash(host)
    await cluster.node(5).propose('b')
    await expectAfter(cluster, 3000, '456|123', 5)
  })

  clusterTest('a member in a crash loop gets no vote for the sake of its zone', async (cluster) => {
    await bootstrap(cluster, 3, { zone: 'a' })
    for (let i = 0; i < 5; i++) {
      await cluster.start(4, { name: 'n4', join: ['host-1'], zone: 'b' })
      await expectAfter(cluster, 700, '123|4')
      cluster.crash(4)
      await cluster.sleep(700)
    }
  })

  const failures: Record<string, (cluster: NodeCluster) => unknown> = {
    unreachable: (cluster) => cluster.crash(3),
    'disk-stalled': (cluster) => stallDisk(cluster.host(3)),
  }
  for (const [problem, fail] of Object.entries(failures))
    clusterTest(`a voter that is ${problem} is exchanged after the timeout`, async (cluster) => {
      const leader = await bootstrap(cluster, 4)
      fail(cluster)
      await leader.propose('b')
      await expectAfter(cluster, 1300, '123|4')
      await expectAfter(cluster, 1700, '124|3')
      expect(cluster.host(1).warnings).toEqual([
        `node n3 has been ${problem} for 1500 ms, and no longer votes`,
      ])
    })

  clusterTest('a leader that was paused takes no member for dead', async (cluster) => {
    const leader = await cluster.found(1, { name: 'n1', autopilot })
    await add(cluster, 2, { role: 'learner' })
    cluster.partition([1], [cluster.node(2).id])
    await cluster.sleep(500)
    cluster.host(1).clock.advance(10_000)
    const { confIndex } = leader.status()
    await cluster.sleep(10_010)
    cluster.network.heal()
    await cluster.sleep(2000)
    expect(leader.status().confIndex).toBe(confIndex)
  })

  clusterTest('a change of the application waits for that of the policy', async (cluster) => {
    const leader = await bootstrap(cluster, 4)
    cluster.crash(3)
    await cluster.until(() => leader.status().confState.votersOutgoing.length > 0)
    await leader.changeMembership({ remove: 3 })
    expect(roles(cluster)).toBe('124|')
  })

  clusterTest(
    'without the autopilot, only the application and a lost disk change the voters',
    async (cluster) => {
      const leader = await bootstrap(cluster, 5, { autopilot: false })
      await leader.changeMembership({ promote: 'n4' })
      expect(await outcomeOf(leader.changeMembership({ voterCount: 5 }))).toBe('invalid-conf-change')
      cluster.crash(3)
      await expectAfter(cluster, 5000, '1234|5')
      await add(cluster, 6, { name: 'n3' })
      expect(roles(cluster)).toBe('1234|5')
      expect(leader.status().confState.voters).toContain(cluster.node(6).id)
      await cluster.node(4).leave()
      await expectAfter(cluster, 5000, '123|5')
    },
  )
})

clusterTest('a dead voter is not evicted unless a learner takes its vote', async (cluster) => {
  await bootstrap(cluster, 3)
  cluster.crash(3)
  await expectAfter(cluster, 2 * autopilot.removalTimeoutMs, '123|')
})

numericIdTest('the leader changes roles only to keep the quorum when a voter leaves', async (cluster) => {
  const leader = await cluster.bootstrap(3)
  await cluster.join(4, 'learner')
  cluster.crash(3)
  await cluster.sleep(4000)
  expect(leader.status().confState).toMatchObject({ voters: [1, 2, 3], learners: [4] })
  await cluster.node(2).leave()
  await cluster.start(3)
  await cluster.sleep(4000)
  expect(leader.status().confState).toMatchObject({ voters: [1], learners: [3, 4] })
})

describe('stop', () => {
  clusterTest('a voter that the quorum does not need keeps its vote', async (cluster) => {
    await bootstrap(cluster, 4)
    await cluster.node(3).stop()
    await expectAfter(cluster, 500, '123|4')
  })

  clusterTest(
    'a majority that stops keeps its votes, so the first three can return alone',
    async (cluster) => {
      await bootstrap(cluster, 5)
      for (const host of cluster.ids) await cluster.node(host).stop()
      for (const host of cluster.ids) cluster.crash(host)
      await Promise.all([1, 2, 3].map((host) => add(cluster, host, { members })))
      expect(roles(cluster)).toBe('123|45')
    },
  )

  clusterTest('a cluster of two pauses while its voter restarts', async (cluster) => {
    await (await cluster.found(1, { name: 'n1' })).propose('a')
    await add(cluster, 2)
    await cluster.node(1).stop()
    cluster.crash(1)
    expect(await outcomeOf(cluster.node(2).barrier())).toBe('timeout')
    await add(cluster, 1)
    await expectAfter(cluster, 3000, '1|2')
  })

  clusterTest('a cluster that is stopped as a whole does not wait, and starts again', async (cluster) => {
    await bootstrap(cluster, 5)
    const start = cluster.host(1).clock.now()
    await Promise.all(cluster.ids.map((host) => cluster.node(host).stop()))
    expect(cluster.host(1).clock.now() - start).toBeLessThan(450)
    for (const host of cluster.ids) cluster.crash(host)
    await Promise.all([1, 2, 3].map((host) => add(cluster, host, { members })))
    expect(await cluster.converged([1, 2, 3])).toEqual(['a'])
  })
})

for (const options of [{}, { autopilot: false }] as const)
  clusterTest(`the number of dead learners is limited with ${JSON.stringify(options)}`, async (cluster) => {
    await bootstrap(cluster, 3, { ...options, ...withInternals({ limits: { maxDeadLearners: 2 } }) })
    for (let host = 4; host <= 8; host++) {
      await add(cluster, host)
      cluster.crash(host)
      await cluster.sleep(200)
    }
    await expectAfter(cluster, 1500, '123|78')
  })

describe('an evicted learner', () => {
  async function evict(cluster: NodeCluster) {
    const leader = await bootstrap(cluster, 4)
    const { id } = cluster.node(4)
    cluster.partition([1, 2, 3], [id])
    await expectAfter(cluster, 4500, '123|4')
    await expectAfter(cluster, 1500, '123|')
    await leader.propose('b')
    return { leader, id }
  }

  for (const restarts of [false, true])
    clusterTest(`rejoins under its id after ${restarts ? 'a restart' : 'a partition'}`, async (cluster) => {
      const { id } = await evict(cluster)
      if (restarts) cluster.crash(4)
      // No member that it knows is left.
      for (const host of [5, 6, 7]) {
        cluster.crash(host - 4)
        await add(cluster, host)
        cluster.partition([cluster.node(host).id], [id])
      }
      await Promise.all([5, 6, 7].map((host) => cluster.node(host).snapshot()))
      await cluster.sleep(7000)
      cluster.network.heal()
      if (restarts) await add(cluster, 4)
      await expectAfter(cluster, 3000, '456|7', 4)
      expect(cluster.node(4).id).toBe(id)
      expect(await cluster.converged()).toEqual(['a', 'b'])
    })

  const bars: Record<string, (cluster: NodeCluster) => Promise<unknown>> = {
    'the application removes it': (cluster) => cluster.node(2).changeMembership({ remove: 'n4' }),
    'its name is taken': (cluster) => add(cluster, 5, { name: 'n4' }).then(() => cluster.crash(5)),
  }
  for (const [cause, bar] of Object.entries(bars))
    clusterTest(`is removed for good when ${cause}`, async (cluster) => {
      const { leader, id } = await evict(cluster)
      expect(await outcomeOf(leader.changeMembership({ add: id }))).toBe('invalid-conf-change')
      await bar(cluster)
      cluster.network.heal()
      await cluster.until(() => cluster.node(4).health() === 'removed')
      expect(leader.members().map((member) => member.id)).not.toContain(id)
    })
})

describe('leave', () => {
  for (const [size, host, expected] of [
    [3, 1, /^23\|$/],
    [4, 1, /^234\|$/],
    [4, 3, /^124\|$/],
    [4, 4, /^123\|$/],
    [5, 3, /^12\d\|\d$/],
  ] as const)
    clusterTest(`n${host} leaves ${size} members, and rejoins at its next start`, async (cluster) => {
      await bootstrap(cluster, size)
      await cluster.sleep(2000)
      const { id } = cluster.node(host)
      await cluster.node(host).leave()
      await cluster.node(host).stopped
      cluster.crash(host)
      expect(cluster.node(2).leader).not.toBeNull()
      await cluster.sleep(3000)
      expect(roles(cluster, 2)).toMatch(expected)
      await add(cluster, host)
      await cluster.sleep(3000)
      expect(cluster.node(host).id).toBe(id)
      expect(roles(cluster, 2)).toMatch(new RegExp(`^\\d{3}\\|\\d{${size - 3}}$`))
      expect(await cluster.converged()).toEqual(['a'])
    })

  clusterTest('is not taken for a removal by another change of the same node', async (cluster) => {
    await bootstrap(cluster, 4)
    const node = cluster.node(4)
    const { transport } = cluster.host(4)
    const request = transport.request.bind(transport)
    const left = cluster.until(() => cluster.node(1).members().length === 3)
    transport.request = async (to, bytes, signal) => {
      if (!Buffer.from(bytes).includes('"revoke"')) {
        const response = await request(to, bytes, signal)
        await cluster.sleep(100)
        return response
      }
      await left
      const { confState, applied } = cluster.node(1).status()
      const value = { confState, members: cluster.node(1).members(), index: applied }
      return Buffer.from(JSON.stringify({ value }))
    }
    const leaving = node.leave()
    await node.revoke('n9')
    expect(node.health()).not.toBe('removed')
    await leaving
  })

  clusterTest('an operator cannot promote a member that has given up its vote', async (cluster) => {
    const leader = await bootstrap(cluster, 4)
    const node = cluster.node(4)
    const { transport } = cluster.host(4)
    const request = transport.request.bind(transport)
    transport.request = (to, bytes, signal) =>
      Buffer.from(bytes).includes('"eviction"')
        ? Promise.reject(new Error('lost'))
        : request(to, bytes, signal)
    const leaving = node.leave()
    await cluster.sleep(100)
    const learners = [1, 2, 3].map((host) => cluster.node(host).id)
    await expect(leader.changeMembership({ replace: { voters: [node.id], learners } })).rejects.toThrow(
      /n4 is leaving/,
    )
    await leaving
    await leader.propose('b')
  })

  clusterTest('repeats a request whose connection was lost', async (cluster) => {
    await bootstrap(cluster, 3)
    const { transport } = cluster.host(2)
    const request = transport.request.bind(transport)
    transport.request = (to, bytes, signal) => {
      if (!Buffer.from(bytes).includes('"clearance"')) return request(to, bytes, signal)
      transport.request = request
      return Promise.reject(new Error('closed by the peer'))
    }
    await cluster.node(2).leave()
    expect(cluster.node(1).members()).toHaveLength(2)
  })

  for (const [size, kept] of [
    [9, [7, 8, 9]],
    [9, [9]],
    [5, [2]],
  ] as const)
    clusterTest(`${kept.join(', ')} serve after the rest of ${size} leave at once`, async (cluster) => {
      await bootstrap(cluster, size)
      const leaving = cluster.ids.filter((host) => !kept.some((one) => one === host))
      await Promise.all(leaving.map((host) => cluster.sleep(host).then(() => cluster.node(host).leave())))
      await cluster.node(kept[0]).propose('b')
      expect(roles(cluster, kept[0])).toBe(`${kept.join('')}|`)
    })

  for (const host of [1, 2])
    clusterTest(`the quorum survives if n${host} leaves just after a voter has died`, async (cluster) => {
      await bootstrap(cluster, 3)
      cluster.crash(3)
      await cluster.node(host).leave()
      await cluster.node(3 - host).propose('b')
      expect(roles(cluster, 3 - host)).toBe(`${3 - host}|3`)
    })

  clusterTest('the last voter serves until a successor has the data', async (cluster) => {
    await bootstrap(cluster, 3)
    const left = Promise.all([1, 2, 3].map((host) => cluster.node(host).leave({ timeoutMs: 30_000 })))
    await expectAfter(cluster, 20_000, '1|')
    await cluster.node(1).propose('b')
    expect(cluster.node(1).clusterStatus().members).toMatchObject([{ isLeaving: true, health: 'ready' }])
    await Promise.all([left, ...[4, 5, 6].map((host) => add(cluster, host))])
    await expectAfter(cluster, 500, '456|', 4)
    expect(await cluster.converged([4, 5, 6])).toEqual(['a', 'b'])
  })

  for (const successors of [[4], [4, 5, 6]])
    clusterTest(
      `the last voter shares its vote only briefly with ${successors.join(', ')}`,
      async (cluster) => {
        await bootstrap(cluster, 3)
        const left = Promise.all([1, 2, 3].map((host) => cluster.node(host).leave({ timeoutMs: 30_000 })))
        await expectAfter(cluster, 2000, '1|')
        const added = successors.map((host) => add(cluster, host))
        await cluster.until(() => !roles(cluster).startsWith('1|'))
        const start = cluster.host(1).clock.now()
        await cluster.until(() => !roles(cluster).startsWith('1'))
        // No step waits for the leader's periodic check.
        expect(cluster.host(1).clock.now() - start).toBeLessThan(75)
        await Promise.all([left, ...added])
      },
    )

  clusterTest(
    'without a quorum, it waits until its deadline and says what a stop would lose',
    async (cluster) => {
      await bootstrap(cluster, 3)
      for (const host of [2, 3]) cluster.crash(host)
      const start = cluster.host(1).clock.now()
      await expect(cluster.node(1).leave({ timeoutMs: 4000 })).rejects.toThrow(
        /still votes with n2, n3. If it stops for good/,
      )
      expect(cluster.host(1).clock.now() - start).toBeGreaterThanOrEqual(4000)
      await add(cluster, 2, { members })
      await expectAfter(cluster, 1000, '123|')
    },
  )

  clusterTest('if all members leave at once, the last one is refused', async (cluster) => {
    await bootstrap(cluster, 4)
    const outcomes = await Promise.all(cluster.ids.map((host) => outcomeOf(cluster.node(host).leave())))
    expect(outcomes.toSorted()).toEqual(['no-voters-left', 'ok', 'ok', 'ok'])
    expect(await cluster.converged([outcomes.indexOf('no-voters-left') + 1])).toEqual(['a'])
  })
})

describe('when a removal resolves, the others survive a power loss without the removed node', () => {
  const removals: Record<string, (cluster: NodeCluster, host: number) => Promise<unknown>> = {
    'removes itself': (cluster, host) => cluster.node(host).changeMembership({ remove: host }),
    'is removed by the other': (cluster, host) => cluster.node(3 - host).changeMembership({ remove: host }),
    leaves: (cluster, host) => cluster.node(host).leave(),
  }
  for (const [how, remove] of Object.entries(removals))
    for (const host of [1, 2])
      clusterTest(`the ${host === 1 ? 'leader' : 'follower'} of two ${how}`, async (cluster) => {
        await (await cluster.bootstrap(2)).propose('a')
        cluster.host(3 - host).diskLatencyMs = 20
        await remove(cluster, host)
        cluster.crash(host)
        await cluster.restart(3 - host)
        expect(await cluster.converged()).toEqual(['a'])
      })

  clusterTest('the leader of four removes a dead voter, and fails', async (cluster) => {
    const leader = await cluster.bootstrap(4)
    for (const host of [2, 3]) cluster.host(host).diskLatencyMs = 20
    cluster.crash(4)
    await leader.changeMembership({ remove: 4 })
    for (const host of [1, 2, 3]) cluster.crash(host)
    await Promise.all([2, 3].map((host) => cluster.start(host)))
    expect(await cluster.converged()).toEqual([])
  })
})
