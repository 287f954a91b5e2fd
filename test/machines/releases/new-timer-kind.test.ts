/**
 * The two ways in which docs/guide/migrations.md adds a kind of timer without losing one during the
 * rollout.
 */

import { defineMachine } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { clusterTest } from '../../support/node-cluster.ts'
import { running, start } from '../cluster.ts'

/** @param kinds - the prefixes that `onTimer` handles. It ignores other keys, unless it is strict. */
function release(kinds: string[], { isStrict = false, hasVersion = false }) {
  const seats = defineMachine({
    state: () => ({ fired: [] as string[] }),
    commands: { set: ({ setTimer }, key: string) => setTimer(key, { afterMs: 1000 }) },
    queries: { fired: ({ state }) => state.fired },
    onTimer({ state }, key) {
      if (kinds.some((kind) => key.startsWith(kind))) state.fired.push(key)
      else if (isStrict) throw new Error(`Unknown timer: ${key}`)
    },
    migrations: hasVersion ? { 2: { name: 'reminders', step() {} } } : {},
  })
  return { seats }
}

clusterTest('an onTimer that throws for an unknown key keeps the timer for a new leader', async (cluster) => {
  const on = await start(cluster, release(['hold/'], { isStrict: true }))
  await cluster.restart(2, running(release(['hold/', 'reminder/'], { isStrict: true })))
  await on(2).seats.set('reminder/A1')
  await cluster.sleep(5000)
  expect(await on(2).seats.fired()).toEqual([])

  await cluster.elect(2)
  await cluster.sleep(17_000)
  expect(await on(2).seats.fired()).toEqual(['reminder/A1'])
})

clusterTest('an empty migration keeps a new kind of timer from an old leader', async (cluster) => {
  const on = await start(cluster, release(['hold/'], {}))
  const upgraded = running(release(['hold/', 'reminder/'], { hasVersion: true }))
  await cluster.restart(2, upgraded)
  await expect(on(2).seats.set('reminder/A1')).rejects.toMatchObject({ reason: 'version-not-active' })

  for (const id of [3, 1]) await cluster.restart(id, upgraded)
  await cluster.sleep(10_000)
  await on(2).seats.set('reminder/A1')
  await cluster.sleep(2000)
  expect(await on(2).seats.fired()).toEqual(['reminder/A1'])
})
