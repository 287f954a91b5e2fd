/** `map export --backup`, on the backups of earlier releases and of this one. */

import { deepStrictEqual } from 'node:assert'
import { createWriteStream, globSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { defineMachine, map, table } from 'quorate-raft/machines'
import { openNode, restoreBackup } from 'quorate-raft/node'
import { expect, onTestFinished, test, vi } from 'vitest'
import { readMachines } from '../../../src/cli/backup-machines.ts'
import { restoredMap } from '../../../src/cli/map/backup-map.ts'
import { type FileEntry, readExport } from '../../../src/cli/map/export-format.ts'
import { Terminal } from '../../../src/cli/terminal.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { commonOptions, machines } from '../../compatibility/application.ts'
import { storedValues } from '../../compatibility/stored-values.ts'
import { quorate } from '../../support/command.ts'

const fixtures = join(import.meta.dirname, '../../compatibility/fixtures')

async function exported(backup: string, ...args: string[]): Promise<FileEntry[]> {
  const { code, out, error } = await quorate('map', 'export', 'values', '--backup', backup, ...args)
  expect(code, error).toBe(0)
  const entries: FileEntry[] = []
  readExport(Buffer.from(out), 'the export', (entry) => void entries.push(entry))
  return entries
}

async function refusal(backup: string, name: string, exitCode = 2): Promise<string> {
  const { code, out, error } = await quorate('map', 'export', name, '--backup', backup)
  expect([code, out]).toEqual([exitCode, ''])
  return error
}

test.each(globSync('*/machines.backup', { cwd: fixtures }))('%s gives what a restore gives', async (name) => {
  const backup = join(fixtures, name)
  const entries = await exported(backup)
  const member = { name: 'a', directory: temporaryDirectory() }
  await restoreBackup({ ...member, backup: [readFileSync(backup)] })
  await using node = await openNode({ ...commonOptions, ...member, machines })
  // Release 1.0.0-rc.1 has recorded no downtime, so its key still has a part of its second.
  const expiring = name.startsWith('1.0.0-rc.1')
    ? [{ key: 'expiring', value: 2, ttlMs: expect.closeTo(500, -3) as number }]
    : []
  expect(entries).toEqual([...expiring, { key: 'kept', value: 1 }])
  await vi.waitFor(
    async () => expect((await node.machines.values.list()).entries).toEqual([['kept', 1]]),
    30_000,
  )
})

test.each(globSync('*/{machines,migrated}.backup', { cwd: fixtures }))('%s has one map', async (name) => {
  const backup = join(fixtures, name)
  expect(await exported(backup, '--prefix', 'k')).toEqual([{ key: 'kept', value: 1 }])
  for (const other of ['jobs', 'locks', 'notes'])
    expect(await refusal(backup, other)).toContain('is not a map. Its maps are values\n')
  expect(await refusal(backup, 'value')).toContain('has no map named value.')
})

test.each(globSync('*/node.backup', { cwd: fixtures }))('%s has no machines', async (name) => {
  expect(await refusal(join(fixtures, name), 'values', 1)).toContain('has no machines')
})

test('every kind of value and key of 1.0.0-rc.1 is exact', async () => {
  const entries = await exported(join(fixtures, '1.0.0-rc.1/values.backup'), '--prefix', 'log/')
  deepStrictEqual(Object.fromEntries(entries.map(({ key, value }) => [key.slice(4), value])), storedValues)
  const timed = await exported(join(fixtures, '1.0.0-rc.1/timer-names.backup'))
  expect(timed.filter(({ ttlMs }) => ttlMs === undefined).map(({ key }) => key)).toEqual(['\0lease\0kept'])
  expect(timed).toHaveLength(4)
})

test('a machine of 1.0.0-rc.1 with the field of a map is no map without its events', async () => {
  const terminal = new Terminal(process, new AbortController().signal)
  const backup = await readMachines(join(fixtures, '1.0.0-rc.1/values.backup'), terminal)
  const machine = backup.machines.get('values')!
  for (const events of [[], [{ ...machine.events[0]!, data: '{"type":"added"}' }]]) {
    const other = { ...backup, machines: new Map([['values', { ...machine, events }]]) }
    expect(() => restoredMap(other, 'values', 0)).toThrow('is not a map')
  }
  const later = { ...backup, info: { ...backup.info, formatLevel: 1000 } }
  expect(() => restoredMap(later, 'values', 0)).toThrow('format level 1000')
})

test('times to live keep running, and registered keys and similar machines are left out', async () => {
  const similar = defineMachine({
    state: () => ({ values: table<number>() }),
    eventKey: (event: { type: string; key: string }) => event.key,
    commands: {
      set({ state, emit }, key: string) {
        state.values.set(key, 1)
        emit({ type: 'set', key })
      },
    },
  })
  const directory = temporaryDirectory()
  const backup = join(temporaryDirectory(), 'backup')
  await using node = await openNode({
    ...commonOptions,
    name: 'a',
    directory,
    machines: { values: map<unknown>(), empty: map(), similar },
  })
  const { values } = node.machines
  await node.machines.similar.set('key')
  await values.set('hour', 1n, { ttlMs: 3_600_000 })
  await values.set('minute', 2, { ttlMs: 60_000 })
  await values.register('process', 3)
  await pipeline(node.backup(), createWriteStream(backup))
  await node.stop()

  const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 600_000)
  onTestFinished(() => clock.mockRestore())
  expect(await exported(backup)).toEqual([
    { key: 'hour', value: 1n, ttlMs: expect.closeTo(3_000_000, -5) as number },
  ])
  expect((await quorate('map', 'export', 'values', '--backup', backup)).error).toMatch(
    /^Exported 1 key from the backup of 2\S+Z, and left out 1 registered key\.\n$/,
  )
  expect((await quorate('map', 'export', 'empty', '--backup', backup)).out).toContain('"count":0')
  expect(await refusal(backup, 'similar')).toContain('is not a map. Its maps are empty, values')

  writeFileSync(backup, readFileSync(backup).subarray(0, -4))
  expect(await refusal(backup, 'values', 1)).toMatch(/truncated/)
})
