/** Lists that skip so many overdue keys that they exceed the time limit of a query. */

import { map } from 'quorate-raft/machines'
import { expect, vi } from 'vitest'
import { fireTimers } from '../../../../src/machines/api/call.ts'
import { connectTo } from '../../../client/cluster.ts'
import { clusterTest, type NodeCluster } from '../../../support/node-cluster.ts'
import { accessOf, start } from '../../cluster.ts'

const machines = { values: map<number>(), other: map<number>() }
const refusal = { code: 'ERR_REFUSED', reason: 'overloaded', retryAfterMs: 5000 }

/**
 * Leaves 100 overdue keys and a permanent one. Until `recover` is called, the leader deletes no key, and its
 * member takes `skipMs` to skip each.
 */
async function startOverdue(cluster: NodeCluster, skipMs: number) {
  const on = await start(cluster, machines, { electionTimeoutMs: 1000 })
  const access = accessOf(cluster, 1)
  const { propose } = access.node
  const recovered = Promise.withResolvers<void>()
  vi.spyOn(access.node, 'propose').mockImplementation((call, ...rest) =>
    call === fireTimers ? recovered.promise.then(() => propose(call, ...rest)) : propose(call, ...rest),
  )
  await on(1).values.set('permanent', 1)
  await on(1).values.update(Array.from({ length: 100 }, (_, i) => ({ key: String(i), value: 1, ttlMs: 100 })))
  await cluster.sleep(2000)
  // By the time of this command, all keys are overdue.
  await on(1).other.set('key', 1)

  const timers = access.find('values').store.rows('timers')
  const get = timers.get.bind(timers)
  const attemptTimes: number[] = []
  const spy = vi.spyOn(timers, 'get').mockImplementation((key) => {
    if (key.endsWith('10')) attemptTimes.push(cluster.time.now)
    cluster.host(1).clock.advance(skipMs)
    return get(key)
  })
  function recover(): void {
    spy.mockRestore()
    recovered.resolve()
  }
  const client = (await connectTo(cluster, machines, [1])).machines.values
  return { callers: { member: on(1).values, client }, attemptTimes, recover }
}

for (const caller of ['member', 'client'] as const) {
  clusterTest(`a list of a ${caller} is refused while it is too slow`, async (cluster) => {
    const { callers, recover } = await startOverdue(cluster, 6)
    await expect(callers[caller].list({ limit: 1 })).rejects.toMatchObject(refusal)
    await expect(callers[caller].follow({ failIfStale: true }).next()).rejects.toMatchObject(refusal)
    recover()
    expect((await callers[caller].list({ limit: 1 })).entries).toEqual([['permanent', 1]])
  })

  clusterTest(`follow on a ${caller} waits, with pauses that double`, async (cluster) => {
    const { callers, attemptTimes, recover } = await startOverdue(cluster, 6)
    const first = callers[caller].follow().next()
    await cluster.sleep(20_000)
    const pauses = attemptTimes.slice(1).map((time, i) => Math.floor((time - attemptTimes[i]!) / 5000))
    // The member makes two attempts for each list.
    expect(pauses).toEqual([0, 1, 0, 2, 0])
    recover()
    expect((await first).value).toMatchObject({ entries: new Map([['permanent', 1]]) })
  })
}

clusterTest('a list that skips overdue keys within the time limit succeeds', async (cluster) => {
  const { callers } = await startOverdue(cluster, 4)
  expect((await callers.member.list({ limit: 1 })).entries).toEqual([['permanent', 1]])
})

clusterTest('an abort ends follow during its pause', async (cluster) => {
  const { callers } = await startOverdue(cluster, 6)
  const controller = new AbortController()
  const first = callers.member.follow({ signal: controller.signal }).next()
  await cluster.sleep(2000)
  const abortedAt = cluster.time.now
  controller.abort()
  expect([(await first).done, cluster.time.now]).toEqual([true, abortedAt])
})
