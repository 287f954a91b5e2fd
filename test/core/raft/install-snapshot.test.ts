import type { Snapshot } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { handleSnapshot } from '../../../src/core/raft/install-snapshot.ts'
import { confState, entriesOf, snapshotAt } from '../../support/entries.ts'
import { message } from '../../support/messages.ts'
import { raftFixture, drainOutbox } from '../../support/raft-fixture.ts'

/** Sends `snapshot` to a follower in term 3 that has entries 2 to 6 (term 1) and commit index 4. */
function receive(snapshot: Snapshot, session: number | null = 7) {
  const { raft, events } = raftFixture({ log: entriesOf([1, 1, 1, 1, 1], 2), commit: 4 })
  raft.term = 3
  events.length = 0
  handleSnapshot(raft, message('MsgSnap', { term: 3, session, snapshot }))
  return { raft, events, ...drainOutbox(raft) }
}

const successResponse = (match: number, session: number | null = 7) => ({
  type: 'MsgAppResp',
  from: 1,
  to: 2,
  term: 3,
  session,
  reject: false,
  match,
})
const excludingNode1 = (index: number): Snapshot => ({
  ...snapshotAt(index, 2),
  confState: confState({ voters: [2, 3] }),
})

describe('a snapshot that the log does not contain (§7)', () => {
  test('replaces the log, is committed, and is acknowledged after it is persisted', () => {
    const { raft, events, immediate, afterPersist } = receive(snapshotAt(9, 2, [1, 2]))
    expect([immediate, afterPersist]).toEqual([[], [successResponse(9)]])
    expect([raft.log.firstIndex, raft.log.lastIndex, raft.log.committed]).toEqual([10, 9, 9])
    expect(raft.log.unstable.snapshot?.index).toBe(9)
    expect(events.map(({ type }) => type)).toEqual(['configChanged', 'snapshotRestored'])
    expect(events.at(-1)).toMatchObject({ index: 9 })
  })

  test.each([
    ['conflicts with the first uncommitted entry', 5],
    ['conflicts with the last entry', 6],
    ['ends one index past the log', 7],
  ])('replaces the log if it %s', (_, index) => {
    const { raft, afterPersist } = receive(snapshotAt(index, 2))
    expect(afterPersist).toEqual([successResponse(index)])
    expect([raft.log.firstIndex, raft.log.lastIndex]).toEqual([index + 1, index])
  })
})

describe('a snapshot sent by the application', () => {
  test.each([
    ['raises the node’s term to a higher snapshot term', 5, 5],
    ['keeps the term if the snapshot term is equal', 3, 3],
    ['keeps the term if the snapshot term is lower', 2, 3],
  ])('%s', (_, term, expectedTerm) => {
    const { raft, afterPersist } = receive(snapshotAt(9, term), null)
    expect(raft).toMatchObject({ term: expectedTerm, role: { name: 'follower', leader: null } })
    expect(afterPersist).toEqual([{ ...successResponse(9, null), term: expectedTerm }])
  })
})

describe('ignored snapshots', () => {
  test.each([
    ['below the commit index', 3],
    ['at the commit index', 4],
    ['at index 0', 0],
  ])('ignores a snapshot %s and responds with the commit index', (_, index) => {
    const { raft, events, afterPersist } = receive(snapshotAt(index, 2))
    expect(afterPersist).toEqual([successResponse(4)])
    expect([raft.log.committed, raft.log.lastIndex]).toEqual([4, 6])
    expect(events).toEqual([{ node: 1, term: 3, type: 'snapshotIgnored', index, reason: 'stale' }])
  })

  test.each([5, 6])('only advances the commit index to %i if the log contains the snapshot', (index) => {
    const { raft, events, afterPersist } = receive(snapshotAt(index, 1))
    expect(afterPersist).toEqual([successResponse(index)])
    expect([raft.log.committed, raft.log.lastIndex, raft.log.unstable.snapshot]).toEqual([index, 6, null])
    expect(raft.config).toEqual(confState())
    expect(events).toEqual([
      { node: 1, term: 3, type: 'committed', from: 4, to: index },
      { node: 1, term: 3, type: 'snapshotIgnored', index, reason: 'matches' },
    ])
  })

  test('ignores a snapshot that has no session and excludes this node', () => {
    const { raft, events, afterPersist } = receive(excludingNode1(9), null)
    expect(afterPersist).toEqual([successResponse(4, null)])
    expect([raft.log.lastIndex, raft.config]).toEqual([6, confState()])
    expect(events).toEqual([{ node: 1, term: 3, type: 'snapshotIgnored', index: 9, reason: 'not-a-member' }])
  })

  test('does not advance the commit index for a matching snapshot that excludes this node', () => {
    const { raft, events } = receive({ ...excludingNode1(5), term: 1 }, null)
    expect(raft.log.committed).toBe(4)
    expect(events.at(-1)).toMatchObject({ reason: 'not-a-member' })
  })
})

describe('accepted snapshots', () => {
  test('accepts a snapshot with a session even if it predates this node’s membership', () => {
    const { raft, afterPersist } = receive(excludingNode1(9))
    expect(afterPersist).toEqual([successResponse(9)])
    expect(raft.config.voters).toEqual([2, 3])
  })

  test.each([
    ['as voter', { voters: [1, 2] }],
    ['as outgoing voter', { voters: [2], votersOutgoing: [1, 2] }],
    ['as learner', { voters: [2], learners: [1] }],
  ])('accepts a snapshot without a session if it includes this node %s', (_, overrides) => {
    const { afterPersist } = receive({ ...snapshotAt(9, 2), confState: confState(overrides) }, null)
    expect(afterPersist).toEqual([successResponse(9, null)])
  })
})
