import { describe, expect, test } from 'vitest'
import { commitTo, maybeCommit } from '../../../src/core/raft/commit.ts'
import { bareLeader } from '../../support/bare.ts'
import { confState, entriesOf } from '../../support/entries.ts'

describe('a leader', () => {
  test('commits what a majority has come to hold, once', () => {
    const { raft, leader, events } = bareLeader({ log: entriesOf([1], 2) })
    expect(maybeCommit(raft, leader)).toBe(false)
    for (const id of [1, 2]) leader.progress.get(id)?.maybeUpdate(3)
    expect(maybeCommit(raft, leader)).toBe(true)
    expect(maybeCommit(raft, leader)).toBe(false)
    expect([raft.log.committed, events]).toMatchObject([3, [{ type: 'committed', from: 1, to: 3 }]])
  })

  test('counts replicas of entries of its own term only (§5.4.2, figure 8)', () => {
    const { raft, leader } = bareLeader({ log: entriesOf([1, 2], 2) })
    for (const id of [1, 2]) leader.progress.get(id)?.maybeUpdate(2)
    expect([maybeCommit(raft, leader), raft.log.committed]).toEqual([false, 1])
    for (const id of [1, 2]) leader.progress.get(id)?.maybeUpdate(3)
    expect([maybeCommit(raft, leader), raft.log.committed]).toEqual([true, 3])
  })

  test('commits nothing where nobody is there to hold it', () => {
    const { raft, leader } = bareLeader({ log: entriesOf([1], 2) })
    leader.progress.reconfigure(confState({ voters: [] }), new Set(), 1, true)
    expect(maybeCommit(raft, leader)).toBe(false)
    expect(raft.log.committed).toBe(1)
  })
})

test('a commit index that is reached already is no news', () => {
  const { raft, events } = bareLeader({ log: entriesOf([1], 2), commit: 2 })
  expect([commitTo(raft, 2), commitTo(raft, 1), events]).toEqual([false, false, []])
})
