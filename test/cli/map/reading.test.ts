/** `map history`, and how the commands that read a map behave if a member cannot serve them. */

import { deepStrictEqual } from 'node:assert'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from 'quorate-raft/client'
import { type MachineNode, map } from 'quorate-raft/machines'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { MachineAccess } from '../../../src/machines/access.ts'
import { readSource } from '../../../tools/support/repository.ts'
import { execFileSync } from '../../../tools/support/sync-processes.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { storedValues } from '../../compatibility/stored-values.ts'
import { Member } from '../../node/nodes.ts'
import { quorate } from '../../support/command.ts'
import { MapCluster } from './cluster.ts'

interface History {
  readonly isComplete: boolean
  readonly oldest: { readonly timestamp: number; readonly revision: number } | null
  readonly omitted: number
  readonly changes: readonly { type: string; key: string; value?: unknown; revision: number }[]
}

const cluster = new MapCluster()

const history = async (args: string): Promise<History> =>
  JSON.parse(await cluster.out(`history ${args} --json`)) as History

/** Starts `map watch`, and waits until it has begun. */
async function watch(args: string) {
  const interrupt = new AbortController()
  const began = Promise.withResolvers<void>()
  const onOutput = (text: string): void => (text.includes('Watching') ? began.resolve() : undefined)
  const result = cluster.run(`watch ${args}`, { signal: interrupt.signal, onOutput })
  onTestFinished(() => interrupt.abort())
  expect(await Promise.race([began.promise, result])).toBeUndefined()
  return { result }
}

async function soleMember(options: object = {}) {
  const member = await Member.create('a', {
    stateMachine: undefined,
    machines: { m: map() },
    ...options,
  } as never)
  return { member, node: await member.open(), at: `--endpoints ${member.address}` }
}

describe('history', () => {
  test('prints the selected changes, oldest first', async () => {
    const { copy } = cluster.maps
    await copy.set('h/a', 1)
    const { revision } = (await copy.getEntry('h/a'))!
    await copy.set('other', 0)
    await copy.set('h/a b', '\u001B[31m', { ttlMs: 1 })
    await vi.waitFor(async () => expect((await history('copy')).changes.at(-1)!.type).toBe('expire'), 30_000)
    await copy.set('h/a', null)
    await copy.delete('h/a')

    const { out, error } = await cluster.run('history copy --prefix h/')
    expect(
      out
        .replaceAll(/^\d{4}-[\d-]+T[\d:]+Z +\d+/gm, '*')
        .split(/ *\n/)
        .map((line) => line.split(/ {2,}/)),
    ).toEqual([
      ['TIME', 'REVISION', 'TYPE', 'KEY', 'VALUE'],
      ['*', 'set', 'h/a', '1'],
      ['*', 'set', "'h/a b'", String.raw`'"'\\'u001b[31m"'`],
      ['*', 'expire', "'h/a b'"],
      ['*', 'set', 'h/a', 'null'],
      ['*', 'delete', 'h/a'],
      [''],
    ])
    expect(error).toMatch(
      /^5 changes\. The history reaches back to .*, the first change of the map\.\n.*no time to live\.\n$/,
    )

    const timestamp = expect.closeTo(Date.now(), -6) as number
    expect((await history('copy h/a')).changes[0]).toEqual({
      timestamp,
      revision,
      type: 'set',
      key: 'h/a',
      value: 1,
    })
    expect(await history('copy h/a --limit 2')).toMatchObject({
      isComplete: true,
      omitted: 1,
      changes: [{ type: 'set', value: null }, { type: 'delete' }],
    })
    expect((await cluster.run('history copy h/a --limit 1')).error).toContain('--limit has left out 2')
    expect(cluster.logs.join()).not.toContain('[31m')
  })

  test('prints values that a shell passes to set unchanged', async () => {
    const { flags } = cluster.maps
    const texts = ['false', '1.10', '{"price":"US$5"}', '$(echo ran)', '`echo ran`', "it's \\ *", '\u001B\n']
    const values = [...Object.values(storedValues), ...texts]
    for (const value of values) await flags.set('any', value)
    const [, ...rows] = (await cluster.out('history flags any')).trimEnd().split('\n')
    expect(rows).toHaveLength(values.length)
    const cells = rows.map((row) => row.replace(/^.*? any +/, ''))
    const pasted = execFileSync('sh', [], {
      input: `printf '%s\\0' ${cells.join(' ')}`,
      encoding: 'utf8',
    }).split('\0')
    for (const [i, value] of values.entries()) {
      await cluster.out(['set', 'flags', 'again', '--', pasted[i]!])
      deepStrictEqual(await flags.get('again'), value)
    }
  })

  test('spans pages, and says that earlier changes are gone', async () => {
    const { flags, copy } = cluster.maps
    const keys = Array.from({ length: 2100 }, (_, i) => `many/${i}`)
    await flags.set('early', 1)
    for (let i = 0; i < keys.length; i += 700) {
      const updates = keys.slice(i, i + 700).map((key) => ({ key, value: 1 }))
      await Promise.all([flags.update(updates), copy.update(updates)])
    }
    expect((await history('copy --prefix many/')).changes.map(({ key }) => key)).toEqual(keys)
    expect((await cluster.out('history copy --prefix many/')).match(/^TIME|many\//gm)).toHaveLength(2101)

    // The history has the last update, and a part of the one before it.
    const { isComplete, oldest, changes } = await history('flags')
    expect([isComplete, changes.at(-700)]).toMatchObject([false, oldest])
    expect(changes[0]!.revision).toBeLessThan(oldest!.revision)
    expect(await cluster.run('history flags early')).toEqual({
      code: 0,
      out: '',
      error: expect.stringMatching(
        /^0 changes\. .* back to 2.* no longer retained\.\n.*--backup FILE --prefix KEY.*\n$/,
      ) as string,
    })
    // One command at a time would be slow.
    await Promise.all(['flags', 'copy'].map((name) => cluster.out(`delete ${name} --all --yes`)))
  })

  test('reaches back to its oldest change if that revision is complete, and to none that is not', async () => {
    const { node, at } = await soleMember({ machines: { m: map({ history: { maxBytes: 2000 } }) } })
    const { m } = (node as unknown as MachineNode<{ m: ReturnType<typeof map<number>> }>).machines
    const updates = Array.from({ length: 20 }, (_, value) => ({ key: `k${value}`, value }))
    for (const { key, value } of updates) await m.set(key, value)
    const whole = await history(`m ${at}`)
    expect([whole.isComplete, whole.changes[0]]).toMatchObject([false, whole.oldest])

    await m.update(updates)
    const { oldest, changes } = await history(`m ${at}`)
    expect(oldest!.revision).toBeGreaterThan(changes.at(-1)!.revision)
  })

  test('works on a read-only member, and for a map that has never changed', async () => {
    const { at } = await soleMember({ admin: 'read-only' })
    expect((await cluster.run(`history m ${at}`)).error).toBe('0 changes. The map has never changed.\n')
    expect(await history(`m ${at}`)).toEqual({ isComplete: true, oldest: null, omitted: 0, changes: [] })
  })

  test.each(['key --prefix k', '--limit 0', '--limit 1.5'])('refuses %s', async (args) => {
    expect(await cluster.error(2, `history flags ${args}`)).toMatch(/--prefix|--limit/)
  })

  test('tries the next member if one cannot run it', async () => {
    let oldMembers = 2
    // oxlint-disable-next-line typescript/unbound-method -- It is called with `call`.
    const { operate } = MachineAccess.prototype
    const spy = vi.spyOn(MachineAccess.prototype, 'operate')
    onTestFinished(() => spy.mockRestore())
    spy.mockImplementation(function (this: MachineAccess, isChange, call, options) {
      return operate.call(this, isChange, oldMembers-- > 0 ? call.with(1, 'unknown') : call, options)
    })
    await cluster.maps.flags.set('mixed', 1)
    expect((await history('flags mixed')).changes).toHaveLength(1)
    expect(new Set(spy.mock.contexts.map((access) => (access as MachineAccess).node)).size).toBe(3)
    oldMembers = 3
    expect(await cluster.error(1, 'history flags')).toContain('The release of this member cannot run')
  })
})

test('an operator follows "Undo a mistake" while a client follows the map', async () => {
  const { flags } = cluster.maps
  const directory = temporaryDirectory()
  const blocks = readSource('docs/guide/undo-a-mistake.md').matchAll(
    /^```sh\n(.*?)\n```$(?:\s*```text\n(.*?)```)?/gms,
  )
  /**
   * Runs the guide's next block in this process, and returns its last output and the one that the guide
   * shows.
   */
  async function nextBlock() {
    const [, script = '', shown] = blocks.next().value!
    let out = ''
    for (const line of script.replace('umask 077\n', '').split('\n')) {
      const [command = '', file] = line.replace('npx quorate-raft map ', '').split(' > ')
      const words = execFileSync('sh', ['-c', `printf '%s\\n' ${command}`], { encoding: 'utf8' })
      const args = words.replaceAll(/^.+\.(backup|jsonl)$/gm, (name) => join(directory, name))
      out = await cluster.out(args.trimEnd().split('\n'), command.endsWith('--prune') ? { typed: 'y\n' } : {})
      if (file !== undefined) writeFileSync(join(directory, file), out)
    }
    return { out, shown }
  }

  const original = { limit: 100n, theme: 'dark', 'user/1': { plan: 'pro' }, 'user/10': { plan: 'free' } }
  const setAll = (entries: object) =>
    flags.update(Object.entries(entries).map(([key, value]: [string, unknown]) => ({ key, value })))
  const contents = async () => Object.fromEntries(await cluster.entries('flags'))
  await setAll(original)
  const backup = join(directory, 'app.backup')
  expect(await quorate('backup', backup, '--endpoints', cluster.members['a']!)).toMatchObject({ code: 0 })
  await using client = await connect({
    endpoints: Object.values(cluster.members),
    machines: { flags: map() },
    logger: false,
  })
  const states = client.machines.flags.follow()
  await states.next()
  const registration = await flags.register('worker', 'address', { ttlMs: 60_000 })
  onTestFinished(() => registration.unregister())
  await flags.delete('limit')
  await setAll({ theme: 'drak', 'user/1': 0, 'user/10': 0, 'user/2': 0, stray: 0 })

  const listed = await nextBlock()
  const withoutTimes = (text = '') => text.replaceAll(/^\S+ +\S+ +/gm, '')
  expect(withoutTimes(listed.out)).toBe(withoutTimes(listed.shown))
  await nextBlock()
  expect(await flags.get('theme')).toBe('dark')

  const exported = await nextBlock()
  expect(exported.out).toBe(exported.shown)
  await nextBlock()
  expect(await contents()).toMatchObject({ 'user/1': { plan: 'pro' }, 'user/10': 0 })

  expect((await nextBlock()).out).toMatch(/^change user\/10\ndelete user\/2\nThe import/)
  await nextBlock()
  expect(await contents()).toEqual({ ...original, limit: undefined, stray: 0, worker: 'address' })

  await nextBlock()
  expect(blocks.next().done).toBe(true)
  expect(readFileSync(join(directory, 'before-undo-$(date +%s).jsonl'), 'utf8')).toContain('stray')
  let followed: ReadonlyMap<string, unknown> | undefined
  for await (const { entries, change } of states) {
    followed = entries
    // The import deletes last.
    if (change?.type === 'delete' && change.key === 'stray') break
  }
  expect(Object.fromEntries(followed!)).toEqual({ ...original, worker: 'address' })
})

test('get exits with 1 only for a missing key', async () => {
  await cluster.error(1, 'get flags none')
  expect(await cluster.error(2, 'get flag none')).toContain('No map is named flag')

  const [a, b] = [await Member.create('a'), await Member.create('b')]
  const options = { stateMachine: undefined, machines: { m: map() }, members: { a: a.address, b: b.address } }
  const [, other] = await Promise.all([a.open(options as never), b.open(options as never)])
  await cluster.out(`set m key 1 --endpoints ${a.address}`)
  await other.stop({ transfer: false })
  expect(await cluster.error(2, `get m key --endpoints ${a.address} --timeout 1`)).toContain('status')
})

test('reads go to the members that have room, and changes need none', async () => {
  await cluster.maps.flags.set('a/1', 1)
  for (let i = 0; i < 24; i++) await watch('flags')
  for (const args of ['export flags', 'list flags', 'history flags a/1'])
    expect(await cluster.out(args)).toContain('a/1')
  expect(await cluster.out('delete flags --prefix a/ --yes')).toBe('Deleted 1 key.\n')

  for (let i = 0; i < 12; i++) await watch('flags')
  expect(await cluster.error(1, 'list flags')).toContain('already serves 12')
  await cluster.out('set flags key 1')
})

test('closed watches make room for reads', async () => {
  await vi.waitFor(() => cluster.out('list flags'), 30_000)
})

test('a watch outlasts a restart of its cluster, but exits with 1 after a restore', async () => {
  const { member, node, at } = await soleMember()
  const [backup, directory] = [join(temporaryDirectory(), 'backup'), temporaryDirectory()]
  await cluster.out(`set m a 1 ${at}`)
  expect(await quorate('backup', backup, ...at.split(' '))).toMatchObject({ code: 0 })
  const { result } = await watch(`m ${at}`)
  await node.stop()
  const restarted = await member.open()
  const watches = (): string[] => member.logs.info.filter((line) => /^admin request: .*"watch"/.test(line))
  await vi.waitFor(() => expect(watches()).toHaveLength(2), 30_000)

  await restarted.stop()
  expect(await quorate('restore', backup, directory, '--name', 'a', '--yes')).toMatchObject({ code: 0 })
  await member.open({ directory })
  expect(await result).toMatchObject({ code: 1, error: expect.stringContaining('another cluster') as string })
})
