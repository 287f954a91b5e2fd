/** The option `kind` is a label: an application's machine behaves alike with each value. */

import { defineMachine, table } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { clusterTest } from '../../support/node-cluster.ts'
import { accessOf, running, start, take } from '../cluster.ts'

/** The commands and the query have names that the built-in machines use too. */
function labeled(kind: string | undefined) {
  return defineMachine({
    kind,
    state: () => ({ rows: table<unknown>() }),
    commands: {
      renew: ({ state }, length: number) => state.rows.set('text', 'x'.repeat(length)),
      share({ state }) {
        const items = [1]
        state.rows.set('a', items)
        state.rows.set('b', items)
        items.push(2)
      },
      remind({ setTimer }, afterMs: number) {
        for (const key of ['first', 'second']) setTimer(key, { afterMs })
      },
      announce: ({ emit }) => [{ value: 'a' }, { value: 'b' }].forEach(emit),
      properties: (context) => Object.keys(context).sort().join(' '),
    },
    queries: {
      get: ({ state }, key: string) => state.rows.get(key),
      metrics: (context) => Object.keys(context).map((name) => ({ name })),
    },
    onTimer: ({ state, revision }, key) => state.rows.set(key, revision),
  })
}

for (const kind of [undefined, 'other', 'map', 'locks', 'scheduler'])
  clusterTest(`a machine with the kind ${kind} is an application's machine`, async (cluster) => {
    const on = await start(cluster, { own: labeled(kind) }, { maxDataBytes: 100_000 })
    expect(accessOf(cluster, 1).list()).toEqual([{ name: 'own', kind: kind ?? null }])

    await expect(on(1).own.renew(500_000)).rejects.toMatchObject({ reason: 'quota-exceeded' })
    await expect(on(1).own.share()).rejects.toThrow('also in another row')
    expect(await on(1).own.properties()).toBe(
      'clearTimer elapsed emit revision setTimer state term timestamp version',
    )
    expect(await on(1).own.metrics()).not.toContainEqual({ name: 'isOverdue' })
    expect(cluster.node(1).metrics().jobs).toEqual([])

    const events = on(1).own.watch({ after: '0' })
    await on(1).own.announce()
    expect((await take(events, 2)).map(({ event }) => event)).toEqual([{ value: 'a' }, { value: 'b' }])
    await events.return?.()

    // Timers do not count downtime, and each gets a revision of its own.
    await on(1).own.remind(10_000)
    for (const id of [1, 2, 3]) cluster.crash(id)
    await cluster.sleep(60_000)
    await Promise.all([1, 2, 3].map((id) => cluster.start(id)))
    await cluster.sleep(5000)
    expect(await on(1).own.get('first')).toBeUndefined()
    await cluster.sleep(10_000)
    const revisions = [await on(1).own.get('first'), await on(1).own.get('second')]
    expect(revisions).toEqual([expect.any(Number), expect.any(Number)])
    expect(revisions[0]).not.toBe(revisions[1])
  })

clusterTest('timers stay on time in a machine that counted downtime under 1.0.0-rc.2', async (cluster) => {
  const own = labeled('map')
  const earlier: typeof own = { resolved: { ...own.resolved, timerClock: 'elapsed-with-downtime' } }
  const on = await start(cluster, { own: earlier })
  await on(1).own.remind(100_000)
  for (const id of [1, 2, 3]) cluster.crash(id)
  await cluster.sleep(60_000)
  await Promise.all([1, 2, 3].map((id) => cluster.start(id)))
  await on(1).own.remind(100_000)
  for (const id of [1, 2, 3]) await cluster.restart(id, running({ own }))

  await on(1).own.remind(5000)
  await cluster.sleep(4500)
  expect(await on(1).own.get('first')).toBeUndefined()
  await cluster.sleep(1000)
  expect(await on(1).own.get('first')).toBeDefined()
})
