/** The options of the built-in machines' writes: each is applied or refused. */

import { defineMachine, locks, map, scheduler } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { connectTo } from '../../../client/cluster.ts'
import { clusterTest } from '../../../support/node-cluster.ts'
import { callerTest } from '../../callers.ts'
import { running, start as startMembers } from '../../cluster.ts'

const machines = { values: map<unknown>(), locks: locks(), jobs: scheduler() }
const daily = { everyMs: 86_400_000 }

callerTest('no write ignores an object of options', async (cluster, start) => {
  const [caller] = await start(machines)
  const { values, locks: named, jobs } = caller.machines
  await values.set('key', 1)
  jobs.schedule('job', daily, () => {})
  await cluster.sleep(500)
  const { position } = await values.list()

  const run = () => expect.unreachable()
  const writes = [
    ...[values, values.with({})].flatMap((target) => [
      [target, 'set', 'key', 2, {}],
      [target, 'delete', 'key'],
      [target, 'delete', 'key', undefined],
      [target, 'compareAndSet', 'key', 1, 2, undefined],
      [target, 'update', [{ key: 'key', value: 2 }]],
      [target, 'increment', 'key', 1, {}],
    ]),
    [values, 'register', 'key', 2, {}],
    [named, 'request', 'lock', {}, run],
    [named, 'acquire', 'lock', {}],
    [named, 'forceRelease', 'lock', {}],
    [named, 'election', 'lock', {}],
    [named.election('lock'), 'run', run],
    [jobs, 'schedule', 'other', daily, run],
    ...['pause', 'resume', 'trigger', 'remove'].map((method) => [jobs, method, 'job']),
  ] as [Record<string, (...args: unknown[]) => unknown>, string, ...unknown[]][]
  for (const [target, method, ...args] of writes) {
    const call = async () => await target[method]!(...args, { expectedRevision: 1 })
    await expect(call(), method).rejects.toMatchObject({
      code: 'ERR_INVALID_ARGUMENT',
      message: expect.stringContaining(`${method}() with options as argument ${args.length + 1}`) as string,
    })
  }
  await expect(Reflect.apply(values.delete, values, ['key', { expectedRevision: 1 }])).rejects.toMatchObject({
    machine: 'values',
    method: 'delete',
    message: expect.stringContaining('update(') as string,
  })
  expect((await values.list()).position).toBe(position)
  expect(await named.query()).toEqual({ held: [], pending: [] })
  expect(await jobs.list()).toMatchObject([{ name: 'job', isPaused: false }])
})

callerTest('methods can still be passed as callbacks', async (_, start) => {
  const [caller] = await start(machines)
  const { values, locks: named, jobs } = caller.machines
  await values.update(['a', 'b', 'c'].map((key) => ({ key, value: 1 })))
  expect(await Reflect.apply(values.get, values, ['a', { signal: null }])).toBe(1)
  expect(await Promise.all(['a', 'b'].map(values.delete))).toEqual([true, true])
  expect(await Reflect.apply(values.delete, values, ['c', {}])).toBe(true)

  jobs.schedule('job', daily, () => {})
  await Promise.all(['job'].map(jobs.pause.bind(jobs)))
  expect(await jobs.list()).toMatchObject([{ isPaused: true }])

  const [lock, registration] = [await named.acquire('lock'), await values.register('key', 1)]
  await Reflect.apply(lock.release.bind(lock), null, [{ type: 'close' }])
  await Reflect.apply(registration.unregister.bind(registration), null, [{ type: 'close' }])
  expect([(await named.query()).held, (await values.list()).entries]).toEqual([[], []])
})

callerTest('`increment` applies `ttlMs` only if it creates the key', async (cluster, start) => {
  const [caller] = await start(machines)
  const { values } = caller.machines
  const window = { ttlMs: 3000 }
  await values.set('permanent', 0)
  expect(await values.increment('permanent', 1, window)).toBe(1)
  expect(await values.increment('hits', undefined, window)).toBe(1)
  await cluster.sleep(2000)
  expect(await values.with({}).increment('hits', 2, window)).toBe(3)
  await cluster.sleep(1100)
  expect((await values.list()).entries).toEqual([['permanent', 1]])

  expect(await values.increment('hits', 0, window)).toBe(0)
  await cluster.sleep(3100)
  for (const options of [{ ttlMs: 0 }, { ttl: 5 }, 3000, null])
    await expect(values.increment('hits', 1, options as never)).rejects.toMatchObject({
      name: 'OptionsError',
    })
  expect((await values.list()).entries).toEqual([['permanent', 1]])
  expect(Object.keys(values)).not.toContain('incrementWithTtl')
})

clusterTest('a counter that has expired during an outage gets a new time to live', async (cluster) => {
  const on = await startMembers(cluster, machines)
  await on(1).values.increment('hits', 5, { ttlMs: 3000 })
  for (const id of [1, 2, 3]) cluster.crash(id)
  await cluster.sleep(10_000)
  await Promise.all([1, 2, 3].map((id) => cluster.start(id)))
  expect(await on(1).values.increment('hits', 1, { ttlMs: 3000 })).toBe(1)
  await cluster.sleep(3100)
  expect(await on(1).values.get('hits')).toBeUndefined()
})

clusterTest('a member that lacks `ttlMs` refuses only the increments that have it', async (cluster) => {
  const { resolved } = machines.values
  const commands = new Map([...resolved.commands].filter(([name]) => name !== 'incrementWithTtl'))
  await cluster.bootstrap(1, running({ values: { resolved: { ...resolved, commands } } }))
  const { values } = (await connectTo(cluster, { values: machines.values }, [1])).machines
  await values.increment('hits')
  await values.increment('hits', 1, {})
  await values.increment('hits', 1, { ttlMs: undefined })
  await expect(values.increment('hits', 1, { ttlMs: 1000 })).rejects.toMatchObject({
    reason: 'unknown-command',
  })
  expect(await values.get('hits')).toBe(3)
})

clusterTest('a member refuses options that its commands would ignore, from any caller', async (cluster) => {
  const on = await startMembers(cluster, machines)
  const send = (_context: unknown, ..._args: unknown[]): void => {}
  const earlier = defineMachine({ state: () => ({}), commands: { delete: send, increment: send } })
  const { values } = (await connectTo(cluster, { values: earlier })).machines
  await values.increment('key', 1)
  await expect(values.increment('key', 1, { ttlMs: 1000 })).rejects.toThrow('no options')
  await expect(values.delete('key', { expectedRevision: 1 })).rejects.toThrow('no options')
  expect(await on(1).values.get('key')).toBe(1)
  expect(await values.delete('key', 0, ['key'])).toBe(true)
})
