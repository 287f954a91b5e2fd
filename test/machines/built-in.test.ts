import { type JobRun, type Lock, locks, map, scheduler } from 'quorate'
import { describe, expect } from 'vitest'
import { clusterTest } from '../support/driver-cluster.ts'
import { start } from './cluster.ts'

const aborted = ({ signal }: { signal: AbortSignal }) =>
  new Promise((resolve) => signal.addEventListener('abort', resolve))

describe('map', () => {
  clusterTest('compares by contents, updates atomically and lists in order', async (cluster) => {
    const { values } = (await start(cluster, { values: map() }))(2)
    expect(await values.compareAndSet('a', undefined, { x: 1, y: [new Date(1)] })).toBe(true)
    for (const expected of [undefined, { x: 1 }, { x: 1, y: [new Date(2)] }, { x: 1, z: undefined }])
      expect(await values.compareAndSet('a', expected, 0)).toBe(false)
    expect(await values.compareAndSet('a', { y: [new Date(1)], x: 1 }, 1)).toBe(true)
    const writes = ['b4', 'b2', 'b5', 'b3', 'b1', 'b6', 'c'].map((key) => ({ key, value: 0 }))
    expect(await values.update([...writes, { key: 'a', expected: undefined }])).toBe(false)
    expect(await values.get('c')).toBeUndefined()
    expect(await values.update([...writes, { key: 'a', expected: 1, value: undefined }])).toBe(true)
    expect([await values.delete('a'), await values.delete('c')]).toEqual([false, true])
    const { entries } = await values.list({ prefix: 'b', after: 'b1', limit: 2 })
    expect(entries.map(([key]) => key)).toEqual(['b2', 'b3'])
    for (const call of [values.set(1 as never, 1), values.set('a', undefined), values.update([{}] as never)])
      await expect(call).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT' })
    await expect(values.set('a', 1, { ttl: 5 } as never)).rejects.toThrow('Unknown option `ttl`')
  })

  clusterTest('expires keys, unless they are written again', async (cluster) => {
    const { values } = (await start(cluster, { values: map() }))(2)
    await values.update(Array.from({ length: 1500 }, (_, i) => ({ key: `k${i}`, value: i, ttlMs: 1000 })))
    await values.set('k0', 'kept')
    expect((await values.watch({ key: 'k999' }).next()).value).toMatchObject({ event: { type: 'expire' } })
    expect((await values.list()).entries).toEqual([['k0', 'kept']])
  })
})

describe('locks', () => {
  clusterTest('are granted in order, at once, with increasing tokens, and renewed', async (cluster) => {
    const on = await start(cluster, { locks: locks() })
    const held = await on(1).locks.acquire('a')
    const granted: [number, number][] = []
    const requests = []
    for (const id of [3, 2, 1]) {
      requests.push(on(id).locks.request('a', ({ token }) => granted.push([id, token])))
      await cluster.sleep(50)
    }
    const controller = new AbortController()
    const cancelled = on(2).locks.request('a', { signal: controller.signal }, () => {})
    await cluster.sleep(21_000)
    controller.abort('gave up')
    await expect(cancelled).rejects.toBe('gave up')
    expect(await on(2).locks.request('a', { ifAvailable: true }, (lock) => lock)).toBeNull()
    expect(await on(2).locks.query()).toEqual([{ name: 'a', token: held.token, waiting: 3 }])
    const releasedAt = cluster.time.now
    await held.release()
    await expect(held.release()).rejects.toThrow('twice')
    await Promise.all(requests)
    expect(cluster.time.now - releasedAt).toBeLessThan(300)
    expect(granted.map(([id]) => id)).toEqual([3, 2, 1])
    expect(granted.every(([, token], i) => token > (granted[i - 1]?.[1] ?? held.token))).toBe(true)
    await expect(on(1).locks.request('a', () => Promise.reject(new Error('failed')))).rejects.toThrow(
      'failed',
    )
    expect(await on(2).locks.query()).toEqual([])
  })

  clusterTest('an isolated holder is aborted before the lock passes on', async (cluster) => {
    const on = await start(cluster, { locks: locks() })
    let first: Lock | undefined
    const lost = on(3)
      .locks.request('a', (lock) => aborted((first = lock)))
      .catch((error: unknown) => error)
    await cluster.sleep(3000)
    cluster.partition([1, 2], [3])
    expect(await on(2).locks.request('a', () => first?.signal.aborted)).toBe(true)
    expect(await lost).toMatchObject({ code: 'ERR_LOCK_LOST' })
  })

  clusterTest(
    'a holder outlasts a failover, and a new leader restarts the lease of a dead one',
    async (cluster) => {
      const on = await start(cluster, { locks: locks() })
      const [alive] = await Promise.all([
        on(2).locks.acquire('alive'),
        on(1).locks.acquire('dead', { ttlMs: 5000 }),
      ])
      cluster.crash(1)
      await cluster.leader([2, 3])
      const electedAt = cluster.time.now
      await on(3).locks.acquire('dead')
      expect([cluster.time.now - electedAt >= 5000, alive.signal.aborted]).toEqual([true, false])
      const waiting = on(2)
        .locks.acquire('dead')
        .catch((error: unknown) => error)
      await cluster.stop(2)
      expect([await waiting, alive.signal.reason]).toMatchObject([
        { reason: 'stopped' },
        { code: 'ERR_LOCK_LOST' },
      ])
    },
  )
})

describe('scheduler', () => {
  const gaps = (slots: readonly number[]) => slots.slice(1).map((slot, i) => slot - (slots[i] as number))

  clusterTest('runs each slot once and on time, and writes nothing in between', async (cluster) => {
    const on = await start(cluster, { jobs: scheduler() })
    const slots: number[] = []
    for (const id of [2, 3])
      on(id).jobs.schedule('a', { everyMs: 5000 }, ({ slot }) => {
        if (cluster.node(id).time().timestamp - slot < 100) slots.push(slot)
      })
    await cluster.until(() => slots.length === 3)
    await cluster.sleep(500)
    const { lastIndex } = cluster.node(1).status()
    await cluster.sleep(4000)
    expect([gaps(slots), cluster.node(1).status().lastIndex]).toEqual([[5000, 5000], lastIndex])
  })

  clusterTest(
    'repeats a slot whose run has failed or was aborted, before the later ones',
    async (cluster) => {
      const on = await start(cluster, { jobs: scheduler() })
      const slots: number[] = []
      const job = (id: number) => (run: JobRun) => {
        if (slots.push(run.slot) === 1) throw new Error('failed')
        if (slots.length !== 3) return undefined
        cluster.partition(
          [id],
          cluster.ids.filter((other) => other !== id),
        )
        return aborted(run).then(() => cluster.network.heal())
      }
      for (const id of cluster.ids) on(id).jobs.schedule('a', { everyMs: 1000, ttlMs: 3000 }, job(id))
      await cluster.until(() => slots.length >= 6)
      expect(gaps(slots).slice(0, 5)).toEqual([0, 1000, 0, 1000, 1000])
      expect(cluster.ids.flatMap((id) => cluster.host(id).warnings)).toContain(
        'the job a failed and will be repeated: failed',
      )
    },
  )

  for (const [missed, gap] of [
    ['all', 1000],
    ['latest', 5000],
  ] as const)
    clusterTest(`runs ${missed} of the missed slots`, async (cluster) => {
      const { jobs } = (await start(cluster, { jobs: scheduler() }))(2)
      const slots: number[] = []
      const cancel = jobs.schedule('a', { everyMs: 1000, missed }, ({ slot }) => slots.push(slot))
      await cluster.until(() => slots.length === 1)
      await cluster.sleep(200).then(cancel)
      await cluster.sleep(5000)
      jobs.schedule('a', { everyMs: 1000, missed }, ({ slot }) => slots.push(slot))
      await cluster.until(() => slots.length > 1)
      expect(gaps(slots)[0]).toBe(gap)
      expect(() => jobs.schedule('b', {}, () => {})).toThrow('`everyMs`')
    })
})
