import { type Entry, entrySize } from 'quorate-raft'
import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'

const kilobyte = 'x'.repeat(1024)
const sizeOf = (entries: readonly Entry[]) => entries.reduce((sum, entry) => sum + entrySize(entry), 0)

/** Elects node 1 and clears the record of sent messages. */
function electedCluster(maxSizePerMsg: number): Cluster {
  const c = new Cluster({ maxSizePerMsg })
  c.elect(1)
  c.sent = []
  return c
}

test('maxSizePerMsg is an inclusive limit on the encoded size', () => {
  const sampleCluster = electedCluster(1 << 20)
  sampleCluster.propose(1, kilobyte)
  sampleCluster.stabilize()
  const [message] = sampleCluster.sentOf('MsgApp', (m) => m.entries.length === 1)
  const twoEntriesSize = 2 * sizeOf(message?.entries ?? [])

  for (const [limit, entryCounts] of [
    [twoEntriesSize, [2, 2]],
    [twoEntriesSize - 1, [1, 1, 1, 1]],
  ] as const) {
    const c = electedCluster(limit)
    for (let i = 0; i < 4; i++) c.propose(1, kilobyte)
    c.stabilize()
    const messages = c.sentOf('MsgApp', (m) => m.to === 2 && m.entries.length > 0)
    expect(messages.map(({ entries }) => entries.length)).toEqual(entryCounts)
  }
})

test('an entry larger than maxSizePerMsg is sent alone', () => {
  const c = electedCluster(100)

  for (const command of ['a', kilobyte, 'b', 'c']) c.propose(1, command)
  c.stabilize()

  const messages = c.sentOf('MsgApp', (m) => m.to === 2 && m.entries.length > 0)
  expect(messages.map(({ entries }) => entries.length)).toEqual([1, 1, 2])
  expect(c.applied(2)).toEqual(['a', kilobyte, 'b', 'c'])
})

test('maxSizePerMsg Infinity sends the whole backlog in one message', () => {
  const c = electedCluster(Infinity)
  c.crash(2)
  for (let i = 0; i < 500; i++) c.propose(1, kilobyte)
  c.stabilize()

  c.restart(2)
  c.tick(1)
  c.stabilize()

  const appends = c.sentOf('MsgApp', (m) => m.to === 2 && m.entries.length > 0)
  expect(appends.at(-1)?.entries.length).toBe(500)
  expect(c.applied(2).length).toBe(500)
})

test('maxSizePerMsg applies to a message with both stable and unstable entries', () => {
  const c = electedCluster(2.5 * 1024)
  c.partition([1, 3], [2])
  c.propose(1, kilobyte)
  c.stabilize()
  c.heal()
  c.node(1).reportUnreachable(2)
  c.sent = []

  for (let i = 0; i < 2; i++) c.propose(1, kilobyte)
  const ready = c.node(1).ready()
  expect(ready.entries.map(({ index }) => index)).toEqual([4, 5])
  const first = ready.messages.find((m) => m.to === 2)
  c.handleReady(1, ready)
  c.stabilize()

  expect(first).toMatchObject({ type: 'MsgApp', prevLogIndex: 2, entries: [{ index: 3 }, { index: 4 }] })
  expect(c.applied(2).length).toBe(3)
})
