import type { ApplyContext } from 'quorate-raft/cluster'
import { expect } from 'vitest'
import { clusterTest } from '../../support/node-cluster.ts'
import { fill, outcomeOf, range } from '../helpers.ts'

for (const [title, id, size, applyMs, entries] of [
  ['small commands on the leader', 1, 0, 0, 2],
  ['small commands on a follower', 2, 0, 0, 2],
  ['commands of 4,000 bytes', 1, 4000, 0, 25],
  ['commands that take 2 ms', 1, 0, 2, 50],
] as const)
  clusterTest(`100 ${title} share ${entries} entries, and have their own revisions`, async (cluster) => {
    await cluster.bootstrap(3)
    const [node, { machine, clock }] = [cluster.node(id), cluster.host(id)]
    machine.apply = (_, context?: ApplyContext) => {
      clock.advance(applyMs)
      return context?.revision
    }
    await node.propose(0)
    const before = node.status().applied
    const expected = range(100).map((i) => ({ result: i + 2, revision: i + 2 }))
    expect(await fill(node, 100, size)).toMatchObject(expected)
    expect(node.status().applied - before).toBe(entries)
  })

clusterTest('a slow entry yields to the event loop, but not to queries', async (cluster) => {
  const leader = await cluster.bootstrap(3)
  await leader.propose('a')
  const { machine, clock } = cluster.host(3)
  const [turns, reads]: [number[], Promise<unknown>[]] = [[], []]
  machine.apply = (command) => {
    clock.advance(2)
    clock.defer(() => turns.push(machine.items.length))
    reads.push(cluster.node(3).read(null, { consistency: 'local' }))
    return machine.items.push(command)
  }
  await fill(leader, 10)
  await cluster.converged()
  expect(new Set(turns).size).toBeGreaterThan(2)
  for (const items of (await Promise.all(reads)).slice(-10)) expect(items).toHaveLength(11)
})

clusterTest('a failure names the command within its entry', async (cluster) => {
  const node = await cluster.bootstrap(1)
  await node.propose(1)
  cluster.host(1).machine.apply = (command) => BigInt(command as string)
  await Promise.all(['2', 'three', '4'].map((command) => outcomeOf(node.propose(command))))
  expect(await cluster.failure(1)).toMatchObject({ index: 5, revision: 3 })
})
