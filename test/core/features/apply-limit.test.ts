/**
 * `maxCommittedSizePerReady` limits the size of the committed entries that are delivered but not yet applied.
 */

import { entrySize } from 'quorate-raft'
import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { entriesOf } from '../../support/entries.ts'
import { msgApp } from '../../support/messages.ts'

const entries = entriesOf(
  Array.from({ length: 10 }, () => 1),
  2,
)
const entryBytes = entrySize(entries[0] ?? expect.unreachable())
const committedAppend = msgApp([2, 1, 1], { entries, commit: 11 })

/** Processes the next Ready of node 1 and returns the indexes of its committed entries. */
function nextBatch(c: Cluster): readonly number[] {
  const ready = c.node(1).ready()
  c.handleReady(1, ready)
  return ready.committedEntries.map(({ index }) => index)
}

test('committed entries are split across Readys by size', () => {
  const c = new Cluster({ maxCommittedSizePerReady: 4 * entryBytes })
  c.step(committedAppend)

  expect([nextBatch(c), nextBatch(c), nextBatch(c)]).toEqual([
    [2, 3, 4, 5],
    [6, 7, 8, 9],
    [10, 11],
  ])
  expect(c.node(1).hasReady()).toBe(false)
})

test('with asynchronous writes, the limit covers all unapplied Readys', () => {
  const c = new Cluster({ maxCommittedSizePerReady: 4 * entryBytes, asyncStorageWrites: true })
  c.stalled(1).add('applies')
  c.step(committedAppend)
  c.stabilize(1)

  c.step(msgApp([2, 1, 1], { prevLogIndex: 11, entries: entriesOf([1], 12), commit: 12 }))
  c.stabilize(1)
  expect(c.status(1)).toMatchObject({ commit: 12, applied: 1 })

  c.processApply(1)
  expect(c.applied(1)).toEqual(['2@1', '3@1', '4@1', '5@1'])
  c.stabilize(1)
  expect(c.applied(1).length).toBe(4)
  c.processApply(1)
  expect(c.applied(1).length).toBe(8)
})

test('a later batch uses only the remaining quota', () => {
  const c = new Cluster({ maxCommittedSizePerReady: 4 * entryBytes, asyncStorageWrites: true })
  c.stalled(1).add('applies')
  c.step(msgApp([2, 1, 1], { entries: entries.slice(0, 3), commit: 4 }))
  c.stabilize(1)
  c.step(msgApp([2, 1, 1], { prevLogIndex: 4, entries: entries.slice(3), commit: 11 }))
  c.stabilize(1)

  c.processApply(1)
  expect(c.applied(1).length).toBe(3)
  c.processApply(1)
  expect(c.applied(1).length).toBe(4)
})

test('the limit delays applying but not committing', () => {
  const c = new Cluster({ maxCommittedSizePerReady: 1, asyncStorageWrites: true })
  c.elect(1)
  for (const id of [1, 2, 3]) c.stalled(id).add('applies')

  for (let i = 0; i < 20; i++) c.propose(1, `${i}`)
  c.stabilize()

  expect([1, 2, 3].map((id) => c.status(id).commit)).toEqual([22, 22, 22])
  expect([1, 2, 3].map((id) => c.status(id).applied)).toEqual([2, 2, 2])
})

test('a snapshot supersedes committed entries that have not been delivered', () => {
  const c = new Cluster({ maxCommittedSizePerReady: 4 * entryBytes })
  const { confState } = c.status(1)
  c.step(committedAppend)
  expect(nextBatch(c)).toEqual([2, 3, 4, 5])

  c.step({
    type: 'MsgSnap',
    from: 2,
    to: 1,
    term: 1,
    session: 1,
    snapshot: { index: 20, term: 1, confState, data: new TextEncoder().encode('["state at 20"]') },
  })
  expect(nextBatch(c)).toEqual([])

  expect(c.applied(1)).toEqual(['state at 20'])
  expect(c.status(1)).toMatchObject({ applied: 20, commit: 20 })
})
