/** Which callbacks of locks, elections and jobs are accepted, and when their return is a success. */

import { getEventListeners } from 'node:events'
import { promisify } from 'node:util'
import { locks, scheduler } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { outcomeOf, range } from '../../../cluster/helpers.ts'
import { clusterTest } from '../../../support/node-cluster.ts'
import { callerTest } from '../../callers.ts'
import { start } from '../../cluster.ts'
import { calendar, setUp } from '../jobs/jobs.ts'

const machines = { locks: locks(), jobs: scheduler() }
const invalid = { code: 'ERR_INVALID_ARGUMENT' }

function* steps() {
  yield 1
}

async function* asyncSteps() {
  yield await Promise.resolve(1)
}

callerTest(
  'a request whose callback returns after a stop fails if it took its signal',
  async (cluster, startCallers) => {
    const [caller, other] = await startCallers(machines)
    const client = caller.machines.locks
    const givesUp = client.request('a', async ({ signal }) => {
      while (!signal.aborted) await cluster.sleep(100)
    })
    const finishes = client.request('b', ({ name }) => cluster.sleep(1500).then(() => name))
    const outcomes = Promise.allSettled([givesUp, finishes])
    await cluster.sleep(1000)
    await caller.stop()

    expect(await outcomes).toMatchObject([{ reason: { code: 'ERR_LOCK_LOST' } }, { value: 'b' }])
    expect((await other.machines.locks.query()).held).toEqual([])
  },
)

for (const takesSignal of [true, false])
  callerTest(
    `a job that returns after a lost lease has ${takesSignal ? 'failed if it took' : 'completed if it never took'} its signal`,
    async (cluster, startCallers) => {
      const { caller, schedule, runs, until, history } = await setUp(cluster, startCallers)
      schedule([2], { cron: calendar(5), maxAttempts: 1 }, async (run) => {
        caller(2).isolate()
        await cluster.sleep(9500)
        caller(2).heal()
        if (takesSignal) expect(run.signal.aborted).toBe(true)
      })
      await until(40)
      expect(runs).toHaveLength(1)
      expect(await history()).toEqual([expect.stringMatching(takesSignal ? /^failed 5 5/ : /^completed 5 5/)])
    },
  )

clusterTest('a callback with `done`, or a generator, is refused', async (cluster) => {
  const client = (await start(cluster, machines))(1)
  const withDone = (_: unknown, done: () => void) => done()
  for (const callback of [withDone, steps, asyncSteps, steps.bind(null)] as never[]) {
    await expect(client.locks.request('a', callback)).rejects.toMatchObject(invalid)
    await expect(client.locks.election('a').run(callback)).rejects.toMatchObject(invalid)
    expect(() => client.jobs.schedule('a', { everyMs: 1000 }, callback)).toThrow(
      expect.objectContaining(invalid),
    )
  }
})

clusterTest('a job or an election whose async wrapper returns a generator has failed', async (cluster) => {
  const { on, schedule, until, history, warnings } = await setUp(cluster)
  const wrapped = () => Promise.resolve(asyncSteps())
  void outcomeOf(on(1).locks.election('a').run(wrapped))
  schedule([2], { cron: calendar(5), maxAttempts: 1 }, wrapped)
  await until(7)
  expect(await history()).toEqual([expect.stringMatching(/^failed 5 5 .*generator/)])
  expect(warnings()).toMatch(/the election "a" has failed: .*generator/)
})

clusterTest('a callback that returns a generator has failed', async (cluster) => {
  const { on, schedule, until, history, warnings } = await setUp(cluster)
  await expect(on(1).locks.request('a', () => steps())).rejects.toMatchObject(invalid)
  void outcomeOf(
    on(1)
      .locks.election('a')
      .run(() => steps()),
  )
  schedule([2], { cron: calendar(5), maxAttempts: 1 }, () => asyncSteps())
  await until(7)
  expect(await history()).toEqual([expect.stringMatching(/^failed 5 5 .*generator/)])
  expect(warnings()).toMatch(/the election "a" has failed: .*generator/)
})

clusterTest('the requests and elections of one signal share one listener', async (cluster) => {
  const client = (await start(cluster, machines))(1).locks
  await client.acquire('a')
  const controller = new AbortController()
  const { signal } = controller
  const calls = range(11).flatMap(() => [
    client.acquire('a', { signal }),
    client.election('a', { signal }).run(),
  ])
  expect(getEventListeners(signal, 'abort')).toHaveLength(1)

  controller.abort()
  await Promise.allSettled(calls)
  expect(getEventListeners(signal, 'abort')).toHaveLength(0)
})

clusterTest('a promisified callback with `done` is accepted, and is awaited', async (cluster) => {
  const { locks: lock, jobs } = (await start(cluster, machines))(1)
  const { clock } = cluster.host(1)
  const withDone = (_: unknown, done: (error: Error | null, result?: string) => void) =>
    void clock.setTimer(100, () => done(null, 'sent'))
  expect(await lock.request('a', promisify(withDone))).toBe('sent')

  const failing: typeof withDone = (_, done) => void clock.setTimer(100, () => done(new Error('late')))
  jobs.schedule('a', { everyMs: 1000, maxAttempts: 1 }, promisify(failing))
  await cluster.sleep(2500)
  expect((await jobs.list())[0]?.history[0]).toMatchObject({ outcome: 'failed' })

  const withThree = promisify((run: unknown, _: unknown, done: () => void) => withDone(run, done))
  await expect(lock.request('a', withThree as never)).rejects.toMatchObject(invalid)
})

/** A cold Observable with the interface of RxJS. */
function observableOf(work: () => void) {
  return {
    forEach: (onItem: () => void) => Promise.resolve().then(work).then(onItem),
    '@@observable'() {
      return this
    },
  }
}

clusterTest('a job that returns an Observable has failed, but a lock returns it', async (cluster) => {
  const { on, schedule, until, history } = await setUp(cluster)
  const observable = observableOf(() => {})
  expect(await on(1).locks.request('a', () => observable)).toBe(observable)
  schedule([2], { cron: calendar(5), maxAttempts: 1 }, () => Promise.resolve(observable))
  await until(7)
  expect(await history()).toEqual([expect.stringMatching(/^failed 5 5 .*Observable/)])
})

clusterTest('a job may await an Observable, and return an object with `subscribe`', async (cluster) => {
  const { schedule, until, history } = await setUp(cluster)
  let runs = 0
  const { forEach } = observableOf(() => runs++)
  schedule([2], { cron: calendar(5), maxAttempts: 1 }, async () => {
    await forEach(() => {})
    return { subscribe() {} }
  })
  await until(7)
  expect([runs, await history()]).toEqual([1, [expect.stringMatching(/^completed 5 5/)]])
})

clusterTest('`whileLeader` refuses a generator, and logs a task that returns one', async (cluster) => {
  await start(cluster, machines)
  const node = cluster.node(1)
  for (const task of [steps, asyncSteps])
    expect(() => node.whileLeader(task)).toThrow(expect.objectContaining(invalid))
  const remove = node.whileLeader(() => asyncSteps())
  await cluster.sleep(100)
  remove()
  expect(cluster.host(1).warnings.join()).toMatch(/whileLeader task failed.*generator/)
})
