import { expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../src/codec/bytes.ts'
import { Sessions } from '../../src/node/sessions.ts'
import { clusterTest } from '../support/driver-cluster.ts'
import { range } from './helpers.ts'

const expired = { name: 'OutcomeUnknownError', reason: 'session-expired' }

function execute(sessions: Sessions, session: number, sequence: number, result: string | Uint8Array) {
  return sessions.executeOnce({ session, sequence, acknowledged: 0 }, () => result)
}

function copyOf(sessions: Sessions): Sessions {
  const writer = new ByteWriter()
  sessions.write(writer)
  return Sessions.read(new ByteReader(writer.view(), RangeError))
}

clusterTest(
  'a request is applied once on any node, also after a restart from a snapshot',
  async (cluster) => {
    const leader = await cluster.found(3, { snapshots: false })
    const requestId = { session: await leader.openSession(), sequence: 1, acknowledged: 0 }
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
  const node = await cluster.found(1)
  const requestId = { session: await node.openSession(), sequence: 1, acknowledged: 0 }
  await node.propose('a', { requestId })
  await node.propose('b', { requestId: { ...requestId, sequence: 2, acknowledged: 1 } })
  await expect(node.propose('a', { requestId })).rejects.toMatchObject(expired)
  expect(await cluster.converged()).toEqual(['a', 'b'])
})

clusterTest('a request in a closed or unknown session is not applied', async (cluster) => {
  const node = await cluster.found(1)
  const closed = await node.openSession()
  await node.closeSession(closed)
  for (const session of [closed, 999]) {
    const requestId = { session, sequence: 1, acknowledged: 0 }
    await expect(node.propose('a', { requestId })).rejects.toMatchObject(expired)
  }
  expect(await cluster.converged()).toEqual([])
})

test('a session caches its last 1,000 results', () => {
  const sessions = new Sessions()
  sessions.open(1)
  for (const i of range(1001)) execute(sessions, 1, i + 1, 'first')
  expect([1, 2].map((sequence) => execute(copyOf(sessions), 1, sequence, 'second'))).toEqual([null, 'first'])
})

test('the least recently used session is evicted, in the same order after a snapshot', () => {
  const original = new Sessions()
  for (const i of range(10_000)) original.open(i + 1)
  execute(original, 1, 1, 'used')
  for (const sessions of [copyOf(original), original]) {
    sessions.open(10_001)
    expect([1, 2, 3].map((id) => execute(sessions, id, 1, 'new'))).toEqual(['used', null, 'new'])
  }
})

test('a cached result does not share memory with the codec', () => {
  const sessions = new Sessions()
  sessions.open(1)
  const buffer = Uint8Array.of(1)
  execute(sessions, 1, 1, buffer)
  buffer.fill(2)
  expect(execute(sessions, 1, 1, buffer)).toEqual(Uint8Array.of(1))
})
