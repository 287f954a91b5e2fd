import type { Leadership } from 'quorate-raft/cluster'
import { expect } from 'vitest'
import { clusterTest, type NodeCluster } from '../../support/node-cluster.ts'
import { fill, outcomeOf, recordMessages, SlowMachine } from '../helpers.ts'

/** Registers a task on each node, and returns the runs. */
function recordRuns(cluster: NodeCluster) {
  const runs: (Leadership & { id: number; items: number })[] = []
  for (const id of cluster.ids)
    cluster.node(id).whileLeader((leadership) => {
      runs.push({ ...leadership, id, items: cluster.host(id).machine.items.length })
    })
  return runs
}

clusterTest(
  'a task starts after all earlier entries, and is aborted when its leader is cut off',
  async (cluster) => {
    const leader = await cluster.bootstrap(3)
    for (const id of [2, 3]) await cluster.restart(id, { machine: (host) => new SlowMachine(host, 10) })
    const runs = recordRuns(cluster)
    await fill(leader, 200)
    cluster.partition([1], [2, 3])
    await cluster.until(() => runs.length === 2)
    expect(runs).toMatchObject([
      { id: 1, signal: { aborted: true } },
      { items: 200, signal: { aborted: false } },
    ])
    expect(runs[1]?.term).toBeGreaterThan(runs[0]?.term as number)
  },
)

clusterTest('stop aborts a task and waits for it before another node takes over', async (cluster) => {
  const leader = await cluster.bootstrap(3)
  const steps: string[] = []
  for (const id of cluster.ids)
    cluster.node(id).whileLeader(async ({ signal }) => {
      steps.push('start')
      await new Promise((resolve) => signal.addEventListener('abort', resolve))
      await cluster.sleep(100)
      await cluster.node(id).propose('last')
      steps.push('end')
    })
  await cluster.sleep(10)
  await leader.stop()
  await cluster.sleep(100)
  expect(steps).toEqual(['start', 'end', 'start'])
})

clusterTest('a fatal error and cancellation abort a task', async (cluster) => {
  const node = await cluster.bootstrap(1)
  const signals: AbortSignal[] = []
  const [cancel] = [1, 2].map(() => node.whileLeader(({ signal }) => signals.push(signal)))
  await cluster.sleep(10)
  cancel?.()
  await cluster.sleep(500)
  expect(signals.map(({ aborted }) => aborted)).toEqual([true, false])
  cluster.host(1).machine.apply = () => BigInt('fails')
  await Promise.allSettled([node.propose('a'), cluster.failure(1)])
  expect(signals[1]?.aborted).toBe(true)
})

clusterTest('a failed task is logged and restarted', async (cluster) => {
  const node = await cluster.bootstrap(1)
  let runs = 0
  node.whileLeader(() => (++runs < 3 ? Promise.reject(new Error('injected')) : undefined))
  await cluster.sleep(2000)
  expect(runs).toBe(3)
  expect(cluster.host(1).warnings).toEqual([expect.stringContaining('injected')])
})

clusterTest(
  'a task that has returned runs again in the same term after a failed transfer',
  async (cluster) => {
    const leader = await cluster.bootstrap(3)
    const { term } = leader.status()
    const runs = recordRuns(cluster)
    recordMessages(cluster, 'MsgTimeoutNow', false)
    expect(await outcomeOf(leader.transferLeadership(2))).toBe('OutcomeUnknownError')
    expect(runs).toMatchObject([true, false].map((aborted) => ({ id: 1, term, signal: { aborted } })))
  },
)

clusterTest('runs of one task do not overlap', async (cluster) => {
  const leader = await cluster.bootstrap(2)
  const terms: number[] = []
  leader.whileLeader(({ term }) => terms.push(term) && cluster.sleep(3000))
  await cluster.sleep(10)
  await cluster.elect(2)
  await cluster.elect(1)
  expect(terms).toHaveLength(1)
  await cluster.until(() => terms.length === 2)
})
