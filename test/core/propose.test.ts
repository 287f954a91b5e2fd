/** What a node does with proposals of its own application (§8). */

import { describe, expect, test } from 'vitest'
import type { ProposedEntry } from '../../src/core/messages.ts'
import { proposeAll, proposeOne } from '../../src/core/propose.ts'
import { becomeFollower } from '../../src/core/raft/transitions.ts'
import { bare, bareLeader, sentBy } from '../support/bare.ts'
import { bytes, entry } from '../support/entries.ts'

const command = (data: string): ProposedEntry => ({ type: 'EntryNormal', data: bytes(data) })
const remove = (nodeId: number): ProposedEntry => ({
  type: 'EntryConfChange',
  change: { version: 1, type: 'RemoveNode', nodeId, context: null },
})

describe('a leader', () => {
  test('appends a command, and says where', () => {
    const { raft } = bareLeader()
    expect(proposeOne(raft, bytes('a'))).toEqual({ index: 3, term: 1 })
    expect(raft.log.entriesFrom(3, Infinity)).toEqual([entry(3, 1, 'a')])
  })

  test('answers the place of the first of several', () => {
    const { raft } = bareLeader()
    expect(proposeAll(raft, [command('a'), command('b'), command('c')])).toEqual({ index: 3, term: 1 })
    expect(raft.log.lastIndex).toBe(5)
  })

  test('takes all or none: one that is too many leaves the log as it was', () => {
    const { raft } = bareLeader({ maxUncommittedSize: 10 })
    expect(proposeOne(raft, new Uint8Array(8))).toMatchObject({ index: 3 })
    expect(proposeAll(raft, [command('a'), command('too much')])).toEqual({ dropped: 'overloaded' })
    expect(proposeOne(raft, new Uint8Array(8))).toEqual({ dropped: 'overloaded' })
    expect(raft.log.lastIndex).toBe(3)
  })

  test('says why a membership change is not possible now, and that an empty entry stands in for it (thesis §4.1)', () => {
    const { raft } = bareLeader()
    expect(proposeAll(raft, [remove(3)])).toEqual({ index: 3, term: 1 })
    expect(proposeAll(raft, [remove(2)])).toEqual({ refused: 'conf-change-in-progress', index: 4, term: 1 })
    expect(raft.log.entriesFrom(4, Infinity)).toEqual([entry(4, 1, null)])
  })
})

describe('anybody else', () => {
  test('passes commands on to the leader it knows, all in one message', () => {
    const { raft } = bare()
    becomeFollower(raft, 4, 2)
    const entries = [command('a'), command('b')]
    expect(proposeAll(raft, entries)).toEqual({ forwarded: 2 })
    expect(proposeOne(raft, bytes('c'))).toEqual({ forwarded: 2 })
    expect(sentBy(raft).now).toMatchObject([
      { type: 'MsgProp', from: 1, to: 2, entries },
      { type: 'MsgProp', from: 1, to: 2, entries: [command('c')] },
    ])
    expect(raft.log.lastIndex).toBe(1)
  })

  test('knows nobody to pass them on to while there is no leader', () => {
    const { raft } = bare()
    expect(proposeOne(raft, bytes('a'))).toEqual({ dropped: 'no-leader' })
    expect(sentBy(raft)).toEqual({ now: [], later: [] })
  })

  test('keeps them when it is told not to forward', () => {
    const { raft } = bare({ disableProposalForwarding: true })
    becomeFollower(raft, 4, 2)
    expect(proposeOne(raft, bytes('a'))).toEqual({ dropped: 'forwarding-disabled' })
    expect(sentBy(raft)).toEqual({ now: [], later: [] })
  })
})
