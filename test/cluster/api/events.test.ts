import { getEventListeners } from 'node:events'
import type { NodeEvent } from 'quorate-raft/cluster'
import { expect, vi } from 'vitest'
import { countRetained } from '../../support/gc.ts'
import { clusterTest } from '../../support/node-cluster.ts'
import { holdInRestore, range } from '../helpers.ts'

async function collect(stream: AsyncIterable<NodeEvent>): Promise<NodeEvent[]> {
  const events: NodeEvent[] = []
  for await (const event of stream) events.push(event)
  return events
}

clusterTest('a stream delivers every event in order, and ends when the node stops', async (cluster) => {
  const node = await cluster.start(1)
  const collected = collect(node.events())
  await node.barrier()
  await node.snapshot()
  await node.stop()
  const events = await collected
  expect([...new Set(events.map(({ type }) => type))]).toEqual(
    expect.arrayContaining([
      'electionStarted',
      'termChanged',
      'leaderElected',
      'logAppended',
      'logCommitted',
      'applied',
      'snapshotTaken',
    ]),
  )
  expect(events.map(({ sequence }) => sequence - events[0]!.sequence)).toEqual(range(events.length))
  expect(events.slice(-2)).toMatchObject([
    { type: 'roleChanged', to: 'follower', node: 'n1' },
    { type: 'healthChanged', to: 'stopped' },
  ])
})

clusterTest('a stream ends with the fatal event', async (cluster) => {
  const node = await cluster.bootstrap(1)
  const collected = collect(node.events())
  cluster.host(1).disk.fault = () => 'EIO'
  await node.propose('a').catch(() => {})
  expect((await collected).at(-1)).toMatchObject({ type: 'fatal', error: await cluster.failure(1) })
})

clusterTest('a slow reader loses the oldest events', async (cluster) => {
  const node = await cluster.bootstrap(1)
  const streams = [node.events({ buffer: 2 }), node.events({ buffer: Infinity })]
  for (const i of range(5)) await node.propose(i)
  await node.stop()
  const [slow, all] = await Promise.all(streams.map(collect))
  expect(slow).toEqual(all?.slice(-2))
})

clusterTest('return() and an aborted signal end a pending next()', async (cluster) => {
  const node = await cluster.bootstrap(1)
  const controller = new AbortController()
  const streams = [
    node.events(),
    node.events({ signal: controller.signal }),
    node.events({ signal: AbortSignal.abort() }),
  ]
  const pending = streams.map((stream) => stream.next())
  await streams[0]?.return()
  controller.abort()
  expect((await Promise.all(pending)).map(({ done }) => done)).toEqual([true, true, true])
})

for (const method of ['return', 'abort'])
  clusterTest(`the node does not retain a stream that ${method}() has ended`, async (cluster) => {
    const node = await cluster.bootstrap(1)
    const openAndEnd = async (): Promise<WeakRef<object>> => {
      const controller = new AbortController()
      const stream = node.events({ signal: controller.signal })
      if (method === 'return') await stream.return()
      else controller.abort()
      expect(getEventListeners(controller.signal, 'abort')).toEqual([])
      return new WeakRef(controller.signal)
    }
    expect(await countRetained(await Promise.all(range(10).map(openAndEnd)))).toBe(0)
  })

clusterTest(
  'streams that are opened before and after a stop end, and release their signal',
  async (cluster) => {
    const node = await cluster.bootstrap(1)
    const { signal } = new AbortController()
    const before = collect(node.events({ signal }))
    await node.stop()
    await before
    expect(await collect(node.events({ signal }))).toEqual([])
    expect(getEventListeners(signal, 'abort')).toEqual([])
  },
)

clusterTest('`applied` also reports the commands that arrive in a snapshot', async (cluster) => {
  const leader = await cluster.bootstrap(3, { snapshots: false })
  const finishRestore = await holdInRestore(cluster, 3)
  const seen: unknown[] = []
  cluster.node(3).on('applied', ({ revision }) => seen.push([revision, cluster.host(3).machine.items]))
  finishRestore()
  await cluster.converged()
  expect(seen).toEqual([[await leader.barrier(), range(20)]])
})

clusterTest('on, once and off manage listeners', async (cluster) => {
  const node = await cluster.bootstrap(1)
  const [always, once, never] = [vi.fn(), vi.fn(), vi.fn()]
  node.on('applied', always).once('applied', once).on('applied', never).off('applied', never)
  for (const i of range(2)) await node.propose(i)
  expect([always, once, never].map(({ mock }) => mock.calls.length)).toEqual([2, 1, 0])
})

clusterTest('a listener that throws or rejects is logged, and affects nothing else', async (cluster) => {
  const node = await cluster.bootstrap(1)
  const last = vi.fn()
  node.on('applied', () => BigInt('thrown'))
  node.on('applied', (): unknown => Promise.reject(new Error('rejected')))
  node.on('applied', last)
  await node.propose('a')
  await node.barrier()
  expect(last).toHaveBeenCalledOnce()
  expect(cluster.host(1).warnings).toEqual([
    expect.stringContaining('thrown'),
    expect.stringContaining('rejected'),
  ])
})

clusterTest('a listener may call the node', async (cluster) => {
  const node = await cluster.start(1)
  await new Promise((resolve) => node.once('leaderElected', () => resolve(node.propose('a'))))
  // A new leader also appends entries of its own. They precede `b`, so the next event is that of `c`.
  await node.propose('b')
  node.once('applied', () => void node.stop({ timeoutMs: 0 }))
  await Promise.all([node.propose('c'), node.stopped])
})
