/** The warning about a request that waits for one holder for a minute. */

import { locks } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { outcomeOf, range } from '../../../cluster/helpers.ts'
import { clusterTest } from '../../../support/node-cluster.ts'
import { callerTest } from '../../callers.ts'
import { start, timeout } from '../../cluster.ts'

const machines = { locks: locks() }
const ttlMs = 600_000

callerTest(
  'a deadlock causes one warning, which names the lock and its holder',
  async (cluster, startCallers) => {
    const [caller, holder] = await startCallers(machines)
    const { token } = await holder.machines.locks.acquire('a', { ttlMs })
    for (const _ of range(3)) void outcomeOf(caller.machines.locks.acquire('a', { ttlMs }))
    await cluster.sleep(59_000)
    expect(caller.warnings).toEqual([])

    const warning: unknown = expect.stringContaining(
      `the lock "a", which is still held by ${holder.name} (token ${token})`,
    )
    for (const ms of [4000, 70_000]) {
      await cluster.sleep(ms)
      expect(caller.warnings).toEqual([warning])
    }
  },
)

clusterTest('candidates, short waits and a queue that moves cause no warning', async (cluster) => {
  const on = await start(cluster, machines)
  for (const id of [1, 2]) void outcomeOf(on(id).locks.election('election', { ttlMs }).run())
  for (const _ of range(4))
    void outcomeOf(on(2).locks.request('queue', { ttlMs }, () => cluster.sleep(40_000)))
  for (const i of range(3))
    void outcomeOf(
      on(2).locks.request('readers', { mode: 'shared', ttlMs }, () => cluster.sleep(40_000 * (i + 1))),
    )
  void outcomeOf(on(2).locks.acquire('readers', { ttlMs }))

  for (const _ of range(5)) {
    void outcomeOf(on(2).locks.acquire('election', { ttlMs, signal: timeout(cluster, 30_000) }))
    await cluster.sleep(20_000)
  }
  expect([cluster.host(1).warnings, cluster.host(2).warnings]).toEqual([[], []])
})
