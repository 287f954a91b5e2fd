/** Who is to vote has to have the log first (thesis §4.2.1). */

import { MemTransport } from 'quorate/testing'
import { afterEach, expect, test } from 'vitest'
import { DriverCluster } from '../support/driver-cluster.ts'

let cluster: DriverCluster
afterEach(() => cluster.stop())

test('a new voter catches up as a learner first, and is promoted then (thesis §4.2.1)', async () => {
  // With one leader from beginning to end, also where many tests run beside this one.
  cluster = await DriverCluster.start(3, { heartbeatIntervalMs: 50, electionTimeoutMs: 500 })
  const asked = Array.from({ length: 300 }, () => cluster.node(1).propose({ add: 1, to: 'x' }))
  await cluster.add(4)
  const seen: string[] = []
  const leader = await cluster.leader([1, 2, 3])
  leader.on('membershipChanged', ({ confState: { voters, learners } }) =>
    seen.push(`${voters.join()}|${learners.join()}`),
  )
  const confState = await leader.changeMembership({ add: 4 })
  expect(confState).toMatchObject({ voters: [1, 2, 3, 4], learners: [] })
  // It may have been another one that led in the end: then this one hears a moment later.
  await expect.poll(() => seen).toEqual(['1,2,3|4', '1,2,3,4|'])
  await Promise.all(asked)
  expect(await cluster.node(4).read('x')).toBe(300)
})

test('a learner that keeps pace is promoted, however much is on its way to it all the time (thesis §4.2.1)', async () => {
  cluster = await DriverCluster.start(1, { electionTimeoutMs: 500 })
  const leader = cluster.node(1)
  class Far extends MemTransport {
    override send(messages: Parameters<MemTransport['send']>[0]): void {
      setTimeout(() => super.send(messages), 50)
    }
  }
  const joiner = await cluster.add(2, { transport: new Far(cluster.network) })
  // At any time it lacks what was written in the last 50 ms.
  const load = setInterval(() => {
    for (let i = 0; i < 50; i++) leader.propose({ add: 1, to: 'x' }).catch(() => {})
  }, 2)
  try {
    const { voters } = await leader.changeMembership({ add: joiner.id }, { timeoutMs: 4000 })
    expect(voters).toEqual([1, 2])
  } finally {
    clearInterval(load)
  }
})
