import type { ConfChange, ConfChangeType } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import type { ProposedEntry } from '../../../src/core/messages.ts'
import { appendNoOp, proposeOnLeader } from '../../../src/core/raft/proposal.ts'
import { bytes, confState, entriesOf, entry } from '../../support/entries.ts'
import { leaderFixture, typesOf } from '../../support/raft-fixture.ts'

const command = (data: string): ProposedEntry => ({ type: 'EntryNormal', data: bytes(data) })
const v1 = (type: ConfChangeType, nodeId: number): ProposedEntry => ({
  type: 'EntryConfChange',
  change: { version: 1, type, nodeId, context: null },
})
const v2 = (change: ConfChange | null): ProposedEntry => ({
  type: 'EntryConfChangeV2',
  change: change as never,
})
const emptyChange = (transition: 'auto' | 'explicit' = 'auto') =>
  v2({ version: 2, transition, changes: [], context: null })

const joint = confState({ voters: [1, 2, 3], votersOutgoing: [1, 2] })

describe('a leader (§5.3)', () => {
  test('assigns consecutive indexes and the current term to proposals', () => {
    const { raft, leader, events } = leaderFixture({ log: entriesOf([4, 4], 2) })
    const dropped = proposeOnLeader(raft, leader, [command('a'), command('b')])
    const entries = raft.log.entriesFrom(5, Infinity)

    expect(entries).toEqual([entry(5, 4, 'a'), entry(6, 4, 'b')])
    expect(dropped).toBeNull()
    expect(events).toEqual([{ node: 1, term: 4, type: 'entriesAppended', entries, truncatedFrom: null }])
  })

  test('does not count its no-op toward the uncommitted size (§5.4.2)', () => {
    const { raft, leader } = leaderFixture({ maxUncommittedSize: 1 })
    appendNoOp(raft, leader)
    expect(raft.log.entriesFrom(3, Infinity)).toEqual([entry(3, 1, null)])
    expect(leader.uncommittedSize).toBe(0)
  })
})

describe('a proposal', () => {
  const dropReason = (
    prepare: (fixture: ReturnType<typeof leaderFixture>) => void,
    proposed: readonly ProposedEntry[] = [command('0123456789')],
  ) => {
    const fixture = leaderFixture({ maxUncommittedSize: 20 })
    prepare(fixture)
    const reason = proposeOnLeader(fixture.raft, fixture.leader, proposed)
    // A proposal is appended entirely or not at all.
    expect(fixture.raft.log.lastIndex).toBe(reason === null ? 2 + proposed.length : 2)
    expect(
      fixture.events.flatMap((event) => (event.type === 'proposalDropped' ? [event.reason] : [])),
    ).toEqual(reason === null ? [] : [reason])
    return reason
  }

  test.each([
    ['is dropped above the size limit', 11, ['0123456789'], 'overloaded'],
    ['is accepted exactly at the size limit', 10, ['0123456789'], null],
    ['is dropped if the whole batch exceeds the size limit', 10, ['01234', '012345'], 'overloaded'],
    ['is accepted above the size limit if it is empty', 1000, [''], null],
    ['is accepted at any size if nothing is uncommitted', 0, ['x'.repeat(1000)], null],
  ] as const)('%s', (_, uncommittedSize, commands, reason) => {
    expect(
      dropReason(({ leader }) => void (leader.uncommittedSize = uncommittedSize), commands.map(command)),
    ).toBe(reason)
  })
})

describe('a membership change', () => {
  /** Proposes on a leader with the given configuration and pendingConfIndex, and returns the effects. */
  function propose(
    proposed: readonly ProposedEntry[],
    { options = {}, config = confState(), pending = 1 } = {},
  ) {
    const { raft, leader, events } = leaderFixture(options)
    raft.config = config
    leader.pendingConfIndex = pending
    const dropped = proposeOnLeader(raft, leader, proposed)
    const entries = raft.log.entriesFrom(3, Infinity)
    if (dropped !== null || typeof entries === 'string') throw new Error('the proposal was dropped')
    const refused = events.filter(({ type }) => type === 'confChangeRefused')
    return { types: entries.map(({ type }) => type), refused, entries, leader, events }
  }

  test.each([
    ['while another is unapplied', [v1('AddNode', 4)], { pending: 2 }, 'conf-change-in-progress'],
    ['in a joint configuration', [v1('AddNode', 4)], { config: joint }, 'already-joint'],
    ['if it leaves a configuration that is not joint', [emptyChange()], {}, 'not-joint'],
    ['if it auto-leaves a configuration that is not joint', [v2(null)], {}, 'not-joint'],
    ['if it is empty and explicit', [emptyChange('explicit')], {}, 'not-joint'],
    [
      'if it is empty and explicit in a joint configuration',
      [emptyChange('explicit')],
      { config: joint },
      'invalid-conf-change',
    ],
    [
      'if it removes the last voter',
      [v1('RemoveNode', 1)],
      { config: confState({ voters: [1] }) },
      'invalid-conf-change',
    ],
  ] as const)('is replaced by a no-op %s', (_, proposed, state, reason) => {
    const { refused, entries, leader, events } = propose(proposed, state)
    expect(refused).toMatchObject([{ index: 3, reason }])
    expect(entries).toEqual([entry(3, 1, null)])
    expect(leader.pendingConfIndex).toBe('pending' in state ? state.pending : 1)
    expect(typesOf(events)).toEqual(['confChangeRefused', 'entriesAppended'])
  })

  test('is limited to one per batch, without affecting the commands in it', () => {
    const { types, refused, leader } = propose([
      command('a'),
      v1('AddNode', 4),
      v1('AddNode', 5),
      command('b'),
    ])
    expect(types).toEqual(['EntryNormal', 'EntryConfChange', 'EntryNormal', 'EntryNormal'])
    expect(refused).toMatchObject([{ index: 5, reason: 'conf-change-in-progress' }])
    expect(leader.pendingConfIndex).toBe(4)
  })

  test('throws without changing state if it is malformed', () => {
    const { raft, leader } = leaderFixture()
    const malformed = v2({ version: 2, transition: 'auto', changes: [null, null] as never, context: null })
    expect(() => proposeOnLeader(raft, leader, [command('a'), malformed])).toThrow(TypeError)
    expect([raft.log.lastIndex, leader.uncommittedSize, leader.pendingConfIndex]).toEqual([2, 0, 1])
  })

  // Guards against quadratic copying of the rejections.
  test('is rejected after the first in a batch of 40,000 changes', () => {
    const changes = Array.from({ length: 40_000 }, (_, i) => v1('AddNode', i + 4))
    expect(propose(changes).refused).toHaveLength(39_999)
  })
})
