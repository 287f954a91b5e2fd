/** The `quorate` command against hosts on real sockets. */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { openHost } from 'quorate/node'
import { expect, onTestFinished, test, vi } from 'vitest'
import { counter, freeAddress } from '../server/nodes.ts'
import { quorate } from '../support/command.ts'
import { temporaryDirectory } from '../support/temporary.ts'

test('lists, moves, saves, restores, drains and balances groups, through a host that has no replica of them', async () => {
  const members = { a: await freeAddress(), b: await freeAddress(), c: await freeAddress() }
  let canSnapshot = true
  const stateMachine = () => {
    const machine = counter()
    // An upload of this size has several parts.
    const snapshot = () => Buffer.from(JSON.stringify(machine.query?.(null, { version: 1 })).padEnd(1.5e6))
    return { ...machine, snapshot: () => (canSnapshot ? snapshot() : Promise.reject(new Error('no'))) }
  }
  const open = async (name: string) => {
    const options = {
      members,
      stateMachine,
      heartbeatIntervalMs: 100,
      electionTimeoutMs: 1000,
      timeoutMs: 30_000,
    }
    const host = await openHost({ ...options, name, directory: temporaryDirectory(), logger: false })
    onTestFinished(() => host.stop({ transfer: false }))
    return host
  }
  const [a, b, c] = [await open('a'), await open('b'), await open('c')]
  const run = (line: string) => quorate(...line.split(' '), '--endpoints', members.c, '--timeout', '30')
  for (const name of ['g', 'h']) await a.createGroup(name, { hosts: ['a', 'b'] })
  await (await a.group('g')).propose(5)
  await vi.waitFor(async () => expect((await run('status')).out).toMatch(/^HEALTHY[^]*2\sgroups/), 30_000)

  const file = join(temporaryDirectory(), 'g.backup')
  expect((await run(`backup ${file}`)).error).toContain('quorate group backup')
  expect((await run(`group backup x ${file}`)).error).toContain('No group is named x')
  const backUp = () => quorate('group', 'backup', 'g', file, '--local', '--endpoints', members.a)
  canSnapshot = false
  expect(await backUp()).toMatchObject({ code: 1 })
  expect((await run('status')).out).toContain('Snapshots fail on a,')
  canSnapshot = true
  expect(await backUp()).toMatchObject({ code: 0 })
  expect((await run('status')).out).not.toContain('Snapshots fail')
  expect(await run(`group backup g ${file} --yes`)).toMatchObject({ code: 0 })

  writeFileSync(`${file}.cut`, readFileSync(file).subarray(0, -100))
  expect((await run(`group restore copy ${file}.cut`)).error).toContain('truncated')
  expect((await run(`group restore copy ${file}`)).out).toBe('Restored copy on a, b, c.\n')
  expect((await run(`group restore copy ${file}`)).error).toContain('quorate group delete')
  expect((await run('group delete copy')).error).toContain('will be lost')
  for (const line of ['group delete copy --yes', `group restore copy ${file}`])
    expect(await run(line)).toMatchObject({ code: 0 })
  await c.setReplicas('copy', ['c'])
  expect(await (await c.group('copy')).read(null)).toBe(5)

  await vi.waitFor(
    async () => expect((await run('transfer-leader b --group g')).out).toBe('b is the leader.\n'),
    30_000,
  )
  await vi.waitFor(
    async () => expect(JSON.parse((await run('balance --json')).out)).toEqual({ a: 1, b: 1, c: 1 }),
    30_000,
  )
  expect(await run('drain a')).toMatchObject({ code: 0, out: 'a leads no group.\n' })
  expect(await run('drain c')).toMatchObject({ code: 1, out: expect.stringContaining('copy') as string })
  expect((await run('status')).out).toContain('a has been drained')
  await run('undrain a')
  expect(JSON.parse((await run('balance --json')).out)).toMatchObject({ a: 1 })
  expect((await run('member remove b --yes')).error).toContain('quorate group move')
  expect((await run('group move g --from b --to c')).out).toBe('g is on a, c.\n')

  await b.stop({ transfer: false })
  await vi.waitFor(
    async () => expect((await run('status')).out).toContain('1 group without a quorum: h.'),
    30_000,
  )
  expect((await run('group move g --from a --to b')).error).toContain('which is down')
  expect((await run('group list')).out).toMatch(/^g +a,c +2 +ok\nh +a,b +2 +no-quorum, missing b$/m)
})
