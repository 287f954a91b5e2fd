import { describe, expect } from 'vitest'
import { deferred } from '../../../src/common/time/async.ts'
import { clusterTest, ListMachine, type NodeCluster } from '../../support/node-cluster.ts'
import { fill, leaveBehind, outcomeOf, range, track } from '../helpers.ts'

/**
 * Proposes commands one at a time, slowly enough for each snapshot to complete. Returns the number of
 * snapshots.
 */
async function write(cluster: NodeCluster, count: number, size = 1): Promise<number> {
  for (const _ of range(count)) await Promise.all([fill(cluster.node(1), 1, size), cluster.sleep(3)])
  return cluster.host(1).eventsOf('snapshotTaken').length
}

/** Makes calls on a node's snapshot files fail with `code`, until the disk's `fault` is reset. */
function failSnapshotFiles(cluster: NodeCluster, id: number, op: string, code: string): void {
  cluster.host(id).disk.fault = (call, path) =>
    call.op === op && path.includes('/snapshots/') ? code : undefined
}

describe('policy', () => {
  clusterTest('everyEntries triggers snapshots, and trailingEntries remain in the log', async (cluster) => {
    const node = await cluster.bootstrap(1, { snapshots: { everyEntries: 20, trailingEntries: 5 } })
    expect(await write(cluster, 70)).toBe(3)
    const host = cluster.host(1)
    expect(node.status().firstIndex).toBe(host.eventsOf('snapshotTaken').at(-1)!.index - 4)
    expect(host.snapshotFiles).toHaveLength(1)
  })

  clusterTest(
    'everyBytes triggers snapshots, and limits the size of the trailing entries',
    async (cluster) => {
      const node = await cluster.bootstrap(1, { snapshots: { everyBytes: 20_000, minRatio: 0 } })
      expect(await write(cluster, 61, 1000)).toBe(3)
      expect(node.status().lastIndex - node.status().firstIndex).toBeLessThan(8)
    },
  )

  clusterTest('a burst of cheap commands counts as the few entries that hold it', async (cluster) => {
    const node = await cluster.bootstrap(1, { snapshots: { everyEntries: 100 } })
    await fill(node, 3000)
    expect(await write(cluster, 1)).toBe(0)
  })

  clusterTest(
    'slow commands trigger a snapshot of a large state, unless that is slower still',
    async (cluster) => {
      const node = await cluster.bootstrap(1, { snapshots: { everyApplyMs: 200 } })
      await fill(node, 1, 100_000)
      await node.snapshot()
      const { machine, clock } = cluster.host(1)
      const snapshot = machine.snapshot.bind(machine)
      machine.apply = () => clock.advance(20)
      machine.snapshot = () => {
        clock.advance(100)
        return snapshot()
      }
      for (const [commands, snapshots] of [
        [9, 1],
        [1, 2],
        [19, 2],
        [3, 3],
      ] as const) {
        await write(cluster, commands)
        await cluster.sleep(200)
        expect(cluster.host(1).eventsOf('snapshotTaken')).toHaveLength(snapshots)
      }
    },
  )

  clusterTest('minRatio postpones snapshots of a large state', async (cluster) => {
    const node = await cluster.bootstrap(1, { snapshots: { everyEntries: 5 } })
    await fill(node, 1, 100_000)
    await node.snapshot()
    expect(await write(cluster, 20, 1000)).toBe(1)
    expect(await write(cluster, 6, 1000)).toBe(2)
  })

  clusterTest(
    'with snapshots: false, only snapshot() takes one, and only if it is needed',
    async (cluster) => {
      const node = await cluster.bootstrap(1, { snapshots: false })
      cluster.host(1).machine.apply = () => cluster.sleep(2000)
      for (const i of range(4)) await node.propose(i)
      const position = { index: node.status().applied, term: node.status().term }
      expect(cluster.host(1).eventsOf('snapshotTaken')).toEqual([])
      expect(await Promise.all([node.snapshot(), node.snapshot()])).toEqual([position, position])
      expect(cluster.host(1).eventsOf('snapshotTaken')).toMatchObject([position])
    },
  )

  clusterTest('a snapshot completes after its caller has timed out', async (cluster) => {
    const node = await cluster.bootstrap(1)
    cluster.host(1).diskLatencyMs = 50
    expect(await outcomeOf(node.snapshot({ timeoutMs: 20 }))).toBe('OutcomeUnknownError')
    await cluster.until(() => cluster.host(1).eventsOf('snapshotTaken').length === 1)
  })
})

describe('log retention', () => {
  /** Restarts node 3 behind a snapshot that takes a second to send, under constant writes. */
  async function catchUpUnderWrites(cluster: NodeCluster, commandBytes: number): Promise<void> {
    // The padding keeps the size of the snapshot constant.
    const machine = () =>
      Object.assign(new ListMachine(), { snapshot: () => Buffer.from('[]'.padEnd(50_000)) })
    const snapshots = { everyEntries: 10, trailingEntries: 0, minRatio: 0, maxRetainedBytes: 15_000 }
    await cluster.bootstrap(3, { machine, snapshots: { ...snapshots, maxRate: 50_000 } })
    await leaveBehind(cluster, 3)
    await cluster.start(3)
    for (const _ of range(100)) await Promise.all([fill(cluster.node(1), 1, commandBytes), cluster.sleep(30)])
  }

  clusterTest('a follower catches up with one snapshot while the leader takes more', async (cluster) => {
    await catchUpUnderWrites(cluster, 1000)
    const { applied, firstIndex } = cluster.node(1).status()
    expect(cluster.node(3).status().applied).toBe(applied)
    expect(cluster.host(3).eventsOf('snapshotInstalled')).toHaveLength(1)
    expect(applied - firstIndex).toBeLessThan(20)
    expect(cluster.host(1).warnings).toEqual([])
  })

  clusterTest('if writes outpace the transfer, the leader compacts and warns', async (cluster) => {
    await catchUpUnderWrites(cluster, 5000)
    expect(cluster.host(1).warnings).toEqual([
      expect.stringContaining('node n3 is more than snapshots.maxRetainedBytes'),
    ])
    await cluster.node(3).barrier()
  })
})

describe('transient store errors', () => {
  for (const [op, code] of [
    ['open', 'EMFILE'],
    ['write', 'ENOSPC'],
    ['sync', 'EIO'],
    ['rename', 'EIO'],
  ] as const)
    clusterTest(
      `a snapshot is retried after ${code} from ${op}, and the node keeps serving`,
      async (cluster) => {
        await cluster.bootstrap(1, { snapshots: { everyEntries: 10 } })
        const host = cluster.host(1)
        failSnapshotFiles(cluster, 1, op, code)
        expect(await write(cluster, 30)).toBe(0)
        expect(host.warnings).toEqual([expect.stringContaining('could not take a snapshot')])
        expect(cluster.node(1).metrics().snapshotFailures).toBeGreaterThan(0)
        host.disk.fault = null
        await cluster.until(() => host.eventsOf('snapshotTaken').length === 1)
        expect(cluster.node(1).metrics().snapshotFailures).toBe(0)
        await cluster.restart(1)
        expect(await cluster.converged()).toHaveLength(30)
        expect(host.snapshotFiles).toHaveLength(1)
      },
    )

  clusterTest('a failure to record a snapshot in the log is fatal', async (cluster) => {
    const node = await cluster.bootstrap(1)
    cluster.host(1).disk.fault = ({ op }, path) =>
      op === 'write' && path.endsWith('.wal') ? 'EIO' : undefined
    track(node.snapshot())
    expect(await cluster.failure(1)).toMatchObject({ code: 'ERR_WAL_FAILED' })
  })

  clusterTest('an initial member retries its initial snapshot', async (cluster) => {
    cluster.initialMembers = [1, 2]
    failSnapshotFiles(cluster, 1, 'open', 'EMFILE')
    for (const id of [1, 2]) await cluster.start(id)
    await cluster.until(() => cluster.host(1).warnings.length > 0)
    cluster.host(1).disk.fault = null
    await cluster.node(1).propose('a')
  })

  for (const [action, mode] of [
    ['store', 'create'],
    ['read', 'read'],
  ] as const)
    clusterTest(
      `a follower that cannot ${action} the snapshot of its leader catches up later`,
      async (cluster) => {
        await cluster.bootstrap(3, { snapshots: false })
        await leaveBehind(cluster, 3)
        await cluster.start(3)
        cluster.host(3).disk.fault = (call, path) =>
          call.op === 'open' && call.mode === mode && path.includes('/snapshots/') ? 'EMFILE' : undefined
        await cluster.sleep(1000)
        expect(cluster.host(3).warnings).toContainEqual(expect.stringContaining(`could not ${action}`))
        cluster.host(3).disk.fault = null
        expect(await cluster.converged()).toEqual(range(20))
      },
    )

  clusterTest('a file that cannot be deleted is reported, and deleted at the next start', async (cluster) => {
    const node = await cluster.bootstrap(1)
    const host = cluster.host(1)
    failSnapshotFiles(cluster, 1, 'remove', 'EIO')
    await node.snapshot()
    expect(host.warnings).toEqual([expect.stringContaining('could not delete')])
    host.disk.fault = null
    await cluster.restart(1)
    expect(host.snapshotFiles).toHaveLength(1)
  })
})

describe('a snapshot in progress', () => {
  /** Starts a snapshot on a node, and returns a function that lets its serialization finish. */
  async function holdSnapshot(cluster: NodeCluster, id: number): Promise<() => void> {
    const { machine, node } = cluster.host(id)
    const gate = deferred()
    const bytes = Buffer.from(JSON.stringify(machine.items))
    machine.snapshot = () => ({ serialize: () => gate.promise.then(() => bytes) })
    track(node.snapshot())
    await cluster.sleep(1)
    return gate.resolve
  }

  clusterTest('is discarded if a later one arrives from the leader', async (cluster) => {
    const leader = await cluster.bootstrap(3, { snapshots: false })
    const finish = await holdSnapshot(cluster, 3)
    cluster.network.isolate(3)
    await cluster.sleep(400)
    await fill(leader, 5)
    await leader.snapshot()
    cluster.network.heal()
    await cluster.converged()
    finish()
    await cluster.sleep(50)
    expect(cluster.host(3).snapshotFiles).toHaveLength(1)
    await cluster.restart(3)
    expect(await cluster.converged()).toEqual(range(5))
  })

  clusterTest('is abandoned when the node stops', async (cluster) => {
    const node = await cluster.bootstrap(1)
    const { storage, snapshotFiles } = cluster.host(1)
    void cluster.sleep(100).then(await holdSnapshot(cluster, 1))
    await node.stop({ timeoutMs: 0 })
    expect(storage.snapshot()).toMatchObject({ index: 1 })
    expect(cluster.host(1).snapshotFiles).toEqual(snapshotFiles)
  })
})

clusterTest('snapshot() resolves after its event', async (cluster) => {
  const node = await cluster.bootstrap(1, { snapshots: false })
  await node.propose('a')
  const snapshot = await node.snapshot()
  expect(cluster.host(1).eventsOf('snapshotTaken')).toMatchObject([snapshot])
})
