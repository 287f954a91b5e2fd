/** What a node does at once because it is idle, and what it leaves undone. */

import { expect, vi } from 'vitest'
import { clusterTest, type NodeCluster, type TestNode } from '../../support/node-cluster.ts'
import { outcomeOf, range, recordMessages } from '../helpers.ts'

const defaults = { electionTimeoutMs: 1000, heartbeatIntervalMs: 100 }

/** Writes on one node, and returns the time from the response until another node has applied the command. */
async function delayOf(cluster: NodeCluster, writer: TestNode, watcher: TestNode): Promise<number> {
  await writer.propose('x')
  const [start, { applied }] = [cluster.time.now, writer.status()]
  while (watcher.status().applied < applied) await cluster.sleep(0.5)
  return cluster.time.now - start
}

for (const [role, writer] of [
  ['the leader', 1],
  ['another follower', 2],
] as const) {
  clusterTest(`a follower applies a command of ${role} without waiting for a tick`, async (cluster) => {
    await cluster.bootstrap(3, defaults)
    for (const i of range(40)) {
      await cluster.sleep(30 + i)
      expect(await delayOf(cluster, cluster.node(writer), cluster.node(3))).toBeLessThan(2)
    }
  })

  clusterTest(
    `most commands of ${role} that each wait for a follower are announced at once`,
    async (cluster) => {
      await cluster.bootstrap(3, defaults)
      const delays: number[] = []
      for (const _ of range(100)) delays.push(await delayOf(cluster, cluster.node(writer), cluster.node(3)))
      expect(delays.filter((ms) => ms < 2).length).toBeGreaterThan(80)
    },
  )
}

for (const [load, writer, pauseMs] of [
  ['a caller on the leader', 1, 0],
  ['a caller on a follower', 2, 0],
  ['a steady stream', 1, 2],
] as const)
  clusterTest(`the entries of ${load} carry the commit index`, async (cluster) => {
    await cluster.bootstrap(3, defaults)
    const appends = recordMessages(cluster, 'MsgApp')
    const start = cluster.time.now
    for (const i of range(200)) {
      await cluster.node(writer).propose(i)
      if (pauseMs > 0) await cluster.sleep(pauseMs)
    }
    const announcements = appends.filter(({ to, entries }) => to === 3 && entries.length === 0)
    expect(announcements.length).toBeLessThanOrEqual(16 + (cluster.time.now - start) / 20)
  })

clusterTest('the timer of an idle node fires once per heartbeat interval', async (cluster) => {
  await cluster.bootstrap(3, defaults)
  await cluster.sleep(5000)
  const timers = [1, 2].map((id) => vi.spyOn(cluster.host(id).clock, 'setTimer'))
  const heartbeats = recordMessages(cluster, 'MsgHeartbeat')
  await cluster.sleep(10_000)
  for (const { mock } of timers) expect(mock.calls.length).toBeLessThan(150)
  expect(heartbeats.length).toBeGreaterThanOrEqual(2 * 99)
})

clusterTest('a request on an idle node times out within a tick of its deadline', async (cluster) => {
  const node = await cluster.bootstrap(3, defaults)
  cluster.filter = ({ type }) => type !== 'MsgApp'
  for (const i of range(5)) {
    await cluster.sleep(300 + 17 * i)
    const start = cluster.time.now
    expect(await outcomeOf(node.propose(i, { timeoutMs: 10 }))).toBe('OutcomeUnknownError')
    expect(cluster.time.now - start).toBeLessThanOrEqual(31)
  }
})

clusterTest('a follower acknowledges an entry once, and not its commit', async (cluster) => {
  const leader = await cluster.bootstrap(3, defaults)
  await cluster.sleep(500)
  const acknowledgments = recordMessages(cluster, 'MsgAppResp')
  for (const i of range(10)) {
    await leader.propose(i)
    await cluster.sleep(130)
  }
  expect(acknowledgments.filter(({ from }) => from === 3)).toHaveLength(10)
})

clusterTest(
  'a leader learns that a follower is up to date if the acknowledgment is lost',
  async (cluster) => {
    const leader = await cluster.bootstrap(3, defaults)
    for (const i of range(10)) {
      await cluster.sleep(500 + 11 * i)
      let losses = 1
      cluster.filter = ({ type, from }) => type !== 'MsgAppResp' || from !== 3 || losses-- <= 0
      await leader.propose(i)
      await cluster.sleep(2.5 * defaults.heartbeatIntervalMs)
      const { lastIndex, progress } = leader.status()
      expect(progress.map(({ match }) => match)).toEqual([lastIndex, lastIndex, lastIndex])
    }
  },
)

clusterTest('a listener gets a message that leaves no work without waiting for a tick', async (cluster) => {
  const leader = await cluster.bootstrap(3, defaults)
  const delays: number[] = []
  leader.on('messageReceived', ({ at }) => delays.push(cluster.host(1).clock.now() - at))
  await cluster.sleep(1000)
  expect(delays.length).toBeGreaterThan(10)
  expect(Math.max(...delays)).toBeLessThan(1)
})
