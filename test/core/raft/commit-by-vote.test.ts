import { describe, expect, test } from 'vitest'
import { etcdCompat } from '../../../src/core/deviations.ts'
import { committedEntry, learnCommitted } from '../../../src/core/raft/commit-by-vote.ts'
import { becomeCandidate, becomeFollower } from '../../../src/core/raft/transitions.ts'
import { entriesOf } from '../../support/entries.ts'
import { raftFixture, leaderFixture } from '../../support/raft-fixture.ts'

/** Entries 2 to 4, with terms 1, 1 and 2. */
const log = entriesOf([1, 1, 2], 2)

describe('committedEntry', () => {
  test('returns the index and term of the last committed entry', () => {
    expect(committedEntry(raftFixture({ log, commit: 2 }).raft)).toEqual({ index: 2, term: 1 })
    expect(committedEntry(raftFixture({ log, commit: 4 }).raft)).toEqual({ index: 4, term: 2 })
  })

  test('returns null with etcdCompat', () => {
    expect(committedEntry(raftFixture({ log, commit: 2, ...etcdCompat }).raft)).toBeNull()
  })
})

describe('learnCommitted', () => {
  test.each([
    ['commits up to the last entry', { index: 4, term: 2 }, 4],
    ['commits up to an earlier entry', { index: 3, term: 1 }, 3],
    ['ignores an entry with a different term', { index: 4, term: 1 }, 2],
    ['ignores an index past the log', { index: 5, term: 2 }, 2],
    ['ignores the current commit index', { index: 2, term: 1 }, 2],
    ['ignores a lower commit index', { index: 1, term: 1 }, 2],
    ['ignores null', null, 2],
  ])('%s', (_, committed, commit) => {
    const { raft } = raftFixture({ log, commit: 2 })
    learnCommitted(raft, committed)
    expect(raft.log.committed).toBe(commit)
  })

  test('traces the new commit index', () => {
    const { raft, events } = raftFixture({ log, commit: 2 })
    learnCommitted(raft, { index: 4, term: 2 })
    expect(events).toMatchObject([{ type: 'committed', from: 2, to: 4 }])
  })

  test('has no effect on a leader', () => {
    const { raft } = leaderFixture({ log, commit: 2 })
    learnCommitted(raft, { index: 4, term: 2 })
    expect(raft.log.committed).toBe(2)
  })

  test('ends a campaign only if it commits a configuration change', () => {
    const change = { type: 'EntryConfChangeV2', term: 2, index: 5, change: null } as const
    const { raft, events } = raftFixture({ log: [...log, change], commit: 2 })
    raft.term = 3
    becomeCandidate(raft)
    learnCommitted(raft, { index: 4, term: 2 })
    expect(raft.role.name).toBe('candidate')
    learnCommitted(raft, { index: 5, term: 2 })
    expect([raft.role.name, raft.term, raft.vote]).toEqual(['follower', 4, 1])
    expect(events).toContainEqual(
      expect.objectContaining({ type: 'electionSkipped', reason: 'unapplied-conf-change' }),
    )
  })

  test('keeps a follower’s leader when it commits a configuration change', () => {
    const change = { type: 'EntryConfChangeV2', term: 2, index: 5, change: null } as const
    const { raft } = raftFixture({ log: [...log, change], commit: 2 })
    becomeFollower(raft, 2, 3)
    learnCommitted(raft, { index: 5, term: 2 })
    expect([raft.log.committed, raft.role]).toEqual([5, { name: 'follower', leader: 3 }])
  })
})
