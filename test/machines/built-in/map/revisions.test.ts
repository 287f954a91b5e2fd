import { type MachineNode, map } from 'quorate-raft/machines'
import { expect } from 'vitest'
import type { MachineSet } from '../../../../src/machines/machine-set.ts'
import { clusterTest } from '../../../support/node-cluster.ts'
import { callerTest } from '../../callers.ts'
import { running, take } from '../../cluster.ts'

const machines = { values: map<unknown>() }

callerTest('expectedRevision notices a value that was changed back', async (_, start) => {
  const { values } = (await start(machines))[0].machines
  const events = values.watch()
  expect(await values.getEntry('a')).toBeUndefined()
  const create = () => values.update([{ key: 'a', value: null, expectedRevision: undefined }])
  expect([await create(), await create()]).toEqual([true, false])
  const first = await values.getEntry('a')
  expect(first).toEqual({ value: null, revision: (await take(events, 1))[0]?.revision })

  await values.set('a', 1)
  await values.set('a', null)
  const revision = (await values.getEntry('a'))?.revision
  expect(await values.update([{ key: 'a', value: 2, expectedRevision: first?.revision }])).toBe(false)
  expect(await values.update([{ key: 'a', expected: 1, expectedRevision: revision }])).toBe(false)
  expect(await values.update([{ key: 'a', expectedRevision: revision }])).toBe(true)
  expect(await values.update([{ key: 'a', delete: true, expectedRevision: revision }])).toBe(true)
  expect(await values.update([{ key: 'a', expectedRevision: revision }])).toBe(false)
  for (const expectedRevision of [0, 1.5, '1', null])
    await expect(values.update([{ key: 'a', expectedRevision } as never])).rejects.toMatchObject({
      code: 'ERR_INVALID_OPTION',
    })
})

// The fixtures of rc.1 have such a key in a snapshot, where it has the same revision.
clusterTest('a key from the log of rc.1 has revision 1 until its next write', async (cluster) => {
  const node = await cluster.bootstrap(1, running(machines))
  const { values } = (node as unknown as MachineNode<typeof machines>).machines
  await values.set('other', 1)
  const effect =
    '[4,"",["values","write",[["state.values","a","7"]],["a"]]]\n{"type":"set","key":"a","value":7}'
  const entry = { revision: 5, term: 1, version: 1, elapsed: 0, timestamp: 0 }
  const set = cluster.host(1).machine as unknown as MachineSet
  await set['quorate:integration'].effects!.apply(new TextEncoder().encode(effect), entry)

  expect(await values.getEntry('a')).toEqual({ value: 7, revision: 1 })
  const replace = () => values.update([{ key: 'a', value: 7, expectedRevision: 1 }])
  expect([await replace(), await replace()]).toEqual([true, false])
})

callerTest('increment adds atomically, and keeps the time to live', async (cluster, start) => {
  const callers = await start(machines)
  const { values } = callers[0].machines
  const sums = await Promise.all(callers.map((caller) => caller.machines.values.increment('a')))
  expect([sums.sort((a, b) => a - b), await values.increment('a', -3.5)]).toEqual([[1, 2, 3], -0.5])

  await values.set('b', 10, { ttlMs: 1000 })
  await cluster.sleep(600)
  expect(await values.increment('b', 5)).toBe(15)
  await cluster.sleep(600)
  expect(await values.increment('b')).toBe(1)
})

callerTest('increment refuses other types and inexact sums, and changes nothing', async (_, start) => {
  const { values } = (await start(machines))[0].machines
  const refused = [
    ['1', 1, 'not-a-number'],
    [null, 1, 'not-a-number'],
    [1n, 1, 'not-a-number'],
    [Number.MAX_SAFE_INTEGER, 1, 'inexact-result'],
    [Number.MIN_SAFE_INTEGER, -1, 'inexact-result'],
    [0.1, 0.2, 'inexact-result'],
    [2 ** 52, 0.25, 'inexact-result'],
    [Infinity, 1, 'inexact-result'],
  ] as const
  for (const [value, by, reason] of refused) {
    await values.set('a', value)
    await expect(values.increment('a', by)).rejects.toMatchObject({ reason })
    expect(await values.get('a')).toBe(value)
  }
  for (const by of [NaN, Infinity, '1', 1n, null])
    await expect(values.increment('b', by as never)).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT' })
})

callerTest('marks the last selected event of a command, also after a resume', async (_, start) => {
  const { values } = (await start(machines))[0].machines
  const { position } = await values.list()
  const live = values.watch({ prefix: 'a' })
  // The values exceed the window of a client, so the events of the command arrive in several batches.
  await values.update(['a1', 'b1', 'a2', 'a3', 'b2'].map((key) => ({ key, value: 'x'.repeat(150_000) })))
  await values.set('a4', 1)
  const [first, second] = [(await values.getEntry('a1'))?.revision, (await values.getEntry('a4'))?.revision]
  const expected = [
    { event: { key: 'a1' }, revision: first, isLast: false },
    { event: { key: 'a2' }, revision: first, isLast: false },
    { event: { key: 'a3' }, revision: first, isLast: true },
    { event: { key: 'a4' }, revision: second, isLast: true },
  ]
  const events = await take(live, 4)
  expect(events).toMatchObject(expected)
  const resumed = values.watch({ prefix: 'a', after: events[0]?.position })
  expect(await take(resumed, 3)).toMatchObject(expected.slice(1))
  const all = await take(values.watch({ after: position }), 6)
  expect(all.map(({ isLast }) => isLast)).toEqual([false, false, false, false, true, true])
  expect(await take(values.watch({ key: 'a1', after: position }), 1)).toMatchObject([{ isLast: true }])
})
