/** The advice of the `quorate-raft` command for a process whose data was cloned or rolled back. */

import { cpSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { temporaryDirectory } from '../../tools/support/temporary.ts'
import { bootstrapCluster, freeAddress, Member } from '../node/nodes.ts'
import { runCommand } from '../support/command.ts'

const run = (address: string, ...args: string[]) =>
  runCommand(args, { env: { QUORATE_ENDPOINTS: address, QUORATE_TIMEOUT: '30' } })

function untilStatus(address: string, expected: string): Promise<void> {
  return vi.waitFor(async () => {
    expect((await run(address, 'status')).out.replaceAll(/\s+/g, ' ')).toContain(expected)
  }, 30_000)
}

/** Returns a cluster, and a copy of the directory of `c` that its peers know to be old. */
async function withOldCopy() {
  const { members, nodes } = await bootstrapCluster()
  const [, , c] = members
  await nodes[0].propose(1)
  await nodes[2].stop()
  const copy = temporaryDirectory()
  cpSync(c.directory, copy, { recursive: true })
  const original = await c.open()
  await original.propose(2)
  await untilStatus(c.address, 'HEALTHY')
  return { members, nodes, original, copy }
}

test('a clone answers status, gives a backup, changes nothing, and is to be stopped', async () => {
  const { members, original, copy } = await withOldCopy()
  const address = await freeAddress()
  const clone = await (
    await Member.create('c', { listen: address, join: [members[0].address] })
  ).open({ directory: copy })
  await untilStatus(address, `Next: Stop that process. The original is running at ${members[2].address}.`)
  expect(await run(address, 'backup', join(temporaryDirectory(), 'b'), '--local')).toMatchObject({ code: 0 })
  expect(await run(address, 'member', 'remove', 'b', '--yes')).toMatchObject({ code: 1 })
  await clone.stop()
  await untilStatus(members[0].address, 'HEALTHY: The cluster tolerates the failure of 1 voter')
  expect(await original.read(null)).toBe(3)
})

test('a clone of a member that is down gives way to the original', async () => {
  const { members, original, copy } = await withOldCopy()
  await original.stop()
  const member = await Member.create('c', { join: [members[0].address] })
  const clone = await member.open({ directory: copy })
  await untilStatus(member.address, 'Stop it. If the original directory exists, start c on that.')
  await clone.stop()
  expect(await (await members[2].open()).read(null)).toBe(3)
  await untilStatus(members[2].address, 'HEALTHY')
})

test('a clone of a lost member rejoins with an empty directory', async () => {
  const { members, original, copy } = await withOldCopy()
  await original.stop()
  const member = await Member.create('c', { join: [members[0].address] })
  const clone = await member.open({ directory: copy })
  await untilStatus(member.address, 'start it with an empty directory, and with a running member in `join`')
  await clone.stop()
  expect(await (await member.open()).read(null)).toBe(3)
  await untilStatus(member.address, 'HEALTHY')
})

test('a member that was reverted rejoins by the advice of its log and the status', async () => {
  const { members, original, copy } = await withOldCopy()
  const [a, , c] = members
  await original.stop()
  rmSync(c.directory, { recursive: true })
  cpSync(copy, c.directory, { recursive: true })
  const reverted = await c.open()
  for (const { address } of [c, a])
    await untilStatus(
      address,
      'Next: Stop it. If the original directory exists, start c on that. Otherwise, once the other members have a leader, start it ' +
        'with an empty directory, and with a running member in `join`, after which it rejoins.',
    )
  expect(c.logs.error.join()).toContain(
    'If the other members have a leader and this member is not running elsewhere, empty its directory and start it with a running member in `join`',
  )
  await reverted.stop()
  for (const entry of readdirSync(c.directory)) rmSync(join(c.directory, entry), { recursive: true })
  expect(await (await c.open({ join: [a.address] })).read(null)).toBe(3)
  await untilStatus(c.address, 'HEALTHY')
})

test('a member that was reverted to before its replacement is not reported as down', async () => {
  const { members, original, copy } = await withOldCopy()
  const [a, , c] = members
  await original.stop()
  rmSync(c.directory, { recursive: true })
  const replacement = await c.open({ join: [a.address] })
  await untilStatus(a.address, 'HEALTHY: The cluster tolerates the failure of 1 voter')
  await replacement.stop()
  await c.open({ directory: copy })
  await vi.waitFor(async () => {
    const { out } = await run(a.address, 'status')
    expect(out).toContain('c has been removed, but is still running.')
    expect(out).toMatch(/^\s*c\s.*\sremoved\b/m)
    expect(out).not.toContain('has been down')
  }, 30_000)
})

test('a member that was reverted to its time alone is reported as split, and rejoins by the advice', async () => {
  const a = await Member.create('a')
  await (await a.open()).stop()
  const copy = temporaryDirectory()
  cpSync(a.directory, copy, { recursive: true })

  await a.listPeer()
  const original = await a.open()
  const b = await Member.create('b', { join: [a.address] })
  const c = await Member.create('c', { join: [a.address] })
  await Promise.all([b.open(), c.open()])
  await untilStatus(a.address, 'HEALTHY: The cluster tolerates the failure of 1 voter')
  await original.propose(3)
  await original.stop()

  const reverted = await a.open({ directory: copy })
  await untilStatus(b.address, 'SPLIT:')
  await untilStatus(b.address, 'start a with an empty directory, and with a running member in `join`')
  for (const { address } of [a, b])
    expect(await run(address, 'backup', join(temporaryDirectory(), 'b'), '--local')).toMatchObject({
      code: 0,
    })

  await reverted.stop()
  const rejoined = await a.open({ directory: temporaryDirectory(), join: [b.address] })
  expect(await rejoined.read(null)).toBe(3)
  await untilStatus(a.address, 'HEALTHY')
})
