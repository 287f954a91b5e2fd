import { locks, map, scheduler, type MapClient, type MapEvent } from 'quorate-raft/machines'
import { openNode, restoreBackup } from 'quorate-raft/node'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../../../tools/support/temporary.ts'
import { connectTo } from '../../../client/cluster.ts'
import { clusterTest, type NodeCluster } from '../../../support/node-cluster.ts'
import { callerTest } from '../../callers.ts'
import { aborted, accessOf, running, start as startMembers, take } from '../../cluster.ts'

const machines = { values: map<unknown>() }
const takenOver = { code: 'ERR_COMMAND_REJECTED', reason: 'taken-over' }
const withoutReason = { name: 'AbortError' }

function changesOf(values: MapClient<unknown>): string[] {
  const changes: string[] = []
  const record = ({ event }: MapEvent<unknown>) => changes.push(`${event.type} ${event.key}`)
  void (async () => {
    for await (const item of values.watch()) record(item)
  })()
  return changes
}

/** Returns the tables with rows that belong to keys or leases. */
function usedTables(cluster: NodeCluster, host = 1): string[] {
  const { tables } = accessOf(cluster, host).find('values').store
  return tables.filter((name) => name !== 'fields' && name !== 'meta')
}

callerTest('keeps a key without events, and leaves nothing after unregister', async (cluster, start) => {
  const [caller, other] = await start(machines)
  const { values } = other.machines
  const changes = changesOf(values)
  const registration = await caller.machines.values.register('a', 1, { ttlMs: 1000 })
  const entry = await values.getEntry('a')
  await cluster.sleep(5000)
  expect([entry?.value, await values.getEntry('a')]).toEqual([1, entry])

  await registration[Symbol.asyncDispose]()
  expect([await values.get('a'), registration.signal.aborted]).toEqual([undefined, true])
  await registration.unregister()
  await cluster.sleep(2000)
  expect([changes, usedTables(cluster), caller.warnings]).toEqual([['set a', 'delete a'], [], []])
})

callerTest('a stop deletes the keys at once', async (cluster, start) => {
  const [caller, other] = await start(machines)
  const { values } = caller.machines
  const { signal } = await values.register('a', 1)
  const pending = values.register('b', 1, { ttlMs: 60_000 }).catch((error: unknown) => error)
  await caller.stop()
  expect(await pending).toMatchObject({ reason: 'stopped' })
  expect((await other.machines.values.list()).entries).toEqual([])
  expect(signal.reason).toMatchObject({ reason: 'stopped' })
  await expect(values.register('c', 1)).rejects.toMatchObject({ reason: 'stopped' })
  await cluster.sleep(65_000)
  expect(usedTables(cluster, other.host)).toEqual([])
})

callerTest('at a stop, a listener of the signal can write the key', async (_, start) => {
  const [caller, other] = await start(machines)
  const { values } = caller.machines
  const { signal } = await values.register('a', 'online')
  const write = Promise.withResolvers<unknown>()
  signal.addEventListener('abort', () => write.resolve(values.set('a', 'offline')))
  await Promise.all([caller.stop(), write.promise])
  expect(await other.machines.values.get('a')).toBe('offline')
})

callerTest('at a stop, a listener of the signal cannot bring the registration back', async (_, start) => {
  const [caller, other] = await start(machines)
  const { values } = caller.machines
  const registration = await values.register('a', 1)
  const calls = Promise.withResolvers<unknown>()
  registration.signal.addEventListener('abort', () =>
    calls.resolve(Promise.allSettled([registration.unregister(), values.register('a', 2)])),
  )
  await caller.stop()
  expect(await calls.promise).toMatchObject([{ status: 'fulfilled' }, { reason: { reason: 'stopped' } }])
  expect(await other.machines.values.get('a')).toBeUndefined()
})

callerTest('a stop deletes no key that was taken over, and leaves none in flight', async (cluster, start) => {
  const [caller, other] = await start(machines)
  const { values } = caller.machines
  const changes = changesOf(other.machines.values)
  const [released] = await Promise.all(['a', 'b', 'c', 'taken'].map((key) => values.register(key, 1)))
  await other.machines.values.set('taken', 2)
  const inFlight = ['d', 'e'].map((key) =>
    values.register(key, 1).then(
      () => [key],
      () => [],
    ),
  )
  await Promise.all([released!.unregister(), caller.stop()])
  expect((await other.machines.values.list()).entries).toEqual([['taken', 2]])

  await cluster.sleep(500)
  // The stop may pass the registrations of `d` and `e`, which are then refused.
  const written = ['a', 'b', 'c', ...(await Promise.all(inFlight)).flat()]
  const removals = changes.filter((change) => !change.startsWith('set'))
  expect(removals.toSorted()).toEqual(written.map((key) => `delete ${key}`))
})

for (const state of ['registered', 'being registered', 'being unregistered'] as const) {
  clusterTest(`\`close\` deletes any number of keys that are ${state}`, async (cluster) => {
    // Together, the keys are many times as large as an effect.
    const on = await startMembers(cluster, machines, { maxCommandBytes: 4096 })
    const { client, network } = await connectTo(cluster, machines, [1])
    const { values } = on(1)
    const changes = changesOf(values)
    const keys = Array.from({ length: 200 }, (_, i) => String(i).padEnd(500, '.'))
    const register = (key: string) => client.machines.values.register(key, 1, { ttlMs: 60_000 })
    const first = await register('first')
    const registrations = state === 'being registered' ? [] : await Promise.all(keys.map(register))

    // The client has no time to wait for the response to one command, and then to send another.
    network.route = (_, direction) => (direction === 'request' ? 1 : 3000)
    if (state === 'being registered') void Promise.allSettled(keys.map(register))
    if (state === 'being unregistered') for (const one of [first, ...registrations]) void one.unregister()
    await client.close()
    expect((await values.list()).entries).toEqual([])
    expect(changes.filter((change) => change.startsWith('delete'))).toHaveLength(changes.length / 2)
  })
}

callerTest('watchers see the deletions of a stop before any later write', async (cluster, start) => {
  const [caller, other] = await start(machines, { maxCommandBytes: 4096 })
  const { values } = other.machines
  const keys = Array.from({ length: 30 }, (_, i) => String(i).padEnd(2000, '.'))
  // Ids are ordered as strings, so the key with the id 9 is deleted last.
  await Promise.all(keys.toSpliced(8, 0, 'a').map((key) => caller.machines.values.register(key, 1)))
  const changes = changesOf(values)
  await caller.stop()
  await values.register('a', 2)

  await cluster.sleep(1000)
  expect(changes.slice(-2)).toEqual(['delete a', 'set a'])
  expect((await values.list()).entries).toEqual([['a', 2]])
})

clusterTest('a list during a stop has exactly the keys whose deletions follow it', async (cluster) => {
  const on = await startMembers(cluster, machines, { maxCommandBytes: 4096 })
  const { client } = await connectTo(cluster, machines, [1])
  const { values } = on(1)
  const keys = Array.from({ length: 95 }, (_, i) => String(i).padEnd(2000, '.'))
  await Promise.all(keys.map((key) => client.machines.values.register(key, 1)))
  const closed = client.close()
  let page = await values.list()
  while (page.entries.length === keys.length) page = await values.list()
  await closed
  await values.set('last', 1)

  const deleted = []
  for await (const { event } of values.watch({ after: page.position })) {
    if (event.key === 'last') break
    deleted.push(event.key)
  }
  expect(deleted).not.toEqual([])
  expect(deleted.toSorted()).toEqual(page.entries.map(([key]) => key))
})

clusterTest('the removal of keys that need escaping fits into a small effect', async (cluster) => {
  const on = await startMembers(cluster, machines, { maxCommandBytes: 400 })
  const { client } = await connectTo(cluster, machines, [1])
  const keys = Array.from({ length: 100 }, (_, i) => String(i).padEnd(i % 40, '\u0001'))
  await Promise.all(keys.map((key) => client.machines.values.register(key, 1)))
  await client.close()
  expect((await on(1).values.list()).entries).toEqual([])
})

clusterTest('a registration that arrives after the stop takes over no key', async (cluster) => {
  const on = await startMembers(cluster, machines)
  const { client, network } = await connectTo(cluster, machines, [1])
  const { values } = on(1)
  await values.register('a', 1)
  // The commands beyond the client's limit wait in its queue, where the stop passes them.
  await client.machines.values.set('other', 1)
  network.route = () => 60
  const earlier = Array.from({ length: 1500 }, () => client.machines.values.set('other', 1))
  const late = client.machines.values.register('a', 2, { ttlMs: 100 })
  const [outcome] = await Promise.allSettled([late, client.close(), ...earlier])
  expect([await values.get('a'), outcome]).toMatchObject([1, { reason: { reason: 'stopped' } }])
})

callerTest('the keys of a dead process expire after ttlMs', async (cluster, start, kind) => {
  const [caller, other] = await start(machines)
  const changes = changesOf(other.machines.values)
  await Promise.all(['a', 'b'].map((key) => caller.machines.values.register(key, 1)))
  caller.crash()
  await cluster.sleep(9900)
  expect(changes).toHaveLength(2)
  await cluster.sleep(kind === 'leader' ? 3000 : 200)
  expect(changes.slice(2).sort()).toEqual(['expire a', 'expire b'])
})

callerTest('registers again after it was cut off, but only a missing key', async (cluster, start) => {
  const [caller, other] = await start(machines)
  const { values } = other.machines
  const value = { port: 1 }
  const register = (key: string) => caller.machines.values.register(key, value, { ttlMs: 2000 })
  const [missing, replaced, forgotten] = await Promise.all([register('a'), register('b'), register('c')])
  value.port = 2
  caller.isolate()
  await values.delete('c')
  await cluster.sleep(8000)
  expect((await values.list()).entries).toEqual([])
  await values.set('b', 'other')

  caller.heal()
  await cluster.sleep(8000)
  const entries = Object.fromEntries((await values.list()).entries)
  expect(entries).toEqual({ a: { port: 1 }, b: 'other', c: { port: 1 } })
  expect([missing.signal.aborted, forgotten.signal.aborted]).toEqual([false, false])
  expect(replaced.signal.reason).toMatchObject(takenOver)
})

for (const ttlMs of [10_000, 5000]) {
  for (const ends of [false, true]) {
    const outcome = ends ? 'nothing after `unregister`' : 'the new value'
    callerTest(`a change to a lease of ${ttlMs} ms restores ${outcome}`, async (cluster, start) => {
      const [caller, other] = await start(machines)
      const earlier = await caller.machines.values.register('a', 'ready')
      const present = await caller.machines.values.register('a', 'draining', { ttlMs })
      await earlier.unregister()
      expect(await other.machines.values.get('a')).toBe('draining')
      expect(earlier.signal.reason).toMatchObject(withoutReason)
      if (ends) await present.unregister()

      caller.isolate()
      await cluster.sleep(14_000)
      expect(await other.machines.values.get('a')).toBeUndefined()
      caller.heal()
      await cluster.sleep(8000)
      expect(await other.machines.values.get('a')).toBe(ends ? undefined : 'draining')
      expect(present.signal.aborted).toBe(ends)
    })
  }
}

for (const ttlMs of [4000, 1000, 60_000]) {
  for (const isApplied of [true, false]) {
    /** Returns the earlier registration, after a change whose outcome the client has not learned. */
    const failChange = async (cluster: NodeCluster) => {
      const { values } = (await startMembers(cluster, machines))(1)
      const { client, network } = await connectTo(cluster, machines, [1], 'client', 500)
      const held = await client.machines.values.register('a', 'old', { ttlMs: 4000 })
      network.route = (_, direction) => (isApplied && direction === 'request' ? 1 : 'cut')
      const change = client.machines.values.register('a', 'new', { ttlMs })
      await expect(change).rejects.toMatchObject({ code: 'ERR_OUTCOME_UNKNOWN' })
      expect(await values.get('a')).toBe(isApplied ? 'new' : 'old')
      network.route = () => 1
      return { values, client, held }
    }
    const change = `a failed change to ${ttlMs} ms that was ${isApplied ? 'applied' : 'lost'}`

    clusterTest(`after ${change}, the key lasts as long as the earlier registration`, async (cluster) => {
      const { values, held } = await failChange(cluster)
      await cluster.sleep(20_000)
      expect([await values.get('a'), held.signal.aborted]).toEqual([isApplied ? 'new' : 'old', false])
      await held.unregister()
      expect(usedTables(cluster)).toEqual([])
    })

    clusterTest(`directly after ${change}, \`unregister\` deletes the key`, async (cluster) => {
      const { held } = await failChange(cluster)
      await held.unregister()
      await cluster.sleep(100)
      expect(usedTables(cluster)).toEqual([])
    })

    clusterTest(`${change} overwrites no later write`, async (cluster) => {
      const { values, held } = await failChange(cluster)
      await values.set('a', 'other')
      await cluster.sleep(20_000)
      expect([await values.get('a'), held.signal.reason]).toMatchObject(['other', takenOver])
    })

    clusterTest(`${change} undoes no deletion once the cluster is reachable`, async (cluster) => {
      const { values, held } = await failChange(cluster)
      await cluster.sleep(5000)
      await values.delete('a')
      await cluster.sleep(20_000)
      expect([await values.get('a'), held.signal.reason]).toMatchObject([undefined, takenOver])
    })
  }
}

callerTest('the caller has the new handle before a change aborts the earlier one', async (_, start) => {
  const { values } = (await start(machines))[0].machines
  const earlier = await values.register('a', 'ready')
  let present = earlier
  const presentAtAbort = aborted(earlier).then(() => present)
  present = await values.register('a', 'draining')
  expect(await presentAtAbort).toBe(present)
})

callerTest('a listener that registers again answers a takeover, but no change', async (cluster, start) => {
  const [caller, other] = await start(machines)
  let calls = 0
  async function announce(): Promise<void> {
    const { signal } = await caller.machines.values.register('a', ++calls)
    signal.addEventListener('abort', () => {
      if ((signal.reason as { reason?: string }).reason === 'taken-over') void announce()
    })
  }
  await announce()
  await announce()
  await cluster.sleep(500)
  expect(calls).toBe(2)

  await other.machines.values.delete('a')
  await cluster.sleep(3000)
  expect([calls, await other.machines.values.get('a')]).toEqual([3, 3])
})

callerTest('a refused change leaves the registration as it is', async (cluster, start) => {
  const { values } = (await start(machines))[0].machines
  const held = await values.register('a', 1)
  await expect(values.register('a', NaN, { ttlMs: 500 })).rejects.toMatchObject({
    code: 'ERR_INVALID_ARGUMENT',
  })
  await cluster.sleep(12_000)
  expect([await values.get('a'), held.signal.aborted]).toEqual([1, false])
})

callerTest('concurrent changes leave one registration, and never a missing key', async (cluster, start) => {
  const [caller, other] = await start(machines)
  const changes = changesOf(other.machines.values)
  const register = (ttlMs: number) => caller.machines.values.register('a', ttlMs, { ttlMs })
  const registrations = await Promise.all([1000, 2000, 1000, 3000].map(register))
  await cluster.sleep(5000)
  expect(registrations.map(({ signal }) => signal.aborted)).toEqual([true, true, true, false])
  expect([await other.machines.values.get('a'), changes]).toEqual([3000, registrations.map(() => 'set a')])

  // The end of the present registration does not end a change that is in flight.
  const [next] = await Promise.all([register(4000), registrations[3]!.unregister()])
  await cluster.sleep(5000)
  expect(await other.machines.values.get('a')).toBe(4000)
  await next.unregister()
  expect([usedTables(cluster, caller.host), caller.warnings]).toEqual([[], []])
})

callerTest(
  'a stop deletes the keys before it waits for a job, which keeps its lock',
  async (cluster, start) => {
    const [caller, other] = await start({ ...machines, jobs: scheduler(), locks: locks() })
    await caller.machines.values.register('a', 1)
    const lock = await caller.machines.locks.acquire('report')
    await new Promise<void>((started) =>
      caller.machines.jobs.schedule('report', { everyMs: 5000 }, () => {
        started()
        return cluster.sleep(4000)
      }),
    )
    const stopped = caller.stop()
    await cluster.sleep(200)
    expect(await other.machines.values.get('a')).toBeUndefined()
    await cluster.sleep(3000)
    expect(lock.signal.aborted).toBe(false)
    await stopped
    expect(lock.signal.aborted).toBe(true)
  },
)

const takeovers: [string, boolean, (values: MapClient<unknown>) => Promise<unknown>][] = [
  ['set', true, (values) => values.set('a', 2)],
  ['update', true, (values) => values.update([{ key: 'a', value: 2 }])],
  ['increment', true, (values) => values.increment('a')],
  ['delete', false, (values) => values.delete('a')],
  ['register', false, (values) => values.register('a', 2)],
]
for (const [method, warns, write] of takeovers)
  clusterTest(`${warns ? 'warns' : 'does not warn'} of another process's ${method}`, async (cluster) => {
    const on = await startMembers(cluster, machines)
    const { client, warnings } = await connectTo(cluster, machines)
    const { signal } = await client.machines.values.register('a', 1)
    await write(on(1).values)
    await cluster.sleep(3000)
    expect(signal.reason).toMatchObject(takenOver)
    expect(warnings).toEqual(warns ? [expect.stringContaining('taken over a registered key')] : [])
  })

callerTest('refuses a write that would make its own key permanent', async (cluster, start) => {
  const [caller, other] = await start(machines)
  const { values } = caller.machines
  const { signal } = await values.register('a', 1)
  for (const write of [
    () => values.set('a', 2),
    () => values.with({ timeoutMs: 1000 }).set('a', 2, {}),
    () => values.compareAndSet('a', 1, 2),
    () => values.increment('a'),
    () => values.increment('a', 1, { ttlMs: 1000 }),
    () =>
      values.update([
        { key: 'b', value: 2 },
        { key: 'a', value: 2 },
      ]),
  ])
    await expect(write()).rejects.toMatchObject({
      code: 'ERR_INVALID_ARGUMENT',
      message: expect.stringContaining('call register() again') as string,
    })
  await cluster.sleep(3000)
  expect(signal.aborted).toBe(false)
  expect((await other.machines.values.list()).entries).toEqual([['a', 1]])

  await values.register('a', 2)
  expect(await other.machines.values.describe('a')).toMatchObject({ value: 2, isRegistered: true })
})

callerTest('may write its own key as soon as it has given the key up', async (cluster, start) => {
  const [caller, other] = await start(machines)
  const { values } = caller.machines
  const endings: Record<string, (key: string) => Promise<unknown>> = {
    delete: (key) => values.delete(key),
    deleteByUpdate: (key) => values.update([{ key, delete: true }]),
    set: (key) => values.set(key, 2, { ttlMs: 1000 }),
    compareAndSet: (key) => values.compareAndSet(key, 1, 2, { ttlMs: 1000 }),
    update: (key) => values.update([{ key, value: 2, ttlMs: 1000 }]),
  }
  for (const [key, end] of Object.entries(endings)) {
    const { signal } = await values.register(key, 1)
    await end(key)
    expect(signal.reason).toMatchObject(takenOver)
    await values.set(key, 3)
  }
  await (await values.register('unregistered', 1)).unregister()
  await values.set('unregistered', 3)
  await cluster.sleep(15_000)
  expect((await other.machines.values.list()).entries.map(([, value]) => value)).toEqual([3, 3, 3, 3, 3, 3])
})

callerTest('keeps a registration that its own write has not taken', async (cluster, start) => {
  const [caller, other] = await start(machines)
  const { values } = caller.machines
  const { signal } = await values.register('a', 1)
  expect(await values.compareAndSet('a', 0, 2, { ttlMs: 1000 })).toBe(false)
  expect(
    await values.update([
      { key: 'a', expected: 1 },
      { key: 'b', value: 1 },
    ]),
  ).toBe(true)
  expect(signal.aborted).toBe(false)

  const [, next] = await Promise.all([values.delete('a'), values.register('a', 2)])
  await cluster.sleep(15_000)
  expect(next.signal.aborted).toBe(false)
  expect(await other.machines.values.get('a')).toBe(2)
})

callerTest('keeps a registration through the retry of an earlier deletion', async (cluster, start) => {
  const [caller, other] = await start(machines)
  const { values } = caller.machines
  const options: { idempotencyKey?: string } = { idempotencyKey: 'cleanup' }
  const keyed = values.with(options)
  // A later change of the object has no effect on the calls.
  delete options.idempotencyKey
  const remove = () => keyed.delete('a')
  await values.set('a', 0)
  await remove()
  const { signal } = await values.register('a', 1)
  expect(await remove()).toBe(true)
  await cluster.sleep(15_000)
  expect(signal.aborted).toBe(false)
  expect(await other.machines.values.get('a')).toBe(1)
})

callerTest('refuses its own write while the first registration is pending', async (_, start) => {
  const [{ machines: own }] = await start(machines)
  const registration = own.values.register('a', 1)
  await expect(own.values.set('a', 2)).rejects.toThrow('call register() again')
  await registration
  expect(await own.values.describe('a')).toMatchObject({ value: 1, isRegistered: true })
})

callerTest('any later write takes a key over', async (cluster, start) => {
  const [caller, other] = await start(machines)
  const { values } = other.machines
  const keys = ['set', 'deleted', 'incremented', 'registered', 'early']
  const registrations = await Promise.all(keys.map((key) => caller.machines.values.register(key, 1)))
  await values.set('set', 1)
  await values.delete('deleted')
  await values.increment('incremented')
  await values.register('registered', 2)
  await values.set('early', 2)
  await registrations.pop()?.unregister()

  await cluster.sleep(3000)
  for (const { signal } of registrations) expect(signal.reason).toMatchObject(takenOver)
  await Promise.all(registrations.map((one) => one.unregister()))
  await cluster.sleep(15_000)
  const entries = Object.fromEntries((await values.list()).entries)
  expect(entries).toEqual({ set: 1, incremented: 2, registered: 2, early: 2 })
})

for (const ttlMs of [1000, 10_000]) {
  callerTest(`a lost quorum expires no key with a lease of ${ttlMs} ms`, async (cluster, start) => {
    const [caller, other] = await start(machines)
    const changes = changesOf(other.machines.values)
    await caller.machines.values.register('a', 1, { ttlMs })
    cluster.partition([1], [2, 3])
    cluster.partition([2], [3])
    await cluster.sleep(30_000)
    cluster.network.heal()
    await cluster.sleep(15_000)
    expect(changes).toEqual(['set a'])
  })
}

clusterTest('only time with a leader counts, even across a restart of all members', async (cluster) => {
  const on = await startMembers(cluster, machines)
  const { client, clock } = await connectTo(cluster, machines, [1])
  await client.machines.values.register('a', 1)
  clock.crash()
  await cluster.sleep(6000)
  for (const id of [1, 2, 3]) cluster.crash(id)
  await cluster.sleep(60_000)
  await Promise.all([1, 2, 3].map((id) => cluster.restart(id, running(machines))))
  await on(1).values.get('a')
  await cluster.sleep(3500)
  expect(await on(1).values.get('a')).toBe(1)
  await cluster.sleep(1500)
  expect(await on(1).values.get('a')).toBeUndefined()
})

clusterTest('a key expires although the leader keeps changing', async (cluster) => {
  const on = await startMembers(cluster, machines)
  const { client, clock } = await connectTo(cluster, machines, [1])
  await client.machines.values.register('a', 1)
  await on(3).values.register('live', 1)
  clock.crash()
  for (let i = 0; i < 45; i++) {
    await cluster.node(1).transferLeadership(2 - (i % 2))
    await cluster.sleep(300)
  }
  expect((await on(1).values.list()).entries).toEqual([['live', 1]])
})

clusterTest('the quota refuses a registration, but no renewal and no stop', async (cluster) => {
  const on = await startMembers(cluster, machines)
  const { client } = await connectTo(cluster, machines, [1, 2, 3])
  const { values } = client.machines
  const changes = changesOf(values)
  await values.register('a', 'x'.repeat(10_000))
  for (const id of [1, 2, 3]) await cluster.restart(id, running(machines, { maxDataBytes: 5000 }))
  await values.get('a')
  await expect(values.register('b', 1)).rejects.toMatchObject({ reason: 'quota-exceeded' })
  // The times in the rows of the lease gain digits.
  await cluster.sleep(25_000)
  expect([changes, (await on(1).values.list()).entries.length]).toEqual([['set a'], 1])
  await client.close()
  expect(await on(1).values.get('a')).toBeUndefined()
})

clusterTest(
  'restores more keys than one page has, and removes a key whose call has failed',
  async (cluster) => {
    const on = await startMembers(cluster, machines)
    const { client, clock, network } = await connectTo(cluster, machines, [1], 'client', 500)
    const register = (key: string) => client.machines.values.register(key, 1, { ttlMs: 4000 })
    await Promise.all(Array.from({ length: 1100 }, (_, i) => register(`key${i}`)))
    network.route = (_, direction) => (direction === 'request' ? 1 : 600)
    await expect(register('failed')).rejects.toMatchObject({ code: 'ERR_OUTCOME_UNKNOWN' })
    expect(await on(1).values.get('failed')).toBe(1)
    network.route = () => 1
    await cluster.sleep(3000)
    expect(await on(1).values.get('failed')).toBeUndefined()

    const events = on(1).values.watch()
    clock.pause(5000)
    const types = (await take(events, 2200)).map(({ event }) => event.type)
    expect([types.lastIndexOf('expire'), (await on(1).values.list()).entries.length]).toEqual([1099, 1100])
  },
)

test('a backup has the registered keys, which expire in the restored cluster', async () => {
  await using node = await openNode({ name: 'a', directory: temporaryDirectory(), machines })
  await node.machines.values.register('a', 1, { ttlMs: 100 })
  const member = { name: 'b', directory: temporaryDirectory() }
  await restoreBackup({ ...member, backup: node.backup() })

  await using restored = await openNode({ ...member, machines })
  const events = await take(restored.machines.values.watch({ after: '0' }), 2)
  expect(events.map(({ event }) => event.type)).toEqual(['set', 'expire'])
})

clusterTest('a key may have the name of the timer of a lease', async (cluster) => {
  const { values } = (await startMembers(cluster, machines))(1)
  await values.register('a', 1)
  const timers = Array.from(
    accessOf(cluster, 1).find('values').store.rows('timers').entries(),
    ([key]) => key,
  )
  expect(timers).toHaveLength(2)
  await values.update(timers.map((key) => ({ key, value: 1, ttlMs: 3000 })))
  await cluster.sleep(2900)
  expect((await values.list()).entries).toHaveLength(3)
  await cluster.sleep(200)
  expect((await values.list()).entries).toEqual([['a', 1]])
})

clusterTest(
  '`register`, `watch` and `follow` explain that `with` does not apply to them',
  async (cluster) => {
    const { values } = (await startMembers(cluster, machines))(1)
    const untyped = values.with({ timeoutMs: 100 }) as MapClient<unknown>
    expect(() => untyped.register('a', 1)).toThrow('Call register() on the map itself')
    for (const method of [() => untyped.watch(), () => untyped.follow()])
      expect(method).toThrow(expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT' }))
  },
)

callerTest('refuses invalid arguments', async (cluster, start) => {
  const { values } = (await start(machines))[0].machines
  for (const options of [null, { ttlMs: 99 }, { ttlMs: '1000' }, { ttl: 1000 }])
    await expect(values.register('a', 1, options as never)).rejects.toMatchObject({
      code: 'ERR_INVALID_OPTION',
    })
  for (const [key, value] of [
    [1, 1],
    ['a', undefined],
    ['a', NaN],
    ['a', () => {}],
  ])
    await expect(values.register(key as string, value)).rejects.toMatchObject({
      code: 'ERR_INVALID_ARGUMENT',
      message: expect.stringMatching(
        /^Cannot call values.register, because argument (?![^]*codecs)/,
      ) as unknown,
    })
  expect(usedTables(cluster)).toEqual([])
})
