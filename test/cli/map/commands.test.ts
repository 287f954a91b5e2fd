/** `quorate-raft map`, against real members. */

import { deepStrictEqual } from 'node:assert'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { map } from 'quorate-raft/machines'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { Client } from '../../../src/cli/client.ts'
import { Terminal } from '../../../src/cli/terminal.ts'
import { serialize, stringifyValue } from '../../../src/common/encoding/codecs.ts'
import { toBytes } from '../../../src/common/encoding/encoded.ts'
import type { OperationContext } from '../../../src/machines/api/operation.ts'
import { mapOperations } from '../../../src/machines/built-in/map/operations.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { anyValue, text } from '../../machines/any-value.ts'
import { Member } from '../../node/nodes.ts'
import { quorate } from '../../support/command.ts'
import { MapCluster, maxCommandBytes } from './cluster.ts'

type Context = OperationContext<unknown, unknown>

const cluster = new MapCluster()

const lines = (...records: object[]): string => records.map((one) => `${JSON.stringify(one)}\n`).join('')
const base64 = (data: string | number[]): string => Buffer.from(data).toString('base64')
const json = async (args: string, input?: string | Uint8Array): Promise<unknown> =>
  JSON.parse(await cluster.out(`${args} --json`, input === undefined ? {} : { input }))

async function register(key: string): Promise<void> {
  const registration = await cluster.maps.flags.register(key, 'address', { ttlMs: 60_000 })
  onTestFinished(() => registration.unregister())
}

/** Starts `map watch`, and waits until it has begun. */
async function watch(args: string) {
  const interrupt = new AbortController()
  const watcher = {
    output: '',
    stop() {
      interrupt.abort()
      return result
    },
  }
  const onOutput = (more: string): void => void (watcher.output += more)
  const result = cluster.run(`watch ${args}`, { signal: interrupt.signal, onOutput })
  onTestFinished(() => interrupt.abort())
  await vi.waitFor(() => expect(watcher.output).toContain('Watching'), 30_000)
  return watcher
}

describe('get, list and set', () => {
  test('show the value, the revision, the time to live and the registration', async () => {
    const { flags } = cluster.maps
    await cluster.out(['set', 'flags', 'a/plain', '{"list": [5, "5"], "$set": null}'])
    await cluster.out('set flags a/short 5 --ttl-ms 3600000')
    await register('b')
    const { revision } = (await flags.getEntry('a/plain'))!
    expect(await cluster.run('get flags a/plain')).toEqual({
      code: 0,
      out: '{"list":[5,"5"],"$set":null}\n',
      error: `Revision ${revision}, no time to live, not registered\n`,
    })

    const listed = (await json('list flags')) as object[]
    expect(listed).toMatchObject([
      { key: 'a/plain', value: { list: [5, '5'] }, revision, expiresInMs: null, isRegistered: false },
      { key: 'a/short', value: 5, expiresInMs: expect.closeTo(3_600_000, -5) as number, isRegistered: false },
      { key: 'b', value: 'address', expiresInMs: null, isRegistered: true },
    ])
    expect(await json('get flags b')).toEqual(listed[2])
    expect(await cluster.out('list flags --prefix a/')).toMatch(
      /^KEY +REVISION +TTL +REGISTERED +VALUE\na\/plain +\d+ +- +no +'\{.*\}'\na\/short +\d+ +\d+ min +no +5\n$/,
    )
    expect(await json('list flags --prefix none')).toEqual([])
  })

  test('only the lines for people quote a value for a shell', async () => {
    const watcher = await watch('flags')
    await cluster.maps.flags.set('key', '$a')
    await vi.waitFor(() => expect(watcher.output).toContain(` set key '"$a"'\n`), 30_000)
    await watcher.stop()
    expect(await cluster.out('list flags')).toContain(` '"$a"'\n`)
    expect(await cluster.out('get flags key')).toBe('"$a"\n')
    for (const args of ['export flags', 'list flags --json', 'history flags key --limit 1 --json'])
      expect(await cluster.out(args)).toContain('"value":"$a"')
  })

  test('list does not pad every row to one long key', async () => {
    for (const key of ['a', 'b'.repeat(100), 'c'.repeat(20_000)]) await cluster.maps.flags.set(key, 1)
    const [header, short, aligned, long] = (await cluster.out('list flags')).split('\n')
    expect([header!.indexOf('REVISION'), short!.length]).toEqual([102, aligned!.length])
    expect(long).toMatch(/^c{20000} +\d+ +- +no +1$/)
  })

  test('exit with 1 for a missing key or map', async () => {
    const { code, out } = await cluster.run('get flags none --json')
    expect([code, JSON.parse(out)]).toMatchObject([1, { error: { code: 'ERR_KEY_NOT_FOUND' } }])
    expect(await cluster.error(1, 'list flag')).toContain('The maps are copy, flags')
  })

  test('set reads text and bytes, from an argument, a file or standard input', async () => {
    const file = join(temporaryDirectory(), 'value')
    writeFileSync(file, '\uFEFF{"at":{"$Date":"2030-01-31T09:00:00Z"}}\r\n')
    await cluster.out(['set', 'flags', 'a', '--file', file])
    await cluster.out('set flags b 5 --as text')
    await cluster.out('set flags c --file - --as bytes', { input: Uint8Array.of(0, 255) })
    await cluster.out('set flags d --file - --as text', { input: 'grün\n' })
    await cluster.out('set -- flags e -5')
    expect(Object.fromEntries(await cluster.entries('flags'))).toStrictEqual({
      a: { at: new Date('2030-01-31T09:00:00Z') },
      b: '5',
      c: Uint8Array.of(0, 255),
      d: 'grün\n',
      e: -5,
    })
  })

  test.each([
    ['hunter2', `as in '"dark"', or pass --as text`],
    ['--hunter2', 'put the options first'],
    ['{"hunter2":12345678901234567891}', 'cannot represent exactly'],
    ['["\\\\", 9007199254740993, ""]', 'cannot represent exactly'],
    ['9007199254740993.0', 'cannot represent exactly'],
    ['[1e999]', 'cannot represent exactly'],
    ['{"$Date":"2030-02-30T00:00:00Z"}', 'not a time in UTC'],
    ['{"$Date":"2030-01-31T09:00:00"}', 'not a time in UTC'],
    ['{"$Buffer":"hunter2!"}', 'not base64'],
    ['{"$Undefined":true}', 'is undefined'],
    ['['.repeat(9000) + ']'.repeat(9000), 'more than 128 levels'],
    [`"${'hunter2'.repeat(20_000)}"`, '`maxCommandBytes` is 100000'],
  ])('set refuses an invalid value without quoting it (%#)', async (value, cause) => {
    const error = await cluster.error(2, ['set', 'flags', 'key', value])
    expect(error).toContain(cause)
    expect(error).not.toContain('hunter2')
    expect(await cluster.entries('flags')).toEqual([])
  })

  test('set refuses an argument whose bytes Node.js has replaced', async () => {
    for (const type of ['text', 'bytes'])
      expect(await cluster.error(2, `set flags key \uFFFD --as ${type}`)).toContain('--file')
    await cluster.out('set flags a --file - --as text', { input: '\uFFFD' })
    await cluster.out(['set', 'flags', 'b', await cluster.out('get flags a')])
    expect(Object.fromEntries(await cluster.entries('flags'))).toEqual({ a: '\uFFFD', b: '\uFFFD' })
  })

  test('set accepts long digits in a string, and the large numbers that JavaScript has', async () => {
    const value = ['"12345678901234567891', 2 ** 53, 2 ** 69, 0.1 + 0.2, 1e300]
    await cluster.out(['set', 'flags', 'key', JSON.stringify(value)])
    expect(await cluster.maps.flags.get('key')).toEqual(value)
    await cluster.out('set flags key [5.0,-0.0,9007199254740992.00]')
    expect(await cluster.maps.flags.get('key')).toEqual([5, -0, 2 ** 53])
  })

  test('set compares the revision', async () => {
    await cluster.out('set flags key 1 --expected-revision 0')
    const { revision } = (await cluster.maps.flags.getEntry('key'))!
    expect(await cluster.error(1, 'set flags key 2 --expected-revision 0')).toContain('exists')
    await cluster.out(`set flags key 3 --expected-revision ${revision}`)
    await cluster.error(1, `set flags key 4 --expected-revision ${revision}`)
    await cluster.error(2, 'set flags key 5 --expected-revision=')
    expect(await cluster.maps.flags.get('key')).toBe(3)
  })
})

test.each([
  ['set flags key 1', 1],
  ['delete flags key', undefined],
  ['delete flags --prefix k', undefined],
  ['import flags FILE --overwrite', 1],
])('%s asks before it takes over a registered key', async (command, value) => {
  const file = join(temporaryDirectory(), 'entries')
  writeFileSync(file, lines({ key: 'key', value: 1 }))
  const args = command.split(' ').map((word) => (word === 'FILE' ? file : word))
  await register('key')
  expect(await cluster.error(2, args)).toMatch(/takes over 1 registered key.*--yes/)
  await cluster.error(1, args, { typed: 'n\n' })
  expect(await cluster.maps.flags.describe('key')).toMatchObject({ value: 'address', isRegistered: true })
  await cluster.out(args, { typed: 'y\n' })
  expect(await cluster.maps.flags.get('key')).toBe(value)
})

describe('a key that changes just before the command is evaluated', () => {
  /** Runs `action` each time that a member is about to send the command of an operator. */
  function beforeEachCommand(action: () => Promise<unknown>): void {
    for (const name of ['set', 'delete', 'import'] as const) {
      const operation = mapOperations[name] as { run: (context: Context, ...args: unknown[]) => unknown }
      const { run } = operation
      const spy = vi.spyOn(operation, 'run').mockImplementation((context, ...args) => {
        const call: Context['call'] = async (method, ...rest) => {
          if (method.startsWith('update')) await action()
          return context.call(method, ...rest)
        }
        return run({ ...context, call }, ...args)
      })
      onTestFinished(() => spy.mockRestore())
    }
  }
  const input = lines({ key: 'key', value: 1 })
  const commands: [string, unknown][] = [
    ['delete flags key', undefined],
    ['delete flags --prefix k --yes', undefined],
    ['import flags - --overwrite', 1],
  ]

  test.each(commands)('is not taken over by %s', async (command) => {
    await cluster.maps.flags.set('key', 0)
    beforeEachCommand(() => register('key'))
    const { code, out, error } = await cluster.run(command, { input })
    expect([code, out + error]).toEqual([1, expect.stringContaining('became registered meanwhile')])
    expect(await cluster.maps.flags.describe('key')).toMatchObject({ value: 'address', isRegistered: true })
  })

  test.each(['', ' --no-ttl'])('is not taken over by set%s', async (option) => {
    beforeEachCommand(() => register('key'))
    expect(await cluster.error(2, `set flags key 1${option}`)).toContain('takes over 1 registered key')
    expect(await cluster.maps.flags.describe('key')).toMatchObject({ value: 'address', isRegistered: true })
  })

  const ttlMs = 3_600_000

  test.each([0, undefined])('does not lose a new time to live to set, if it was %s', async (value) => {
    if (value !== undefined) await cluster.maps.flags.set('key', value)
    beforeEachCommand(() => cluster.maps.flags.set('key', 5, { ttlMs }))
    expect(await cluster.error(2, 'set flags key 1')).toContain('lose its time to live')
    expect(await cluster.maps.flags.get('key')).toBe(5)
  })

  test('is not revived by set --keep-ttl', async () => {
    await cluster.maps.flags.set('key', 0, { ttlMs })
    beforeEachCommand(() => cluster.maps.flags.delete('key'))
    expect(await cluster.error(1, 'set flags key 1 --keep-ttl --yes')).toContain('has no key')
    expect(await cluster.entries('flags')).toEqual([])
  })

  test('is read again by set, unless the operator has passed a revision', async () => {
    const { flags } = cluster.maps
    await flags.set('key', 0)
    const action = vi.fn(async () => {}).mockImplementationOnce(() => flags.set('key', 5, { ttlMs }))
    beforeEachCommand(action)
    await cluster.out('set flags key 1 --keep-ttl')
    const { revision, ...rest } = (await flags.describe('key'))!
    expect(rest).toMatchObject({ value: 1, expiresInMs: expect.closeTo(ttlMs, -5) as number })

    action.mockClear().mockImplementationOnce(() => flags.set('key', 5))
    const error = await cluster.error(1, `set flags key 2 --keep-ttl --expected-revision ${revision}`)
    expect(error).toContain('does not have the revision')
    expect([action.mock.calls.length, await flags.get('key')]).toEqual([1, 5])
  })

  test('can be set as advised if it is a busy counter', async () => {
    await cluster.maps.flags.set('key', 10)
    beforeEachCommand(() => cluster.maps.flags.increment('key'))
    for (const option of ['', ' --keep-ttl'])
      expect(await cluster.error(1, `set flags key 1${option}`)).toContain('pass --ttl-ms or --no-ttl')
    for (const option of ['--ttl-ms 3600000', '--no-ttl', '--yes']) {
      await cluster.out(`set flags key 1 ${option}`)
      expect(await cluster.maps.flags.get('key')).toBe(1)
    }
  })

  test('is taken over by set --yes', async () => {
    beforeEachCommand(() => register('key'))
    await cluster.out('set flags key 1 --yes')
    expect(await cluster.maps.flags.describe('key')).toMatchObject({ value: 1, isRegistered: false })
  })

  test.each(commands)('does not stop %s if it is only written', async (command, value) => {
    await cluster.maps.flags.set('key', 10)
    beforeEachCommand(() => cluster.maps.flags.increment('key'))
    await cluster.out(command, { input })
    expect(await cluster.maps.flags.get('key')).toBe(value)
  })
})

test('delete takes a key, or counts the keys of a prefix and asks', async () => {
  for (const key of ['a', 'b/1', 'b/2', 'c']) await cluster.maps.flags.set(key, 1)
  expect(await json('delete flags a')).toEqual({ deleted: 1, kept: [] })
  await cluster.error(1, 'delete flags a')
  for (const args of ['--yes', '--prefix= --yes', 'c --all --yes', 'c --prefix b --yes'])
    await cluster.error(2, `delete flags ${args}`)
  expect(await cluster.error(2, 'delete flags --prefix b/')).toContain('2 keys of flags will be deleted')
  expect(await cluster.out('delete flags --prefix b/ --yes')).toBe('Deleted 2 keys.\n')
  expect(await cluster.entries('flags')).toEqual([['c', 1]])
  expect(await cluster.out('delete flags --all --yes')).toBe('Deleted 1 key.\n')
})

describe('watch', () => {
  test('prints the selected changes until it is interrupted', async () => {
    const { flags } = cluster.maps
    const [byPrefix, byKey] = [await watch('flags --prefix a'), await watch('flags a --json')]
    await flags.set('b', 0)
    await flags.set('ab', 7n)
    await flags.set('a', 1, { ttlMs: 1 })
    for (const watcher of [byPrefix, byKey])
      await vi.waitFor(() => expect(watcher.output).toContain('expire'), 30_000)
    expect(await byPrefix.stop()).toMatchObject({
      code: 0,
      out: expect.stringMatching(/^\d+ set ab '\{"\$BigInt":"7"\}'\n\d+ set a 1\n\d+ expire a\n$/) as string,
    })
    expect((await byKey.stop()).out).toMatch(
      /^\{"type":"set","key":"a","value":1,"revision":\d+\}\n\{"type":"expire","key":"a","revision":\d+\}\n$/,
    )
  })

  test('of a quiet key continues on another member, although other keys have filled the history', async () => {
    const watcher = await watch('flags quiet')
    const name = /"node":"(\w)"/.exec(cluster.logs.find((line) => line.includes('"watch"'))!)![1]!
    for (let i = 0; i < 10; i++) await cluster.maps.flags.set('busy', 'x'.repeat(50_000))
    // The member reports its position once a second.
    await new Promise((resolve) => setTimeout(resolve, 1500))
    await cluster.nodes.get(name)!.stop()
    await cluster.nodes.get(name === 'b' ? 'c' : 'b')!.machines.flags.set('quiet', 1)
    await vi.waitFor(() => expect(watcher.output).toContain('set quiet 1'), 30_000)
    expect(await watcher.stop()).toMatchObject({ code: 0, out: expect.stringMatching(/^.*\n$/) as string })
    await cluster.open(name)
  })
})

test('any supported value survives get and set, and export and import', async () => {
  const tagged = fc.dictionary(fc.constantFrom('$Date', '$Object', '$BareObject', '$Set'), anyValue, {
    maxKeys: 2,
  })
  const values = fc.array(fc.oneof(anyValue, tagged), { size: 'small' })
  const fits = (value: unknown): boolean => value !== undefined && toBytes(serialize(value)).length < 60_000
  const entries = fc.uniqueArray(fc.tuple(text, fc.oneof(anyValue, tagged, values).filter(fits)), {
    selector: ([key]) => key,
    minLength: 1,
  })
  const property = fc.property(entries, async (given) => {
    await Promise.all([cluster.clear('flags'), cluster.clear('copy')])
    await Promise.all(given.map(([key, value]) => cluster.maps.flags.set(key, value)))
    await cluster.out('import copy -', { input: await cluster.out('export flags') })
    deepStrictEqual(new Map(await cluster.entries('copy')), new Map(given))

    const [key, value] = given[0]!
    await cluster.out('set copy back --file -', { input: await cluster.out(['get', 'flags', '--', key]) })
    deepStrictEqual(await cluster.maps.copy.get('back'), value)
  })
  await fc.assert(property, { numRuns: 25 })
})

describe('export', () => {
  test('has the times to live, and leaves out registered keys and other prefixes', async () => {
    await cluster.maps.flags.set('a/1', 'grün', { ttlMs: 3_600_000 })
    await cluster.maps.flags.set('b', 1)
    await register('a/2')
    const { out, error } = await cluster.run('export flags --prefix a/')
    expect(out.replace(/35\d{5}|3600\d{3}/, 'TTL').split('\n')).toEqual([
      '{"format":"quorate-map","version":1,"map":"flags","prefix":"a/"}',
      '{"key":"a/1","value":"gr\\u00fcn","ttlMs":TTL}',
      '{"end":true,"count":1}',
      '',
    ])
    expect(error).toBe('Exported 1 key, and left out 1 registered key.\n')
    await cluster.out('import copy -', { input: out })
    expect((await cluster.maps.copy.describe('a/1'))?.expiresInMs).toBeCloseTo(3_600_000, -5)
  })

  test('refuses an empty prefix, and has all keys without the option', async () => {
    for (const key of ['', 'a']) await cluster.maps.flags.set(key, 1)
    for (const args of ['--prefix=', '--prefix= --backup none', '--prefix= --json']) {
      const { code, out, error } = await cluster.run(`export flags ${args}`)
      expect([code, error]).toEqual([2, expect.stringContaining('omit --prefix')])
      await cluster.error(2, 'import copy - --overwrite --prune --yes', { input: out })
    }
    expect(await cluster.out('export flags')).toContain('"count":2')
  })

  test('comes from one state, although the map changes while it is read', async () => {
    const { flags } = cluster.maps
    await Promise.all(Array.from({ length: 200 }, (_, i) => flags.set(`m${i}`, 'x'.repeat(90_000))))
    await flags.set('z', 'old')
    const client = new Client({ timeout: '30' }, new Terminal(process, new AbortController().signal))
    const attachment = toBytes(serialize(['flags', 'scan', '', 'entries']))
    // The keys exceed the buffers of a socket, so the member waits for this reader.
    const pages = client.stream(cluster.members['a']!, { type: 'readMachine', attachment })
    await pages.next()
    await flags.set('z', 'new')
    let last = ''
    for await (const page of pages) last = Buffer.from(page).toString()
    expect(last).toMatch(/"key":"z","value":"\\"old/)
  })

  test('that was cut short is not imported', async () => {
    for (const key of ['a', 'b']) await cluster.maps.flags.set(key, 1)
    const out = await cluster.out('export flags')
    const lineEnds = [...out.trimEnd().matchAll(/\n/g)].flatMap(({ index }) => [index - 1, index, index + 1])
    for (const end of [0, ...lineEnds, out.length - 2])
      await cluster.error(2, 'import copy -', { input: out.slice(0, end) })
    const withoutLine = (i: number) => ({ input: out.split('\n').toSpliced(i, 1).join('\n') })
    expect(await cluster.error(2, 'import copy -', withoutLine(0))).toContain('first line is missing')
    expect(await cluster.error(2, 'import copy -', withoutLine(1))).toContain('another `count`')
    expect(await cluster.entries('copy')).toEqual([])
  })
})

describe('import', () => {
  test('keeps a key with another value, unless it may overwrite it', async () => {
    const { copy } = cluster.maps
    await copy.set('same', { a: 1, b: 2 })
    await copy.set('other', 'old')
    const same = await copy.getEntry('same')
    const input = lines(
      { key: 'same', value: { b: 2, a: 1 } },
      { key: 'other', value: 'new' },
      { key: 'new', value: null },
    )
    const { code, out } = await cluster.run('import copy - --json', { input })
    expect([code, JSON.parse(out)]).toMatchObject([1, { imported: 1, unchanged: 1, kept: ['other'] }])
    expect(await copy.get('other')).toBe('old')
    expect(await copy.getEntry('same')).toEqual(same)
    expect(await json('import copy - --overwrite', input)).toMatchObject({ imported: 2, unchanged: 1 })
    expect(await copy.get('other')).toBe('new')
  })

  test('is finished by the same command after an interruption', async () => {
    const entries = Array.from({ length: 2500 }, (_, i) => ({ key: `"${i}`, value: i, ttlMs: 3_600_000 }))
    const input = lines(...entries)
    const interrupt = new AbortController()
    const watcher = cluster.maps.copy.watch({ signal: interrupt.signal })
    void watcher.next().then(() => interrupt.abort())
    await cluster.error(130, 'import copy -', { input, signal: interrupt.signal })
    const { imported, unchanged } = (await json('import copy -', input)) as Record<string, number>
    expect([imported! > 0, unchanged! > 0, imported! + unchanged!]).toEqual([true, true, 2500])
    expect(await json('list copy')).toHaveLength(2500)
    expect(await json('delete copy --all --yes')).toMatchObject({ deleted: 2500 })
  })

  test('takes the largest value that the application can store', async () => {
    const room = maxCommandBytes - toBytes(serialize(['copy', 'set', 'k', new Uint8Array(50_000)])).length
    const value = '"'.repeat(50_000 + room - 1)
    await expect(cluster.maps.copy.set('k', `${value}x`)).rejects.toThrow('the limit is')
    await cluster.maps.copy.set('k', value)
    const input = await cluster.out('export copy')
    await cluster.clear('copy')
    await cluster.out('import copy -', { input })
    expect(await cluster.maps.copy.get('k')).toBe(value)
  })

  test('ignores a byte order mark, CRLF and blank lines, and names UTF-16', async () => {
    await cluster.maps.flags.set('key', 'a\r\n')
    const input = `\uFEFF\r\n${(await cluster.out('export flags')).replaceAll('\n', '\r\n \r\n')}`
    expect(await cluster.error(2, 'import copy -', { input: Buffer.from(input, 'utf16le') })).toContain(
      'UTF-16',
    )
    await cluster.out('import copy -', { input })
    expect(await cluster.entries('copy')).toEqual([['key', 'a\r\n']])
  })

  test.each([
    ['{"key":"b","value":hunter2}', 'not valid JSON'],
    ['{"key":"a","value":"hunter2"}', 'repeats an earlier key'],
    ['{"key":5,"value":"hunter2"}', 'no string as `key`'],
    ['{"key":"b"}', 'no `value`'],
    ['{"key":"b","value":1,"ttl":5}', 'a property other than'],
    ['{"key":"b","value":1,"ttlMs":0}', '`ttlMs`'],
    ['{"format":"quorate-map","version":2}', 'cannot read'],
    [`{"key":"b","value":"${'hunter2'.repeat(20_000)}"}`, 'maxCommandBytes'],
  ])('names the line of an error, and writes nothing (%#)', async (line, cause) => {
    const error = await cluster.error(2, 'import copy -', { input: `{"key":"a","value":1}\n\n${line}\n` })
    expect(error).toContain('Line 3 of standard input')
    expect(error).toContain(cause)
    expect(error).not.toContain('hunter2')
    expect(await cluster.entries('copy')).toEqual([])
  })

  /** Recorded with `etcdctl get "" --prefix -w json` of etcd 3.4.16. The last key has a lease. */
  const etcd = readFileSync(new URL('fixtures/etcdctl-get.txt', import.meta.url), 'utf8')
  const held = {
    '/config/limit': '5',
    '/config/theme': '{"dark":true}',
    '/empty': '',
    '/größe/日本': '"grün"',
  }

  test('reads the output of etcdctl as text or bytes', async () => {
    expect(await json('import copy - --as text', `\uFEFF${etcd}`)).toMatchObject({ imported: 4, leased: 1 })
    expect(await cluster.entries('copy')).toEqual(Object.entries(held))
    await cluster.out('import flags - --as bytes', { input: etcd })
    expect(await cluster.entries('flags')).toStrictEqual(
      Object.entries(held).map(([key, value]) => [key, new TextEncoder().encode(value)]),
    )
  })

  test.each([
    ['', etcd, 'Pass --as text'],
    [' --as json', etcd, 'Entry 3 (/empty) on line 1 of standard input is not valid JSON'],
    [' --as text', etcd.replace('"count"', '"more":true,"count"'), '`more: true`'],
    [' --as text', etcd.replace('L2VtcHR5', base64([0xff])), 'a key that is not UTF-8'],
    [' --as text', etcd.replace('NQ==', base64([0xff])), 'pass --as bytes'],
    [' --as text', etcd.slice(0, -20), 'cut short'],
  ])('refuses output of etcdctl that it cannot import exactly (%#)', async (option, input, cause) => {
    expect(await cluster.error(2, `import copy -${option}`, { input })).toContain(cause)
    expect(await cluster.entries('copy')).toEqual([])
  })

  test('does not take another array for an export of Consul', async () => {
    await cluster.maps.flags.set('theme', 'dark')
    const { kvs } = JSON.parse(etcd) as { kvs: unknown }
    for (const input of [await cluster.out('list flags --json'), JSON.stringify(kvs)])
      expect(await cluster.error(2, 'import copy - --as bytes', { input })).toContain('`map export`')
    expect(await cluster.entries('copy')).toEqual([])
    const input = JSON.stringify([{ key: 'a', value: base64('1'), namespace: 'n', partition: 'p' }])
    expect(await json('import copy - --as json', input)).toMatchObject({ imported: 1 })
  })

  test('reads an export of Consul, and reports its flags', async () => {
    const entries = [
      { key: 'app/', flags: 0, value: '' },
      { key: 'app/config', flags: 42, value: base64('{"$Date":"plain"}') },
    ]
    expect(
      await cluster.out('import copy - --as json', { input: JSON.stringify(entries, null, '\t') }),
    ).toContain('Skipped 1 folder without a value.\nDropped the flags of 1 key.')
    expect(await cluster.entries('copy')).toEqual([['app/config', { $Date: 'plain' }]])
    const input = JSON.stringify([...entries, { key: 'b', flags: 0, value: '?' }], null, '\t')
    expect(await cluster.error(2, 'import copy - --as text', { input })).toContain('Entry 3 (b) on line 13')
  })
})

test('keys and values reach a terminal and the log only escaped, and no value reaches the log', async () => {
  const hostile = '\u001B[31m\u009B\u202E\n'
  const [key, value] = [`k${hostile}`, `hunter2${hostile}`]
  const watcher = await watch('flags')
  const input = lines({ key, value: 'hunter2' }, { key: 'other', value })
  const results = [
    await cluster.run(['set', 'flags', key, value, '--as', 'text']),
    await cluster.run(['set', 'flags', key, value, '--as', 'text', '--expected-revision', '0']),
    await cluster.run(['get', 'flags', key]),
    await cluster.run(['get', 'copy', key]),
    await cluster.run('import flags -', { input }),
    await cluster.run('list flags'),
    await cluster.run('list flags --json'),
    await cluster.run('export flags'),
  ]
  await cluster.out(['delete', 'flags', key])
  await vi.waitFor(() => expect(watcher.output).toContain('delete'), 30_000)
  results.push(await watcher.stop())
  expect(results.map(({ code }) => code)).toEqual([0, 1, 0, 1, 1, 0, 0, 0, 0])
  for (const { out, error } of results) {
    expect(out + error).toMatch(/^[ -~\n]*$/)
    expect(out + error).toContain('[31m')
  }

  const client = new Client({ timeout: '30' }, new Terminal(process, new AbortController().signal))
  const send = (call: string) => client.call(cluster.members['a']!, { type: 'commandMachine', call })
  await send(stringifyValue(['flags', 'set', 'key', value]))
  await expect(send('hunter2')).rejects.toThrow(/machine$/)
  const logged = cluster.logs
    .filter((line) => line.startsWith('admin request'))
    .map((line) => line.split(' at ')[0])
  expect(cluster.logs.join()).not.toContain('hunter2')
  expect(logged.join()).toMatch(/^[ -~]*$/)
  expect(logged.join()).toMatch(/"machine":"flags","operation":"set","key":"k\\u001b\S*"\} from 127\.0\.0\.1/)
  expect(logged.join()).toContain('{"machine":"flags","operation":"import","count":2} from')
})

test('an import that reaches the quota says to make room, and then finishes', async () => {
  const member = await Member.create('a')
  await member.open({ stateMachine: undefined, machines: { flags: map() }, maxDataBytes: 1_000_000 } as never)
  const run = (args: string, input = '') => cluster.run(`${args} --endpoints ${member.address}`, { input })
  const value = 'x'.repeat(400_000)
  await run('set flags old --file - --as text', value)
  const input = lines({ key: 'a', value }, { key: 'b', value })
  expect((await run('import flags -', input)).error).toMatch(/quota.*First make room.*completes it/)
  await run('delete flags old')
  expect((await run('import flags -', input)).out).toContain('Imported 1 key. 1 key already')
})

test('a read-only member exports, but changes nothing, even if the change is sent as a read', async () => {
  const member = await Member.create('a')
  await member.open({ stateMachine: undefined, machines: { flags: map() }, admin: 'read-only' } as never)
  const at = ['--endpoints', member.address, '--timeout', '30']
  expect((await quorate('map', 'set', 'flags', 'key', '1', ...at)).error).toContain('"read-only"')
  const client = new Client({ timeout: '30' }, new Terminal(process, new AbortController().signal))
  const attachment = toBytes(serialize(['flags', 'set', [{ key: 'key', value: 1 }]]))
  await expect(client.call(member.address, { type: 'readMachine', attachment })).rejects.toThrow('cannot run')
  expect((await quorate('map', 'export', 'flags', ...at)).out).toContain('"count":0')
})
