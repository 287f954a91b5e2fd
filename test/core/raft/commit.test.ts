import { describe, expect, test } from 'vitest'
import { commitTo, maybeCommit } from '../../../src/core/raft/commit.ts'
import { leaderFixture } from '../../support/raft-fixture.ts'
import { confState, entriesOf } from '../../support/entries.ts'

describe('a leader', () => {
  test('commits an entry once a majority has it', () => {
    const { raft, leader, events } = leaderFixture({ log: entriesOf([1], 2) })
    expect(maybeCommit(raft, leader)).toBe(false)
    for (const id of [1, 2]) leader.progress.get(id)?.maybeUpdate(3)
    expect(maybeCommit(raft, leader)).toBe(true)
    expect(maybeCommit(raft, leader)).toBe(false)
    expect([raft.log.committed, events]).toMatchObject([3, [{ type: 'committed', from: 1, to: 3 }]])
  })

  test('commits nothing without voters', () => {
    const { raft, leader } = leaderFixture({ log: entriesOf([1], 2) })
    leader.progress.reconfigure(confState({ voters: [] }), new Set(), 1, true)
    expect(maybeCommit(raft, leader)).toBe(false)
    expect(raft.log.committed).toBe(1)
  })
})

test('commitTo returns false for an index that is already committed', () => {
  const { raft, events } = leaderFixture({ log: entriesOf([1], 2), commit: 2 })
  expect([commitTo(raft, 2), commitTo(raft, 1), events]).toEqual([false, false, []])
})
