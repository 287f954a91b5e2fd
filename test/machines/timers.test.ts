import fc from 'fast-check'
import { combineMachines, defineMachine, type TimerOptions } from 'quorate/machines'
import { expect, test } from 'vitest'
import { clusterTest } from '../support/driver-cluster.ts'
import { start, take } from './cluster.ts'
import { overload, startSlow } from './overload.ts'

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

test('timers fire in the order of their times and keys, and never early', () => {
  const time = fc.oneof(fc.integer({ min: -3, max: 3 }), fc.double({ noNaN: true, noDefaultInfinity: true }))
  const steps = fc.array(fc.tuple(fc.string({ maxLength: 1 }), fc.option(time)), { size: 'medium' })
  const property = fc.property(steps, time, (changes, timestamp) => {
    const fired: string[] = []
    const machine = combineMachines({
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
  fc.assert(property, { seed: 1 })
})

clusterTest(
  'timers fire once and on time, across a snapshot and a failover, with one entry each',
  async (cluster) => {
    const on = await start(cluster, { alarms })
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
    expect(leader.status().lastIndex).toBe(lastIndex + 2)
  },
)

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
