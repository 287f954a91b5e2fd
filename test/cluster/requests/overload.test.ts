import type { NodeId } from 'quorate-raft'
import type { ProposeOptions, RefusedError } from 'quorate-raft/cluster'
import { expect } from 'vitest'
import { withInternals } from '../../../src/cluster/api/internals.ts'
import { clusterTest, type NodeOptions, type NodeCluster, type TestNode } from '../../support/node-cluster.ts'
import { fill, outcomeOf, range, rejectionOf, stallDisk } from '../helpers.ts'

/** A fifth of the default times, so that fewer requests overload the cluster. */
const timeoutMs = 2000
const options: NodeOptions = {
  timeoutMs,
  electionTimeoutMs: 200,
  raft: { invariants: undefined },
  ...withInternals({ limits: { maxBacklogMs: 200, minWindow: 8, maxPriorityQueue: 8 } }),
}
const defaults: NodeOptions = { timeoutMs: 10_000, raft: { invariants: undefined } }

/** Makes each call of a method take `ms`, one after another. */
function slow(
  cluster: NodeCluster,
  ids: NodeId[],
  method: 'apply' | 'query',
  isAsync: boolean,
  ms = 20,
): void {
  for (const id of ids) {
    const { machine, clock } = cluster.host(id)
    let last = Promise.resolve()
    machine[method] = () => (isAsync ? (last = last.then(() => cluster.sleep(ms))) : clock.advance(ms))
  }
}

interface Scenario {
  /** Limits the cluster to 50 requests per second. The default is an asynchronous `apply`. */
  readonly slowDown?: (cluster: NodeCluster) => unknown
  /** The share of the capacity that must succeed. */
  readonly minShare?: number
  readonly senders?: NodeId[]
  readonly client?: (node: TestNode) => Promise<() => Promise<unknown>> | (() => Promise<unknown>)
}

const proposer = (call: ProposeOptions) => (node: TestNode) => () => node.propose(0, call)
const reader = (node: TestNode) => () => node.read(null)
const all = [1, 2, 3]

const scenarios: Record<string, Scenario> = {
  'an asynchronous apply': {},
  'a synchronous apply': { slowDown: (cluster) => slow(cluster, all, 'apply', false) },
  'proposals on all members': { senders: all },
  // The share varies with the time at which the load begins.
  'slow followers': { minShare: 0.6, slowDown: (cluster) => slow(cluster, [2, 3], 'apply', true) },
  'a slow leader of a fast proposer': {
    senders: [2],
    slowDown: (cluster) => slow(cluster, [1], 'apply', true),
  },
  'large commands on slow disks': {
    slowDown(cluster) {
      for (const { storage } of all.map((id) => cluster.host(id))) {
        const write = storage.write.bind(storage)
        let last = Promise.resolve()
        storage.write = (batch) =>
          (last = last.then(() => cluster.sleep(20 * batch.entries.length)).then(() => write(batch)))
      }
    },
    client: (node) => () => node.propose('x'.repeat(5000)),
  },
  'high priority': { senders: all, client: proposer({ priority: 'high' }) },
  'short timeouts': { client: proposer({ timeoutMs: 150 }) },
  'synchronous queries': { slowDown: (cluster) => slow(cluster, [1], 'query', false), client: reader },
  'asynchronous queries': { slowDown: (cluster) => slow(cluster, [1], 'query', true), client: reader },
}

for (const [title, { slowDown, minShare = 0.8, senders = [1], client = proposer({}) }] of Object.entries(
  scenarios,
))
  clusterTest(`stays available at ten times its capacity with ${title}`, async (cluster) => {
    const leader = await cluster.bootstrap(3, options)
    await cluster.sleep(400)
    const clients = await Promise.all(senders.map(async (id) => client(cluster.node(id))))
    await (slowDown === undefined ? slow(cluster, all, 'apply', true) : slowDown(cluster))
    const changes: unknown[] = []
    for (const id of all) cluster.node(id).on('healthChanged', (event) => changes.push(event))
    const { term } = leader.status()
    const counts: Record<string, number> = {}
    for (const step of range(200)) {
      // The first two seconds measure the capacity and fill the queue.
      if (step === 100) for (const outcome in counts) counts[outcome] = 0
      for (const i of range(10))
        void outcomeOf(clients[(step + i) % clients.length]!()).then(
          (end) => (counts[end] = (counts[end] ?? 0) + 1),
        )
      await cluster.sleep(20)
    }
    const { ok = 0, overloaded = 0 } = counts
    expect(ok).toBeGreaterThanOrEqual(minShare * 100)
    expect(overloaded).toBeGreaterThanOrEqual(0.8 * 900)
    const loadEnd = cluster.time.now
    await Promise.all(all.map((id) => cluster.node(id).barrier({ timeoutMs: timeoutMs / 2 })))
    await leader.changeMembership({ update: 3, address: 'elsewhere' }, { timeoutMs: timeoutMs / 2 })
    await cluster.sleep(Math.max(0, loadEnd + timeoutMs - cluster.time.now))
    await Promise.all(
      all.flatMap((id) => [
        cluster.node(id).propose(0, { timeoutMs: 500 }),
        cluster.node(id).read(null, { timeoutMs: 500 }),
      ]),
    )
    expect([changes, leader.status().term]).toEqual([[], term])
  })

/** Proposes `count` commands every 20 ms for `ms`, and returns their outcomes. */
async function offer(cluster: NodeCluster, id: NodeId, count: number, ms: number): Promise<string[]> {
  const outcomes: Promise<string>[] = []
  for (const _ of range(ms / 20)) {
    outcomes.push(...range(count).map((i) => outcomeOf(cluster.node(id).propose(i))))
    await cluster.sleep(20)
  }
  return Promise.all(outcomes)
}

for (const [title, applyMs, handOver] of [
  ['transferLeadership', [24, 20], (leader: TestNode) => leader.transferLeadership(2)],
  [
    'a transfer to any voter',
    [10, 10],
    (leader: TestNode) => leader.transferLeadership(undefined, { timeoutMs: 200 }),
  ],
  ['stop', [20, 20], (leader: TestNode) => leader.stop({ timeoutMs: 200 })],
] as const)
  clusterTest(`${title} hands over to a slower follower under overload`, async (cluster) => {
    const leader = await cluster.bootstrap(3, options)
    for (const [i, ms] of applyMs.entries()) slow(cluster, [2 + i], 'apply', true, ms)
    void offer(cluster, 1, 4, 1200)
    await cluster.sleep(1000)
    await handOver(leader)
    expect([2, 3].some((id) => cluster.node(id).leader === cluster.node(id).name)).toBe(true)
    await cluster.node(3).propose(0, { priority: 'high' })
  })

/**
 * Each phase is a number of commands and the time that each takes to apply. The limit is the window that they
 * leave behind.
 */
for (const [history, phases, maxSubmitted] of [
  ['a burst of cheap commands', [[9000, 0]], 1024],
  ['an overload of a database', [[3000, 1]], 128],
  [
    'an overload of a database that was fast at first',
    [
      [9000, 0],
      [5000, 0.25],
    ],
    160,
  ],
] as const)
  clusterTest(`a read waits for one window if commands take 30 ms after ${history}`, async (cluster) => {
    const node = await cluster.bootstrap(1, defaults)
    cluster.host(1).diskLatencyMs = 2
    for (const [count, ms] of phases) {
      slow(cluster, [1], 'apply', false, ms)
      await fill(node, count)
    }
    slow(cluster, [1], 'apply', true, 30)
    const load = offer(cluster, 1, 3000, 20)
    await cluster.sleep(100)
    await Promise.all([node.barrier({ timeoutMs: 30 * maxSubmitted + 500 }), load])
  })

clusterTest(
  'a read waits for the minimum windows if a database that all members overload slows down',
  async (cluster) => {
    await cluster.bootstrap(3, defaults)
    slow(cluster, all, 'apply', true, 1)
    const load = Promise.all(all.map((id) => offer(cluster, id, 20, 3000)))
    await cluster.sleep(2900)
    slow(cluster, all, 'apply', true, 30)
    await cluster.sleep(100)
    await Promise.all([load, ...all.map((id) => cluster.node(id).barrier({ timeoutMs: 3 * 128 * 30 + 500 }))])
  },
)

clusterTest('a slow apply stays busy on a slow network', async (cluster) => {
  const node = await cluster.bootstrap(3, defaults)
  cluster.latencyMs = 50
  slow(cluster, [1], 'apply', false, 0.25)
  const start = cluster.time.now
  await fill(node, 20_000)
  expect(cluster.time.now - start).toBeLessThan(1.3 * 5000)
})

clusterTest('the queue stays short only if callers keep exceeding the capacity', async (cluster) => {
  const limits = { maxBacklogMs: 100, minWindow: 8, maxWindow: 8, maxStandingQueue: 16 }
  const node = await cluster.bootstrap(1, { ...options, timeoutMs: 1000, ...withInternals({ limits }) })
  slow(cluster, [1], 'apply', true, 5)
  const caller = async () => {
    for (const i of range(4)) await node.propose(i)
  }
  await Promise.all(range(80).map(caller))
  expect(await offer(cluster, 1, 8, 400)).not.toContain('overloaded')
  const load = offer(cluster, 1, 8, 2000)
  await cluster.sleep(1900)
  expect(node.metrics().pendingProposals).toBeLessThan(32)
  expect((await load).filter((outcome) => outcome === 'ok').length).toBeGreaterThan(0.9 * 400)
})

clusterTest('a leader that the other members overload accepts high priority at once', async (cluster) => {
  await cluster.bootstrap(5, options)
  slow(cluster, [1], 'apply', true)
  for (const step of range(60)) {
    for (const id of [1, 3, 4, 5]) for (const i of range(4)) void outcomeOf(cluster.node(id).propose(i))
    if (step % 5 === 0) await cluster.node(2).propose(0, { priority: 'high', timeoutMs: 100 })
    await cluster.sleep(50)
  }
})

clusterTest(
  'the excess of a burst is never applied, and later commands are refused at once',
  async (cluster) => {
    const node = await cluster.bootstrap(1, options)
    const applied: unknown[] = []
    cluster.host(1).machine.apply = (command) => cluster.sleep(20).then(() => applied.push(command))
    const outcomes = Promise.all(range(500).map((i) => outcomeOf(node.propose(i))))
    await cluster.sleep(timeoutMs / 2)
    const start = cluster.time.now
    const error = await rejectionOf(node.propose('late'))
    expect(error).toMatchObject({ reason: 'overloaded', applied: 'no' })
    expect((error as RefusedError).retryAfterMs).toBeGreaterThan(0)
    expect(cluster.time.now - start).toBeLessThan(50)
    const ends = await outcomes
    await node.barrier()
    expect(new Set(ends)).toEqual(new Set(['ok', 'overloaded']))
    expect(applied).toEqual(range(500).filter((i) => ends[i] === 'ok'))
    expect(applied.length).toBeGreaterThan(80)
    expect([node.metrics().overloadedProposals, cluster.host(1).warnings]).toEqual([501 - applied.length, []])
  },
)

/**
 * With a round trip of 10 ms, these limits allow about 3 commands per millisecond, so 3,000 need half of the
 * timeout.
 */
const smallWindow = withInternals({ limits: { maxBacklogMs: 200, minWindow: 2, maxWindow: 32 } })

/** Proposes 3,000 commands in parts, while the messages of one moment are held up as by a retransmission. */
async function burstWithPause(
  cluster: NodeCluster,
  node: TestNode,
  parts: number,
  pauseAfterMs: number,
): Promise<void> {
  cluster.latencyMs = 5
  const pause = async (): Promise<void> => {
    await cluster.sleep(pauseAfterMs)
    for (cluster.latencyMs = 120; cluster.latencyMs > 5; cluster.latencyMs--) await cluster.sleep(1)
  }
  void pause()
  const outcomes: Promise<string>[] = []
  for (const _ of range(parts)) {
    outcomes.push(...range(3000 / parts).map((i) => outcomeOf(node.propose(i, { timeoutMs }))))
    await cluster.sleep(15)
  }
  expect(new Set(await Promise.all(outcomes))).toEqual(new Set(['ok']))
}

for (const [parts, pauseAfterMs] of [
  [1, 60],
  [1, 110],
  [20, 10],
  [20, 60],
  [20, 110],
] as const) {
  const burst = `a burst ${parts > 1 ? 'in parts ' : ''}that can finish succeeds despite a pause after ${pauseAfterMs} ms`
  clusterTest(burst, async (cluster) => {
    const node = await cluster.bootstrap(3, { ...options, electionTimeoutMs: 500, ...smallWindow })
    await burstWithPause(cluster, node, parts, pauseAfterMs)
  })
}

clusterTest('a command with high priority passes a queue that has used up its memory', async (cluster) => {
  const node = await cluster.bootstrap(3, { ...options, maxPendingBytes: 20_000 })
  slow(cluster, [1], 'apply', true)
  const outcomes = range(200).map((i) => outcomeOf(node.propose(i)))
  expect(await outcomeOf(node.propose(0, { priority: 'high', timeoutMs: 400 }))).toBe('ok')
  expect(await outcomes[199]).toBe('overloaded')
})

clusterTest('small commands do not keep a large one out of the log', async (cluster) => {
  const leader = await cluster.bootstrap(3, { ...options, maxPendingBytes: 4000 })
  slow(cluster, [1], 'apply', true)
  const end = cluster.time.now + 2 * timeoutMs
  const writers = range(3).map(async () => {
    while (cluster.time.now < end) await leader.propose(1)
  })
  await cluster.sleep(100)
  expect(await outcomeOf(cluster.node(2).propose('x'.repeat(4000)))).toBe('ok')
  await Promise.all(writers)
})

clusterTest('a leader appends nothing while it has `maxPendingBytes` to apply', async (cluster) => {
  const leader = await cluster.bootstrap(3, { ...options, maxPendingBytes: 4000 })
  slow(cluster, [1], 'apply', true, 500)
  const large = leader.propose('x'.repeat(4000))
  await cluster.sleep(50)
  const { lastIndex } = leader.status()
  const small = cluster.node(2).propose(1)
  await cluster.sleep(300)
  expect(leader.status().lastIndex).toBe(lastIndex)
  await Promise.all([large, small])
})

clusterTest(
  'all members report an overloaded one until it has stopped refusing requests',
  async (cluster) => {
    await cluster.bootstrap(3, options)
    const overloaded = () =>
      cluster
        .node(3)
        .clusterStatus()
        .members.flatMap(({ id, isOverloaded }) => (isOverloaded ? [id] : []))
    slow(cluster, all, 'apply', true)
    await offer(cluster, 2, 1, 1000)
    expect(overloaded()).toEqual([])
    await offer(cluster, 2, 10, 2000)
    expect(overloaded()).toEqual([2])
    await cluster.sleep(2500)
    expect(overloaded()).toEqual([])
  },
)

clusterTest('a burst that can finish succeeds after light load on a slow network', async (cluster) => {
  const node = await cluster.bootstrap(3, options)
  cluster.latencyMs = 30
  for (const i of range(10)) await node.propose(i)
  await fill(node, 2000)
})

clusterTest('the first burst of a new cluster gets the whole window', async (cluster) => {
  const node = await cluster.bootstrap(3, defaults)
  cluster.latencyMs = 5
  const start = cluster.time.now
  await fill(node, 10_000)
  expect(cluster.time.now - start).toBeLessThan(250)
})

clusterTest('a burst is not judged by the cost of the commands that completed before it', async (cluster) => {
  const node = await cluster.bootstrap(3, defaults)
  slow(cluster, [1], 'apply', true, 5)
  await fill(node, 500)
  cluster.host(1).machine.apply = () => 0
  await expect(fill(node, 10_000)).resolves.toHaveLength(10_000)
})

clusterTest('a node accepts commands again after a period in which they were very slow', async (cluster) => {
  const node = await cluster.bootstrap(1, options)
  const outcomes: Promise<string>[] = []
  for (const step of range(400)) {
    cluster.host(1).machine.apply = () => cluster.sleep(step < 200 ? 1800 : 0)
    outcomes.push(outcomeOf(node.propose(step, { timeoutMs })))
    await cluster.sleep(100)
  }
  expect(new Set((await Promise.all(outcomes)).slice(-100))).toEqual(new Set(['ok']))
})

clusterTest('a burst gets a larger window once the network has become slower', async (cluster) => {
  const node = await cluster.bootstrap(3, defaults)
  for (const i of range(10)) await node.propose(i)
  cluster.latencyMs = 85
  const start = cluster.time.now
  await fill(node, 10_000)
  expect(cluster.time.now - start).toBeLessThan(4000)
})

clusterTest('commands with high priority keep succeeding if they alone overload a node', async (cluster) => {
  const limits = { maxBacklogMs: 200, minWindow: 8 }
  const node = await cluster.bootstrap(3, { ...options, ...withInternals({ limits }) })
  slow(cluster, [1], 'apply', true)
  const outcomes: Promise<string>[] = []
  for (const i of range(1000)) {
    outcomes.push(outcomeOf(node.propose(i, { priority: 'high' })))
    await cluster.sleep(10)
  }
  const late = (await Promise.all(outcomes)).slice(500)
  expect(new Set(late)).toEqual(new Set(['ok', 'overloaded']))
  expect(late.filter((outcome) => outcome === 'ok').length).toBeGreaterThan(0.8 * 250)
})

clusterTest('large commands do not have to wait for the window to open', async (cluster) => {
  const node = await cluster.bootstrap(3, defaults)
  cluster.latencyMs = 5
  const start = cluster.time.now
  await fill(node, 640, 16_000)
  expect(cluster.time.now - start).toBeLessThan(250)
})

clusterTest('proposals without a timeout all succeed, and take turns with the others', async (cluster) => {
  const node = await cluster.bootstrap(1, options)
  slow(cluster, [1], 'apply', true)
  const patient = Promise.all(range(400).map((i) => node.propose(i, { timeoutMs: Infinity })))
  await cluster.sleep(2000)
  await Promise.all([fill(node, 20), patient])
})

clusterTest('proposals without a timeout share `maxPendingBytes` with the others', async (cluster) => {
  const node = await cluster.bootstrap(1, { ...options, maxPendingBytes: 20_000 })
  const patient = range(200).map((i) => outcomeOf(node.propose(i, { timeoutMs: Infinity })))
  expect(await outcomeOf(node.propose(0))).toBe('overloaded')
  expect(new Set(await Promise.all(patient))).toEqual(new Set(['ok', 'overloaded']))
})

clusterTest('a query without a timeout is refused if it would wait beyond the default', async (cluster) => {
  const node = await cluster.bootstrap(1, options)
  slow(cluster, [1], 'query', true)
  const read = () => outcomeOf(node.read(null, { timeoutMs: Infinity }))
  const burst = Promise.all(range(300).map(read))
  await cluster.sleep(1000)
  expect([await read(), new Set(await burst)]).toEqual(['overloaded', new Set(['ok'])])
})

clusterTest('a caller that retries at once lets the node work', async (cluster) => {
  const node = await cluster.bootstrap(1, { maxPendingBytes: 4000 })
  const resume = stallDisk(cluster.host(1))
  const accepted = fill(node, 3, 1000)
  void cluster.sleep(100).then(resume)
  let refusals = 0
  while (refusals < 100 && (await outcomeOf(node.propose('x'.repeat(1000)))) === 'overloaded') refusals++
  expect([refusals > 0, refusals < 100, await accepted]).toMatchObject([true, true, { length: 3 }])
})

clusterTest(
  'one slow follower does not delay the cluster, and does not become its leader',
  async (cluster) => {
    const leader = await cluster.bootstrap(3, options)
    slow(cluster, [3], 'apply', true)
    const start = cluster.time.now
    for (const _ of range(30)) await fill(leader, 10)
    expect(cluster.time.now - start).toBeLessThan(200)
    expect(await outcomeOf(leader.transferLeadership(3))).toBe('transferee-not-ready')
  },
)

clusterTest('a flood of slow queries leaves about half of the time to writes', async (cluster) => {
  await cluster.bootstrap(3, defaults)
  slow(cluster, [1], 'query', true)
  slow(cluster, [1], 'apply', true)
  const node = cluster.node(1)
  for (const _ of range(450)) node.read(null).catch(() => {})
  await Promise.all(range(50).map(() => node.propose(0, { timeoutMs: 4000 })))
})
