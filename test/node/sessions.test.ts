import { describe, expect, test } from 'vitest'
import { deferred } from '../../src/node/util/async.ts'
import { defaultLimits, withInternals } from '../../src/node/api/internals.ts'
import { IdempotencyKeys } from '../../src/node/state/idempotency-keys.ts'
import type { RecordChanges, StateRecord } from '../../src/node/state/records.ts'
import { SessionTable } from '../../src/node/state/session-table.ts'
import { clusterTest } from '../support/driver-cluster.ts'
import { outcomeOf, range } from './helpers.ts'

const expired = { name: 'OutcomeUnknownError', reason: 'session-expired' }

const [first, second] = [Uint8Array.of(1), Uint8Array.of(2)]
let lastIndex = 20_000

function execute(sessions: SessionTable, session: number, sequence: number, result: Uint8Array) {
  const requestId = { session, sequence, acknowledged: 0 }
  const cached = sessions.lookUp(requestId, ++lastIndex)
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
    const requestId = { session: (await leader.openSession()).id, sequence: 1, acknowledged: 0 }
    const results = () =>
      Promise.all(cluster.ids.map(async (id) => (await cluster.node(id).propose('a', { requestId })).result))
    expect(await results()).toEqual([1, 1, 1])
    for (const id of cluster.ids) await cluster.node(id).snapshot()
    await Promise.all(cluster.ids.map((id) => cluster.restart(id)))
    expect(await results()).toEqual([1, 1, 1])
    expect(await cluster.converged()).toEqual(['a'])
  },
)

clusterTest('an acknowledged request is not applied again', async (cluster) => {
  const node = await cluster.bootstrap(1)
  const requestId = { session: (await node.openSession()).id, sequence: 1, acknowledged: 0 }
  await node.propose('a', { requestId })
  await node.propose('b', { requestId: { ...requestId, sequence: 2, acknowledged: 1 } })
  await expect(node.propose('a', { requestId })).rejects.toMatchObject(expired)
  expect(await cluster.converged()).toEqual(['a', 'b'])
})

clusterTest(
  'a command that waits for a retry is not affected by a codec that reuses its buffer',
  async (cluster) => {
    const buffer = new Uint8Array(1)
    const command = {
      encode: (value: unknown) => buffer.fill(value as number),
      decode: (bytes: Uint8Array) => bytes[0],
    }
    const session = await (
      await cluster.bootstrap(1, { codecs: { command }, maxPendingBytes: 600 })
    ).openSession()
    await Promise.all(range(8).map((i) => session.propose(i)))
    expect(new Set((await cluster.converged()) as number[])).toEqual(new Set(range(8)))
  },
)

clusterTest('closing a session again after an abort closes it', async (cluster) => {
  const node = await cluster.bootstrap(1)
  const session = await node.openSession()
  const controller = new AbortController()
  const aborted = outcomeOf(session.close({ signal: controller.signal }))
  controller.abort()
  expect(await aborted).toBe('aborted')
  await session.close()
  const requestId = { session: session.id, sequence: 1, acknowledged: 0 }
  await expect(node.propose('a', { requestId })).rejects.toMatchObject(expired)
})

clusterTest('a request in a closed or unknown session is not applied', async (cluster) => {
  const node = await cluster.bootstrap(1)
  const closed = (await node.openSession()).id
  await node.closeSession(closed)
  for (const session of [closed, 999]) {
    const requestId = { session, sequence: 1, acknowledged: 0 }
    await expect(node.propose('a', { requestId })).rejects.toMatchObject(expired)
  }
  expect(await cluster.converged()).toEqual([])
})

test('a session caches its last 1,000 results', () => {
  const changes: RecordChanges = new Map()
  const original = new SessionTable([], changes)
  original.open(0, 0)
  for (const i of range(1001)) execute(original, 1, i + 1, first)
  expect(new Map(stored(changes))).toEqual(new Map(original.records()))
  const copy = new SessionTable(stored(changes), null)
  expect([1, 2].map((sequence) => execute(copy, 1, sequence, second))).toEqual(['session-expired', first])
  original.close(1)
  expect(stored(changes)).toEqual([])
})

test('the least recently used session is evicted, in the same order after a restart', () => {
  const changes: RecordChanges = new Map()
  const original = new SessionTable([], changes)
  const ids = range(10_000).map((i) => original.open(i, 0))
  execute(original, 1, 1, first)
  for (const sessions of [new SessionTable(stored(changes), null), original]) {
    sessions.open(++lastIndex, 0)
    expect(ids.slice(0, 3).map((id) => execute(sessions, id, 1, second))).toEqual([
      first,
      'session-expired',
      'new',
    ])
  }
})

describe('Session', () => {
  clusterTest(
    'applies each command once through lost responses, overload and a long outage',
    async (cluster) => {
      await cluster.bootstrap(3, { maxPendingBytes: 250_000 })
      const session = await cluster.node(2).openSession()
      let requests = 0
      cluster.intercept = async (request, send) => {
        const response = await send()
        if (request.type === 'propose' && requests++ % 2 === 0) throw new Error('connection reset')
        return response
      }
      const proposals = Promise.all(range(1500).map((i) => session.propose(i)))
      await cluster.sleep(5)
      cluster.crash(1)
      cluster.crash(3)
      await cluster.sleep(6000)
      await Promise.all([cluster.start(1), cluster.start(3)])
      const positions = (await proposals).map(({ result }) => result as number)
      const items = (await cluster.converged()) as number[]
      expect(items).toHaveLength(1500)
      expect(positions.map((position) => items[position - 1])).toEqual(range(1500))
    },
  )

  clusterTest('continues after a timeout, and refuses commands once closed', async (cluster) => {
    await cluster.bootstrap(3)
    const session = await cluster.node(2).openSession()
    cluster.partition([2], [1, 3])
    const outcomes = await Promise.all(
      range(1100).map((i) => outcomeOf(session.propose(i, { timeoutMs: 50 }))),
    )
    expect(outcomes).not.toContain('ok')
    await cluster.sleep(100)
    cluster.network.heal()
    await session.propose('a')
    await session.close()
    await expect(session.propose('b')).rejects.toThrow('is closed')
    expect(await cluster.converged()).toEqual(['a'])
  })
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
    [{ maxKeyBytes: 35 }, 'abcda-bcdaéf-bg-h-abcd-af'],
    [{ keyRetentionMs: 3 }, 'abcda-bcdaéf-bgfhba-cd-af'],
  ])('are evicted alike by a node that has loaded them, with %j', async (limit, executed) => {
    const limits = { ...defaultLimits, keyBlockBytes: 70, ...limit }
    const changes: RecordChanges = new Map()
    const original = new IdempotencyKeys(changes, limits)
    const outcomes = []
    const checksum = 2 ** 31
    // A key is used again both before and after its eviction, within a block and across blocks.
    for (const [time, key] of Array.from('abcdaabcdaéfébgfhbabcdcaf').entries()) {
      const copy = new IdempotencyKeys(null, limits)
      await copy.load(stored(changes), () => undefined)
      const [expected, actual] = [original, copy].map((keys) => {
        const cached = keys.lookUp(key, checksum, time)
        if (cached === 'new') keys.store(key, checksum, Uint8Array.of(time), time + 1, time)
        return { cached, sizes: keys.sizes(), records: [...keys.records()] }
      })
      expect(actual).toEqual(expected)
      outcomes.push(expected?.cached === 'new' ? key : '-')
    }
    expect(outcomes.join('')).toBe(executed)
    expect(stored(changes).length).toBeLessThanOrEqual(2)
  })
})
