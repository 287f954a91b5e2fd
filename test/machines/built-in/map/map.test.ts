import { type MachineNode, map, table } from 'quorate-raft/machines'
import { expect, test } from 'vitest'
import { clusterTest } from '../../../support/node-cluster.ts'
import { callerTest } from '../../callers.ts'
import { running, updateAll } from '../../cluster.ts'

callerTest('compares by contents, updates atomically and lists in order', async (_cluster, start) => {
  const { values } = (await start({ values: map() }))[0].machines
  expect(await values.compareAndSet('a', undefined, { x: 1, y: [new Date(1)] })).toBe(true)
  for (const expected of [undefined, { x: 1 }, { x: 1, y: [new Date(2)] }, { x: 1, z: undefined }])
    expect(await values.compareAndSet('a', expected, 0)).toBe(false)
  expect(await values.compareAndSet('a', { y: [new Date(1)], x: 1 }, 1)).toBe(true)
  const writes = ['b4', 'b2', 'b5', 'b3', 'b1', 'b6', 'c'].map((key) => ({ key, value: 0 }))
  expect(await values.update([...writes, { key: 'a', expected: undefined }])).toBe(false)
  expect(await values.get('c')).toBeUndefined()
  expect(await values.update([...writes, { key: 'a', expected: 1, delete: true }])).toBe(true)
  expect([await values.delete('a'), await values.delete('c')]).toEqual([false, true])
  const { entries } = await values.list({ prefix: 'b', after: 'b1', limit: 2 })
  expect(entries.map(([key]) => key)).toEqual(['b2', 'b3'])
  for (const call of [
    values.set(1 as never, 1),
    values.set('a', undefined),
    values.compareAndSet('a', undefined, undefined),
    values.update([{}] as never),
  ])
    await expect(call).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT' })
  await expect(values.set('a', 1, { ttl: 5 } as never)).rejects.toThrow('Unknown option `ttl`')
})

callerTest('no write takes undefined as its new value', async (_cluster, start) => {
  const { values } = (await start({ values: map() }))[0].machines
  await values.set('a', 1)
  for (const write of [
    () => values.set('a', undefined),
    () => values.set('a', undefined, { ttlMs: 5 }),
    () => values.compareAndSet('a', 1, undefined),
    () => values.compareAndSet('a', 1, undefined, { ttlMs: 5 }),
    () => values.update([{ key: 'a', value: undefined }]),
    () => values.update([{ key: 'a', expected: 1, value: undefined }]),
  ]) {
    await expect(write()).rejects.toThrow(/other than undefined/)
  }
  expect(await values.update([{ key: 'a', expected: undefined, delete: true }])).toBe(false)
  expect(await values.get('a')).toBe(1)
})

callerTest('refuses an update that writes a key twice', async (_cluster, start) => {
  const { values } = (await start({ values: map<number>() }))[0].machines
  await values.set('a', 10)
  const [set, remove] = [
    { key: 'a', value: 5 },
    { key: 'a', delete: true },
  ] as const
  for (const updates of [
    [
      { ...set, expected: 10 },
      { ...set, expected: 10 },
    ],
    [set, set],
    [set, remove],
    [remove, set],
  ])
    await expect(values.update(updates)).rejects.toThrow('1: expected a key that no earlier update')
  expect(await values.get('a')).toBe(10)
  expect(await values.update([{ key: 'a', expected: 10 }, set, { key: 'a', expected: 10 }])).toBe(true)
  expect(await values.update([remove, remove])).toBe(true)
})

callerTest('an explicit undefined does not select every key', async (_cluster, start) => {
  const { values } = (await start({ values: map<number>() }))[0].machines
  await values.set('a', 1)
  const missing = undefined as never
  await expect(values.list({ prefix: missing })).rejects.toMatchObject({ option: 'prefix' })
  expect(() => values.watch({ key: missing })).toThrow('`key` to be a string')
  expect(() => values.watch({ prefix: missing })).toThrow('`prefix` to be a string')
  expect(() => values.follow({ prefix: missing })).toThrow('`prefix` to be a string')
  expect(() => table().keys({ prefix: missing }).next()).toThrow('`prefix` to be a string')
  expect((await values.list({ after: undefined, before: undefined })).entries).toEqual([['a', 1]])
})

test('refuses the option `schema`, rather than store values that it has not validated', () => {
  expect(() => map({ schema: {} } as never)).toThrow('Unknown option `schema`')
})

callerTest('refuses an update with a part that would have no effect', async (_cluster, start) => {
  const { values } = (await start({ values: map() }))[0].machines
  const valid = { key: 'a', value: 1 }
  for (const part of [
    {},
    { ttlMs: 5 },
    { expected: undefined, ttlMs: 5 },
    { value: undefined },
    { value: 1, delete: true },
    { delete: true, ttlMs: 5 },
  ])
    await expect(values.update([valid, { key: 'b', ...part } as never])).rejects.toMatchObject({
      code: 'ERR_INVALID_ARGUMENT',
      issues: [{ path: ['1'] }],
    })
  await expect(Reflect.apply(values.update, null, [[valid], { ttlMs: 5 }])).rejects.toThrow('with options')
  expect(await values.get('a')).toBeUndefined()
})

callerTest('bounds the work of one call', async (_cluster, start) => {
  const { values } = (await start({ values: map() }))[0].machines
  const updates = Array.from({ length: 10_001 }, (_, i) => ({ key: `small/${i}`, value: i }))
  await expect(values.update(updates.slice(0, 1001))).rejects.toThrow('at most 1000 updates, got 1001')
  await updateAll(values, updates.slice(1))
  expect(await values.list()).toMatchObject({ entries: { length: 10_000 }, more: false })
  await values.update(updates.slice(0, 1))
  for (const key of ['large/1', 'large/2', 'large/3']) await values.set(key, 'x'.repeat(600_000))
  for (const [prefix, length] of [
    ['small/', 10_000],
    ['large/', 2],
  ] as const) {
    await expect(values.list({ prefix })).rejects.toMatchObject({ reason: 'range-too-large' })
    const { entries, more } = await values.list({ prefix, limit: 20_000 })
    expect([entries.length, more]).toEqual([length, true])
    const rest = await values.list({ prefix, after: entries.at(-1)?.[0], limit: 1 })
    expect([rest.entries.length, rest.more]).toEqual([1, false])
  }
})

callerTest('expires keys, unless they are written again', async (_cluster, start) => {
  const { values } = (await start({ values: map() }))[0].machines
  await updateAll(
    values,
    Array.from({ length: 1500 }, (_, i) => ({ key: `k${i}`, value: i, ttlMs: 1000 })),
  )
  await values.set('k0', 'kept')
  expect((await values.watch({ key: 'k1499' }).next()).value).toMatchObject({ event: { type: 'expire' } })
  expect((await values.list()).entries).toEqual([['k0', 'kept']])
})

for (const ids of [[1], [3, 2, 1]])
  clusterTest(
    `counts idle time toward expiry across restarts of all of ${ids.length} members`,
    async (cluster) => {
      const machines = { values: map() }
      const values = () => (cluster.node(1) as unknown as MachineNode<typeof machines>).machines.values
      Object.assign(cluster, { initialMembers: ids, options: running(machines) })
      await Promise.all(ids.map((id) => cluster.start(id)))
      await values().set('a', 1, { ttlMs: 3000 })
      await cluster.sleep(2000)
      for (const id of ids) await cluster.node(id).stop()
      await Promise.all(ids.map((id) => cluster.restart(id)))
      expect(await values().get('a')).toBe(1)
      await cluster.sleep(1500)
      expect(await values().get('a')).toBeUndefined()
    },
  )

function nested(levels: number): unknown {
  return levels === 0 ? 0 : [nested(levels - 1)]
}

callerTest(
  'a value that a row cannot hold is an invalid argument of every write',
  async (_cluster, start) => {
    const { values } = (await start({ values: map() }))[0].machines
    for (const write of [
      (value: unknown) => values.set('a', value),
      (value: unknown) => values.compareAndSet('a', undefined, value),
      (value: unknown) => values.update([{ key: 'a', value }]),
    ]) {
      for (const value of [NaN, { a: new Set([NaN]) }, new Date(NaN), nested(129), nested(300), /a/])
        await expect(write(value)).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT' })

      for (const value of [Infinity, { a: undefined }, nested(128)]) {
        await write(value)
        expect(await values.delete('a')).toBe(true)
      }
    }
  },
)

callerTest(
  'a stop lets pending reads finish, also behind a watcher that is starting',
  async (_cluster, start) => {
    const [caller, other] = await start({ values: map() })
    const { values } = caller.machines
    await other.machines.values.set('a', 1)
    const first = values.get('a')
    values.watch()
    expect(await Promise.all([first, values.get('a'), caller.stop()])).toEqual([1, 1, undefined])
  },
)

callerTest('a stop does not wait for the calls that follow it', async (cluster, start) => {
  const [caller] = await start({ values: map() })
  const { values } = caller.machines
  const repeat = async (call: () => Promise<unknown>): Promise<never> => {
    for (;;) await call()
  }
  const loops = Promise.allSettled([
    repeat(() => values.get('a')),
    repeat(() => values.set('a', 1)),
    cluster.sleep(7).then(() => repeat(() => values.get('a'))),
  ])
  await cluster.sleep(100)

  const stoppedAt = cluster.time.now
  await caller.stop({ timeoutMs: 30_000 })
  expect(cluster.time.now - stoppedAt).toBeLessThan(1000)
  for (const outcome of await loops) expect(outcome).toMatchObject({ reason: { reason: 'stopped' } })
})
