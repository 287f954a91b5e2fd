/** Tests of unreachable peers, full queues, snapshot reports and shutdown. */

import { assert, assertEqual } from '../assert.ts'
import { pairCase, type Peer, transportCase, type TransportCase, type TransportFixture } from './fixture.ts'
import { appendMessage, everyMessage, heartbeat, snapshotMessage } from './messages.ts'

/** Starts node 1 in a network where node 2 is configured but down. */
async function startAlone(fixture: TransportFixture): Promise<Peer> {
  const [node1] = await fixture.peers([1, 2], [1])
  return node1 as Peer
}

/** Waits for exactly `count` snapshot reports. */
async function expectSnapshotReports(
  fixture: TransportFixture,
  { snapshots }: Peer,
  count: number,
): Promise<void> {
  await fixture.until(`${count} snapshotSent calls, one per MsgSnap`, () => snapshots.length >= count)
  await fixture.waitQuiet()
  assertEqual('the number of snapshotSent calls', snapshots.length, count)
}

/** Sends more to node 2 than its queue may hold. Returns the number of messages. */
function overload(fixture: TransportFixture, node1: Peer): number {
  const data = node1.payload(2 ** 16)
  const count = Math.ceil(fixture.overloadBytes / data.length)
  for (let sequence = 1; sequence <= count; sequence++) node1.send([appendMessage(1, 2, sequence, data)])
  return count
}

/**
 * Checks that only node 2, which is down, is reported. A transport may report nothing until its queue is
 * full.
 */
async function expectUnreachable(fixture: TransportFixture, node1: Peer): Promise<void> {
  const isReported = (): boolean => node1.unreachables.includes(2)
  const send = (): void => node1.send([heartbeat(1, 2, 2)])
  const isReportedEarly = await fixture.occurs(isReported, send)
  if (!isReportedEarly) overload(fixture, node1)
  await fixture.until('node 2 to be reported as unreachable', isReported, send)
  assertEqual('the unreachable peers', [...new Set(node1.unreachables)], [2])
}

/**
 * Checks the reports of `count` snapshots for node 2, which is down. A transport may queue some of them
 * until node 2 starts.
 */
async function expectSnapshotFailures(fixture: TransportFixture, node1: Peer, count: number): Promise<void> {
  const areAllReported = await fixture.occurs(() => node1.snapshots.length >= count)
  for (const report of node1.snapshots) assertEqual('the report', report, { peer: 2, outcome: 'failure' })
  if (!areAllReported) await fixture.start(2)
  await expectSnapshotReports(fixture, node1, count)
}

const peerDownCases: readonly TransportCase[] = [
  transportCase('does not throw when sending to a peer that is down', async (fixture) => {
    const node1 = await startAlone(fixture)
    for (let round = 0; round < 5; round++) {
      node1.send(everyMessage(1, 2, 3))
      await fixture.waitQuiet()
    }
  }),
  transportCase('reports a peer that is down as unreachable', async (fixture) => {
    await expectUnreachable(fixture, await startAlone(fixture))
  }),
  transportCase('reports only the stopped peer as unreachable', async (fixture) => {
    const [node1, node2, node3] = (await fixture.peers([1, 2, 3])) as readonly [Peer, Peer, Peer]
    await fixture.deliver(node1, node2, [heartbeat(1, 2, 1)])
    await fixture.deliver(node1, node3, [heartbeat(1, 3, 1)])
    await fixture.waitQuiet()

    // Earlier reports may be about lost messages, or about a node that had not started yet.
    node1.unreachables.length = 0
    await fixture.stop(node2)
    await expectUnreachable(fixture, node1)
  }),
  transportCase('delivers to other peers while one is down', async (fixture) => {
    const [node1, node3] = (await fixture.peers([1, 2, 3], [1, 3])) as readonly [Peer, Peer]
    for (let sequence = 1; sequence <= 20; sequence++) {
      node1.send([heartbeat(1, 2, sequence), appendMessage(1, 2, sequence, node1.payload(10_000))])
      await fixture.deliver(node1, node3, [heartbeat(1, 3, sequence)])
    }
  }),
  transportCase('bounds the queue for a peer that is down', async (fixture) => {
    const node1 = await startAlone(fixture)
    const count = overload(fixture, node1)
    // If the peer started at once, messages that are merely in flight would arrive, and count as queued.
    await fixture.waitQuiet()
    const node2 = await fixture.start(2)
    // Wait for a later message, to give any queued ones time to arrive.
    await fixture.deliver(node1, node2, [heartbeat(1, 2, 1)])
    await fixture.waitQuiet()
    // The set has one element for each distinct MsgApp, and one more for the heartbeat.
    const arrived = new Set(
      node2.received.map((message) => ('prevLogIndex' in message ? message.prevLogIndex : -1)),
    )
    assert(
      arrived.size - 1 < count,
      `fewer than ${count} queued messages, which hold ${fixture.overloadBytes} bytes (see option \`overloadBytes\`)`,
      'all of them once the peer started',
    )
  }),
]

const snapshotCases: readonly TransportCase[] = [
  pairCase('reports a delivered snapshot once, as finished', async (fixture, node1, node2) => {
    await fixture.deliver(node1, node2, [heartbeat(1, 2, 1)])
    node1.send([snapshotMessage(1, 2, 1)])
    await expectSnapshotReports(fixture, node1, 1)
    assertEqual('the report', node1.snapshots, [{ peer: 2, outcome: 'finish' }])
    await fixture.until('the snapshot to arrive', () => node2.received.some(({ type }) => type === 'MsgSnap'))
  }),
  transportCase('reports each of several snapshots once, with its peer', async (fixture) => {
    const [node1] = (await fixture.peers([1, 2, 3])) as readonly [Peer]
    node1.send([
      snapshotMessage(1, 2, 1),
      snapshotMessage(1, 3, 2),
      heartbeat(1, 2, 1),
      snapshotMessage(1, 2, 3),
    ])
    node1.send([snapshotMessage(1, 2, 3)])
    await expectSnapshotReports(fixture, node1, 4)
    assertEqual(
      'the peers of the reports',
      node1.snapshots.map(({ peer }) => peer).sort((a, b) => a - b),
      [2, 2, 2, 3],
    )
  }),
  transportCase('reports a snapshot for a peer that is down once, as failed', async (fixture) => {
    const node1 = await startAlone(fixture)
    node1.send([snapshotMessage(1, 2, 1)])
    await expectSnapshotFailures(fixture, node1, 1)
  }),
  transportCase('reports each snapshot dropped by a full queue', async (fixture) => {
    const node1 = await startAlone(fixture)
    const data = node1.payload(2 ** 20)
    const maxSnapshots = 200
    const count = Math.min(maxSnapshots, Math.ceil(fixture.overloadBytes / data.length))
    for (let session = 1; session <= count; session++) node1.send([snapshotMessage(1, 2, session, data)])
    await expectSnapshotFailures(fixture, node1, count)
  }),
  pairCase('calls snapshotSent only for snapshots', async (fixture, node1, node2) => {
    const others = everyMessage(1, 2, 3).filter(({ type }) => type !== 'MsgSnap')
    await fixture.deliver(node1, node2, others)
    await fixture.waitQuiet()
    assertEqual('the snapshot reports of both nodes', [...node1.snapshots, ...node2.snapshots], [])
  }),
]

const lifecycleCases: readonly TransportCase[] = [
  pairCase('receives nothing after stop', async (fixture, node1, node2) => {
    await fixture.deliver(node1, node2, [heartbeat(1, 2, 1)])
    for (let sequence = 2; sequence <= 100; sequence++) node1.send([heartbeat(1, 2, sequence)])
    await fixture.stop(node2)
    const { length } = node2.received
    node1.send([heartbeat(1, 2, 200)])
    await fixture.waitQuiet()
    assertEqual('the number of messages received since stop', node2.received.length - length, 0)
  }),
  transportCase('reports nothing after stop', async (fixture) => {
    const node1 = await startAlone(fixture)
    node1.send([heartbeat(1, 2, 1), snapshotMessage(1, 2, 1), appendMessage(1, 2, 1, node1.payload(1000))])
    await fixture.stop(node1)
    const { callCount } = node1
    await fixture.waitQuiet()
    assertEqual('the number of handler calls since stop', node1.callCount - callCount, 0)
  }),
  pairCase('reconnects to a restarted peer in both directions', async (fixture, node1, node2) => {
    await fixture.deliver(node1, node2, [heartbeat(1, 2, 1)])
    await fixture.deliver(node2, node1, [heartbeat(2, 1, 1)])
    await fixture.stop(node2)
    node1.send([heartbeat(1, 2, 2)])
    await fixture.waitQuiet()
    const restarted = await fixture.start(2)
    await fixture.deliver(node1, restarted, [heartbeat(1, 2, 3)])
    await fixture.deliver(restarted, node1, [heartbeat(2, 1, 3)])
    const { length } = node2.received
    await fixture.waitQuiet()
    assertEqual('the number of messages received by the stopped transport', node2.received.length - length, 0)
  }),
  transportCase('connects to a peer that starts late', async (fixture) => {
    const node1 = await startAlone(fixture)
    node1.send([heartbeat(1, 2, 1)])
    await fixture.waitQuiet()
    const late = await fixture.start(2)
    await fixture.deliver(node1, late, [heartbeat(1, 2, 2)])
    await fixture.deliver(late, node1, [heartbeat(2, 1, 2)])
  }),
]

export const failureCases: readonly TransportCase[] = [...peerDownCases, ...snapshotCases, ...lifecycleCases]
