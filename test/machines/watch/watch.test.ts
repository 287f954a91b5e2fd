import { getEventListeners } from 'node:events'
import { defineMachine, locks, type MachineNode, map } from 'quorate-raft/machines'
import { startTestCluster } from 'quorate-raft/testing'
import { describe, expect } from 'vitest'
import { connectTo } from '../../client/cluster.ts'
import { range } from '../../cluster/helpers.ts'
import { countCalls } from '../../support/count-calls.ts'
import { clusterTest, type NodeCluster } from '../../support/node-cluster.ts'
import { callerTest, memberCaller, startCallers as startCallersOf } from '../callers.ts'
import { accessOf, start, take } from '../cluster.ts'

const snapshots = { everyEntries: 4, trailingEntries: 0, minRatio: 0 }

callerTest(
  'a watcher continues through a snapshot, and resumes on another member',
  async (cluster, startCallers) => {
    const [caller, writer, other] = await startCallers({ values: map<number>() }, { snapshots })
    const { values } = writer.machines
    const watcher = caller.machines.values.watch({ prefix: 'a' })
    const first = watcher.next()
    await caller.machines.values.get('a')
    const installed = new Promise((resolve) => cluster.node(caller.host).once('snapshotInstalled', resolve))
    cluster.partition([writer.host, other.host], [caller.host])
    // The leader retains the log for a follower that has responded recently.
    await cluster.sleep(5000)
    for (let i = 0; i < 20; i++) await values.set(i % 2 === 0 ? `a${i}` : 'b', i)
    const ahead = caller.machines.values.watch({ after: (await values.list()).position })
    cluster.network.heal()
    expect((await first).value).toMatchObject({ event: { type: 'set', key: 'a0', value: 0 } })
    const rest = await take(watcher, 9)
    await installed
    expect(rest.map(({ event }) => event.value)).toEqual([2, 4, 6, 8, 10, 12, 14, 16, 18])
    await cluster.restart(other.host)
    expect(await take(other.machines.values.watch({ prefix: 'a', after: rest[0]?.position }), 8)).toEqual(
      rest.slice(1),
    )
    await values.delete('b')
    expect((await ahead.next()).value).toMatchObject({ event: { type: 'delete', key: 'b' } })
  },
)

callerTest(
  'a watcher that falls behind gets an error, unless it missed only other keys',
  async (_, startCallers) => {
    const [caller] = await startCallers({ values: map({ history: { maxBytes: 750 } }) })
    const { values } = caller.machines
    await values.set('rare', 0)
    const { position } = await values.list()
    const [slow, selective] = [values.watch(), values.watch({ key: 'rare' })]
    // The values also exceed what a client buffers for a watcher.
    for (let i = 0; i < 6; i++) await values.set('busy', 'x'.repeat(300_000))
    for (const watcher of [slow, values.watch({ after: position })])
      await expect(take(watcher, 6)).rejects.toMatchObject({ code: 'ERR_WATCH_POSITION', reason: 'expired' })
    const resumed = values.watch({ after: (await values.list()).position })
    await values.set('rare', 1)
    for (const watcher of [selective, resumed])
      expect((await watcher.next()).value).toMatchObject({ event: { value: 1 } })
  },
)

callerTest('events are copies, which a snapshot preserves', async (cluster, startCallers) => {
  const echo = defineMachine({
    state: () => ({}),
    commands: {
      send({ emit }, event: object) {
        emit(event)
        Object.assign(event, { isChanged: true })
      },
    },
  })
  const [caller] = await startCallers({ echo })
  const events = [{ a: 1 }, { a: -0 }, { a: [new Date(0)] }, ['text']]
  for (const event of events) await caller.machines.echo.send(event)
  for (const { event } of await take(caller.machines.echo.watch({ after: '0' }), 4))
    Object.assign(event as object, { a: 2 })
  await cluster.node(caller.host).snapshot()
  await cluster.restart(caller.host)
  await cluster.node(caller.host).barrier()
  expect((await take(caller.machines.echo.watch({ after: '0' }), 4)).map(({ event }) => event)).toEqual(
    events,
  )
})

callerTest('a position from elsewhere or from the future is refused', async (cluster, startCallers) => {
  const [caller] = await startCallers({ a: map(), b: map() })
  const { a, b } = caller.machines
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

callerTest('invalid options are refused', async (_, startCallers) => {
  const [{ machines }] = await startCallers({ values: map() })
  for (const key of [1, null])
    expect(() => machines.values.watch({ key: key as never })).toThrow('`key` to be a string')
  expect(() => machines.values.watch({ failIfStale: 1 as never })).toThrow('`failIfStale`')
})

callerTest('a watcher ends with its signal, `return` or a stop', async (cluster, startCallers) => {
  const [caller] = await startCallers({ values: map() })
  const { values } = caller.machines
  const controller = new AbortController()
  const watchers = [values.watch({ signal: controller.signal }), values.watch(), values.watch()]
  const [aborted, returned, stopped] = watchers.map((watcher) => watcher.next())
  await cluster.sleep(100)
  controller.abort()
  expect(await aborted).toMatchObject({ done: true })
  await watchers[1]?.return?.()
  expect(await returned).toMatchObject({ done: true })
  await caller.stop()
  expect(await stopped).toMatchObject({ done: true })
})

clusterTest('a watcher fails when its node is removed', async (cluster) => {
  const watcher = (await start(cluster, { values: map() }))(3).values.watch()
  await cluster.node(1).changeMembership({ remove: 3 })
  await expect(watcher.next()).rejects.toMatchObject({ reason: 'removed' })
})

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

callerTest(
  'return() ends a watcher that is waiting to catch up with its position',
  async (cluster, startCallers) => {
    const [caller, { machines }] = await startCallers({ values: map<number>() })
    caller.isolate()
    await machines.values.set('a', 1)
    const { signal } = new AbortController()
    const watcher = caller.machines.values.watch({ after: (await machines.values.list()).position, signal })
    const next = watcher.next()
    const returnedAt = cluster.time.now
    await watcher.return?.()
    expect(getEventListeners(signal, 'abort')).toEqual([])
    expect(await next).toMatchObject({ done: true })
    expect(cluster.time.now).toBe(returnedAt)
  },
)

callerTest('streams and calls that share a signal share one listener', async (_, startCallers) => {
  const [caller] = await startCallers({ values: map<number>() })
  const { values } = caller.machines
  const controller = new AbortController()
  const { signal } = controller
  const followers = range(11).map(() => values.follow({ signal }))
  await Promise.all(followers.map((stream) => stream.next()))
  const streams = [...followers, ...range(11).map(() => values.watch({ signal }))]
  const ends = Promise.all(streams.map((stream) => stream.next()))
  const read = values.with({ signal }).get('a')
  expect(getEventListeners(signal, 'abort')).toHaveLength(1)
  await read
  controller.abort()
  expect((await ends).map(({ done }) => done)).toEqual(streams.map(() => true))
  expect(getEventListeners(signal, 'abort')).toEqual([])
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
      await cluster.sleep(3000)
      await cluster.start(4)
      return 4
    },
    async 'has just restarted'(cluster, on, count) {
      await cluster.stop(3)
      await write(on, count)
      await cluster.sleep(3000)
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
            // A local query sees the old state, and must not move the start there.
            await on(id).values.with({ consistency: 'local' }).get('old')
            await cluster.sleep(13_000)
            await on(1).values.set('new', 1)
            expect((await next).value).toMatchObject({ event: { key: 'new' } })
          },
        )

  for (const [situation, arrange] of Object.entries(situations))
    clusterTest(
      `includes a later write of another process on a member that ${situation}`,
      async (cluster) => {
        const on = await start(cluster, machines)
        const next = on(await arrange(cluster, on, 5))
          .values.watch()
          .next()
        await on(1).values.set('new', 1)
        await cluster.sleep(13_000)
        await on(1).values.set('later', 1)
        expect((await next).value).toMatchObject({ event: { key: 'new' } })
      },
    )

  clusterTest('skips the writes that its member applied directly before a stop', async (cluster) => {
    const on = await start(cluster, machines)
    await on(3).values.set('old', 1)
    await cluster.stop(3)
    await cluster.start(3)
    const next = on(3).values.watch().next()
    await on(1).values.set('new', 1)
    expect((await next).value).toMatchObject({ event: { key: 'new' } })
  })

  clusterTest('includes a command that follows the call and overtakes its barrier', async (cluster) => {
    const on = await start(cluster, machines)
    await write(on, 5)
    await cluster.sleep(3000)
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

  clusterTest('adds no promises to each later command while its member has no quorum', async (cluster) => {
    const { values } = (await start(cluster, { values: map<number>() }, { timeoutMs: 30_000 }))(3)
    cluster.partition([1, 2], [3])
    await cluster.until(() => cluster.node(3).health() === 'no-quorum')

    const requests = range(200).map((i) => {
      const watcher = values.watch({ key: `request/${i}` })
      const promises = countCalls(Promise.prototype, 'then', () => values.set(`request/${i}`, i))
      return { watcher, promises }
    })
    expect(requests.at(-1)?.promises).toBeLessThanOrEqual(requests[0]!.promises)

    cluster.network.heal()
    for (const [i, { watcher }] of requests.entries())
      expect((await watcher.next()).value).toMatchObject({ event: { key: `request/${i}` } })
  })

  clusterTest('misses no command of another member, if its own member is ready', async (cluster) => {
    const on = await start(cluster, machines)
    cluster.filter = ({ type }) => type !== 'MsgReadIndex'
    const watcher = on(3).values.watch()
    await on(1).values.set('new', 1)
    expect((await watcher.next()).value).toMatchObject({ event: { key: 'new' } })
  })
})

describe('the start of a watcher', () => {
  const machines = { values: map<number>({ history: { maxBytes: 12500 } }), other: map(), locks: locks() }

  /** Lets later calls overtake the barriers of the watchers on `host`. */
  async function delayBarriers(cluster: NodeCluster, host: number, delayMs: number): Promise<void> {
    // The watchers of a member need a barrier only if that member has recently been cut off.
    cluster.partition(
      [host],
      [1, 2, 3].filter((id) => id !== host),
    )
    await cluster.until(() => cluster.node(host).health() === 'no-quorum')
    await cluster.sleep(500)
    cluster.network.heal()
    await cluster.node(host).barrier()
    await cluster.node(1).transferLeadership(1)
    await cluster.sleep(2000)

    // A client may have moved to any member.
    for (const id of [1, 2, 3]) {
      const { node } = accessOf(cluster, id)
      const barrier = node.barrier.bind(node)
      node.barrier = (options) => cluster.sleep(delayMs).then(() => barrier(options))
    }
  }

  for (const [kind, options] of Object.entries({
    'default options': {},
    'high priority': { priority: 'high' },
    'an idempotency key': { idempotencyKey: 'key' },
    'no timeout': { timeoutMs: Infinity },
  } as const))
    callerTest(`precedes a later command with ${kind}`, async (cluster, startCallers) => {
      const [caller] = await startCallers(machines)
      const { values } = caller.machines
      await values.set('old', 0)
      await delayBarriers(cluster, caller.host, 500)
      const watcher = values.watch()
      await values.with(options).set('own', 1)
      await cluster.sleep(1000)
      await values.set('later', 2)
      expect((await watcher.next()).value).toMatchObject({ event: { key: 'own' } })
    })

  for (const consistency of ['linearizable', 'lease'] as const)
    callerTest(
      `precedes what a later ${consistency} query does not reflect`,
      async (cluster, startCallers) => {
        const [caller, writer] = await startCallers(machines)
        const { values } = caller.machines
        await values.set('old', 0)
        await delayBarriers(cluster, caller.host, 500)
        // A client requests only 256 positions at a time.
        const watchers = Array.from({ length: 300 }, () => values.watch())
        await values.with({ consistency }).get('new')
        await writer.machines.values.set('new', 1)
        await cluster.sleep(1500)
        await values.set('later', 2)
        for (const watcher of watchers)
          expect((await watcher.next()).value).toMatchObject({ event: { key: 'new' } })
      },
    )

  callerTest('precedes a later command if another member takes over', async (cluster, startCallers, kind) => {
    const [caller] = await startCallers(machines)
    const { values } = caller.machines
    await values.set('old', 0)
    const watcher = values.watch()
    const written = values.with({ priority: 'high' }).set('own', 1)
    if (kind === 'leader') await cluster.node(1).transferLeadership(2)
    else cluster.crash(kind === 'client' ? caller.host : 1)
    await written
    await values.set('later', 2)
    expect((await watcher.next()).value).toMatchObject({ event: { key: 'own' } })
  })

  callerTest('precedes a write that another process begins after the call', async (cluster, startCallers) => {
    const [caller] = await startCallers(machines)
    const writer = memberCaller<typeof machines>(cluster, 1)
    await caller.machines.values.set('old', 0)
    await writer.machines.values.set('old', 1)
    await cluster.sleep(600)
    const watcher = caller.machines.values.watch()
    await writer.machines.values.set('new', 1)
    await cluster.sleep(100)
    await writer.machines.values.set('later', 1)
    expect((await take(watcher, 2)).map(({ event }) => event.key)).toEqual(['new', 'later'])
  })

  for (const [count, outcome] of [
    [1, { value: { event: { key: 'new' } } }],
    [200, { reason: 'expired' }],
  ] as const)
    clusterTest(`is the call of a client that is cut off during ${count} later writes`, async (cluster) => {
      const [caller] = await startCallersOf(cluster, 'client')(machines)
      const { values } = memberCaller<typeof machines>(cluster, 1).machines
      caller.isolate()
      await values.set('old', 0)
      await cluster.sleep(3000)
      const first = caller.machines.values.watch().next()
      await cluster.sleep(3000)
      await Promise.all(range(count).map((i) => values.set('new', i)))
      caller.heal()
      expect(await first.catch((error: unknown) => error)).toMatchObject(outcome)
    })

  clusterTest('is not moved back by a command that precedes the call', async (cluster) => {
    const { values } = (await start(cluster, machines))(2)
    await delayBarriers(cluster, 2, 500)
    const earlierWatcher = values.watch()
    await values.set('old', 0)
    const watcher = values.watch()
    await values.set('new', 1)
    expect((await earlierWatcher.next()).value).toMatchObject({ event: { key: 'old' } })
    expect((await watcher.next()).value).toMatchObject({ event: { key: 'new' } })
  })

  callerTest('is not moved back by a deduplicated retry', async (cluster, startCallers) => {
    const [caller] = await startCallers(machines)
    const { values } = caller.machines
    const book = () => values.with({ idempotencyKey: 'booking' }).set('seat', 1)
    await book()
    await delayBarriers(cluster, caller.host, 500)
    const watcher = values.watch()
    await book()
    await values.set('new', 1)
    expect((await watcher.next()).value).toMatchObject({ event: { key: 'new' } })
  })

  callerTest(
    'delays no renewal, no local query and no call of another machine',
    async (cluster, startCallers) => {
      const [caller] = await startCallers(machines)
      const { values, other } = caller.machines
      await delayBarriers(cluster, caller.host, 30_000)
      const startedAt = cluster.time.now
      const watcher = values.watch()
      const patient = values.with({ priority: 'high', timeoutMs: Infinity })
      const calls = Promise.all([patient.set('a', 1), patient.get('a')])
      const lock = await caller.machines.locks.acquire('lock')
      await Promise.all([values.with({ consistency: 'local' }).get('a'), other.get('a')])
      await cluster.sleep(20_000)
      expect(lock.signal.aborted).toBe(false)
      await lock.release()
      expect(cluster.time.now - startedAt).toBeLessThan(30_000)
      await watcher.return?.()
      await calls
    },
  )

  for (const [source, options] of Object.entries({ 'the log': {}, 'a snapshot': { snapshots } }))
    clusterTest(
      `has not expired once the member of a client has caught up from ${source}`,
      async (cluster) => {
        const on = await start(cluster, machines, options)
        const { values } = (await connectTo(cluster, machines, [2])).machines
        cluster.partition([1, 3], [2])
        await cluster.sleep('snapshots' in options ? 3000 : 0)
        await Promise.all(Array.from({ length: 200 }, (_, i) => on(1).values.set('busy', i)))
        const next = values.watch({ key: 'quiet' }).next()
        await cluster.sleep(20)
        cluster.network.heal()
        await values.set('quiet', 1)
        expect((await next).value).toMatchObject({ event: { key: 'quiet' } })
      },
    )
})

describe('failIfStale', () => {
  callerTest(
    'fails a watcher once it is cut off, after the events that it has',
    async (cluster, startCallers) => {
      const [caller] = await startCallers({ values: map<number>() })
      const { values } = caller.machines
      const [waiting, slow] = [
        values.watch({ key: 'b', failIfStale: true }),
        values.watch({ failIfStale: true }),
      ]
      const patient = values.watch({ key: 'b' }).next()
      await values.set('a', 1)
      await cluster.sleep(100)
      caller.isolate()
      const stale = { code: 'ERR_REFUSED', reason: 'stale' }
      await expect(waiting.next()).rejects.toMatchObject(stale)
      expect((await slow.next()).value).toMatchObject({ event: { key: 'a' } })
      await expect(slow.next()).rejects.toMatchObject(stale)
      await expect(values.watch({ failIfStale: true }).next()).rejects.toMatchObject(stale)
      caller.heal()
      await values.set('b', 1)
      expect((await patient).value).toMatchObject({ event: { key: 'b' } })
    },
  )

  callerTest('outlasts an idle period and an election', async (cluster, startCallers, kind) => {
    const [caller] = await startCallers({ values: map<number>() })
    const { values } = caller.machines
    const next = values.watch({ failIfStale: true }).next()
    await cluster.sleep(5000)
    if (kind === 'leader') await cluster.node(1).transferLeadership(2)
    else cluster.crash(1)
    await cluster.sleep(3000)
    await values.set('a', 1)
    expect((await next).value).toMatchObject({ event: { key: 'a' } })
  })
})
