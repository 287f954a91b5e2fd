import type { TransportMessage } from 'quorate-raft'
import { startTestCluster } from 'quorate-raft/testing'
import { expect, test } from 'vitest'
import { clusterTest, ListMachine, type NodeCluster } from '../../support/node-cluster.ts'

const timing = { heartbeatIntervalMs: 100, electionTimeoutMs: 1000 }

async function timeToWrite(cluster: NodeCluster, id: number): Promise<number> {
  const start = cluster.time.now
  await cluster.node(id).propose('a')
  return cluster.time.now - start
}

for (const size of [3, 5])
  for (const isBehind of [false, true])
    clusterTest(
      `${size} voters replace a crashed leader at once${isBehind ? ', although the first is behind' : ''}`,
      async (cluster) => {
        const leader = await cluster.bootstrap(size, timing)
        const { term } = leader.status()
        cluster.filter = ({ type, from, to }) => !isBehind || type !== 'MsgApp' || from !== 1 || to !== 2
        await leader.propose('before')
        await cluster.sleep(50)
        cluster.crash(1, true)
        expect(await timeToWrite(cluster, 2)).toBeLessThan(150)
        expect(cluster.node(2).status().term).toBe(term + 1)
        expect(await cluster.converged()).toEqual(['before', 'a'])
      },
    )

for (const size of [3, 5])
  clusterTest(`priorities that rise with the id do not delay ${size} voters`, async (cluster) => {
    for (let id = 1; id <= size; id++) cluster.host(id).options = { raft: { priority: id } }
    await cluster.bootstrap(size, timing)
    cluster.crash(1, true)
    expect(await timeToWrite(cluster, 2)).toBeLessThan(200)
  })

for (const type of ['MsgHeartbeat', 'MsgApp'])
  for (const receiver of [2, 3])
    clusterTest(`a late ${type} to node ${receiver} does not delay the election`, async (cluster) => {
      const leader = await cluster.bootstrap(3, timing)
      const held: TransportMessage[] = []
      cluster.filter = (message) => {
        if (message.from === 1) held.push(message)
        return message.from !== 1
      }
      leader.propose('lost').catch(() => {})
      await cluster.sleep(150)
      cluster.crash(1, true)
      cluster.node(3).once('voteGranted', () => {
        for (const message of held)
          if (message.type === type && message.to === receiver)
            cluster.host(receiver).handler.receive(message)
      })
      expect(await timeToWrite(cluster, 2)).toBeLessThan(150)
    })

clusterTest('a follower returns to its leader with the heartbeat after a false hint', async (cluster) => {
  const { term } = (await cluster.bootstrap(3, timing)).status()
  cluster.host(2).handler.exited?.(1)
  expect(await timeToWrite(cluster, 2)).toBeLessThan(2 * timing.heartbeatIntervalMs)
  expect(cluster.node(2).status().term).toBe(term)
})

for (const advantage of ['the lower id', 'a higher priority', 'a longer log'])
  clusterTest(`a voter with ${advantage} does not delay writes while it replays its log`, async (cluster) => {
    class SlowMachine extends ListMachine {
      override apply(command: unknown): unknown {
        return cluster.sleep(50).then(() => super.apply(command))
      }
    }
    const leader = await cluster.bootstrap(3, timing)
    for (let i = 0; i < 100; i++) await leader.propose(i)
    const priority = advantage === 'a higher priority' ? 1 : 0
    await cluster.restart(2, { machine: () => new SlowMachine(), raft: { priority } })
    await cluster.sleep(300)
    if (advantage === 'a longer log') {
      cluster.filter = ({ from, to }) => from !== 1 || to !== 3
      await leader.propose('last')
    }
    cluster.crash(1, true)
    expect(await timeToWrite(cluster, 3)).toBeLessThan(500)
    expect(cluster.node(2).health()).toBe('starting')
  })

clusterTest('with leases, the election waits for the timeout', async (cluster) => {
  await cluster.bootstrap(3, { ...timing, leases: true })
  cluster.crash(1, true)
  expect(await timeToWrite(cluster, 2)).toBeGreaterThan(850)
})

clusterTest('sequential writes wait for one sync each, on any member', async (cluster) => {
  await cluster.bootstrap(3, timing)
  await cluster.sleep(500)
  for (const id of cluster.ids) cluster.host(id).diskLatencyMs = 50
  const syncs: number[] = []
  for (const id of cluster.ids) {
    await cluster.sleep(500)
    for (let i = 0; i < 4; i++) syncs.push(Math.round((await timeToWrite(cluster, id)) / 50))
  }
  // A member also has writes of its own now and then.
  expect(syncs.join('')).toMatch(/^1*2?1*$/)
})

test.each([1, 2, 3, 4])(
  'a voter whose apply is stalled before a membership change votes, with seed %d',
  async (seed) => {
    let stalledName: unknown = null
    let resume!: () => void
    const resumed = new Promise<void>((resolve) => (resume = resolve))
    const cluster = await startTestCluster({
      seed,
      stateMachine: (name) => ({
        apply: () => (name === stalledName ? resumed : undefined),
        snapshot: () => new Uint8Array(),
        restore() {},
      }),
    })
    try {
      await cluster.advance(2000)
      const leader = await cluster.leader()
      const [stalled, healthy] = cluster.nodes.filter((node) => node !== leader)
      stalledName = stalled?.name
      await leader.propose(1)
      await cluster.addNode({ role: 'learner' })
      await cluster.advance(300)

      cluster.network.isolate(leader.name)
      await cluster.advance(2500)

      expect(healthy?.status().role).toBe('leader')
    } finally {
      resume()
      await cluster.stop()
    }
  },
)

clusterTest('the priority of a voter that cannot campaign does not delay the election', async (cluster) => {
  class StalledMachine extends ListMachine {
    override apply(command: unknown): unknown {
      return cluster.sleep(command === 'slow' ? 5000 : 0).then(() => super.apply(command))
    }
  }
  const leader = await cluster.bootstrap(3, timing)
  await cluster.restart(2, { machine: () => new StalledMachine(), raft: { priority: 1 } })
  await cluster.sleep(300)
  await leader.propose('slow')
  await cluster.join(4, 'learner')
  await cluster.sleep(1000)

  cluster.crash(1, true)
  await cluster.sleep(150)

  expect(cluster.node(3).status().role).toBe('leader')
  expect(await cluster.converged()).toEqual(['slow'])
})
