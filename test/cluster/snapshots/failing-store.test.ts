/** A snapshot store whose calls fail or hang, while the log works. */

import { describe, expect, test, vi } from 'vitest'
import { WatchedStore } from '../../../src/cluster/snapshots/watched-store.ts'
import { deferred } from '../../../src/common/time/async.ts'
import type { SnapshotStore } from '../../../src/storage/snapshot-store.ts'
import { VirtualTime } from '../../../tools/sim/common/env/virtual-clock.ts'
import { clusterTest, type NodeCluster } from '../../support/node-cluster.ts'
import { fill, leaveBehind, range } from '../helpers.ts'

/** Long timeouts keep minutes of virtual time cheap. */
const options = { electionTimeoutMs: 1000, heartbeatIntervalMs: 300, snapshots: { trailingEntries: 0 } }
const minute = 60_000

const leaderStore = (cluster: NodeCluster): SnapshotStore => cluster.host(1).storage.snapshotStore
const hangWarning = (method: string): unknown =>
  expect.stringContaining(`${method}() on the snapshot store has made no progress`)

function denyReads(cluster: NodeCluster) {
  return vi.spyOn(leaderStore(cluster), 'read').mockImplementation(() => {
    throw new Error('access denied')
  })
}

describe('a leader that cannot read its snapshots', () => {
  clusterTest('backs off, warns once a minute, and feeds the follower afterward', async (cluster) => {
    await cluster.bootstrap(3, options)
    await leaveBehind(cluster, 3)
    await cluster.sleep(3000)
    await cluster.node(1).propose('last')
    await cluster.node(1).snapshot()
    const read = denyReads(cluster)
    const save = vi.spyOn(leaderStore(cluster), 'save')
    await cluster.start(3)
    await cluster.sleep(2 * minute)
    // The delays are 1, 2, 4, 8, 16, 32 and 60 seconds.
    expect(save).toHaveBeenCalledTimes(7)
    const warning: unknown = expect.stringContaining('access denied; replacing it')
    expect(cluster.host(1).warnings).toEqual([warning, warning])

    read.mockRestore()
    expect(await cluster.converged()).toEqual([...range(20), 'last'])
  })

  clusterTest('does not back off for snapshots that newer ones have replaced', async (cluster) => {
    const leader = await cluster.bootstrap(3, options)
    await leaveBehind(cluster, 3)
    await cluster.sleep(3000)
    await leader.propose('last')
    await leader.snapshot()
    const store = leaderStore(cluster)
    const original = store.read.bind(store)
    let reads = 0
    vi.spyOn(store, 'read').mockImplementation(async function* (ref) {
      if (++reads <= 6) {
        await leader.propose(`during read ${reads}`)
        await leader.snapshot()
        throw new Error('deleted')
      }
      yield* original(ref)
    })
    await cluster.start(3)
    await cluster.until(() => cluster.host(3).eventsOf('snapshotInstalled').length > 0, 15_000)
    expect(reads).toBe(7)
  })

  clusterTest('does not back off for the transfers that the network has failed', async (cluster) => {
    await cluster.bootstrap(3, { snapshots: { trailingEntries: 0 } })
    await leaveBehind(cluster, 3)
    const transfers = new Set<number>()
    cluster.intercept = (request, send) => {
      if (request.type !== 'snapshot' || transfers.add(request.transfer).size > 10) return send()
      return Promise.reject(Object.assign(new Error('the queue is full'), { mayHaveArrived: false }))
    }
    await cluster.start(3)
    await cluster.until(() => transfers.size === 10)
    cluster.host(1).disk.flipBit(cluster.host(1).snapshotFiles[0]!)
    await cluster.until(() => cluster.host(3).eventsOf('snapshotInstalled').length > 0, 5000)
    expect(cluster.host(1).warnings.at(-1)).toContain('replacing it with a new snapshot')
  })
})

describe('a call that hangs', () => {
  for (const method of ['save', 'delete', 'read'] as const)
    clusterTest(`in ${method}() is named after a minute, and may still complete`, async (cluster) => {
      const leader = await cluster.bootstrap(3, options)
      const store = leaderStore(cluster)
      const hang = deferred()
      const original = store[method].bind(store) as (argument: unknown) => never
      async function* read(ref: unknown): AsyncGenerator<Uint8Array> {
        await hang.promise
        yield* original(ref) as AsyncIterable<Uint8Array>
      }
      const call = (argument: unknown) => hang.promise.then(() => original(argument))
      Object.assign(store, { [method]: method === 'read' ? read : call })
      cluster.crash(3)
      await cluster.sleep(3000)
      await fill(leader, 20)
      const snapshot = leader.snapshot({ timeoutMs: Infinity })
      await cluster.sleep(100)
      await cluster.start(3)

      await cluster.sleep(minute - 1000)
      expect(cluster.host(1).warnings).toEqual([])
      await cluster.sleep(5000)
      expect(cluster.host(1).warnings).toEqual([hangWarning(method)])
      expect(leader.health()).toBe('ready')
      await cluster.node(2).propose('during')

      hang.resolve()
      await snapshot
      expect(await cluster.converged()).toEqual([...range(20), 'during'])
    })

  for (const method of ['isEmpty', 'prune'] as const)
    clusterTest(`in ${method}() is named during the start`, async (cluster) => {
      const hang = deferred<true>()
      const open = cluster.openStorage.bind(cluster)
      cluster.openStorage = async (id) => {
        const storage = await open(id)
        Object.assign(storage.snapshotStore, { [method]: () => hang.promise })
        return storage
      }
      const started = cluster.bootstrap(1, { ...options, timeoutMs: 2 * minute })
      await cluster.sleep(minute + 1000)
      expect(cluster.host(1).warnings).toContainEqual(hangWarning(method))
      hang.resolve(true)
      await started
    })
})

clusterTest('a transfer that waits for its peer for minutes causes no warning', async (cluster) => {
  await cluster.bootstrap(3, { ...options, snapshots: { trailingEntries: 0, maxRate: 15 } })
  cluster.crash(3)
  await cluster.sleep(3000)
  await fill(cluster.node(1), 2, 1000)
  await cluster.node(1).snapshot()
  const startedAt = cluster.time.now
  await cluster.start(3)
  await cluster.until(() => cluster.host(3).eventsOf('snapshotInstalled').length > 0, 5 * minute)
  expect(cluster.time.now - startedAt).toBeGreaterThan(2 * minute)
  for (const id of [1, 3])
    expect(cluster.host(id).warnings).not.toContainEqual(expect.stringContaining('no progress'))
})

describe('WatchedStore', () => {
  const chunk = Uint8Array.of(1)
  const never = (): Promise<never> => new Promise(() => {})

  function watch(store: Partial<SnapshotStore>) {
    const time = new VirtualTime()
    const clock = time.createClock()
    const log = vi.fn<(level: string, message: string) => boolean>()
    const sleep = (ms: number): Promise<void> => new Promise((resolve) => clock.setTimer(ms, resolve))
    return { time, log, sleep, watched: new WatchedStore({ clock, log }, store as SnapshotStore) }
  }

  test('counts neither a slow source, nor a slow consumer, nor the sum of slow chunks', async () => {
    const { time, log, sleep, watched } = watch({
      async save(chunks) {
        for await (const _ of chunks) await sleep(minute - 1)
        return chunk
      },
      async *read() {
        for (const _ of range(3)) yield await sleep(minute - 1).then(() => chunk)
      },
    })
    async function* source(): AsyncGenerator<Uint8Array> {
      for await (const one of watched.read(chunk)) yield await sleep(2 * minute).then(() => one)
    }
    await time.settle(watched.save(source()), 20 * minute)
    await time.run(2 * minute)
    expect(log).not.toHaveBeenCalled()
  })

  test('warns each minute about a save that hangs after its last chunk, until the stop', async () => {
    const { time, log, watched } = watch({ save: (chunks) => Array.fromAsync(chunks).then(never) })
    void watched.save([chunk])
    await time.run(2.5 * minute)
    watched.stop()
    void watched.save([chunk])
    await time.run(2 * minute)
    expect(log.mock.calls).toEqual(range(2).map(() => ['warn', hangWarning('save')]))
  })

  test('does not time a save that has failed while it waited for a chunk', async () => {
    const { time, log, sleep, watched } = watch({
      save(chunks) {
        void Array.fromAsync(chunks)
        return Promise.reject(new Error('the upload failed'))
      },
    })
    async function* source(): AsyncGenerator<Uint8Array> {
      yield await sleep(1000).then(() => chunk)
    }
    await expect(watched.save(source())).rejects.toThrow('the upload failed')
    await time.run(2 * minute)
    expect(log).not.toHaveBeenCalled()
  })
})
