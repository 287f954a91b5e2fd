import { describe, expect, test } from 'vitest'
import { defaultLimits, withInternals } from '../../../src/cluster/api/internals.ts'
import { KeyTable } from '../../../src/cluster/state/key-table.ts'
import type { RecordChanges, StateRecord } from '../../../src/cluster/state/records.ts'
import { SessionTable } from '../../../src/cluster/state/session-table.ts'
import { deferred } from '../../../src/common/time/async.ts'
import { callsOf } from '../../support/node-calls.ts'
import { clusterTest } from '../../support/node-cluster.ts'
import { outcomeOf, range } from '../helpers.ts'
import { inNewSession, sessionCommand } from '../sessions.ts'

const expired = { name: 'OutcomeUnknownError', reason: 'session-expired' }

const [first, second] = [Uint8Array.of(1), Uint8Array.of(2)]
let lastIndex = 20_000

function execute(sessions: SessionTable, session: number, sequence: number, result: Uint8Array) {
  const requestId = { session, sequence, acknowledged: 0 }
  const cached = sessions.lookUp(requestId, ++lastIndex, 0)
  if (cached === 'new') sessions.store(requestId, result)
  return cached
}

/** Returns the records that a database holds after it has stored all changes, in an unhelpful order. */
function stored(changes: RecordChanges): StateRecord[] {
  return [...changes].flatMap(([key, value]) => (value === null ? [] : [[key, value] as const])).toReversed()
}

clusterTest(
  'a request is applied once on any node, also after a restart from a snapshot',
  async (cluster) => {
    const leader = await cluster.bootstrap(3, { snapshots: false })
    const inSession = await inNewSession(leader)
    const results = () =>
      Promise.all(
        cluster.ids.map(async (id) => (await callsOf(cluster.node(id)).propose('a', {}, inSession)).result),
      )
    expect(await results()).toEqual([1, 1, 1])
    for (const id of cluster.ids) await cluster.node(id).snapshot()
    await Promise.all(cluster.ids.map((id) => cluster.restart(id)))
    expect(await results()).toEqual([1, 1, 1])
    expect(await cluster.converged()).toEqual(['a'])
  },
)

clusterTest('an acknowledged request is not applied again', async (cluster) => {
  const node = await cluster.bootstrap(1)
  const session = await node.sessions.open()
  await callsOf(node).propose('a', {}, sessionCommand(session))
  await callsOf(node).propose('b', {}, sessionCommand(session, 2, 1))
  await expect(callsOf(node).propose('a', {}, sessionCommand(session))).rejects.toMatchObject(expired)
  expect(await cluster.converged()).toEqual(['a', 'b'])
})

clusterTest('a request in a closed or unknown session is not applied', async (cluster) => {
  const node = await cluster.bootstrap(1)
  const closed = await node.sessions.open()
  await node.sessions.close(closed)
  for (const session of [closed, 999])
    await expect(callsOf(node).propose('a', {}, sessionCommand(session))).rejects.toMatchObject(expired)
  expect(await cluster.converged()).toEqual([])
})

test('a session caches its last 1,000 results', () => {
  const changes: RecordChanges = new Map()
  const original = new SessionTable([], changes, defaultLimits)
  original.open(0, 0, 0)
  for (const i of range(1001)) execute(original, 1, i + 1, first)
  expect(new Map(stored(changes))).toEqual(new Map(original.records()))
  const copy = new SessionTable(stored(changes), null, defaultLimits)
  expect([1, 2].map((sequence) => execute(copy, 1, sequence, second))).toEqual(['session-expired', first])
  original.close(1)
  expect(stored(changes)).toEqual([])
})

test('the least recently used session is evicted, in the same order after a restart', () => {
  const changes: RecordChanges = new Map()
  const original = new SessionTable([], changes, defaultLimits)
  const ids = range(10_000).map((i) => original.open(i, 0, 0))
  execute(original, 1, 1, first)
  for (const sessions of [new SessionTable(stored(changes), null, defaultLimits), original]) {
    sessions.open(++lastIndex, 0, 0)
    expect(ids.slice(0, 3).map((id) => execute(sessions, id, 1, second))).toEqual([
      first,
      'session-expired',
      'new',
    ])
  }
})

test('the oldest results beyond 8 MiB are discarded, and their commands are not applied again', () => {
  const changes: RecordChanges = new Map()
  const original = new SessionTable([], changes, defaultLimits)
  const ids = range(10).map((i) => original.open(i, 0, 0))
  const large = new Uint8Array(1_000_000)
  for (const id of ids.slice(0, 9)) execute(original, id, 2, large)
  for (const sessions of [new SessionTable(stored(changes), null, defaultLimits), original]) {
    execute(sessions, ids[9]!, 2, large)
    const retries = ids.map((id) => execute(sessions, id, 2, first))
    expect(retries.slice(0, 2)).toEqual(['session-expired', 'session-expired'])
    expect(retries.slice(2).map(({ length }) => length)).toEqual(range(8).map(() => large.length))
    expect(execute(sessions, ids[0]!, 1, first)).toBe('new')
  }
})

clusterTest('a session expires after its idle time, which begins when it is opened', async (cluster) => {
  const node = await cluster.bootstrap(1, withInternals({ limits: { sessionIdleMs: 6000 } }))
  const [idle, used] = [await node.sessions.open(), await node.sessions.open()]
  await cluster.sleep(5900)
  await callsOf(node).propose('a', {}, sessionCommand(used))
  await cluster.sleep(200)
  await callsOf(node).propose('b', {}, sessionCommand(used, 2))
  await expect(callsOf(node).propose('c', {}, sessionCommand(idle))).rejects.toMatchObject(expired)
  await cluster.sleep(6100)
  await callsOf(node).propose('d', {}, await inNewSession(node))
})

clusterTest('the ids of consecutive sessions have no common difference', async (cluster) => {
  const node = await cluster.bootstrap(1)
  const ids = await Promise.all(range(10).map(() => node.sessions.open()))
  expect(new Set(range(9).map((i) => ids[i + 1]! - ids[i]!)).size).toBe(9)
})

describe('idempotency keys', () => {
  const retention = (keyRetentionMs: number): object => withInternals({ limits: { keyRetentionMs } })

  clusterTest('deduplicate across nodes and restarts, until they expire', async (cluster) => {
    await cluster.bootstrap(3, retention(2000))
    const propose = async (id: number, command = 'a') =>
      (await cluster.node(id).propose(command, { idempotencyKey: 'key' })).result
    expect(await Promise.all([1, 2, 3].map((id) => propose(id)))).toEqual([1, 1, 1])
    for (const id of cluster.ids) await cluster.node(id).snapshot()
    await Promise.all(cluster.ids.map((id) => cluster.restart(id)))
    await cluster.elect(1)
    await cluster.sleep(1500)
    expect(await propose(2)).toBe(1)
    expect(await outcomeOf(propose(2, 'b'))).toBe('idempotency-key-reused')
    await cluster.sleep(600)
    expect(await propose(2)).toBe(2)
  })

  clusterTest('the node does not repeat a command whose key may have been evicted', async (cluster) => {
    const leader = await cluster.bootstrap(3, retention(20))
    const gate = deferred()
    const { machine } = cluster.host(2)
    machine.apply = (command) => gate.promise.then(() => machine.items.push(command))
    const proposal = cluster.node(2).propose('a', { idempotencyKey: 'key' })
    await cluster.sleep(50)
    await leader.transferLeadership(3)
    await cluster.sleep(50)
    gate.resolve()
    await proposal
    expect(await cluster.converged()).toEqual(['a'])
  })

  test.each([
    [{ maxKeys: 3 }, 'abcda-bcdaéf-bg-h-abcd-af'],
    [{ maxKeys: 1, minKeyRetentionMs: 3 }, 'abcda-bcdaéf-bgfhba-cd-af'],
    [{ maxKeyBytes: 35 }, 'abcda-bcdaéf-bg-h-abcd-af'],
    [{ keyRetentionMs: 3 }, 'abcda-bcdaéf-bgfhba-cd-af'],
  ])('are evicted alike by a node that has loaded them, with %j', async (limit, executed) => {
    const limits = { ...defaultLimits, keyBlockBytes: 70, minKeyRetentionMs: 0, ...limit }
    const changes: RecordChanges = new Map()
    const original = new KeyTable('keys', changes, limits)
    const outcomes = []
    const checksum = 2 ** 31
    // A key is used again both before and after its eviction, within a block and across blocks.
    for (const [time, key] of Array.from('abcdaabcdaéfébgfhbabcdcaf').entries()) {
      const copy = new KeyTable('keys', null, limits)
      await copy.load(stored(changes), () => undefined)
      const [expected, actual] = [original, copy].map((keys) => {
        keys.evict(time)
        const cached = keys.get(key) ?? 'new'
        if (cached === 'new')
          keys.add({ key, checksum, digest: undefined, result: Uint8Array.of(time), elapsed: time }, time + 1)
        return { cached, sizes: keys.sizes(), records: [...keys.records()] }
      })
      expect(actual).toEqual(expected)
      outcomes.push(expected?.cached === 'new' ? key : '-')
    }
    expect(outcomes.join('')).toBe(executed)
    expect(stored(changes).length).toBeLessThanOrEqual(2)
  })
})
