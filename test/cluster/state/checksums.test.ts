import { describe, expect } from 'vitest'
import { concatChunks } from '../../../src/common/encoding/chunks.ts'
import { clusterTest, type Host, ListMachine, type NodeCluster } from '../../support/node-cluster.ts'
import { fill } from '../helpers.ts'

class CheckedMachine extends ListMachine {
  checksum(): string {
    return this.items.join()
  }
}

clusterTest(
  'equal replicas raise no alarm, and a diverged one is reported on both sides',
  async (cluster) => {
    const leader = await cluster.bootstrap(3, {
      machine: () => new CheckedMachine(),
      checksumIntervalMs: 100,
    })
    for (let i = 0; i < 30; i++) await Promise.all([leader.propose(i), cluster.sleep(20)])
    expect(cluster.ids.map((id) => cluster.node(id).metrics().stateMismatches)).toEqual([0, 0, 0])
    await cluster.sleep(300)
    const { lastIndex } = leader.status()
    await cluster.sleep(300)
    expect(leader.status().lastIndex, 'an idle cluster writes nothing').toBe(lastIndex)
    cluster.host(3).machine.items[0] = 'corrupt'
    await leader.propose('next')
    await cluster.sleep(300)
    const peersOf = (id: number) => [
      ...new Set(
        cluster
          .host(id)
          .eventsOf('stateMismatch')
          .map(({ peer }) => peer),
      ),
    ]
    expect(cluster.ids.map((id) => peersOf(id).sort())).toEqual([['n3'], ['n3'], ['n1', 'n2']])
    expect(cluster.host(1).warnings[0]).toContain('differs from that of node n3')
    expect(leader.metrics().stateMismatches).toBeGreaterThan(0)
  },
)

clusterTest('a failing checksum is only a warning', async (cluster) => {
  const machine = () => Object.assign(new ListMachine(), { checksum: () => 5 })
  const leader = await cluster.bootstrap(1, { machine, checksumIntervalMs: 100 })
  await fill(leader, 2)
  await cluster.sleep(200)
  await fill(leader, 2)
  expect(cluster.host(1).warnings).toEqual([expect.stringContaining('expected a string')])
})

describe('an outvoted member', () => {
  const machine = () => new CheckedMachine()
  const refusal = { code: 'ERR_REFUSED', reason: 'diverged', applied: 'no' }
  const healths = (cluster: NodeCluster) => cluster.ids.map((id) => cluster.node(id).health())

  /** Returns a machine whose snapshot omits the first item. */
  const forgetful = () =>
    Object.assign(new CheckedMachine(), {
      snapshot(this: CheckedMachine) {
        return Buffer.from(JSON.stringify(this.items.slice(1)))
      },
    })

  clusterTest(
    'refuses calls apart from a backup, until a comparison without commands agrees',
    async (cluster) => {
      const leader = await cluster.bootstrap(3, { machine, checksumIntervalMs: 1000 })
      const node = cluster.node(3)
      const { revision } = await node.propose('a')
      cluster.host(3).machine.items[0] = 'corrupt'
      await cluster.until(() => node.health() === 'diverged')

      await expect(node.read(null)).rejects.toThrow('An edit of `checksum` needs a new `version`')
      await expect(node.read(null, { consistency: 'local' })).rejects.toMatchObject(refusal)
      await expect(node.propose('b')).rejects.toMatchObject(refusal)
      await expect(node.barrier()).rejects.toMatchObject(refusal)
      await expect(node.waitForApplied(revision)).rejects.toMatchObject(refusal)
      expect((await concatChunks(node.backup())).length).toBeGreaterThan(0)

      await cluster.sleep(3000)
      const { members, failureTolerance } = leader.clusterStatus()
      expect(members.map(({ health }) => health)).toEqual(['ready', 'ready', 'diverged'])
      expect(failureTolerance).toBe(1)

      cluster.host(3).machine.items[0] = 'a'
      await cluster.until(() => node.health() === 'ready')
      expect(await node.read(null)).toEqual(['a'])
      await cluster.sleep(100)
      const { lastIndex } = leader.status()
      await cluster.sleep(5000)
      expect(leader.status().lastIndex, 'the comparisons end').toBe(lastIndex)
    },
  )

  clusterTest('logs each of two recoveries within a minute', async (cluster) => {
    await cluster.bootstrap(3, { machine, checksumIntervalMs: 1000 })
    const node = cluster.node(3)
    for (const command of ['a', 'b']) {
      await node.propose(command)
      cluster.host(3).machine.items[0] = 'corrupt'
      await cluster.until(() => node.health() === 'diverged')
      cluster.host(3).machine.items[0] = 'a'
      await cluster.until(() => node.health() === 'ready')
    }
    const changes = cluster.host(3).logs.flatMap(({ message }) => /refusing|agrees/.exec(message)?.[0] ?? [])
    expect(changes).toEqual(['refusing', 'agrees', 'refusing', 'agrees'])
  })

  clusterTest('compares again although its own comparisons are disabled', async (cluster) => {
    const leader = await cluster.bootstrap(3, { machine, checksumIntervalMs: 1000 })
    const node = await cluster.restart(3, { machine, checksumIntervalMs: Infinity })
    await node.propose('a')
    cluster.host(3).machine.items[0] = 'corrupt'
    await leader.propose('b')
    await cluster.until(() => node.health() === 'diverged')
    await cluster.sleep(3000)
    cluster.host(3).machine.items[0] = 'a'
    await cluster.until(() => node.health() === 'ready')
    expect(await node.read(null)).toEqual(['a', 'b'])
  })

  clusterTest('hands over the leadership, does not take it again, and keeps its vote', async (cluster) => {
    const first = await cluster.bootstrap(3, { machine, checksumIntervalMs: 1000 })
    await cluster.join(4, 'learner')
    await first.propose('a')
    let signal: AbortSignal | undefined
    first.whileLeader((leadership) => void (signal = leadership.signal))
    cluster.host(1).machine.items[0] = 'corrupt'
    await cluster.until(() => first.health() === 'diverged')
    await cluster.node(2).propose('b')

    const leader = await cluster.leader()
    expect([leader.id === first.id, signal?.aborted]).toEqual([false, true])
    await expect(leader.transferLeadership('n1')).rejects.toMatchObject({ reason: 'transferee-not-ready' })
    await cluster.sleep(30_000)
    expect(leader.members().find(({ name }) => name === 'n1')?.role).toBe('voter')
    cluster.crash(leader === cluster.node(2) ? 3 : 2)
    await leader.propose('c')
  })

  clusterTest('is found soon after it starts, in an idle cluster', async (cluster) => {
    await cluster.bootstrap(3, { machine: forgetful })
    await cluster.node(3).propose('a')
    await cluster.node(3).snapshot()
    await cluster.restart(3)
    await cluster.sleep(2000)
    expect(healths(cluster)).toEqual(['ready', 'ready', 'diverged'])
  })

  clusterTest('is found soon after it has joined from a snapshot, even as a learner', async (cluster) => {
    const leader = await cluster.bootstrap(3, { machine: forgetful })
    await leader.propose('a')
    await leader.snapshot()
    await cluster.join(4, 'learner')
    await cluster.sleep(2000)
    expect(healths(cluster)).toEqual(['ready', 'ready', 'ready', 'diverged'])
  })

  for (const [situation, states] of Object.entries({
    'two voters differ': 'ab',
    'three voters all differ': 'abc',
  }))
    clusterTest(`does not exist if ${situation}`, async (cluster) => {
      const leader = await cluster.bootstrap(states.length, { machine, checksumIntervalMs: 100 })
      await leader.propose('first')
      await cluster.converged()
      for (const id of cluster.ids) cluster.host(id).machine.items[0] = states[id - 1]
      await leader.propose('second')
      await cluster.sleep(1000)
      expect(leader.metrics().stateMismatches).toBeGreaterThan(0)
      expect(new Set(healths(cluster))).toEqual(new Set(['ready']))
    })
})

describe('a slow checksum', () => {
  // This is more than twice the timeout of a proposal.
  const checksumMs = 11_000
  const snapshots = { trailingEntries: 0 }

  /**
   * Starts three nodes, and returns the ids of the nodes that have called `checksum` since, once per call.
   */
  async function startSlow(cluster: NodeCluster, checksumIntervalMs = 86_400_000): Promise<number[]> {
    let calls: number[] | null = null
    const machine = ({ id }: Host) =>
      Object.assign(new ListMachine(), {
        async checksum(this: ListMachine) {
          if (calls?.push(id) !== undefined) await cluster.sleep(checksumMs)
          return this.items.join()
        },
      })
    await (await cluster.bootstrap(3, { machine, checksumIntervalMs, snapshots })).propose('a')
    await cluster.converged()
    calls = []
    return calls
  }

  clusterTest(
    'runs once after the restart of a follower, although commands keep arriving',
    async (cluster) => {
      const calls = await startSlow(cluster)
      await cluster.restart(3)
      const writes = []
      for (let i = 0; i < 40; i++) {
        writes.push(
          cluster
            .node(1)
            .propose(i, { timeoutMs: checksumMs + 1000 })
            .catch(() => i),
        )
        await cluster.sleep(1000)
      }
      expect(calls.toSorted((a, b) => a - b)).toEqual([1, 2, 3])
      expect((await Promise.all(writes)).slice(13)).not.toContainEqual(expect.any(Number))
    },
  )

  clusterTest('runs once after a restart of all members', async (cluster) => {
    const calls = await startSlow(cluster)
    await Promise.all(cluster.ids.map((id) => cluster.restart(id)))
    await cluster.sleep(4 * checksumMs)
    expect(calls.toSorted((a, b) => a - b)).toEqual([1, 2, 3])
  })

  clusterTest('of an unchanged state is reused, and still outvotes a restarted member', async (cluster) => {
    const calls = await startSlow(cluster)
    await cluster.restart(2)
    await cluster.sleep(2 * checksumMs)
    calls.length = 0
    const node = await cluster.restart(3, {
      machine: () => Object.assign(new ListMachine(), { checksum: () => 'other' }),
    })
    await cluster.until(() => node.health() === 'diverged', 1000)
    expect(calls).toEqual([])
  })

  clusterTest('is not reused after a restore, which may have lost a part of the state', async (cluster) => {
    await startSlow(cluster)
    await cluster.restart(2)
    await cluster.sleep(2 * checksumMs)
    // Node 3 needs a snapshot for entries that take no revision.
    cluster.partition([3], [1, 2])
    await cluster.restart(1)
    await cluster.sleep(2 * checksumMs)
    await (await cluster.leader([1, 2])).snapshot()
    const { machine } = cluster.host(3)
    machine.restore = () => void (machine.items = [])
    cluster.network.heal()
    await cluster.until(() => cluster.node(3).health() === 'diverged', 3 * checksumMs)
  })

  clusterTest('leaves a whole interval for commands, even if it takes longer than that', async (cluster) => {
    const calls = await startSlow(cluster, 10_000)
    await cluster.until(() => calls.length === 3)
    await cluster.node(1).propose('b', { timeoutMs: 2 * checksumMs })
    await cluster.sleep(9000)
    expect(calls).toHaveLength(3)
  })

  clusterTest('is requested again if the request is lost', async (cluster) => {
    const calls = await startSlow(cluster)
    cluster.intercept = ({ type }, send) => (type === 'propose' ? new Promise(() => {}) : send())
    await cluster.restart(3)
    await cluster.sleep(6000)
    expect(calls).toEqual([])
    cluster.intercept = (_, send) => send()
    await cluster.until(() => calls.length === 3)
  })
})

describe('initial states', () => {
  const machine = ({ id }: Host) => Object.assign(new ListMachine(), { items: id === 1 ? ['existing'] : [] })

  clusterTest('initial members with different states do not bootstrap a cluster', async (cluster) => {
    cluster.initialMembers = [1, 2, 3]
    await Promise.all(cluster.initialMembers.map((id) => cluster.start(id, { machine })))
    for (const id of cluster.initialMembers)
      await expect(cluster.node(id).barrier()).rejects.toThrow('the initial state of node')
  })

  clusterTest(
    'an initial member that restarts with another state before it has stored its first does not start',
    async (cluster) => {
      cluster.initialMembers = [1, 2]
      await cluster.start(1)
      cluster.host(1).machine.snapshot = () => new Promise(() => {})
      await cluster.start(2)
      await cluster.until(() => cluster.node(1).status().clusterId !== null)
      await expect(cluster.restart(1, { machine })).rejects.toMatchObject({ code: 'ERR_INITIAL_STATE' })
      await cluster.restart(1)
      expect(await cluster.converged()).toEqual([])
    },
  )

  clusterTest('a checksum method overrides the bytes of the snapshot', async (cluster) => {
    await cluster.bootstrap(3, {
      machine: ({ id }) =>
        Object.assign(new CheckedMachine(), { snapshot: () => Buffer.from(`[${' '.repeat(id)}]`) }),
    })
  })
})
