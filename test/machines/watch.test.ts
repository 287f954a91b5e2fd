import { getEventListeners } from 'node:events'
import { defineMachine, type MachineNode, map } from 'quorate-raft/machines'
import { startTestCluster } from 'quorate-raft/testing'
import { describe, expect } from 'vitest'
import { clusterTest, type NodeCluster } from '../support/node-cluster.ts'
import { start, take } from './cluster.ts'

const snapshots = { everyEntries: 4, trailingEntries: 0, minRatio: 0 }

clusterTest('a watcher continues through a snapshot, and resumes on another member', async (cluster) => {
  const on = await start(cluster, { values: map<number>() }, { snapshots })
  const watcher = on(3).values.watch({ prefix: 'a' })
  const first = watcher.next()
  const installed = new Promise((resolve) => cluster.node(3).once('snapshotInstalled', resolve))
  cluster.partition([1, 2], [3])
  // The leader retains the log for a follower that has responded recently.
  await cluster.sleep(3000)
  for (let i = 0; i < 20; i++) await on(1).values.set(i % 2 === 0 ? `a${i}` : 'b', i)
  const ahead = on(3).values.watch({ after: (await on(1).values.list()).position })
  cluster.network.heal()
  expect((await first).value).toMatchObject({ event: { type: 'set', key: 'a0', value: 0 } })
  const rest = await take(watcher, 9)
  await installed
  expect(rest.map(({ event }) => event.value)).toEqual([2, 4, 6, 8, 10, 12, 14, 16, 18])
  await cluster.restart(2)
  expect(await take(on(2).values.watch({ prefix: 'a', after: rest[0]?.position }), 8)).toEqual(rest.slice(1))
  await on(1).values.delete('b')
  expect((await ahead.next()).value).toMatchObject({ event: { type: 'delete', key: 'b' } })
})

clusterTest(
  'a watcher that falls behind gets an error, unless it missed only other keys',
  async (cluster) => {
    const { values } = (await start(cluster, { values: map<number>({ history: { maxBytes: 750 } }) }))(2)
    await values.set('rare', 0)
    const { position } = await values.list()
    const [slow, selective] = [values.watch(), values.watch({ key: 'rare' })]
    for (let i = 0; i < 5; i++) await values.set('busy', i)
    for (const watcher of [slow, values.watch({ after: position })])
      await expect(watcher.next()).rejects.toMatchObject({ code: 'ERR_WATCH_POSITION', reason: 'expired' })
    const resumed = values.watch({ after: (await values.list()).position })
    await values.set('rare', 1)
    for (const watcher of [selective, resumed])
      expect((await watcher.next()).value).toMatchObject({ event: { value: 1 } })
  },
)

clusterTest('events are copies, which a snapshot preserves', async (cluster) => {
  const echo = defineMachine({
    state: () => ({}),
    commands: {
      send({ emit }, event: object) {
        emit(event)
        Object.assign(event, { isChanged: true })
      },
    },
  })
  const on = await start(cluster, { echo })
  const events = [{ a: 1 }, { a: -0 }, { a: [new Date(0)] }, ['text']]
  for (const event of events) await on(1).echo.send(event)
  for (const { event } of await take(on(1).echo.watch({ after: '0' }), 4))
    Object.assign(event as object, { a: 2 })
  await cluster.node(1).snapshot()
  await cluster.restart(1)
  await cluster.node(1).barrier()
  expect((await take(on(1).echo.watch({ after: '0' }), 4)).map(({ event }) => event)).toEqual(events)
})

clusterTest('a position from elsewhere or from the future is refused', async (cluster) => {
  const { a, b } = (await start(cluster, { a: map(), b: map() }))(2)
  await using other = await startTestCluster({
    machines: { b: map() },
    size: 1,
    clock: cluster.time.createClock(),
  })
  const otherCluster = (await other.leader()).machines.b
  for (const values of [b, a, otherCluster]) await values.set('key', 1)
  const { position } = await a.list()
  for (const after of [position, (await otherCluster.list()).position, `9${position}`, 'nonsense', ''])
    await expect(b.watch({ after }).next()).rejects.toMatchObject({ reason: 'unknown' })
})

clusterTest(
  'a watcher ends with its signal, `return` or the node, and fails on a removed one',
  async (cluster) => {
    const on = await start(cluster, { values: map() })
    const controller = new AbortController()
    const watchers = [
      on(1).values.watch({ signal: controller.signal }),
      on(1).values.watch(),
      on(2).values.watch(),
    ]
    const pending = watchers.map((watcher) => watcher.next())
    const removed = on(3).values.watch()
    controller.abort()
    await watchers[1]?.return?.()
    await cluster.node(1).changeMembership({ remove: 3 })
    await expect(removed.next()).rejects.toMatchObject({ reason: 'removed' })
    await cluster.stop(2)
    expect((await Promise.all(pending)).map(({ done }) => done)).toEqual([true, true, true])
  },
)

clusterTest('a watcher fails when its node fails', async (cluster) => {
  const on = await start(cluster, { values: map() })
  const watcher = on(3).values.watch()
  cluster.host(3).disk.fault = ({ op }) => (op === 'write' ? 'EIO' : undefined)
  await on(1).values.set('a', 1)
  await cluster.failure(3)
  await expect(watcher.next()).rejects.toMatchObject({ reason: 'stopped' })
})

clusterTest('watchers with a backlog yield to the event loop', async (cluster) => {
  const { values } = (await start(cluster, { values: map() }))(1)
  const watcher = values.watch()
  await values.update(Array.from({ length: 50 }, (_, i) => ({ key: `${i}`, value: i })))
  const { clock } = cluster.host(1)
  let read = 0
  const readWhenTimerFired = new Promise((resolve) => clock.defer(() => resolve(read)))
  for (; read < 50; read++) await watcher.next().then(() => clock.advance(1))
  expect(await readWhenTimerFired).toBeLessThan(10)
})

clusterTest('return() ends a watcher that is waiting to catch up with its position', async (cluster) => {
  const on = await start(cluster, { values: map<number>() })
  cluster.partition([1, 2], [3])
  await on(1).values.set('a', 1)
  const { signal } = new AbortController()
  const watcher = on(3).values.watch({ after: (await on(1).values.list()).position, signal })
  const next = watcher.next()
  const returnedAt = cluster.time.now
  await watcher.return?.()
  expect(getEventListeners(signal, 'abort')).toEqual([])
  expect(await next).toMatchObject({ done: true })
  expect(cluster.time.now).toBe(returnedAt)
})

describe('a watcher without a position', () => {
  const machines = { values: map<number>({ history: { maxBytes: 12500 } }) }
  type On = (id: number) => MachineNode<typeof machines>['machines']
  const write = (on: On, count: number) =>
    Promise.all(Array.from({ length: count }, (_, i) => on(1).values.set('old', i)))

  /** Each returns the id of a member that has yet to apply `count` changes. */
  const situations: Record<string, (cluster: NodeCluster, on: On, count: number) => Promise<number>> = {
    async 'has just joined'(cluster, on, count) {
      await write(on, count)
      await cluster.start(4)
      return 4
    },
    async 'has just restarted'(cluster, on, count) {
      await cluster.stop(3)
      await write(on, count)
      await cluster.start(3)
      return 3
    },
    async 'is cut off for longer than a request may take'(cluster, on, count) {
      cluster.partition([1, 2], [3])
      await write(on, count)
      await cluster.until(() => cluster.node(3).health() === 'no-quorum')
      void cluster.sleep(12_000).then(() => cluster.network.heal())
      return 3
    },
    async 'is ready again, but has not received the entries that it missed'(cluster, on, count) {
      cluster.partition([1, 2], [3])
      await write(on, count)
      await cluster.until(() => cluster.node(3).health() === 'no-quorum')
      cluster.filter = ({ to, type }) => to !== 3 || (type !== 'MsgApp' && type !== 'MsgSnap')
      cluster.network.heal()
      await cluster.until(() => cluster.node(3).health() === 'ready')
      void cluster.sleep(100).then(() => (cluster.filter = () => true))
      return 3
    },
  }

  for (const [situation, arrange] of Object.entries(situations))
    for (const count of [5, 200])
      for (const options of [{}, { snapshots }])
        clusterTest(
          `skips ${count} old events ${'snapshots' in options ? 'in a snapshot' : 'in the log'} on a member that ${situation}`,
          async (cluster) => {
            const on = await start(cluster, machines, options)
            const id = await arrange(cluster, on, count)
            const next = on(id).values.watch().next()
            await cluster.sleep(13_000)
            await on(1).values.set('new', 1)
            expect((await next).value).toMatchObject({ event: { key: 'new' } })
          },
        )

  clusterTest('includes a command that follows the call and overtakes its barrier', async (cluster) => {
    const on = await start(cluster, machines)
    await write(on, 5)
    await cluster.restart(3)
    cluster.filter = ({ type }) => type !== 'MsgReadIndex'
    const watcher = on(3).values.watch()
    await on(3).values.set('own', 1)
    cluster.filter = () => true
    await cluster.sleep(1000)
    await on(1).values.set('later', 1)
    expect((await take(watcher, 2)).map(({ event }) => event.key)).toEqual(['own', 'later'])
  })

  clusterTest('fails if such a command has left the history before the barrier returns', async (cluster) => {
    const on = await start(cluster, machines)
    await cluster.restart(3)
    cluster.filter = ({ type }) => type !== 'MsgReadIndex'
    const watcher = on(3).values.watch()
    await on(3).values.set('own', 1)
    await write(on, 60)
    await cluster.sleep(200)
    cluster.filter = () => true
    await expect(watcher.next()).rejects.toMatchObject({ reason: 'expired' })
  })

  clusterTest('misses no command of another member, if its own member is ready', async (cluster) => {
    const on = await start(cluster, machines)
    cluster.filter = ({ type }) => type !== 'MsgReadIndex'
    const watcher = on(3).values.watch()
    await on(1).values.set('new', 1)
    expect((await watcher.next()).value).toMatchObject({ event: { key: 'new' } })
  })
})

describe('failIfStale', () => {
  for (const id of [1, 3])
    clusterTest(
      `fails a watcher on node ${id} once it is cut off, after the events that it has`,
      async (cluster) => {
        const { values } = (await start(cluster, { values: map<number>() }))(id)
        const [waiting, slow] = [
          values.watch({ key: 'b', failIfStale: true }),
          values.watch({ failIfStale: true }),
        ]
        const patient = values.watch({ key: 'b' }).next()
        await values.set('a', 1)
        cluster.partition([id], [2, 4 - id])
        const stale = { code: 'ERR_REFUSED', reason: 'stale' }
        await expect(waiting.next()).rejects.toMatchObject(stale)
        expect((await slow.next()).value).toMatchObject({ event: { key: 'a' } })
        await expect(slow.next()).rejects.toMatchObject(stale)
        await expect(values.watch({ failIfStale: true }).next()).rejects.toMatchObject(stale)
        cluster.network.heal()
        await values.set('b', 1)
        expect((await patient).value).toMatchObject({ event: { key: 'b' } })
      },
    )

  clusterTest('outlasts an idle period and an election', async (cluster) => {
    const { values } = (await start(cluster, { values: map<number>() }))(2)
    const next = values.watch({ failIfStale: true }).next()
    await cluster.sleep(5000)
    cluster.crash(1)
    await cluster.sleep(3000)
    await values.set('a', 1)
    expect((await next).value).toMatchObject({ event: { key: 'a' } })
    expect(() => values.watch({ failIfStale: 1 as never })).toThrow('`failIfStale`')
  })
})
