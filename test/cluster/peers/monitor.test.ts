/** The log follows a state that changes again within the minute in which repeated messages are suppressed. */

import type { NodeId } from 'quorate-raft'
import { expect } from 'vitest'
import { clusterTest, type NodeCluster } from '../../support/node-cluster.ts'
import { stallDisk } from '../helpers.ts'

function messagesOf(cluster: NodeCluster, id: NodeId, pattern: RegExp): string[] {
  return cluster.host(id).logs.flatMap(({ message }) => pattern.exec(message)?.[0] ?? [])
}

clusterTest('each of two outages within a minute is logged at once', async (cluster) => {
  await cluster.bootstrap(3)
  const expected: string[] = []
  for (let outage = 0; outage < 2; outage++) {
    const { term } = (await cluster.leader()).status()
    cluster.filter = () => false
    await cluster.sleep(3000)
    cluster.filter = () => true
    await cluster.sleep(3000)
    expected.push(`(the last leader had term ${term})`, 'the quorum is restored')
  }
  expect(messagesOf(cluster, 2, /\(the last leader .*|the quorum is restored/)).toEqual(expected)
})

clusterTest('a peer that is lost twice within a minute ends up logged as lost', async (cluster) => {
  await cluster.bootstrap(3)
  cluster.partition([1, 2], [3])
  await cluster.sleep(2000)
  cluster.network.heal()
  await cluster.sleep(2000)
  cluster.partition([1, 2], [3])
  await cluster.sleep(60_000)
  expect(messagesOf(cluster, 1, /\w+(?= contact with node n3)/)).toEqual(['lost', 'regained', 'lost'])
})

clusterTest('a node that stalls twice within a minute ends up logged as not ready', async (cluster) => {
  const leader = await cluster.bootstrap(3)
  const resume = stallDisk(cluster.host(3))
  await leader.propose('a')
  await cluster.sleep(2000)
  resume()
  await cluster.sleep(2000)
  stallDisk(cluster.host(3))
  await leader.propose('b')
  await cluster.sleep(60_000)
  expect(messagesOf(cluster, 3, /not ready|ready again/)).toEqual(['not ready', 'ready again', 'not ready'])
})
