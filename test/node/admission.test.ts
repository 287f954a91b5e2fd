/** Who may take part with an empty log: one that is new, and not one that has forgotten what it promised (thesis §3.8). */

import { MemStorage, WipedNodeError } from 'quorate'
import { afterEach, expect, test } from 'vitest'
import { DriverCluster } from '../support/driver-cluster.ts'
import { RegisterMachine } from '../support/register-machine.ts'

let cluster: DriverCluster
afterEach(() => cluster.stop())

const all = [1, 2, 3]

/** Until the log says who takes part, on every node. */
async function rollCall(): Promise<void> {
  const leader = await cluster.leader()
  await new Promise((resolve) => setTimeout(resolve, 60))
  const index = await leader.barrier()
  await Promise.all([...cluster.nodes.values()].map((node) => node.waitForApplied(index)))
}

test('a node whose disk was wiped is turned away by any that was there, also if nobody leads', async () => {
  cluster = await DriverCluster.start(3)
  const leader = await cluster.leader()
  await rollCall()
  const [late, wiped] = await cluster.followers()
  await cluster.remove(late!.id)
  // This is on the leader and on one other, and both will forget it or be gone.
  await leader.propose({ add: 1, to: 'x' })
  await Promise.all([leader, wiped!].map(({ id }) => cluster.remove(id)))
  cluster.storages.delete(wiped!.id)

  const [again] = await Promise.all([cluster.add(wiped!.id), cluster.add(late!.id)])
  await expect(again.stopped).rejects.toThrow(WipedNodeError)
  await expect(again.stopped).rejects.toMatchObject({ code: 'ERR_LOG_LOST' })
  await cluster.add(leader.id)
  expect(await (await cluster.leader([late!.id, leader.id])).read('x')).toBe(1)
})

test('who waits for others to be let in says so, once', async () => {
  cluster = await DriverCluster.start(1)
  await cluster.add(2, { bootstrap: { voters: [2, 3, 4] } })
  await expect.poll(() => cluster.lines.map(({ message }) => message)).toHaveLength(1)
  await new Promise((resolve) => setTimeout(resolve, 100))
  expect(cluster.lines).toMatchObject([
    {
      level: 'info',
      node: 2,
      message: expect.stringMatching(/waiting for 1 peer/) as string,
    },
  ])
})

test('it is known from a snapshot, and from what is in the log and not yet applied', async () => {
  cluster = await DriverCluster.start(3, { snapshots: { everyEntries: 10, trailingEntries: 0 } })
  await rollCall()
  for (let i = 0; i < 30; i++) await cluster.node(1).propose({ add: 1, to: 'x' })
  const [wiped, witness] = await cluster.followers()
  for (const id of all) await cluster.remove(id)
  expect(cluster.storages.get(witness!.id)!.firstIndex()).toBeGreaterThan(4)
  cluster.storages.delete(wiped!.id)
  const [again] = await Promise.all([cluster.add(wiped!.id), cluster.add(witness!.id)])
  await expect(again.stopped).rejects.toThrow(`node ${witness!.id} knows it as an existing member`)
})

test('who is still reading a snapshot does not let a wiped node in whom that snapshot knows', async () => {
  cluster = await DriverCluster.start(3, { snapshots: { everyEntries: 10, trailingEntries: 0 } })
  await cluster.stop()
  cluster.nodes.clear()
  for (const id of all) cluster.storages.set(id, new MemStorage())
  await Promise.all([cluster.add(1), cluster.add(2)])
  const leader = await cluster.leader()
  const [wiped] = await cluster.followers()
  await rollCall()
  for (let i = 0; i < 30; i++) await leader.propose({ add: 1, to: 'x' })

  let reading = Promise.resolve()
  let isReading = false
  class SlowMachine extends RegisterMachine {
    async restoreFrom(chunks: AsyncIterable<Uint8Array>): Promise<void> {
      const parts: Uint8Array[] = []
      for await (const chunk of chunks) parts.push(chunk)
      isReading = true
      await reading
      this.restore(Buffer.concat(parts))
    }
  }
  await cluster.add(3, { stateMachine: new SlowMachine() })
  isReading = false
  let goOn = (): void => {}
  reading = new Promise((resolve) => (goOn = resolve))
  await expect.poll(() => isReading).toBe(true)
  // The leader and the one that is wiped have acknowledged it, and nobody else.
  await leader.propose({ add: 1, to: 'x' })
  await Promise.all([leader, wiped!].map(({ id }) => cluster.remove(id)))
  cluster.storages.delete(wiped!.id)
  const again = await cluster.add(wiped!.id)
  // So that it would have stopped asking.
  await new Promise((resolve) => setTimeout(resolve, 250))
  goOn()
  await expect(again.stopped).rejects.toThrow('node 3 knows it as an existing member')
})

test('a first member that comes late is let in, and one that is alone with a third waits for nobody else', async () => {
  cluster = await DriverCluster.start(3)
  const [late] = await cluster.followers()
  await cluster.remove(late!.id)
  await cluster.stop()
  cluster.nodes.clear()
  for (const id of all) cluster.storages.set(id, new MemStorage())

  const [first, second] = all.filter((id) => id !== late!.id).map((id) => cluster.add(id))
  await (await first)!.propose({ add: 1, to: 'x' })
  await rollCall()
  await (await second)!.stop()
  expect(await (await cluster.add(late!.id)).read('x')).toBe(1)
})

test('times that are no whole milliseconds are as good as any', async () => {
  cluster = await DriverCluster.start(3, { heartbeatIntervalMs: 33, electionTimeoutMs: 110 })
  expect(await cluster.node(1).propose({ add: 1, to: 'x' })).toMatchObject({ result: 1 })
})

test('a member that was added and has lost its disk is turned away by who speaks to it first', async () => {
  cluster = await DriverCluster.start(3)
  await cluster.add(4)
  const leader = await cluster.leader(all)
  await leader.changeMembership({ add: 4 })
  await rollCall()
  await cluster.remove(4)
  // So that the one who leads then has no memory of its own of what node 4 held.
  await cluster.remove(leader.id)
  cluster.storages.delete(4)
  const again = await cluster.add(4)
  await cluster.add(leader.id)
  await expect(again.stopped).rejects.toThrow(WipedNodeError)
})

test('a member that was removed may come back with an empty disk, once the group knows it is gone', async () => {
  cluster = await DriverCluster.start(3)
  await cluster.add(4)
  await cluster.node(1).changeMembership({ add: 4 })
  await rollCall()
  await cluster.node(1).changeMembership({ remove: 4 })
  await cluster.remove(4)
  cluster.storages.delete(4)
  await Promise.all(all.map((id) => cluster.node(id).barrier()))
  await cluster.add(4)
  await cluster.node(1).changeMembership({ add: 4 })
  await cluster.node(1).propose({ add: 2, to: 'x' })
  expect(await cluster.node(4).read('x')).toBe(2)
})

test('a member that was removed has no vote on an empty disk, also for who has not read of its removal', async () => {
  // With the check the leader might not take the removal any more.
  cluster = await DriverCluster.start(3, { raft: { checkQuorum: false } })
  await rollCall()
  const leader = await cluster.leader()
  const [removed, late] = await cluster.followers()
  cluster.network.isolate(late!.id)
  await leader.propose({ add: 1, to: 'x' })
  await leader.changeMembership({ remove: removed!.id })
  await cluster.remove(removed!.id)
  cluster.storages.delete(removed!.id)
  await cluster.add(removed!.id)
  // So that it could have been let in by the leader's word.
  await new Promise((resolve) => setTimeout(resolve, 250))
  await cluster.remove(leader.id)
  cluster.network.heal()
  await expect(late!.read('x', { timeoutMs: 500 })).rejects.toMatchObject({ reason: 'timeout' })
  await cluster.add(leader.id)
  expect(await late!.read('x')).toBe(1)
})

test('who has founded a group by itself, and is added to another one, does not mix the two', async () => {
  cluster = await DriverCluster.start(3)
  const alone = await cluster.add(4, { bootstrap: { voters: [4] } })
  for (let i = 0; i < 5; i++) await alone.propose({ add: 1, to: 'own' })
  const leader = await cluster.leader([1, 2, 3])
  for (let i = 0; i < 5; i++) await leader.propose({ add: 1, to: 'x' })
  const added = leader.changeMembership({ add: 4 }, { timeoutMs: 700 })
  await expect(added).rejects.toMatchObject({ reason: 'learner-behind', confState: { learners: [4] } })
  expect(await alone.read('own')).toBe(5)
  expect(await alone.read('x')).toBe(0)
  expect(
    cluster.lines.filter(({ message }) => message.includes('is the leader of a different cluster')),
  ).toMatchObject([{ level: 'error', node: 4 }])
})
