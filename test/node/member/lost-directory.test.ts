import { renameSync, rmSync } from 'node:fs'
import { MemNetwork, MemStorage, MemTransport, seededRandom } from 'quorate-raft'
import { RaftNode } from 'quorate-raft/cluster'
import { restoreBackup } from 'quorate-raft/node'
import { expect, test } from 'vitest'
import { watchDirectory } from '../../../src/node/member/watch-directory.ts'
import { VirtualTime } from '../../../tools/sim/common/env/virtual-clock.ts'
import { DiskMachine } from '../../support/disk-machine.ts'
import { ListMachine, type TestNode } from '../../support/node-cluster.ts'
import { Member } from '../nodes.ts'

const refusal = { code: 'ERR_REFUSED', reason: 'directory-lost', applied: 'no' }

test('refuses commands only while the voters that have their directories are no majority', async () => {
  const time = new VirtualTime()
  const network = new MemNetwork({ schedule: (deliver) => time.scheduler.after(1000, deliver) })
  const [clock, random] = [time.createClock(), seededRandom(1)]
  const lost = new Set<string>()
  const start = (name: string): Promise<TestNode> =>
    RaftNode.embed(
      {
        name,
        members: { a: 'a', b: 'b', c: 'c' },
        stateMachine: new ListMachine(),
        storage: new MemStorage(),
        transport: new MemTransport(network, { address: name }),
        autopilot: false,
        logger: false,
        clock,
        random,
      },
      { rejoin: null, onStarted: (node) => watchDirectory(node, name, () => lost.has(name)) },
    )
  const lose = (...names: string[]) => {
    lost.clear()
    for (const name of names) lost.add(name)
    return new Promise<void>((resolve) => clock.setTimer(2100, resolve))
  }

  const run = async () => {
    const nodes = await Promise.all([start('a'), start('b'), start('c')])
    const [a, , c] = nodes
    await lose('a')
    await a.propose('one is lost')

    await lose('a', 'b')
    for (const leader of ['a', 'c']) {
      await a.transferLeadership(leader)
      for (const node of nodes) {
        await expect(node.propose('refused')).rejects.toMatchObject(refusal)
        expect(await node.read(null)).toEqual(['one is lost'])
      }
    }

    await lose('b')
    await a.propose('moved back')

    await lose('a', 'b')
    for (const name of ['a', 'b']) await c.changeMembership({ remove: name })
    await c.propose('the others are removed')
    expect(await c.read(null)).toEqual(['one is lost', 'moved back', 'the others are removed'])
  }
  await time.settle(run(), 600_000)
})

test('a single member from openNode refuses commands once it has noticed the loss', async () => {
  const member = await Member.create('a')
  const node = await member.open()
  await node.propose(1)
  renameSync(`${member.directory}/raft`, `${member.directory}/moved`)
  await expect.poll(() => member.logs.error.join(), { timeout: 30_000 }).toContain('deleted or moved')

  await expect(node.propose(1)).rejects.toMatchObject(refusal)
  expect(await node.read(null)).toBe(1)
})

async function deleteDirectory(member: Member): Promise<void> {
  rmSync(member.directory, { recursive: true })
  await expect.poll(() => member.logs.error.join(), { timeout: 30_000 }).toContain('deleted or moved')
}

test('a member without its directory fills its segment, and its backups have every write', async () => {
  const member = await Member.create('a')
  const node = await member.open({ stateMachine: new ListMachine() as never })
  // Together these exceed a segment and a chunk of a snapshot.
  const items = Array.from({ length: 30 }, (_, i) => `${i % 10}`.repeat(100_000))
  await node.propose('first' as never)
  const deleted = deleteDirectory(member)
  const outcomes = await Promise.allSettled(items.map((item) => node.propose(item as never)))
  await deleted
  const acknowledged = items.filter((_, i) => outcomes[i]?.status === 'fulfilled')
  expect(member.logs.warn.join()).toContain('Lost the directory lock')

  // An abandoned backup must not take the copy of another with it.
  const [abandoned, ...backups] = [node.backup(), node.backup(), node.backup()]
  const restoring = backups.map(async (backup) => {
    const { name, directory } = await Member.create('a')
    await restoreBackup({ name, directory, backup })
    return directory
  })
  for await (const _ of abandoned) break
  for (const directory of await Promise.all(restoring)) {
    const restored = await (
      await Member.create('a')
    ).open({ directory, stateMachine: new ListMachine() as never })
    expect(await restored.read(null)).toEqual(['first', ...acknowledged])
  }
})

test('a member with on-disk state outlives a compaction without its directory, but takes no backup', async () => {
  const member = await Member.create('a')
  const stateMachine = new DiskMachine({ synced: { items: [], records: new Map() } })
  const node = await member.open({ stateMachine: stateMachine as never, snapshots: { trailingEntries: 0 } })
  for (let i = 0; i < 10; i++) await node.propose('x'.repeat(30_000) as never)
  await deleteDirectory(member)

  await node.snapshot()
  await expect.poll(() => member.logs.warn.join(), { timeout: 30_000 }).toContain('Lost the directory lock')
  await expect(Array.fromAsync(node.backup())).rejects.toMatchObject({ code: 'ERR_WAL_FAILED' })
  expect(await node.read(null)).toHaveLength(10)
})
