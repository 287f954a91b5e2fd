import { getEventListeners } from 'node:events'
import * as fc from 'fast-check'
import { type Followed, map, type MapClient } from 'quorate-raft/machines'
import { expect, test } from 'vitest'
import { connectTo } from '../../../client/cluster.ts'
import { clusterTest, NodeCluster } from '../../../support/node-cluster.ts'
import { type CallerKind, callerTest, startCallers } from '../../callers.ts'
import { running, start as startMembers, updateAll } from '../../cluster.ts'

async function next(stream: AsyncIterator<Followed<number>>) {
  const { entries, change } = (await stream.next()).value as Followed<number>
  return [Object.fromEntries(entries), change?.type ?? null]
}

function fill(values: MapClient<number>, prefix: string, count: number) {
  return updateAll(
    values,
    Array.from({ length: count }, (_, i) => ({ key: `${prefix}${1000 + i}`, value: i })),
  )
}

callerTest(
  'yields the present contents of a prefix, and then the contents after each change',
  async (_, start) => {
    const [caller, other] = await start({ values: map<number>() })
    const { values } = other.machines
    for (const key of ['a1', 'b1']) await values.set(key, 1)
    const stream = caller.machines.values.follow({ prefix: 'a' })
    expect(await next(stream)).toEqual([{ a1: 1 }, null])
    await values.set('b2', 2)
    await values.set('a2', 2, { ttlMs: 100 })
    await values.delete('a1')
    expect(await next(stream)).toEqual([{ a1: 1, a2: 2 }, 'set'])
    expect(await next(stream)).toEqual([{ a2: 2 }, 'delete'])
    expect(await next(stream)).toEqual([{}, 'expire'])
  },
)

callerTest('reads the map again after it has fallen behind the history', async (_, start) => {
  const { values } = (await start({ values: map<number>({ history: { maxBytes: 500 } }) }))[0].machines
  await values.set('deleted', 0)
  const stream = values.follow()
  const first = (await stream.next()).value as Followed<number>
  await values.delete('deleted')
  for (let i = 0; i < 5; i++) await values.set('a', i)
  expect(await next(stream)).toEqual([{ a: 4 }, null])
  await values.set('a', 5)
  expect(await next(stream)).toEqual([{ a: 5 }, 'set'])
  expect([...first.entries]).toEqual([['deleted', 0]])
})

callerTest('reads pages that end at their size, and then an update as a whole', async (_, start) => {
  const { values } = (await start({ values: map<string>() }))[0].machines
  for (const key of 'abc') await values.set(key, 'x'.repeat(600_000))
  const stream = values.follow()
  const { entries } = (await stream.next()).value as Followed<string>
  expect(entries.size).toBe(3)
  await values.update(['a', 'b'].map((key) => ({ key, delete: true })))
  for (const key of ['a', 'b']) {
    const { change } = (await stream.next()).value as Followed<string>
    expect([change?.key, [...entries.keys()]]).toEqual([key, ['c']])
  }
})

test('yields only states that the map has had', async () => {
  const write = fc.tuple(fc.constantFrom('a1', 'a2', 'a3', 'b1', 'b2'), fc.boolean())
  const step = fc.record({
    writes: fc.uniqueArray(write, { selector: ([key]) => key, minLength: 1 }),
    slowness: fc.nat(3),
  })
  const property = fc.property(
    fc.constantFrom<CallerKind>('follower', 'client'),
    fc.constantFrom('', 'a'),
    fc.constantFrom(700, 2000, 100_000),
    fc.array(step, { minLength: 3 }),
    async (kind, prefix, maxBytes, steps) => {
      const cluster = new NodeCluster()
      await cluster.run(async () => {
        const [caller, other] = await startCallers(
          cluster,
          kind,
        )({
          values: map<number>({ history: { maxBytes } }),
        })
        const describe = (entries: ReadonlyMap<string, number>) =>
          [...entries]
            .filter(([key]) => key.startsWith(prefix))
            .map(String)
            .sort()
            .join(' ')
        const seen: string[] = []
        let pauseMs = 0
        const reader = (async () => {
          for await (const { entries } of caller.machines.values.follow({ prefix })) {
            seen.push(describe(entries))
            if (entries.has('a-end')) return
            await cluster.sleep(pauseMs)
          }
        })()

        const model = new Map<string, number>()
        const states = ['']
        for (const [value, { writes, slowness }] of steps.entries()) {
          pauseMs = 20 * slowness
          await other.machines.values.update(
            writes.map(([key, isSet]) => (isSet ? { key, value } : { key, delete: true })),
          )
          for (const [key, isSet] of writes)
            if (isSet) model.set(key, value)
            else model.delete(key)
          states.push(describe(model))
        }
        await other.machines.values.set('a-end', 0)
        states.push(describe(model.set('a-end', 0)))
        await reader

        let index = 0
        for (const state of seen) expect((index = states.indexOf(state, index)), state).not.toBe(-1)
      })
    },
  )
  await fc.assert(property, { numRuns: 25 })
})

// Only a client's pages take long enough for many writes to come between them.
clusterTest(
  'reads one state from many pages, although the history is shorter than the read',
  async (cluster) => {
    const on = await startMembers(cluster, { values: map<number>({ history: { maxBytes: 4000 } }) })
    const { values } = on(1)
    await fill(values, 'am', 8000)
    let round = 0
    const stop = new AbortController()
    const writer = (async () => {
      // The keys are on the first and the last page, and outside the prefix.
      for (; !stop.signal.aborted; round++)
        await values.update([
          ...['aa', 'az', 'b'].map((key) => ({ key, value: round })),
          { key: `am${1000 + round}`, delete: true },
        ])
    })()
    await cluster.until(() => round > 0)
    const { machines } = await connectTo(cluster, { values: map<number>() }, [3])
    const { entries } = (await machines.values.follow({ prefix: 'a' }).next()).value as Followed<number>
    stop.abort()
    await writer
    const seen = entries.get('aa') as number
    expect(4 * seen).toBeGreaterThan(16)
    expect([entries.get('az'), entries.has('b'), entries.size]).toEqual([seen, false, 8000 + 2 - (seen + 1)])
  },
)

callerTest('waits through an outage, unless it has failIfStale', async (cluster, start) => {
  const [caller, other] = await start({ values: map<number>() })
  const { values } = caller.machines
  const following = values.follow({ failIfStale: true })
  await following.next()
  caller.isolate()
  const first = next(values.follow())
  await expect(following.next()).rejects.toMatchObject({ reason: 'stale' })
  await expect(values.follow({ failIfStale: true }).next()).rejects.toMatchObject({
    code: 'ERR_REFUSED',
  })
  await cluster.sleep(10_000)
  await other.machines.values.set('a', 1)
  caller.heal()
  expect(await first).toEqual([{ a: 1 }, null])
})

for (const phase of ['reading', 'watching']) {
  callerTest(`ends with its signal, return() or a stop, while ${phase}`, async (_, start) => {
    const [caller] = await start({ values: map<number>() })
    const [controller, unused] = [new AbortController(), new AbortController()]
    const streams = [controller.signal, unused.signal, undefined].map((signal) =>
      caller.machines.values.follow({ signal }),
    )
    if (phase === 'reading') caller.isolate()
    else for (const stream of streams) await stream.next()
    const pending = streams.map((stream) => stream.next().catch((error: unknown) => error))
    const done = { done: true, value: undefined }

    controller.abort()
    await streams[1]?.return?.()
    expect(await Promise.all(pending.slice(0, 2))).toEqual([done, done])
    expect(getEventListeners(unused.signal, 'abort')).toEqual([])
    await caller.stop()
    expect(await pending[2]).toEqual(done)
  })

  clusterTest(`fails on a removed member, while ${phase}`, async (cluster) => {
    const stream = (await startMembers(cluster, { values: map<number>() }))(3).values.follow()
    if (phase === 'reading') cluster.filter = ({ type }) => type !== 'MsgReadIndex'
    else await stream.next()
    const pending = stream.next().catch((error: unknown) => error)
    await cluster.node(1).changeMembership({ remove: 3 })
    expect(await pending).toMatchObject({ reason: 'removed' })
  })
}

callerTest('refuses invalid options at the call', async (_, start) => {
  const { values } = (await start({ values: map<number>() }))[0].machines
  for (const options of [null, { prefix: 1 }, { signal: {} }, { failIfStale: 'yes' }, { after: '0' }])
    expect(() => values.follow(options as never)).toThrow(
      expect.objectContaining({ code: 'ERR_INVALID_OPTION' }),
    )
})

clusterTest('a client outlasts a member that lacks the map, unless it has failIfStale', async (cluster) => {
  const machines = { other: map(), values: map<number>() }
  const on = await startMembers(cluster, machines)
  await cluster.restart(3, running({ other: map() }))
  const { client, reach } = await connectTo(cluster, machines, [2])
  const { values } = client.machines
  const [stream, strict] = [values.follow(), values.follow({ failIfStale: true })]
  await Promise.all([stream.next(), strict.next()])
  const pending = Promise.all([next(stream), strict.next().catch((error: unknown) => error)])
  await cluster.sleep(100)

  reach.ids = [3]
  await cluster.stop(2)
  await cluster.sleep(5000)
  await cluster.restart(3, running(machines))
  expect(await pending).toMatchObject([[{}, null], { reason: 'unknown-command' }])
  await on(1).values.set('a', 1)
  expect(await next(stream)).toEqual([{ a: 1 }, 'set'])
})

clusterTest('skips the expiry of a key that its read has omitted, but no other', async (cluster) => {
  const on = await startMembers(cluster, { values: map<number>() }, { timeoutMs: 30_000 })
  // Only a local read, as of the second page, omits a key before the leader has committed a command.
  const firstPage = Array.from({ length: 1001 }, (_, i) => ({ key: `key ${i}`, value: 1 }))
  await updateAll(on(1).values, firstPage)
  await on(1).values.set('overdue', 1, { ttlMs: 2000 })
  await on(1).values.set('later', 1, { ttlMs: 15_000 })
  const { position } = await on(1).values.list({ limit: 1 })
  cluster.filter = (message) => message.type !== 'MsgApp' || message.entries.length === 0
  await cluster.sleep(4000)

  const stream = on(1).values.follow()
  const { entries } = (await stream.next()).value as Followed<number>
  expect([entries.has('overdue'), entries.has('later')]).toEqual([false, true])
  cluster.filter = () => true
  expect((await stream.next()).value).toMatchObject({ change: { type: 'expire', key: 'later' } })
  const events = on(1).values.watch({ after: position })
  expect((await events.next()).value).toMatchObject({ event: { type: 'expire', key: 'overdue' } })
})

callerTest('waiting for a key ignores a value that was deleted before the call', async (cluster, start) => {
  const [caller, other] = await start({ values: map<string>() })
  const { values } = other.machines
  async function waitFor(key: string): Promise<string | undefined> {
    for await (const { entries } of caller.machines.values.follow({ prefix: key }))
      if (entries.has(key)) return entries.get(key)
    return undefined
  }
  await values.set('ready', 'deleted')
  await values.delete('ready')
  const waiting = waitFor('ready')
  await values.set('ready-soon', 'another key')
  await cluster.sleep(500)
  await values.set('ready', 'present')
  expect([await waiting, await waitFor('ready')]).toEqual(['present', 'present'])
})
