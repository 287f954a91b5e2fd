import { MemStorage, type NodeId } from 'quorate-raft'
import { describe, expect } from 'vitest'
import { withInternals } from '../../../src/cluster/api/internals.ts'
import { clusterTest, type NodeCluster } from '../../support/node-cluster.ts'
import { fill, holdInRestore, outcomeOf, range, SlowMachine, track } from '../helpers.ts'

/**
 * Runs `work`, and returns the longest time in milliseconds for which a node's event loop was blocked
 * meanwhile.
 */
async function longestBlock(cluster: NodeCluster, id: NodeId, work: Promise<unknown>): Promise<number> {
  const { clock } = cluster.host(id)
  const tracked = track(work)
  let longest = 0
  while (tracked.outcome === 'pending') {
    const start = cluster.time.now
    await new Promise<void>((resolve) => clock.setTimer(1, resolve))
    longest = Math.max(longest, cluster.time.now - start)
  }
  await work
  return longest
}

describe('backlogs', () => {
  for (const kind of ['propose', 'read'] as const)
    clusterTest(
      `a backlog of slow ${kind} calls blocks neither heartbeats nor the event loop`,
      async (cluster) => {
        const leader = await cluster.bootstrap(3, { machine: (host) => new SlowMachine(host, 10) })
        const { term } = leader.status()
        const burst = Promise.all(range(200).map((i) => leader[kind](i)))
        expect(await longestBlock(cluster, 1, burst)).toBeLessThan(50)
        await cluster.converged()
        expect(leader.status()).toMatchObject({ role: 'leader', term })
      },
    )

  clusterTest('replaying a long log after a restart does not block the event loop', async (cluster) => {
    await fill(await cluster.bootstrap(1), 500)
    const node = await cluster.restart(1, { machine: (host) => new SlowMachine(host, 1) })
    expect(await longestBlock(cluster, 1, node.barrier())).toBeLessThan(20)
  })

  clusterTest('serializing a snapshot does not block the event loop', async (cluster) => {
    const node = await cluster.bootstrap(1, { storage: new MemStorage() })
    const { clock, machine } = cluster.host(1)
    machine.snapshot = function* () {
      for (const _ of range(500)) {
        clock.advance(1)
        yield Uint8Array.of(0)
      }
    }
    const taken = cluster.sleep(2).then(() => node.snapshot())
    expect(await longestBlock(cluster, 1, taken)).toBeLessThan(20)
  })

  clusterTest('a mass timeout does not block the event loop', async (cluster) => {
    const node = await cluster.bootstrap(1)
    const { clock } = cluster.host(1)
    const waits = range(5000).map(() =>
      node.waitForApplied(99, { timeoutMs: 50 }).catch(() => clock.advance(0.02)),
    )
    expect(await longestBlock(cluster, 1, Promise.all(waits))).toBeLessThan(20)
  })

  clusterTest('thousands of requests that wait for a leader complete after the election', async (cluster) => {
    await cluster.bootstrap(3)
    cluster.crash(1)
    const node = cluster.node(2)
    await Promise.all([fill(node, 3000), ...range(3000).map(() => node.barrier())])
    expect(await cluster.converged()).toHaveLength(3000)
  })

  clusterTest('a lagging follower has at most 4 MiB of entries in flight', async (cluster) => {
    const leader = await cluster.bootstrap(3)
    let bytes = 0
    cluster.filter = (message) => {
      if (message.type === 'MsgApp' && message.to === 3) bytes += 500_000 * message.entries.length
      return message.type !== 'MsgAppResp' || message.from !== 3
    }
    await fill(leader, 16, 500_000)
    expect(bytes).toBeLessThanOrEqual(5_000_000)
  })
})

describe('a follower that is restoring a snapshot', () => {
  clusterTest('votes and acknowledges entries, but serves no read', async (cluster) => {
    await cluster.bootstrap(3, { snapshots: false })
    const finish = await holdInRestore(cluster, 3)
    const read = cluster.node(3).read(null, { consistency: 'local' })
    cluster.crash(1)
    await cluster.node(2).propose(20)
    finish()
    expect(await read).not.toContain('incomplete')
    expect(await cluster.converged()).toEqual(range(21))
  })

  clusterTest('is waited for by stop()', async (cluster) => {
    await cluster.bootstrap(3, { snapshots: false })
    const finish = await holdInRestore(cluster, 3)
    const stopping = track(cluster.node(3).stop())
    await cluster.sleep(2000)
    expect(stopping.outcome).toBe('pending')
    finish()
    await cluster.until(() => stopping.outcome === 'ok')
  })

  clusterTest('accepts a bounded number of entries, and a later snapshot afterwards', async (cluster) => {
    const leader = await cluster.bootstrap(3, {
      snapshots: { trailingEntries: 0, maxRetainedBytes: 0 },
      ...withInternals({ limits: { maxBacklogCommands: 20 } }),
    })
    const finish = await holdInRestore(cluster, 3)
    const { lastIndex } = leader.status()
    for (const _ of range(10)) await fill(leader, 10)
    expect(cluster.node(3).status().lastIndex).toBeLessThanOrEqual(lastIndex + 40)
    await leader.snapshot()
    await cluster.sleep(500)
    finish()
    expect(await cluster.converged()).toHaveLength(120)
    await cluster.sleep(50)
    expect(cluster.host(3).snapshotFiles).toHaveLength(1)
  })
})

clusterTest('a follower that was paused reads its heartbeats before it campaigns', async (cluster) => {
  await cluster.bootstrap(3)
  const host = cluster.host(2)
  host.events.length = 0
  host.clock.pause(2000)
  await cluster.sleep(2500)
  expect(host.eventsOf('electionStarted')).toEqual([])
})

for (const method of ['snapshot', 'lastIndex'])
  clusterTest(`a follower stops with a StorageError if storage.${method}() throws`, async (cluster) => {
    const leader = await cluster.bootstrap(3, { snapshots: { everyEntries: 1, minRatio: 0 } })
    Object.assign(cluster.host(2).storage, { [method]: () => BigInt('unreadable') })
    await leader.propose('a')
    expect(await cluster.failure(2)).toMatchObject({ code: 'ERR_STORAGE', cause: { name: 'SyntaxError' } })
  })

for (const method of ['lastIndex', 'firstIndex', 'term'])
  clusterTest(`a node stops if storage.${method}() throws`, async (cluster) => {
    const node = await cluster.bootstrap(3)
    Object.assign(cluster.host(1).storage, { [method]: () => BigInt('unreadable') })
    const proposal = outcomeOf(node.propose('a'))
    const error = await cluster.failure(1)
    expect(error.message).toContain('unreadable')
    expect(error).toMatchObject({ code: 'ERR_STORAGE', cause: { name: 'SyntaxError' } })
    await proposal
    expect(node.status().state).toBe('stopped')
    await node.stop()
  })
