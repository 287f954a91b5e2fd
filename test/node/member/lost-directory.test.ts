import { renameSync } from 'node:fs'
import { MemNetwork, MemStorage, MemTransport, seededRandom } from 'quorate-raft'
import { RaftNode } from 'quorate-raft/cluster'
import { expect, test } from 'vitest'
import { watchDirectory } from '../../../src/node/member/watch-directory.ts'
import { VirtualTime } from '../../../tools/sim/common/env/virtual-clock.ts'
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
