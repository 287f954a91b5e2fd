/**
 * Calls every method of the built-in machines, with every option that reaches a member. Add calls for a new
 * method or option at the end, and keep the existing ones, because the tests compare them with the fixtures.
 */

import { Cron } from 'croner'
import type { Client } from 'quorate-raft/client'
import { defineMachine, locks, type Machines, map, scheduler } from 'quorate-raft/machines'
import { aborted, take } from '../machines/cluster.ts'
import type { NodeCluster } from '../support/node-cluster.ts'

export const builtIns = { values: map<unknown>(), locks: locks(), jobs: scheduler() }

type Caller = Client<typeof builtIns>['machines']
type Connect = <M extends Machines>(name: string, machines: M) => Promise<Client<M>>

/**
 * These definitions send calls that the clients of the built-in machines make only in rare cases, or that
 * only the `quorate-raft` command makes. A client never runs the handlers.
 */
const anyCall = (_context: unknown, ..._args: unknown[]): void => {}
const direct = {
  locks: defineMachine({ state: () => ({}), commands: {}, queries: { list: anyCall } }),
  jobs: defineMachine({
    state: () => ({}),
    commands: { finish: anyCall },
    queries: { list: anyCall, metrics: anyCall },
  }),
}
const directMap = defineMachine({ state: () => ({}), commands: { updateUnlessRegistered: anyCall } })

export async function callBuiltIns(connect: Connect, cluster: NodeCluster): Promise<void> {
  const first = await connect('first', builtIns)
  const second = await connect('second', builtIns)
  const operator = await connect('operator', direct)

  await callMap(first.machines, cluster)
  await callLocks(first.machines, second.machines, cluster)
  await callScheduler(first.machines, second.machines, cluster)

  // This job misses slots during its first run, and `close` interrupts its second one.
  let runs = 0
  second.machines.jobs.schedule('slow', { everyMs: 500, missed: 'latest' }, async (run) => {
    if (++runs === 1) return cluster.sleep(1200)
    await aborted(run)
    run.signal.throwIfAborted()
  })
  await cluster.until(() => runs === 2)
  await second.close()

  const now = cluster.host(1).clock.wallTime()
  const { jobs } = operator.machines
  await jobs.finish('slow', { slot: now, attempt: 1, token: 1 }, 'not-started', '')
  await jobs.metrics(now)
  // The last argument continues a list after its first page.
  await jobs.list(now, 'pattern')
  for (const name of ['a', 'b']) await first.machines.locks.acquire(name)
  await operator.machines.locks.list(undefined, '"b"')

  await callMapAdditions(first.machines, cluster)
  await callLockAdditions(first.machines)

  await first.close({ timeoutMs: 0 })
  await operator.close()

  const worker = await connect('worker', builtIns)
  await worker.machines.values.register('worker', 1)
  await worker.close()

  const reader = await connect('reader', builtIns)
  for (const key of ['fenced', 'missing']) await reader.machines.values.describe(key)
  await reader.close()

  const limiter = await connect('limiter', builtIns)
  for (const key of ['hits', 'hits']) await limiter.machines.values.increment(key, 2, { ttlMs: 60_000 })
  await limiter.close()

  const repairer = await connect('repairer', { values: directMap })
  const owner = await connect('owner', builtIns)
  await owner.machines.values.register('owned', 1)
  for (const takesOver of [false, true])
    await repairer.machines.values.updateUnlessRegistered([{ key: 'owned', value: 2 }], [takesOver])
  await owner.close()
  await repairer.close()
}

async function callMap({ values }: Caller, cluster: NodeCluster): Promise<void> {
  const follower = values.follow({ prefix: 'a/' })
  await follower.next()
  // The last three of these changes are expiries.
  const followed = take(follower, 10)

  await values.set('a/1', { date: new Date(1), bytes: Uint8Array.of(1), set: new Set([1n]) })
  await values.set('a/2', 2, { ttlMs: 505 })
  await values.with({ idempotencyKey: 'once', priority: 'high', timeoutMs: 5000 }).set('b', null)
  await values.get('a/1')
  await values.with({ consistency: 'local' }).get('missing')

  await values.compareAndSet('a/3', undefined, 3)
  await values.compareAndSet('a/3', 3, 4, { ttlMs: 605 })
  await values.compareAndSet('a/3', 3, 5)
  await values.update([
    { key: 'a/4', value: 4, expected: undefined },
    { key: 'a/5', value: 5, ttlMs: 705 },
    { key: 'a/2', expected: 2 },
    { key: 'b', delete: true },
  ])
  await values.update([{ key: 'a/4', expected: undefined, delete: true }])
  await values.set('c', 6)

  // Each option changes a result, so that a member cannot ignore it unnoticed.
  const { position } = await values.list()
  await values.list({ prefix: 'a/', after: 'a/1' })
  await values.list({ before: 'a/5', reverse: true, limit: 2 })
  await values.delete('a/4')
  await values.delete('missing')
  await followed
  await follower.return?.()

  for (const options of [{ after: position }, { after: '0', key: 'a/2' }, { after: '0', prefix: 'b' }]) {
    const watcher = values.watch(options)
    await take(watcher, 2)
    await watcher.return?.()
  }
  const watcher = values.watch({ failIfStale: true })
  await Promise.all([watcher.next(), cluster.sleep(100).then(() => values.delete('c'))])
  await watcher.return?.()
}

async function callMapAdditions({ values }: Caller, cluster: NodeCluster): Promise<void> {
  await values.increment('count')
  await values.increment('count', 2)
  const expectedRevision = (await values.getEntry('count'))?.revision
  await values.update([{ key: 'count', expectedRevision, delete: true }])
  await values.update([{ key: 'count', expectedRevision }])

  const registration = await values.register('worker', 1, { ttlMs: 2000 })
  await cluster.sleep(700)
  await registration.unregister()
}

async function callLocks(first: Caller, second: Caller, cluster: NodeCluster): Promise<void> {
  const held = await first.locks.acquire('a', { ttlMs: 2000 })
  const shared = await first.locks.acquire('b', { mode: 'shared' })
  await second.locks.request('b', { mode: 'shared', ifAvailable: true }, () => second.locks.query('b'))
  await second.locks.acquire('a', { ifAvailable: true })

  // The holder renews its lease while this request waits.
  const waiting = second.locks.request('a', () => {})
  await cluster.sleep(700)
  await first.locks.query()
  await held.release()
  await waiting

  await Promise.all([aborted(shared), second.locks.forceRelease('b', { token: shared.token })])
  await second.locks.forceRelease('b')
}

async function callLockAdditions({ locks: named, values }: Caller): Promise<void> {
  const fence = await named.acquire('semaphore', { limit: 2 })
  await values.with({ fence }).set('fenced', 1)
  await named.query('semaphore')
  await fence.release()
  await Promise.allSettled([values.with({ fence }).set('fenced', 2)])

  const resigned = new AbortController()
  const election = named.election('election', { value: 'address', signal: resigned.signal })
  const leaders = named.election('election').observe()
  await leaders.next()
  await Promise.all([
    take(leaders, 2),
    election.run(() => named.query('election').then(() => resigned.abort())),
  ])
  await leaders.return?.()
}

async function callScheduler(first: Caller, second: Caller, cluster: NodeCluster): Promise<void> {
  const { jobs } = first
  const daily = { everyMs: 86_400_000 }

  // The first slot fails twice, and is given up. Later runs last long enough to renew their leases.
  let runs = 0
  const options = { everyMs: 2000, missed: 'latest', ttlMs: 3000, maxAttempts: 2, timeoutMs: 5000 } as const
  const cancel = jobs.schedule('report', options, async () => {
    if (++runs <= 2) throw new Error('No printer')
    await cluster.sleep(1200)
  })
  await cluster.until(() => runs === 3)
  await jobs.list()
  await jobs.pause('report')
  await cluster.sleep(4000)
  await jobs.trigger('report')
  await cluster.until(() => runs === 4)
  await jobs.resume('report')
  await cluster.sleep(1500)
  cancel()
  await cluster.sleep(1500)

  // Each kind of schedule has its own description.
  for (const [name, cron] of Object.entries({
    pattern: new Cron('0 9 * * MON', { utcOffset: 0 }),
    zone: new Cron('0 9 * * MON', { timezone: 'Europe/Paris' }),
    calendar: { nextRun: () => null },
  })) {
    const cancelCalendar = jobs.schedule(name, { cron }, () => {})
    await cluster.sleep(100)
    cancelCalendar()
  }

  // The second client replaces the schedule and leaves, so the first one contests it successfully.
  jobs.schedule('contested', daily, () => {})
  await cluster.sleep(100)
  const cancelOther = second.jobs.schedule('contested', { everyMs: 2 * daily.everyMs }, () => {})
  await cluster.sleep(100)
  cancelOther()
  await cluster.sleep(8000)

  await jobs.list()
  await jobs.remove('contested')
  await jobs.pause('contested').catch(() => {})
}
