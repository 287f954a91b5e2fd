import { MemStorage } from 'quorate-raft'
import { expect } from 'vitest'
import { clusterTest, type NodeCluster } from '../../support/node-cluster.ts'
import { fill, forgeRequest, holdInRestore, leaveBehind, range, recordRequests } from '../helpers.ts'

/**
 * Starts node 3 behind a snapshot of 100 kB, and resolves during the transfer, which takes about a second.
 */
async function startTransfer(cluster: NodeCluster) {
  await cluster.bootstrap(3, { snapshots: { trailingEntries: 0, maxRate: 100_000 } })
  await leaveBehind(cluster, 3, 10, 10_000)
  const requests = recordRequests(cluster, 'snapshot')
  await cluster.start(3)
  await cluster.until(() => requests.length === 3)
  return requests
}

clusterTest('a snapshot is sent in chunks at snapshots.maxRate', async (cluster) => {
  const requests = await startTransfer(cluster)
  const start = cluster.time.now
  expect(await cluster.converged()).toHaveLength(10)
  expect(requests.map(({ offset }) => offset)).toEqual(range(11).map((i) => 10_000 * i))
  expect(cluster.time.now - start).toBeGreaterThan(750)
  expect(cluster.host(3).eventsOf('snapshotInstalled')).toHaveLength(1)
})

for (const id of [1, 3])
  clusterTest(
    `a snapshot is transferred if only the ${id === 1 ? 'follower' : 'leader'} has a snapshot store`,
    async (cluster) => {
      const storage = new MemStorage()
      cluster.initialMembers = [1, 2, 3]
      cluster.options = { snapshots: false }
      const start = (node: number) => cluster.start(node, node === id ? { storage } : {})
      await Promise.all([1, 2, 3].map(start))
      await cluster.elect(1)
      await leaveBehind(cluster, 3)
      await start(3)
      expect(await cluster.converged()).toEqual(range(20))
    },
  )

clusterTest('a new member catches up from a snapshot that predates it', async (cluster) => {
  const leader = await cluster.bootstrapFirst({ snapshots: false })
  await fill(leader, 5)
  await leader.snapshot()
  await cluster.join(2)
  await cluster.restart(2)
  expect(await cluster.converged()).toEqual(range(5))
})

for (const fault of ['request', 'response'])
  clusterTest(`a transfer continues after a lost ${fault}`, async (cluster) => {
    await startTransfer(cluster)
    cluster.intercept = async ({ type }, send) => {
      if (type !== 'snapshot') return send()
      cluster.intercept = (_, next) => next()
      if (fault === 'response') await send()
      throw new Error('connection reset')
    }
    expect(await cluster.converged()).toHaveLength(10)
    expect(cluster.host(1).warnings).toEqual([])
    await cluster.sleep(50)
    expect(cluster.host(3).snapshotFiles).toHaveLength(1)
  })

clusterTest('a leader cancels a transfer when it steps down', async (cluster) => {
  const requests = await startTransfer(cluster)
  await cluster.node(1).transferLeadership(2)
  expect(await cluster.converged()).toHaveLength(10)
  await cluster.sleep(1000)
  expect(requests.filter(({ from }) => from === 1)).toHaveLength(3)
})

clusterTest('a leader cancels a transfer when it stops', async (cluster) => {
  const requests = await startTransfer(cluster)
  // Without a successor, the node is still the leader when it stops.
  await cluster.node(1).stop({ transfer: false })
  await cluster.sleep(1000)
  expect(requests.filter(({ from }) => from === 1)).toHaveLength(3)
  expect(cluster.host(1).warnings).toEqual([])
})

clusterTest('a follower refuses another snapshot while it is restoring one', async (cluster) => {
  const { term } = (await cluster.bootstrap(3, { snapshots: false })).status()
  await holdInRestore(cluster, 3)
  const request = { type: 'snapshot', transfer: 1, term, index: 9, offset: 0, last: null } as const
  expect(await forgeRequest(cluster.host(3), 1, request)).toHaveProperty('error.reason', 'snapshot-rejected')
})

clusterTest('the next leader replaces an interrupted transfer', async (cluster) => {
  await startTransfer(cluster)
  await cluster.node(2).snapshot()
  cluster.crash(1)
  expect(await cluster.converged()).toHaveLength(10)
  await cluster.sleep(50)
  expect(cluster.host(3).snapshotFiles).toHaveLength(1)
})

for (const cause of ['the sender falls silent', 'the follower stops'])
  clusterTest(`a partial file is deleted when ${cause}`, async (cluster) => {
    await startTransfer(cluster)
    const host = cluster.host(3)
    expect(host.snapshotFiles).toHaveLength(2)
    cluster.network.isolate(3)
    await (cause === 'the follower stops' ? host.node.stop() : cluster.sleep(5200))
    expect(host.snapshotFiles).toHaveLength(1)
  })

clusterTest('a transfer from the leader is abandoned if the follower has its index', async (cluster) => {
  const { term, commit: index } = (await cluster.bootstrap(3)).status()
  const request = { type: 'snapshot', transfer: 1, term, index, offset: 0, last: null } as const
  await forgeRequest(cluster.host(3), 1, request, [Uint8Array.of(1)])
  expect(cluster.host(3).snapshotFiles).toHaveLength(2)
  await cluster.sleep(5200)
  expect(cluster.host(3).snapshotFiles).toHaveLength(1)
})

clusterTest('a complete snapshot is deleted if the follower has its index', async (cluster) => {
  const { term, commit: index, confState } = (await cluster.bootstrap(3)).status()
  const last = { session: null, term, confState }
  const request = { type: 'snapshot', transfer: 1, term, index, offset: 0, last } as const
  await forgeRequest(cluster.host(3), 1, request, [Uint8Array.of(1)])
  await cluster.sleep(50)
  expect(cluster.host(3).snapshotFiles).toHaveLength(1)
})

clusterTest('a follower applies its waiting entries before it restores a snapshot', async (cluster) => {
  const leader = await cluster.bootstrap(3, { snapshots: false })
  const host = cluster.host(3)
  const apply = host.machine.apply.bind(host.machine)
  let costMs = 1000
  host.machine.apply = (command) => cluster.sleep(costMs).then(() => apply(command))
  await fill(leader, 5)
  await cluster.sleep(100)
  cluster.network.isolate(3)
  await cluster.sleep(400)
  await fill(leader, 5)
  await leader.snapshot()
  cluster.network.heal()
  await cluster.until(() => host.eventsOf('snapshotInstalled').length === 1)
  costMs = 0
  expect(await cluster.converged()).toHaveLength(10)
})

clusterTest('a chunk that does not continue the transfer is refused', async (cluster) => {
  const requests = await startTransfer(cluster)
  await cluster.sleep(20)
  // With its id, the request would get the cached response.
  const { id: _, ...previous } = requests[2]!
  const next = { ...previous, offset: 30_000 }
  for (const [from, request] of [
    [1, previous],
    [2, next],
    [1, { ...next, transfer: 1 }],
    [2, { ...next, offset: 0, term: next.term - 1 }],
  ] as const)
    expect(await forgeRequest(cluster.host(3), from, request, [Uint8Array.of(1)])).toHaveProperty(
      'error.reason',
    )
  expect(await cluster.converged()).toHaveLength(10)
  expect(requests).toHaveLength(11)
})

clusterTest('crashes during transfers and restores leak no files', async (cluster) => {
  const requests = await startTransfer(cluster)
  const host = cluster.host(3)
  const counts: number[] = []
  for (const _ of range(3)) {
    // Unlike a power loss, this keeps the partial file.
    host.clock.crash()
    host.disk.crash()
    await cluster.start(3)
    const sent = requests.length
    await cluster.until(() => requests.length > sent + 1 && requests.at(-1)?.offset === 20_000)
    counts.push(host.snapshotFiles.length)
  }
  for (const _ of range(3)) {
    await holdInRestore(cluster, 3)
    counts.push(host.snapshotFiles.length)
  }
  expect(Math.max(...counts)).toBe(2)
  await cluster.restart(3)
  expect(await cluster.converged()).toHaveLength(70)
  expect(host.snapshotFiles).toHaveLength(1)
})

clusterTest(
  'a leader sends its live state if its snapshot is corrupt and the quorum needs the follower',
  async (cluster) => {
    await cluster.bootstrap(3, { snapshots: false })
    await leaveBehind(cluster, 3)
    const host = cluster.host(1)
    host.disk.flipBit(host.snapshotFiles[0]!)
    cluster.crash(2)
    await cluster.start(3)
    expect(await cluster.converged([1, 3])).toEqual(range(20))
    await cluster.sleep(1_000)
    expect(host.snapshotFiles).toHaveLength(1)
    await cluster.restart(1)
    expect(await cluster.converged([1, 3])).toEqual(range(20))
  },
)

for (const damage of ['corrupt', 'missing'])
  clusterTest(`a leader replaces its ${damage} snapshot from live state`, async (cluster) => {
    await cluster.bootstrap(3, { snapshots: false })
    await leaveBehind(cluster, 3)
    const host = cluster.host(1)
    const [path = ''] = host.snapshotFiles
    if (damage === 'corrupt') host.disk.flipBit(path)
    else host.disk.callSync({ op: 'remove', path })
    await cluster.start(3)
    expect(await cluster.converged()).toEqual(range(20))
    expect(host.warnings).toEqual([expect.stringContaining('replacing it with a new snapshot')])
    await cluster.restart(1)
    expect(await cluster.converged()).toEqual(range(20))
  })

/**
 * Sends node 3 a snapshot of 100 parts with a window of five. Returns the time and the most parts in flight.
 */
async function transferWith(cluster: NodeCluster, delayMs: (part: number) => number) {
  const partBytes = 2 ** 16
  cluster.maxMessageBytes = 2 * partBytes
  await cluster.bootstrap(3, {
    maxCommandBytes: 1000,
    snapshots: { trailingEntries: 0 },
    raft: { maxInflightBytes: 4 * partBytes },
  })
  cluster.host(1).machine.snapshot = () => Buffer.from(JSON.stringify(range(20)).padEnd(100 * partBytes))
  await leaveBehind(cluster, 3)

  const parts = { sent: 0, inFlight: 0, mostInFlight: 0 }
  cluster.intercept = async ({ type }, send) => {
    // A poll follows its request on the same link.
    if (type === 'poll') await cluster.sleep(delayMs(0))
    if (type !== 'snapshot') return send()
    parts.mostInFlight = Math.max(parts.mostInFlight, ++parts.inFlight)
    await cluster.sleep(delayMs(parts.sent++))
    return send().finally(() => parts.inFlight--)
  }
  const startedAt = cluster.time.now
  await cluster.start(3)
  await cluster.until(() => cluster.host(3).eventsOf('snapshotInstalled').length > 0)
  expect(await cluster.converged()).toEqual(range(20))
  expect(parts.sent).toBe(101)
  return { ...parts, ms: cluster.time.now - startedAt }
}

clusterTest(
  'a distant follower gets the window of the log in each round trip, in any order',
  async (cluster) => {
    const { ms, mostInFlight } = await transferWith(cluster, (part) => 100 - 10 * (part % 5))
    expect(mostInFlight).toBe(5)
    expect(ms).toBeLessThan(25 * 100)
  },
)

for (const [queueParts, window] of [
  [2, 1],
  [8, 3],
] as const) {
  clusterTest(
    `a transport's queue of ${queueParts} parts limits the window to ${window}`,
    async (cluster) => {
      cluster.maxQueueBytes = queueParts * 2 ** 16
      expect(await transferWith(cluster, () => 20)).toMatchObject({ mostInFlight: window })
    },
  )
}

clusterTest('transfers that keep being refused cause a warning with the cause', async (cluster) => {
  await cluster.bootstrap(3, { snapshots: { trailingEntries: 0 } })
  await leaveBehind(cluster, 3)
  const transfers = new Set<number>()
  cluster.intercept = (request, send) => {
    if (request.type !== 'snapshot') return send()
    transfers.add(request.transfer)
    return Promise.reject(Object.assign(new Error('the queue is full'), { mayHaveArrived: false }))
  }
  const warnings = () => cluster.host(1).warnings.filter((warning) => warning.includes('snapshot'))

  await cluster.start(3)
  await cluster.until(() => transfers.size === 3)
  expect(warnings()).toEqual([])
  await cluster.until(() => transfers.size === 4)
  expect(warnings()).toEqual([expect.stringMatching(/to node n3.*the queue is full.*keeps failing/)])
})

clusterTest('a slow link carries one part at a time', async (cluster) => {
  expect(await transferWith(cluster, () => 200)).toMatchObject({ mostInFlight: 1 })
})

clusterTest(
  'a follower holds at most 128 early parts, and only until their transfer ends',
  async (cluster) => {
    const { term } = (await cluster.bootstrap(3)).status()
    const send = (transfer: number, offset: number) =>
      forgeRequest(cluster.host(3), 1, { type: 'snapshot', transfer, term, index: 99, offset, last: null }, [
        Uint8Array.of(1),
      ])
    await send(1, 0)
    const responses: unknown[] = []
    for (const i of range(130)) void send(1, 2 + i).then((response) => responses.push(response))
    await cluster.sleep(100)
    expect(responses).toHaveLength(2)

    await send(2, 0)
    expect(responses).toMatchObject(range(130).map(() => ({ error: { reason: 'snapshot-rejected' } })))
  },
)

clusterTest('a link of 700 kbit/s completes a transfer, also without `isInTransit`', async (cluster) => {
  await cluster.bootstrap(3, { snapshots: { trailingEntries: 0 } })
  await leaveBehind(cluster, 3, 11, 100_000)
  let link = Promise.resolve()
  cluster.intercept = async (request, send) => {
    if (request.type === 'snapshot' && request.last === null)
      link = link.then(() => cluster.sleep((8 * 2 ** 20) / 700))
    if (request.type === 'snapshot' || request.type === 'poll') await link
    return send()
  }
  await cluster.start(3)
  expect(await cluster.converged()).toHaveLength(11)
})
