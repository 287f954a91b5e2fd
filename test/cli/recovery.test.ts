/** Follows the steps that `quorate-raft recover` and `quorate-raft restore` print, on real sockets. */

import { lstatSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { restoreBackup, saveBackup } from 'quorate-raft/node'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../tools/support/temporary.ts'
import { Member } from '../node/nodes.ts'
import { quorate } from '../support/command.ts'
import { until } from '../support/recorder.ts'

const steps =
  'Next: Stop all other members. Start d with its usual options, and wait until it is ready. Add its address to the `join` option of the others, unless their `join` or `members` lists it. Then start them with empty directories, and they join it.'

test.each([
  ['recover', 'the first member has started alone', false],
  ['restore', 'the first member has started alone', false],
  ['recover', '`members` omits the survivor, and `join` is forgotten', true],
])('the steps of %s give one cluster if %s', async (command, _, hasMembers) => {
  const [a, b, d] = [await Member.create('a'), await Member.create('b'), await Member.create('d')]
  const members = { a: a.address, b: b.address }
  const usual = (member: Member) =>
    hasMembers ? { members } : { join: [member === a ? b.address : a.address] }
  if (!hasMembers) await (await a.open()).stop()
  const old = [await a.open(usual(a)), await b.open(usual(b)), await d.open(usual(d))]
  await old[2]?.propose(7)
  const file = join(temporaryDirectory(), 'app.backup')
  expect((await quorate('backup', file, '--endpoints', d.address)).code).toBe(0)
  await Promise.all(old.map((node) => node.stop({ transfer: false })))
  for (const { directory } of command === 'restore' ? [a, b, d] : [a, b])
    rmSync(directory, { recursive: true })

  const args = command === 'restore' ? [file, d.directory, '--name', 'd'] : [d.directory]
  expect((await quorate(command, ...args, '--yes')).out.replaceAll(/\s+/g, ' ')).toContain(steps)
  const survivor = await d.open(usual(d))
  await until(() => survivor.health() === 'ready', 'the survivor to be ready')
  const others = [a, b].map((member) => {
    // Initial members wait half an election timeout for an invitation. A busy machine needs a longer wait.
    if (hasMembers) return member.open({ members, electionTimeoutMs: 4000 })
    return member.open({ join: [...(usual(member).join ?? []), d.address] })
  })
  for (const node of await Promise.all(others)) {
    expect(await node.read(null)).toBe(7)
    expect(node.clusterStatus().clusterId).toBe(survivor.clusterStatus().clusterId)
  }
})

test.each([
  ['does not match its checksum', (file: string) => writeFileSync(file, readFileSync(file).fill(7, 20, 24))],
  ['is missing', (file: string) => rmSync(file)],
])('inspect reports a snapshot that %s, and recover refuses it', async (problem, damage) => {
  const member = await Member.create('a')
  await (await member.open()).stop()
  expect((await quorate('inspect', member.directory)).code).toBe(0)
  const snapshots = join(member.directory, 'raft', 'snapshots')
  for (const name of readdirSync(snapshots)) damage(join(snapshots, name))

  const inspected = await quorate('inspect', member.directory)
  expect([inspected.code, inspected.out]).toEqual([1, expect.stringMatching(`DAMAGED: .*${problem}`)])
  expect((await quorate('recover', member.directory, '--yes')).code).toBe(1)
  expect(await quorate('inspect', member.directory)).toEqual(inspected)
})

test.each(['raft', 'raft/snapshots'])(
  'restore replaces an empty log behind the link %s, and keeps the link and other files',
  async (path) => {
    const old = await (await Member.create('a')).open()
    await old.propose(7)
    const member = await Member.create('a')
    const [link, disk] = [join(member.directory, path), temporaryDirectory()]
    mkdirSync(dirname(link), { recursive: true })
    symlinkSync(disk, link, 'junction')
    const failedRestore = restoreBackup({ name: 'misspelled', directory: member.directory, backup: [] })
    await expect(failedRestore).rejects.toThrow('it is empty')
    const file = join(disk, 'app.backup')
    await saveBackup(old, file)
    const restore = () => quorate('restore', file, member.directory, '--name', 'a', '--yes')

    // A new log refuses a directory with such files, because they could be the rest of a damaged log.
    const strays = ['app.duckdb.wal', 'app.snapshot'].map((name) => join(disk, name))
    for (const stray of strays) writeFileSync(stray, 'of another program')
    expect((await restore()).error).toMatch(/Found app\..*, but MANIFEST is missing/)
    for (const stray of strays) {
      expect(readFileSync(stray, 'utf8')).toBe('of another program')
      rmSync(stray)
    }

    expect(await restore()).toMatchObject({ code: 0 })
    expect(lstatSync(link).isSymbolicLink()).toBe(true)
    expect(readdirSync(disk)).toContain('app.backup')
    // Moving the link itself would send the next restore to another disk.
    expect((await restore()).error).toContain('already has a log. Move the contents of')
    expect(await (await member.open()).read(null)).toBe(7)
  },
)

test('the offline commands say when to delete a lock that they cannot check', async () => {
  const member = await Member.create('a')
  const { directory } = member
  await (await member.open()).stop()
  const lock = join(directory, 'raft', 'LOCK.9')
  writeFileSync(lock, JSON.stringify({ host: 'another-server', pid: 1, bootId: null, token: 'x' }))

  for (const args of [
    ['inspect', directory],
    ['recover', directory, '--yes'],
    ['restore', 'app.backup', directory, '--name', 'a', '--yes'],
  ]) {
    const { code, error } = await quorate(...args)
    expect(code).toBe(2)
    expect(error).toMatch(/cannot be checked.*LOCK\.9.*Stop the holder.*Only then delete the lock file/)
  }

  rmSync(lock)
  expect((await quorate('recover', directory, '--yes')).code).toBe(0)
})

test.each(['restore', 'recover'])(
  'status is degraded after %s, until the voters are back',
  async (command) => {
    const [a, b, c] = [await Member.create('a'), await Member.create('b'), await Member.create('c')]
    const members = { a: a.address, b: b.address, c: c.address }
    const old = await Promise.all([a, b, c].map((member) => member.open({ members })))
    await old[0]?.propose(7)
    const file = join(temporaryDirectory(), 'app.backup')
    expect((await quorate('backup', file, '--endpoints', a.address)).code).toBe(0)
    await Promise.all(old.map((node) => node.stop({ transfer: false })))
    for (const { directory } of command === 'restore' ? [a, b, c] : [b, c])
      rmSync(directory, { recursive: true })
    const args = command === 'restore' ? [file, a.directory, '--name', 'a'] : [a.directory]
    expect((await quorate(command, ...args, '--yes')).code).toBe(0)
    const status = () => quorate('status', '--endpoints', a.address)

    const survivor = await a.open({ members })
    await until(() => survivor.health() === 'ready', 'the survivor to be ready')
    const { code, out } = await status()
    expect([code, out]).toEqual([1, expect.stringMatching(/^DEGRADED[^]*only 1 of its 3 voters/)])

    await Promise.all([b, c].map((member) => member.open({ join: [a.address] })))
    await expect.poll(async () => (await status()).out, { timeout: 30_000 }).toMatch(/^HEALTHY.* of 1 voter/)
  },
)
