/** The commands by which the leader records the time while a timer waits for `elapsed`. */

import { defineMachine, locks, map } from 'quorate-raft/machines'
import { expect, vi } from 'vitest'
import { Timekeeper } from '../../../src/cluster/peers/time/timekeeper.ts'
import { clusterTest, type NodeCluster } from '../../support/node-cluster.ts'
import { start } from '../cluster.ts'

const alarms = defineMachine({
  state: () => ({}),
  commands: { set: ({ setTimer, timestamp }, ms: number) => setTimer('alarm', { at: timestamp + ms }) },
  onTimer() {},
})
const machines = { values: map<number>(), locks: locks(), alarms }

async function entriesDuring(cluster: NodeCluster, action: () => Promise<unknown>): Promise<number> {
  const { lastIndex } = cluster.node(1).status()
  await action()
  return cluster.node(1).status().lastIndex - lastIndex
}

for (const change of ['transfer', 'stop', 'crash'] as const)
  clusterTest(`a key expires in time if a returned member leads after a ${change}`, async (cluster) => {
    const on = await start(cluster, machines)
    await cluster.stop(3)
    const deadline = cluster.time.now + 25_000
    await on(1).values.set('token', 1, { ttlMs: 25_000 })
    await cluster.sleep(19_500)
    // The member becomes the leader before a peer's report has corrected its time.
    using _ = vi.spyOn(Timekeeper.prototype, 'learn').mockImplementation(() => {})
    const returned = await cluster.start(3)
    await cluster.until(() => returned.health() === 'ready')

    if (change === 'transfer') await cluster.node(1).transferLeadership(returned.name)
    else {
      // Only the returned member can win the election.
      cluster.filter = ({ from, type }) => from !== 2 || !['MsgPreVote', 'MsgVote'].includes(type)
      if (change === 'stop') await cluster.stop(1)
      else cluster.crash(1, true)
    }
    expect(await cluster.leader([2, 3])).toBe(returned)

    while ((await on(2).values.get('token')) === 1) await cluster.sleep(100)
    expect(cluster.time.now - deadline).toSatisfy((lateMs: number) => lateMs >= 0 && lateMs < 5500)
  })

clusterTest('an idle cluster writes every five seconds only while a key can expire', async (cluster) => {
  const on = await start(cluster, machines)
  await on(1).values.set('key', 1, { ttlMs: 16_000 })
  expect(await entriesDuring(cluster, () => cluster.sleep(15_500))).toBe(3)
  expect(await on(1).values.get('key')).toBe(1)
  expect(await entriesDuring(cluster, () => cluster.sleep(12_000))).toBe(1)
})

clusterTest('an idle cluster writes nothing for a released lock or a timer with `at`', async (cluster) => {
  const on = await start(cluster, machines)
  await on(1).values.set('permanent', 1)
  await on(1).locks.request('lock', () => {})
  await on(1).alarms.set(3_600_000)
  await cluster.sleep(100)
  expect(await entriesDuring(cluster, () => cluster.sleep(12_000))).toBe(0)
})

clusterTest('the leader adds no command while others record the time', async (cluster) => {
  const on = await start(cluster, machines)
  await on(1).values.set('key', 1, { ttlMs: 60_000 })
  const write = async (): Promise<void> => {
    for (let i = 0; i < 3; i++) await cluster.sleep(4000).then(() => on(1).values.set('other', i))
  }
  expect(await entriesDuring(cluster, write)).toBe(3)
})
