import { getEventListeners } from 'node:events'
import { expect } from 'vitest'
import { outcomeOf, range, rejectionOf, track } from '../cluster/helpers.ts'
import { clusterTest } from '../support/node-cluster.ts'

clusterTest('requests that share a signal share one listener, and are all aborted', async (cluster) => {
  const node = await cluster.bootstrap(1)
  const controller = new AbortController()
  const waits = range(50).map(() => outcomeOf(node.waitForApplied(99, { signal: controller.signal })))
  const unrelated = track(node.waitForApplied(99))
  expect(getEventListeners(controller.signal, 'abort')).toHaveLength(1)
  controller.abort()
  expect(new Set(await Promise.all(waits))).toEqual(new Set(['aborted']))
  expect(unrelated.outcome).toBe('pending')
})

clusterTest('completed requests leave no listener on their signal', async (cluster) => {
  await cluster.bootstrap(3)
  const node = cluster.node(2)
  const { signal } = new AbortController()
  await Promise.all([node.propose('a', { signal }), node.read(null, { signal }), node.snapshot({ signal })])
  await node.transferLeadership(3, { signal })
  await cluster.sleep(1)
  expect(getEventListeners(signal, 'abort')).toEqual([])
})

clusterTest('each request times out within a tick of its own deadline', async (cluster) => {
  const node = await cluster.bootstrap(1, { timeoutMs: 300 })
  const start = cluster.time.now
  const elapsed = (timeoutMs?: number) =>
    node.waitForApplied(99, { timeoutMs }).catch(() => cluster.time.now - start)
  const unlimited = track(node.waitForApplied(99, { timeoutMs: Infinity }))
  const times = await Promise.all([elapsed(500), elapsed(100.5), elapsed()])
  expect(times.map((time) => Math.floor(Number(time) / 20) * 20)).toEqual([500, 100, 300])
  expect(unlimited.outcome).toBe('pending')
})

clusterTest('a timeout is reported in whole milliseconds', async (cluster) => {
  const node = await cluster.bootstrap(1)
  await expect(node.waitForApplied(99, { timeoutMs: 99.7295 })).rejects.toThrow('timed out after 100 ms')
})

clusterTest('a mass timeout is not delayed by a long tick', async (cluster) => {
  const node = await cluster.bootstrap(1, { heartbeatIntervalMs: 500, electionTimeoutMs: 1500 })
  const start = cluster.time.now
  await Promise.allSettled(range(3000).map(() => node.waitForApplied(99, { timeoutMs: 1000 })))
  expect(cluster.time.now - start).toBeLessThan(1200)
})

for (const cause of ['abort', 'stop'])
  clusterTest(`one ${cause} creates one error for each outcome, not for each request`, async (cluster) => {
    const node = await cluster.bootstrap(3)
    // A node that has never applied a command submits only a few at first.
    await node.propose(0)
    const controller = new AbortController()
    const { signal } = controller
    cluster.network.isolate(1)
    const requests = range(50).flatMap((i) => [node.propose(i, { signal }), node.read(null, { signal })])
    const errors = Promise.all(requests.map(rejectionOf))
    await cluster.sleep(20)
    if (cause === 'abort') controller.abort()
    else await cluster.stop(1)
    const distinct = [...new Set(await errors)]
    expect(distinct.map(({ name }) => name)).toEqual(['OutcomeUnknownError', 'RefusedError'])
  })
