/** `maxDataBytes`, and the estimate of memory that it limits. */

import {
  defineMachine,
  locks,
  map,
  type Migration,
  scheduler,
  type Table,
  table,
} from 'quorate-raft/machines'
import { expect, test } from 'vitest'
import { systemClock } from '../../../src/common/time/clock.ts'
import { MachineSet } from '../../../src/machines/machine-set.ts'
import { History } from '../../../src/machines/watch/history.ts'
import { defaultMaxDataBytes } from '../../../src/node/member/heap.ts'
import { connectTo } from '../../client/cluster.ts'
import { retainedBytes } from '../../support/gc.ts'
import { clusterTest, type NodeCluster } from '../../support/node-cluster.ts'
import { skipOn } from '../../support/runtimes.ts'
import { accessOf, running, start } from '../cluster.ts'

type State = { rows: Table<string> }

function notes(migrations: Record<number, Migration<State>> = {}) {
  return defineMachine({
    state: (): State => ({ rows: table() }),
    commands: {
      put: ({ state }, key: string, length: number) => state.rows.set(key, 'x'.repeat(length)),
      putTitle: ({ state }, text: string) => state.rows.set(text.slice(0, 20), ''),
      putLater: ({ setTimer }, key: string) => setTimer(key, { afterMs: 1000 }),
      keepOnly({ state }, key: string) {
        state.rows.clear()
        state.rows.set(key, '')
      },
    },
    queries: { length: ({ state }, key: string) => state.rows.get(key)?.length },
    onTimer: ({ state }, key) => state.rows.set(key, 'x'.repeat(20_000)),
    initialVersion: 1,
    migrations,
    minVersion: 1,
  })
}

const maxDataBytes = 10_000
const refused = { code: 'ERR_REFUSED', reason: 'quota-exceeded', applied: 'no' }
const sizeOn = (cluster: NodeCluster, id: number) =>
  cluster
    .node(id)
    .metrics()
    .machines.reduce((sum, { dataBytes }) => sum + dataBytes, 0)
const warningsOn = (cluster: NodeCluster, id: number) =>
  cluster.host(id).warnings.filter((message) => message.includes('80% of the quota')).length

clusterTest('the quota covers all machines, their timers and the effects in flight', async (cluster) => {
  const on = await start(cluster, { a: notes(), b: notes() }, { maxDataBytes })
  await on(2).a.put('first', 5000)
  const outcomes = await Promise.allSettled(Array.from({ length: 8 }, (_, i) => on(2).b.put(`${i}`, 1000)))
  expect(outcomes.filter(({ status }) => status === 'fulfilled')).toHaveLength(4)
  expect(outcomes[7]).toMatchObject({ reason: refused })

  // A command that adds no row may use another tenth, also for a timer.
  await on(2).a.put('first', 5000 + maxDataBytes - sizeOn(cluster, 2))
  await expect(on(2).a.put('new', 0)).rejects.toMatchObject(refused)
  await on(2).a.putLater('claim')
  const longest = (await on(2).a.length('first'))! + 11_000 - sizeOn(cluster, 2)
  await expect(on(1).a.put('first', longest + 1)).rejects.toMatchObject(refused)
  await on(2).a.put('first', longest)
  await expect(on(2).a.putLater('timer')).rejects.toMatchObject(refused)
  expect(sizeOn(cluster, 2)).toBe(11_000)
})

clusterTest('a refused command leaves no trace, and its key works once there is room', async (cluster) => {
  const machines = { values: map<string>() }
  await start(cluster, machines, { maxDataBytes })
  const { values } = (await connectTo(cluster, machines)).client.machines
  const value = 'x'.repeat(6000)
  await values.set('old', value)
  const before = await values.list()
  const set = () => values.with({ idempotencyKey: 'key' }).set('new', value)
  await expect(set()).rejects.toMatchObject(refused)
  expect(await values.list()).toEqual(before)
  await values.delete('old')
  await set()
  expect(await values.get('new')).toBe(value)
})

clusterTest('a command that had to wait for a slow link gets a definite refusal', async (cluster) => {
  const machines = { notes: notes() }
  await start(cluster, machines, { maxDataBytes })
  const { client, network, clock } = await connectTo(cluster, machines)
  network.memberEnd.queuedBytes = 2 ** 21
  clock.setTimer(1000, () => (network.memberEnd.queuedBytes = 0))
  await expect(client.machines.notes.put('large', maxDataBytes)).rejects.toMatchObject(refused)
})

clusterTest('timers, locks, jobs and commands that add nothing work above the quota', async (cluster) => {
  const on = await start(cluster, { notes: notes(), locks: locks(), jobs: scheduler() }, { maxDataBytes })
  await on(2).notes.putLater('large')
  await cluster.until(() => sizeOn(cluster, 2) > 20_000)
  await on(2).notes.put('large', 20_000)
  await on(2).notes.put('large', 19_000)
  await expect(on(2).notes.put('large', 19_001)).rejects.toMatchObject(refused)
  await (await on(2).locks.acquire('lock')).release()
  on(2).jobs.schedule('clean', { everyMs: 1000 }, () => on(2).notes.keepOnly('small'))
  await cluster.until(() => sizeOn(cluster, 2) < 5000)
  await on(2).notes.put('new', 1000)
})

clusterTest('a follower only warns of its own quota, also after a replay or a restore', async (cluster) => {
  const machines = { notes: notes() }
  const on = await start(cluster, machines, { maxDataBytes })
  await on(1).notes.put('a', 7445)
  const restart = async () => (await cluster.restart(3, running(machines, { maxDataBytes: 1000 }))).barrier()
  await restart()
  expect(cluster.ids.map((id) => warningsOn(cluster, id))).toEqual([0, 0, 1])
  for (const key of 'bcd') await on(3).notes.put(key, 100)
  expect(cluster.ids.map((id) => warningsOn(cluster, id))).toEqual([1, 1, 1])
  await cluster.node(3).snapshot()
  await restart()
  expect(sizeOn(cluster, 3)).toBe(sizeOn(cluster, 1))
  await cluster.elect(3)
  await expect(on(1).notes.put('e', 1)).rejects.toMatchObject(refused)
})

/** Restarts all members with the migration, and returns its failure. */
async function migrate(cluster: NodeCluster, migration: Migration<State>, quota: number) {
  const options = running({ notes: notes({ 2: migration }) }, { maxDataBytes: quota })
  for (const id of cluster.ids) await (await cluster.restart(id, options)).barrier()
  await cluster.sleep(5000)
  return accessOf(cluster, 1).statuses()[0]?.migration?.failure
}

clusterTest(
  'a migration above the quota succeeds if only its earlier steps grow the data',
  async (cluster) => {
    const on = await start(cluster, { notes: notes() })
    await on(1).notes.put('a', 20_000)
    const rename: Migration<State> = {
      name: 'rename',
      step({ state }, cursor) {
        if (cursor !== undefined) return void state.rows.delete('a')
        state.rows.set('b', state.rows.get('a')!)
        return 'delete'
      },
    }
    expect(await migrate(cluster, rename, maxDataBytes)).toBeUndefined()
    expect(await on(1).notes.length('b')).toBe(20_000)
  },
)

clusterTest('a migration whose result is too large fails until the quota is raised', async (cluster) => {
  const on = await start(cluster, { notes: notes() })
  await on(1).notes.put('a', 6000)
  const double: Migration<State> = { name: 'double', rows: { rows: (row) => row + row } }
  expect(await migrate(cluster, double, maxDataBytes)).toContain('a higher `--max-old-space-size`')
  expect(await on(1).notes.length('a')).toBe(6000)
  expect(await migrate(cluster, double, 13_000)).toBeUndefined()
  expect(await on(1).notes.length('a')).toBe(12_000)
})

clusterTest('a migration that keeps adding data fails before its last step', async (cluster) => {
  const on = await start(cluster, { notes: notes() }, { maxCommandBytes: 2000 })
  await on(1).notes.put('a', 1)
  const endless: Migration<State> = {
    name: 'endless',
    step({ state }, cursor = '') {
      state.rows.set(cursor, 'x'.repeat(5000))
      return `${cursor}.`
    },
  }
  expect(await migrate(cluster, endless, maxDataBytes)).toContain('beyond the quota of 10000 bytes')
})

clusterTest('a refusal also gives advice for an explicit quota, and for Bun', async (cluster) => {
  const on = await start(cluster, { notes: notes() }, { maxDataBytes })
  for (const id of [1, 2])
    await expect(on(id).notes.put('large', maxDataBytes)).rejects.toThrow(
      /raise `maxDataBytes` if you have set it.*On Bun, set `maxDataBytes` instead/,
    )
})

clusterTest('`maxDataBytes` must be a size, and needs machines', async (cluster) => {
  await cluster.bootstrap(1)
  await expect(cluster.restart(1, { maxDataBytes })).rejects.toThrow('omitted without `machines`')
  await expect(cluster.restart(1, running({ notes: notes() }, { maxDataBytes: NaN }))).rejects.toThrow(
    '`maxDataBytes`',
  )
})

clusterTest('the default is 256 MiB without `openNode`', async (cluster) => {
  await start(cluster, { notes: notes() })
  expect(cluster.node(1).metrics().maxDataBytes).toBe(256 * 2 ** 20)
})

test('histories lower the default of `openNode` from a sixth of the heap to a sixteenth', () => {
  expect(defaultMaxDataBytes(2 ** 50) / defaultMaxDataBytes(0)).toBeCloseTo(6 / 16)
})

const entry = { revision: 1, term: 1, timestamp: 0, elapsed: 0, version: 1 }

function draftWith(quota: number) {
  const limits = { clock: systemClock, maxEffectBytes: Infinity, maxCommandMs: Infinity, maxDataBytes: quota }
  return new MachineSet({ notes: notes(), values: map() })['quorate:integration'].effects!.draft(limits)
}

test('initial values are exempt, also in the effect of a command', () => {
  const draft = draftWith(1)
  expect(new TextDecoder().decode(draft.evaluate(['notes'], entry))).toContain('initialized')
  expect(() => draft.evaluate(['values', 'set', 'key', 1], entry)).toThrow('quota')
  draft.evaluate(['values', 'delete', 'key'], entry)
})

test('a draft does not retain the argument from which a key was cut', () => {
  skipOn('Bun', 'on Bun, a key that was cut from a large argument can retain that argument')
  const draft = draftWith(Infinity)
  const before = retainedBytes()
  for (let i = 0; i < 100; i++) draft.evaluate(['notes', 'putTitle', `${i}`.padEnd(200_000)], entry)
  expect(retainedBytes() - before).toBeLessThan(5e6)
  // This keeps the draft alive during the measurement.
  draft.evaluate([], entry)
})

test('a history counts two bytes per character of text outside Latin-1', () => {
  const history = new History(10_000)
  for (let i = 0; i < 10; i++) history.append({ ...entry, key: '', data: '€'.repeat(900) })
  expect(history.retained()).toHaveLength(5)
})
