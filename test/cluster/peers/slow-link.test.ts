import { encodeMessage } from 'quorate-raft/codec'
import { expect } from 'vitest'
import { callsOf } from '../../support/node-calls.ts'
import { clusterTest, type NodeCluster } from '../../support/node-cluster.ts'
import { fill, leaveBehind } from '../helpers.ts'
import { inNewSession } from '../sessions.ts'

/** Limits the entries and large requests from one node to another to 10 kB/s, and counts their bytes. */
function throttle(cluster: NodeCluster, from: number, to: number): { bytes: number } {
  const link = { bytes: 0, freeAt: 0 }
  const cross = ({ length }: Uint8Array): Promise<void> => {
    link.bytes += length
    link.freeAt = Math.max(link.freeAt, cluster.time.now) + length / 10
    return cluster.sleep(link.freeAt - cluster.time.now)
  }
  const { transport } = cluster.host(from)
  cluster.filter = (message) => {
    if (message.type !== 'MsgApp' || message.from !== from || message.to !== to) return true
    void cross(encodeMessage(message)).then(() => transport.send([message]))
    return false
  }
  const request = transport.request.bind(transport)
  transport.request = async (peer, bytes, signal) => {
    cluster.inTransit.add(signal)
    if (peer === to && bytes.length > 1000) await cross(bytes)
    cluster.inTransit.delete(signal)
    return request(peer, bytes, signal)
  }
  return link
}

for (const backlog of ['entries', 'snapshot'])
  clusterTest(`a follower behind a slow link receives its ${backlog} once, during reads`, async (cluster) => {
    // A message or a part of the snapshot takes six seconds, which is longer than any timeout.
    const options = {
      snapshots: { trailingEntries: 0, maxRate: 600_000 },
      raft: { maxSizePerMsg: 65_000 },
    } as const
    const leader = await cluster.bootstrap(3, options)
    const { term } = leader.status()
    cluster.crash(3)
    await (backlog === 'snapshot' ? leaveBehind(cluster, 3, 4, 30_000) : fill(leader, 4, 30_000))
    await cluster.start(3)
    const link = throttle(cluster, 1, 3)
    while (cluster.host(3).machine.items.length < 4 && cluster.time.now < 20_000)
      await Promise.all([leader.barrier(), cluster.sleep(100)])
    expect(cluster.host(3).machine.items).toHaveLength(4)
    expect(link.bytes).toBeLessThan(150_000)
    expect(leader.status().term).toBe(term)
    expect(cluster.host(1).warnings).toEqual([])
  })

clusterTest('a follower forwards a large command over a slow link once', async (cluster) => {
  await cluster.bootstrap(3)
  const inSession = await inNewSession(cluster.node(3))
  const link = throttle(cluster, 3, 1)
  await callsOf(cluster.node(3)).propose('x'.repeat(30_000), { timeoutMs: Infinity }, inSession)
  expect(link.bytes).toBeLessThan(31_000)
})
