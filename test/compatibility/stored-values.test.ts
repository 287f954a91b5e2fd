/**
 * Version 1.0.0-rc.1 has set each of `storedValues` in a map and in a table, once before its snapshot and
 * once after it. `values.json` has the positions of the map's events, as that version has reported them.
 */

import { deepStrictEqual } from 'node:assert'
import { cpSync, createReadStream, readFileSync } from 'node:fs'
import { defineMachine, map, table } from 'quorate-raft/machines'
import { openNode, restoreBackup } from 'quorate-raft/node'
import { expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../../tools/support/temporary.ts'
import { take } from '../machines/cluster.ts'
import { commonOptions } from './application.ts'
import { storedValues } from './stored-values.ts'

const fixture = (name: string): URL => new URL(`fixtures/1.0.0-rc.1/${name}`, import.meta.url)
const positions = JSON.parse(readFileSync(fixture('values.json'), 'utf8')) as string[]
const entries = ['snapshot', 'log'].flatMap((part) =>
  Object.entries(storedValues).map(([name, value]) => [`${part}/${name}`, value] as const),
)

const machines = {
  values: map<unknown>(),
  own: defineMachine({
    state: () => ({ rows: table<unknown>() }),
    commands: { read: ({ state }, key: string) => state.rows.get(key) },
  }),
}

test.each<[string, (directory: string) => unknown]>([
  ['directory', (directory) => cpSync(fixture('values'), directory, { recursive: true })],
  [
    'backup',
    (directory) =>
      restoreBackup({ name: 'a', directory, backup: createReadStream(fixture('values.backup')) }),
  ],
])('a %s of 1.0.0-rc.1 has every kind of value, its history and its positions', async (_, prepare) => {
  const directory = temporaryDirectory()
  await prepare(directory)
  const node = await openNode({ ...commonOptions, name: 'a', directory, machines })
  onTestFinished(() => node.stop())
  const { values, own } = node.machines

  deepStrictEqual(new Map((await values.list()).entries), new Map(entries))
  const events = await take(values.watch({ after: '0' }), entries.length)
  deepStrictEqual(
    events.map(({ event, position }) => [event, position]),
    entries.map(([key, value], i) => [{ type: 'set', key, value }, positions[i]]),
  )

  const sizeOfRows = () => node.metrics().machines.find(({ name }) => name === 'own')!.dataBytes
  const size = sizeOfRows()
  for (const [key, value] of entries) deepStrictEqual(await own.read(key), value)
  expect(sizeOfRows(), 'a command that reads a row does not write it in the new form').toBe(size)

  for (const [key, value] of entries) {
    deepStrictEqual(await values.getEntry(key), { value, revision: 1 })
    expect(await values.compareAndSet(key, value, 'new')).toBe(true)
  }
  for (const [i, after] of positions.entries()) {
    const [next] = await take(values.watch({ after }), 1)
    expect(next!.event.key).toBe(entries[(i + 1) % entries.length]![0])
  }
})

// Version 1.0.0-rc.1 names a timer after its key, without escaping. The backup has the permanent key
// `\0lease\0kept`, and three keys with a `ttlMs` of 300.
test('keys of 1.0.0-rc.1 expire even if they are named like the timers of leases', async () => {
  const member = { name: 'a', directory: temporaryDirectory() }
  await restoreBackup({ ...member, backup: createReadStream(fixture('timer-names.backup')) })
  await using node = await openNode({ ...commonOptions, ...member, machines: { values: machines.values } })
  const { values } = node.machines
  await values.register('worker', 1)

  const events = (await take(values.watch({ after: '0' }), 8)).map(({ event }) => event)
  const expired = events.filter(({ type }) => type === 'expire').map(({ key }) => key)
  expect(expired.toSorted()).toEqual(['\0lease\0\0lease\0kept', '\0lease\0a', '\0lease\0tick'])
  expect((await values.list()).entries.map(([key]) => key)).toEqual(['\0lease\0kept', 'worker'])
})
