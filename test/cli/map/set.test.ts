/** What `quorate-raft map set` does with a time to live, and the slips that it refuses. */

import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { MapCluster } from './cluster.ts'

const cluster = new MapCluster()
const ttlMs = 3_600_000

describe('the time to live', () => {
  test('is not dropped without a question', async () => {
    const { flags } = cluster.maps
    await flags.set('key', 5, { ttlMs })
    expect(await cluster.error(2, 'set flags key 0')).toMatch(/lose its time to live.*--keep-ttl.*--no-ttl/)
    await cluster.error(1, 'set flags key 0', { typed: 'n\n' })
    expect(await flags.get('key')).toBe(5)
    await cluster.out('set flags key 0', { typed: 'y\n' })
    expect(await flags.describe('key')).toMatchObject({ value: 0, expiresInMs: null })
  })

  test.each([
    ['--keep-ttl', expect.closeTo(ttlMs, -5)],
    ['--ttl-ms 7200000', expect.closeTo(2 * ttlMs, -5)],
    ['--no-ttl', null],
    ['--yes', null],
  ])('follows %s', async (option, expiresInMs: unknown) => {
    await cluster.maps.flags.set('key', 5, { ttlMs })
    await cluster.out(`set flags key 0 ${option}`)
    expect(await cluster.maps.flags.describe('key')).toMatchObject({ value: 0, expiresInMs })
  })

  test('can be kept only by a key that exists', async () => {
    expect(await cluster.error(1, 'set flags key 0 --keep-ttl')).toContain('has no key')
    expect(await cluster.entries('flags')).toEqual([])
    await cluster.out('set flags key 1')
    await cluster.out('set flags key 2 --keep-ttl')
    expect(await cluster.maps.flags.describe('key')).toMatchObject({ value: 2, expiresInMs: null })
  })

  test('causes no question if another revision is expected', async () => {
    await cluster.maps.flags.set('key', 5, { ttlMs })
    const { revision } = (await cluster.maps.flags.getEntry('key'))!
    expect(await cluster.error(1, 'set flags key 0 --expected-revision 0')).toContain('exists')
    expect(await cluster.error(2, `set flags key 0 --expected-revision ${revision}`)).toContain('--keep-ttl')
  })

  test.each(['--keep-ttl --no-ttl', '--keep-ttl --ttl-ms 5', '--no-ttl --ttl-ms 5'])(
    'cannot follow %s',
    async (options) => {
      expect(await cluster.error(2, `set flags key 0 ${options}`)).toContain('only one of')
    },
  )
})

test('empty input leaves the value as it is, and an empty argument empties it', async () => {
  const { flags } = cluster.maps
  await flags.set('key', 'old')
  for (const type of ['json', 'text', 'bytes'])
    expect(await cluster.error(2, `set flags key --file - --as ${type}`, { input: '' })).toContain('is empty')
  const markOnly = { input: '\uFEFF' }
  expect(await cluster.error(2, 'set flags key --file - --as text', markOnly)).toContain('is empty')
  expect(await flags.get('key')).toBe('old')
  await cluster.out('set flags key --file - --as text', { input: '\uFEFFa' })
  expect(await flags.get('key')).toBe('a')
  await cluster.out(['set', 'flags', 'key', '', '--as', 'text'])
  expect(await flags.get('key')).toBe('')
  await cluster.out(['set', 'flags', 'key', '', '--as', 'bytes'])
  expect(await flags.get('key')).toStrictEqual(new Uint8Array())
})

test.each([
  ['set flags key --file -', '2\n'],
  ['import flags - --overwrite', '{"key":"key","value":2}\n'],
])('%s says to pass --yes if the typed input has ended before its question', async (command, typed) => {
  const registration = await cluster.maps.flags.register('key', 1, { ttlMs })
  onTestFinished(() => registration.unregister())
  expect(await cluster.error(2, command, { typed })).toContain('Pass --yes')
  await cluster.out(`${command} --yes`, { typed })
  expect(await cluster.maps.flags.get('key')).toBe(2)
})

test('the advice for an export without keys deletes only the keys under its prefix', async () => {
  const { flags } = cluster.maps
  const input = await cluster.out('export flags --prefix beta/')
  await flags.set('beta/a', 1)
  await flags.set('key', 1)
  const error = await cluster.error(2, 'import flags - --overwrite --prune', { input })
  await cluster.out(`delete flags --yes ${/`map delete` with (\S+)/.exec(error)?.[1]}`)
  expect([await flags.get('beta/a'), await flags.get('key')]).toEqual([undefined, 1])
})

test('the advice for the import of a backup is to export from it', async () => {
  const backup = join(import.meta.dirname, '../../compatibility/fixtures/1.0.0-rc.1/values.backup')
  expect(await cluster.error(2, ['import', 'flags', backup])).toContain('`map export NAME --backup FILE`')
})

test('an option with a value must not be repeated, unlike a flag or an argument', async () => {
  for (const command of ['export flags', 'list flags', 'delete flags --yes'])
    expect(await cluster.error(2, `${command} --prefix a --prefix=b`)).toContain('Pass --prefix once')
  expect(await cluster.error(2, 'set flags key 1 --ttl-ms 1 --ttl-ms 2')).toContain('Pass --ttl-ms once')
  await cluster.out('set --yes -y --as text -- flags --as --as')
  expect(await cluster.entries('flags')).toEqual([['--as', '--as']])
})

test.each([
  ['key 1 --ttl 5', /See `quorate-raft map set --help`$/],
  ['key --file - --ttl=5', /See `quorate-raft map set --help`$/],
  ['key -5 --ttl-ms 5', /and then --/],
  ['-key --file -', /and then --/],
  ['key dark', /--as text$/],
  ['key {"a":1', /not valid JSON$/],
  ['key --file - --as text', /not UTF-8\. Save it as UTF-8, or pass --as bytes$/],
])('set flags %s gets only advice that fits', async (args, message) => {
  const error = await cluster.error(2, `set flags ${args}`, { input: Uint8Array.of(0xfc) })
  expect(error.trim()).toMatch(message)
})

test('a date may have any exact spelling of UTC', async () => {
  const set = (time: string) => cluster.run(`set flags key {"$Date":"2030-01-31T09:00:${time}"}`)
  for (const time of ['00+00:00', '01.120+00:00', '02.120000+00:00', '03.5Z']) {
    expect((await set(time)).code).toBe(0)
    expect(await cluster.maps.flags.get('key')).toEqual(new Date(`2030-01-31T09:00:${time}`))
  }
  for (const time of ['00+01:00', '00.123456+00:00', '00.000']) expect((await set(time)).code).toBe(2)
})
