import type { Codec } from 'quorate'
import { afterEach, expect, test } from 'vitest'
import { DriverCluster } from '../support/driver-cluster.ts'

let cluster: DriverCluster
afterEach(() => cluster.stop())

const requestId = (session: number, sequence: number, acknowledged = 0) => ({
  session,
  sequence,
  acknowledged,
})

test('a command of a session is applied once, however often and wherever it is proposed (thesis §6.3)', async () => {
  cluster = await DriverCluster.start(3)
  const session = await cluster.node(1).openSession()
  const command = { add: 1, to: 'x' }
  const first = await cluster.node(1).propose(command, { requestId: requestId(session, 1) })
  for (const id of [1, 2, 3]) {
    const again = await cluster.node(id).propose(command, { requestId: requestId(session, 1) })
    expect(again.result).toBe(first.result)
  }
  expect(await cluster.node(2).read('x')).toBe(1)
})

test('it is recognised by the next leader, and after a restart from a snapshot', async () => {
  cluster = await DriverCluster.start(3, { snapshots: { everyEntries: 2, trailingEntries: 0 } })
  const session = await cluster.node(1).openSession()
  await cluster.node(1).propose({ add: 7, to: 'x' }, { requestId: requestId(session, 1) })
  for (let i = 0; i < 5; i++) await cluster.node(1).propose({ add: 1, to: 'y' })
  for (const id of [1, 2, 3]) await cluster.node(id).snapshot()
  for (const id of [1, 2, 3]) await cluster.remove(id)
  for (const id of [1, 2, 3]) await cluster.add(id)
  await cluster.leader()
  expect(cluster.machine(1).restores).toBe(1)
  const again = await cluster.node(1).propose({ add: 7, to: 'x' }, { requestId: requestId(session, 1) })
  expect(again.result).toBe(7)
  expect(await cluster.node(3).read('x')).toBe(7)
})

test('an answer that the client has acknowledged is forgotten, and its command never applied again', async () => {
  cluster = await DriverCluster.start(1)
  const node = cluster.node(1)
  const session = await node.openSession()
  await node.propose({ add: 1, to: 'x' }, { requestId: requestId(session, 1) })
  await node.propose({ add: 1, to: 'x' }, { requestId: requestId(session, 2, 1) })
  const late = node.propose({ add: 1, to: 'x' }, { requestId: requestId(session, 1) })
  await expect(late).rejects.toMatchObject({ reason: 'session-expired' })
  expect(await node.read('x')).toBe(2)
})

test('of a client that acknowledges nothing the last thousand answers are kept', async () => {
  cluster = await DriverCluster.start(1)
  const node = cluster.node(1)
  const session = await node.openSession()
  const propose = (sequence: number) =>
    node
      .propose({ add: 1, to: 'x' }, { requestId: requestId(session, sequence) })
      .catch((error: unknown) => error)
  await Promise.all(Array.from({ length: 1010 }, (_, i) => propose(i + 1)))
  expect(await propose(11)).toMatchObject({ result: 11 })
  expect(await propose(10)).toMatchObject({ reason: 'session-expired' })
  expect(await node.read('x')).toBe(1010)
})

// Broken: each node stopped on the repeated command, and again after each restart.
test('an answer that the codec cannot read again is not told again, and stops nobody', async () => {
  const result: Codec<number> = {
    encode: (value) => Uint8Array.of(value),
    decode: (bytes) => {
      if (bytes[0] === 7) throw new TypeError('expected another number')
      return bytes[0] as number
    },
  }
  cluster = await DriverCluster.start(1, { codecs: { result } })
  const node = cluster.node(1)
  const session = await node.openSession()
  const propose = () => node.propose({ add: 7, to: 'x' }, { requestId: requestId(session, 1) })
  expect(await propose()).toMatchObject({ result: 7 })
  await expect(propose()).rejects.toMatchObject({ code: 'ERR_OUTCOME_UNKNOWN', reason: 'session-expired' })
  expect(await node.read('x')).toBe(7)
})

test('of a session that was closed, or never opened, nobody can tell what was done', async () => {
  cluster = await DriverCluster.start(3)
  const [follower] = await cluster.followers()
  const session = await follower!.openSession()
  await follower!.closeSession(session)
  for (const id of [session, 999]) {
    const proposed = follower!.propose({ add: 1, to: 'x' }, { requestId: requestId(id, 1) })
    await expect(proposed).rejects.toMatchObject({ code: 'ERR_OUTCOME_UNKNOWN', reason: 'session-expired' })
  }
  expect(await follower!.read('x')).toBe(0)
})

test('what can be no number of a session is refused before it gets into any log', async () => {
  cluster = await DriverCluster.start(3)
  const [follower] = await cluster.followers()
  const session = await follower!.openSession()
  const proposed = [
    { session: 2 ** 60, sequence: 1, acknowledged: 0 },
    { session, sequence: -1, acknowledged: 0 },
    { session, sequence: Infinity, acknowledged: 0 },
    { session, sequence: 1000.2, acknowledged: 0 },
    { session, sequence: 1, acknowledged: Number.NaN },
    // Broken: these were never applied, and their client was told that they may have been.
    { session, sequence: 0, acknowledged: 0 },
    { session, sequence: 1, acknowledged: 1 },
  ].map((wrong) => follower!.propose({ add: 1, to: 'x' }, { requestId: wrong }))
  for (const refused of [...proposed, follower!.closeSession(-1)])
    await expect(refused).rejects.toMatchObject({
      code: 'ERR_INVALID_OPTION',
      option: expect.stringMatching(/session|sequence|acknowledged/) as string,
    })
  expect(await follower!.propose({ add: 1, to: 'x' }, { requestId: requestId(session, 1) })).toMatchObject({
    result: 1,
  })
})
