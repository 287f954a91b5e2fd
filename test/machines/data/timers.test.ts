import * as fc from 'fast-check'
import { defineMachine, table, type TimerOptions } from 'quorate-raft/machines'
import { expect, test } from 'vitest'
import { MachineSet } from '../../../src/machines/machine-set.ts'
import { clusterTest, type NodeCluster } from '../../support/node-cluster.ts'
import { overload, startSlow } from '../built-in/shared/overload.ts'
import { accessOf, running, start, take } from '../cluster.ts'

const alarms = defineMachine({
  state: () => ({}),
  eventKey: (event: { key: string; elapsed: number; timestamp: number }) => event.key,
  commands: {
    set({ setTimer: set, elapsed }, key: string, when: TimerOptions) {
      set(key, when)
      return elapsed
    },
    clear: ({ clearTimer: clear }, key: string) => clear(key),
  },
  onTimer: ({ emit, elapsed, timestamp }, key) => emit({ key, elapsed, timestamp }),
})

test('timers fire in the order of their times and keys, and never early', async () => {
  const time = fc.oneof(fc.integer({ min: -3, max: 3 }), fc.double({ noNaN: true, noDefaultInfinity: true }))
  const steps = fc.array(fc.tuple(fc.string({ maxLength: 1 }), fc.option(time)), { size: 'medium' })
  const property = fc.property(steps, time, (changes, timestamp) => {
    const fired: string[] = []
    const machine = new MachineSet({
      alarms: defineMachine({
        state: () => ({}),
        commands: {
          change: (context, key: string, at: number | null) =>
            at === null ? context.clearTimer(key) : context.setTimer(key, { at }),
        },
        onTimer: (_context, key) => void fired.push(key),
      }),
    })
    const context = { term: 1, revision: 1, version: 1, elapsed: 0, timestamp }
    for (const change of changes) machine.apply(['alarms', 'change', ...change], context)
    machine.apply([], context)
    const due = [...new Map(changes)].filter(
      (timer): timer is [string, number] => (timer[1] ?? Infinity) <= timestamp,
    )
    expect(fired).toEqual(due.sort((a, b) => a[1] - b[1] || (a[0] < b[0] ? -1 : 1)).map(([key]) => key))
  })
  await fc.assert(property, { seed: 1 })
})

clusterTest(
  'timers fire once and on time, across a snapshot and a failover, with one entry each',
  async (cluster) => {
    const on = await start(cluster, { alarms }, { checksumIntervalMs: Infinity })
    const at = cluster.node(1).time().timestamp + 9000
    await on(1).alarms.set('date', { at })
    await on(1).alarms.set('cancelled', { afterMs: 1000 })
    await on(1).alarms.clear('cancelled')
    const setAt = await on(1).alarms.set('delay', { afterMs: 6000 })
    await expect(on(1).alarms.set('bad', { afterMs: NaN })).rejects.toThrow('with a finite number')
    for (const id of [2, 3])
      await cluster
        .node(id)
        .snapshot()
        .then(() => cluster.restart(id))
    cluster.crash(1)
    const leader = await cluster.leader([2, 3])
    await leader.barrier()
    const { lastIndex } = leader.status()
    const [delay, date] = (await take(on(2).alarms.watch(), 2)).map(({ event }) => event)
    expect([delay?.key, date?.key]).toEqual(['delay', 'date'])
    for (const lateMs of [(delay?.elapsed ?? 0) - setAt - 6000, (date?.timestamp ?? 0) - at])
      expect(lateMs).toSatisfy((ms: number) => ms >= 0 && ms < 50)
    await cluster.sleep(5000)
    // The third entry has committed the time, five seconds after the last command.
    expect(leader.status().lastIndex).toBe(lastIndex + 3)
  },
)

clusterTest('timers that are due together get consecutive revisions', async (cluster) => {
  const pair = defineMachine({
    state: () => ({}),
    commands: { set: ({ setTimer }) => ['a', 'b'].forEach((key) => setTimer(key, { afterMs: 100 })) },
    onTimer: ({ emit, revision }) => emit(revision),
  })
  const on = await start(cluster, { pair })
  await on(1).pair.set()
  const items = await take(on(1).pair.watch(), 2)
  expect(items[1]?.event).toBe(Number(items[0]?.event) + 1)
})

clusterTest('a timer stays stored until a release has `onTimer`, even an empty one', async (cluster) => {
  const on = await start(cluster, { alarms })
  await on(1).alarms.set('delay', { afterMs: 5000 })
  const bytesAfter = async (onTimer?: () => void) => {
    const removed = defineMachine({ state: () => ({}), commands: {}, onTimer })
    for (const id of cluster.ids) await cluster.restart(id, running({ alarms: removed }))
    await cluster.sleep(10_000)
    return cluster.node(1).metrics().machines[0]?.dataBytes
  }
  expect(await bytesAfter()).toBeGreaterThan(0)
  expect(await bytesAfter(() => {})).toBe(0)
})

clusterTest('a timer fires after all members have restarted', async (cluster) => {
  const on = await start(cluster, { alarms })
  await on(1).alarms.set('delay', { afterMs: 5000 })
  // The members crash before they have stored that the command is committed.
  for (const id of [1, 2, 3]) cluster.crash(id)
  await Promise.all([1, 2, 3].map((id) => cluster.start(id)))
  expect(await take(on(2).alarms.watch(), 1)).toMatchObject([{ event: { key: 'delay' } }])
})

clusterTest('a timer fires on time while the leader is overloaded', async (cluster) => {
  const on = await startSlow(cluster, { alarms })
  const setAt = await on(1).alarms.set('delay', { afterMs: 2000 })
  const fired = take(on(1).alarms.watch(), 1)
  await overload(cluster, on(1).slow)
  expect((await fired)[0]?.event.elapsed).toBeLessThan(setAt + 2500)
})

/** Returns a release whose timer handler first calls `before`, and then emits the key. */
function holds(before: (key: string, elapsed: number) => void) {
  const seats = defineMachine({
    state: () => ({ holders: table<string>() }),
    eventKey: (event: { seat: string; elapsed: number }) => event.seat,
    commands: {
      hold({ state, setTimer, elapsed }, names: string[], afterMs: number) {
        for (const seat of names) {
          state.holders.set(seat, 'ann')
          setTimer(seat, { afterMs })
        }
        return elapsed
      },
      holdLong: ({ setTimer }, length: number) => setTimer('a'.repeat(length), { afterMs: 0 }),
      keep: ({ clearTimer }, seat: string) => clearTimer(seat),
    },
    queries: { held: ({ state }) => state.holders.size },
    onTimer({ state, emit, elapsed }, seat) {
      state.holders.delete(seat)
      before(seat, elapsed)
      emit({ seat, elapsed })
    },
  })
  return { seats }
}

function fail(): never {
  throw new Error('no such table')
}

const failing = (cluster: NodeCluster, id: number) => accessOf(cluster, id).statuses()[0]?.failingTimers

clusterTest('timers whose handler fails are reported, and fire after a correction', async (cluster) => {
  const on = await start(cluster, holds(fail))
  await on(1).seats.hold(['a', 'b', 'c'], 100)
  await cluster.sleep(500)
  expect(failing(cluster, 2)).toEqual({ count: 3, key: 'a', error: 'no such table' })
  await on(1).seats.keep('a')
  await on(1).seats.hold(['b'], 3_600_000)
  await cluster.node(1).snapshot()
  await cluster.restart(1, running(holds(fail)))
  expect(await on(1).seats.held()).toBe(3)
  expect(failing(cluster, 1)).toMatchObject({ count: 1, key: 'c' })
  for (const id of cluster.ids) await cluster.restart(id, running(holds(() => {})))
  await cluster.sleep(17_000)
  expect([await on(2).seats.held(), failing(cluster, 2)]).toEqual([2, null])
})

clusterTest('the delay of a retry doubles up to 16 seconds', async (cluster) => {
  const times: number[] = []
  const on = await start(
    cluster,
    holds((_, elapsed) => {
      times.push(elapsed)
      fail()
    }),
  )
  await on(1).seats.hold(['a'], 0)
  await cluster.sleep(48_000)
  expect(times.slice(1).map((time, i) => Math.floor((time - times[i]!) / 1000))).toEqual([1, 2, 4, 8, 16, 16])
})

clusterTest('thousands of failing timers neither delay another nor flood the log', async (cluster) => {
  let failures = 0
  const on = await start(
    cluster,
    holds((seat) => {
      if (seat === 'good') return
      failures++
      cluster.host(1).clock.advance(0.25)
      fail()
    }),
  )
  await on(1).seats.hold(
    Array.from({ length: 2000 }, (_, i) => String(i)),
    0,
  )
  await cluster.until(() => failures >= 2000)
  await cluster.sleep(3000)
  const fired = take(on(1).seats.watch(), 1)
  const setAt = await on(1).seats.hold(['good'], 100)
  expect((await fired)[0]?.event.elapsed).toBeLessThan(setAt + 150)
  await cluster.sleep(2000)
  // Retries take about 2% of these five seconds.
  expect(failures - 2000).toSatisfy((retries: number) => retries > 100 && retries < 500)
  expect(failing(cluster, 1)?.count).toBe(2000)
  expect(cluster.host(1).warnings).toHaveLength(1)
})

clusterTest('a timer is refused if the effect of its retry might not fit', async (cluster) => {
  const on = await start(cluster, holds(fail), { maxCommandBytes: 10_000 })
  await expect(on(1).seats.holdLong(15_000)).rejects.toThrow('Cannot set a timer whose key has more than')
  await on(1).seats.holdLong(9900)
  await cluster.sleep(100)
  expect(failing(cluster, 2)?.count).toBe(1)
})

for (const when of ['before', 'during'])
  clusterTest(
    `a timer that is set ${when} a stop fires while the leader waits for a task`,
    async (cluster) => {
      const on = await start(cluster, { alarms })
      const set = () => on(2).alarms.set('lease', { afterMs: 2000 })
      cluster.node(1).whileLeader(() => cluster.sleep(60_000))
      await cluster.sleep(100)

      let setAt = when === 'before' ? await set() : null
      const stopped = cluster.node(1).stop({ timeoutMs: 20_000 })
      await cluster.sleep(500)
      setAt ??= await set()

      const [fired] = await take(on(2).alarms.watch(), 1)
      expect(fired!.event.elapsed - setAt).toBeLessThan(2100)
      expect(cluster.node(1).status().role).toBe('leader')
      await stopped
    },
  )

clusterTest('timers that read their revision get one each, and delay no other machine', async (cluster) => {
  const ledger = defineMachine({
    state: () => ({ rows: table<string>() }),
    commands: {
      hold({ setTimer }, count: number) {
        for (let i = 0; i < count; i++) setTimer(String(i), { afterMs: 100 })
      },
    },
    queries: { size: ({ state }) => state.rows.size },
    onTimer: ({ state, revision }, key) => state.rows.set(String(revision), key),
  })
  const machines = (await start(cluster, { ledger, alarms }))(1)
  const events = machines.alarms.watch()
  await machines.ledger.hold(500)
  await machines.alarms.set('a', { afterMs: 100 })
  await events.next()
  expect(await machines.ledger.size()).toBeLessThan(250)
  await cluster.sleep(250)
  expect(await machines.ledger.size()).toBe(500)
})
