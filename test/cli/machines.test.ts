/** The commands for locks and for the rows of machines, against members on real sockets. */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from 'quorate-raft/client'
import { defineMachine, locks, type MachineNode, map, table } from 'quorate-raft/machines'
import { expect, test, vi } from 'vitest'
import { temporaryDirectory } from '../../tools/support/temporary.ts'
import { bootstrapCluster, Member } from '../node/nodes.ts'
import { quorate } from '../support/command.ts'

const machines = {
  bank: defineMachine({
    state: () => ({ accounts: table([['savings', 5]]), closed: table(), opened: new Date(0) }),
    commands: { open() {} },
  }),
  flags: map<unknown>(),
  rich: map<unknown>(),
  mutexes: locks(),
}
const options = { stateMachine: undefined, machines } as never
const machinesOf = (node: unknown) => (node as MachineNode<typeof machines>).machines

function runner({ address }: Member) {
  const run = (line: string) => quorate(...line.split(' '), '--endpoints', address, '--timeout', '30')
  return { run, json: async (line: string) => JSON.parse((await run(`${line} --json`)).out) as unknown }
}

async function openOne() {
  const member = await Member.create('a')
  return { ...machinesOf(await member.open(options)), ...runner(member) }
}

test('lists locks, and takes one from its holders after a confirmation', async () => {
  const { members, nodes } = await bootstrapCluster(options)
  const { run, json } = runner(members[2])
  const [a, b] = [machinesOf(nodes[0]).mutexes, machinesOf(nodes[1]).mutexes]
  expect((await run('lock list')).out).toBe('No lock is held or requested.\n')
  const shared = { mode: 'shared', ttlMs: 600_000 } as const
  const [first, second] = [await a.acquire('import', shared), await b.acquire('import', shared)]
  const third = await a.acquire('import', shared)
  const next = b.acquire('import')
  const other = await a.acquire('a\u001B[2J b')
  await vi.waitFor(async () => expect((await a.query()).pending).toHaveLength(1), 30_000)
  const lines = (await run('lock list')).out.trimEnd().split('\n')
  expect(lines.map((line) => line.split(/ {2,}/).slice(0, 5))).toEqual([
    ['LOCK', 'STATE', 'MODE', 'MEMBER', 'TOKEN'],
    ["$'a\\033[2J b'", 'held', 'exclusive', 'a', `${other.token}`],
    ['import', 'held', 'shared', 'a', `${first.token}`],
    ['import', 'held', 'shared', 'b', `${second.token}`],
    ['import', 'held', 'shared', 'a', `${third.token}`],
    ['import', 'waiting', 'exclusive', 'b', '-'],
  ])

  const unconfirmed = await run('lock release import')
  expect([unconfirmed.code, unconfirmed.error]).toEqual([
    2,
    expect.stringContaining('3 holders on a, b will lose'),
  ])
  expect(await run('lock release import --yes --token x')).toMatchObject({ code: 2 })
  expect(await run(`lock release import --yes --token ${other.token}`)).toMatchObject({ code: 1 })
  expect(await json(`lock release import --yes --token ${second.token}`)).toMatchObject({
    released: [{ member: 'b' }],
  })
  expect(await json('lock list import')).toMatchObject({
    held: { length: 2 },
    pending: [{ machine: 'mutexes' }],
  })
  expect((await run('lock release import --yes')).out).toBe('Took the lock import from 2 holders.\n')
  expect((await next).token).toBeGreaterThan(third.token)
  await vi.waitFor(() => expect(first.signal.reason).toMatchObject({ code: 'ERR_LOCK_LOST' }), 30_000)
  await (await next).release()
  await other.release()
  expect((await run('lock release import --yes')).error).toContain('Nobody holds the lock import')

  await a.acquire('moves', { limit: 3 })
  const value = { port: 80n, host: '\u009B2J' }
  await new Promise((resolve) => void b.election('leader', { value }).run(resolve))
  const rows = (await run('lock list')).out.trimEnd().split('\n')
  expect(rows.map((line) => line.split(/ {2,}/).slice(6))).toEqual([
    ['LIMIT', 'VALUE'],
    ['-', String.raw`$'{"port":"80","host":"\302\2332J"}'`],
    ['3', '-'],
  ])
  expect(await json('lock list')).toMatchObject({ held: [{ value: { port: '80' } }, { limit: 3 }] })
})

test('removes the first waiter of a lock that nobody holds, and says so', async () => {
  const member = await Member.create('a')
  const node = await member.open(options)
  const { run } = runner(member)
  const { mutexes } = machinesOf(node)
  const holder = await mutexes.acquire('import', { ttlMs: 600_000 })
  const client = await connect({ name: 'dead', endpoints: [member.address], machines, logger: false })
  client.machines.mutexes.acquire('import', { ttlMs: 600_000 }).catch(() => {})
  await vi.waitFor(async () => expect((await mutexes.query()).pending).toHaveLength(1), 30_000)
  await client.close({ timeoutMs: 0 })
  const next = mutexes.acquire('import', { ttlMs: 600_000 })
  await holder.release()

  expect(await run(`lock release import --yes --token ${holder.token}`)).toMatchObject({ code: 1 })
  expect((await run('lock release import')).error).toContain('request, of dead, will lose its place')
  expect((await run('lock release import --yes')).out).toBe(
    'Removed the waiting request of dead for the lock import.\n',
  )
  await (await next).release()
})

test('prints the same tables and rows from a running cluster and from its backup', async () => {
  const { bank, flags, rich, run, json } = await openOne()
  await bank.open()
  await flags.update(['a', 'b1', 'b2', 'b3'].map((key, i) => ({ key, value: { i } })))
  await rich.set('a', {
    at: new Date(0),
    big: 2n ** 64n,
    map: new Map([[1, new Set(['x'])]]),
    bytes: Uint8Array.of(1, 2, 3),
    max: Infinity,
  })
  const readable = {
    at: '1970-01-01T00:00:00.000Z',
    big: '18446744073709551616',
    map: [[1, ['x']]],
    bytes: 'AQID',
    max: 'Infinity',
  }
  const file = join(temporaryDirectory(), 'app.backup')
  await run(`backup ${file}`)
  for (const source of ['', ' --local', ` --backup ${file}`]) {
    expect((await run(`machine list${source}`)).out).toMatch(
      /^MACHINE +TABLE +ROWS\n[^]*^flags +state.values +4$/m,
    )
    expect((await run(`machine rows flags state.values --prefix b --limit 2${source}`)).out).toBe(
      `KEY  VALUE\nb1   '{"i":1}'\nb2   '{"i":2}'\n\nThere are more rows. Continue with --after b2\n`,
    )
    expect(await json(`machine rows flags state.values --after b2${source}`)).toEqual({
      rows: [{ key: 'b3', value: { i: 3 } }],
      next: null,
    })
    expect(await json(`machine rows bank fields${source}`)).toMatchObject({
      rows: [
        { key: 'accounts', text: 'table' },
        { key: 'closed', text: 'table' },
        { key: 'opened', value: '1970-01-01T00:00:00.000Z' },
      ],
    })
    expect((await run(`machine list${source}`)).out).toMatch(/^bank +state.closed +0$/m)
    expect(await json(`machine rows bank state.closed${source}`)).toEqual({ rows: [], next: null })
    expect(await json(`machine rows rich state.values${source}`)).toEqual({
      rows: [{ key: 'a', value: readable }],
      next: null,
    })
    expect((await run(`machine rows rich state.values${source}`)).out).toContain(JSON.stringify(readable))
    for (const [args, problem] of [
      ['none fields', 'the machines are bank, flags'],
      ['bank accounts', 'No table is named "accounts". The tables are fields, meta, state.accounts'],
      ['bank fields --limit 10001', '--limit'],
    ])
      expect(await json(`machine rows ${args}${source}`)).toEqual({
        error: {
          code: 'ERR_INVALID_ARGUMENT',
          message: expect.stringContaining(problem as string) as unknown,
        },
      })
  }

  for (const length of [20, -1]) {
    writeFileSync(`${file}.cut`, readFileSync(file).subarray(0, length))
    expect(await json(`machine list --backup ${file}.cut`)).toMatchObject({ error: { code: 'ERR_BACKUP' } })
  }
})

test('prints the rows of registered keys, semaphores and elections', async () => {
  const { flags, mutexes, run, json } = await openOne()
  const value = 'x'.repeat(3000)
  await flags.register('kept', value, { ttlMs: 600_000 })
  await flags.register('taken', 1, { ttlMs: 600_000 })
  // The process does not notice this takeover before its next renewal.
  await run('map delete flags taken --yes')
  const lock = await mutexes.acquire('moves', { limit: 3, ttlMs: 600_000 })
  const election = mutexes.election('leader', { value: { port: 80 }, ttlMs: 600_000 })
  await new Promise((resolve) => void election.run(resolve))
  const file = join(temporaryDirectory(), 'app.backup')
  await run(`backup ${file}`)

  for (const source of ['', ` --backup ${file}`]) {
    const rows = async (args: string) =>
      ((await json(`machine rows ${args}${source}`)) as { rows: { key: string }[] }).rows
    const leases = await rows('flags state.leases')
    const lease = leases[0]?.key
    expect(leases).toMatchObject([{ value: { renewedAt: expect.any(Number) as unknown } }])
    expect(await rows('flags state.values')).toEqual([{ key: 'kept', value }])
    expect(await rows('flags state.owners')).toEqual([{ key: 'kept', value: `${lease} 1` }])
    expect(await rows('flags state.registrations')).toEqual([
      { key: `${lease} 1`, value: 'kept' },
      { key: `${lease} 2`, value: null },
    ])
    expect(await rows('mutexes state.semaphores')).toMatchObject([
      { key: 'moves', value: { counts: { 3: 1 } } },
    ])
    expect(await rows('mutexes state.requests')).toMatchObject([
      { value: { candidate: { value: { port: 80 } } } },
      { value: { limit: 3 } },
    ])
    // The names of a lease's timers contain a control character.
    expect((await run(`machine rows flags timers${source}`)).out).toMatch(/^[^\0]*lease[^\0]*$/)
  }
  await lock.release()
})

test('--json keeps a character that starts an escape sequence of a terminal', async () => {
  const { flags, json } = await openOne()
  const text = 'a\u009B31mb'
  await flags.set(text, text)

  expect(await json('machine rows flags state.values')).toEqual({
    rows: [{ key: text, value: text }],
    next: null,
  })
  expect(await json(`machine rows flags ${text}`)).toMatchObject({
    error: { message: expect.stringContaining(text) as unknown },
  })
})

test('a page is bounded in bytes, and a longer value is truncated', async () => {
  const member = await Member.create('a')
  const large = defineMachine({
    state: () => ({ rows: table<string>() }),
    commands: { add: ({ state }, key: string, length: number) => state.rows.set(key, 'x'.repeat(length)) },
  })
  const node = await member.open({ stateMachine: undefined, machines: { large } } as never)
  const { add } = (node as unknown as MachineNode<{ large: typeof large }>).machines.large
  for (const [key, length] of Object.entries({ a: 600_000, b: 1_100_000, c: 1 })) await add(key, length)
  const { rows, next } = (await runner(member).json('machine rows large state.rows')) as {
    rows: { value?: string; text?: string; isTruncated?: boolean }[]
    next: string
  }
  expect([
    next,
    ...rows.map(({ value, text, isTruncated }) => [value?.length, text?.length, isTruncated]),
  ]).toEqual(['b', [600_000, undefined, undefined], [undefined, 2 ** 20, true]])
})

test('says so if the members have their own state machine', async () => {
  const member = await Member.create('a')
  await member.open()
  const { run } = runner(member)
  const file = join(temporaryDirectory(), 'app.backup')
  await run(`backup ${file}`)
  expect((await run('machine list')).out).toBe('There are no machines.\n')
  expect((await run('lock list')).error).toContain('has no locks()')
  expect((await run(`machine list --backup ${file}`)).error).toContain('their own `stateMachine`')
})
