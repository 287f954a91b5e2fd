/** Restoring and validating persisted state at startup (figure 2, thesis §3.8). */

import { type HardState, type LogReader, MemStorage, OptionsError, RawNode, StorageError } from 'quorate'
import { describe, expect, test } from 'vitest'
import { bytes, confState, entriesOf, snapshotAt } from '../../support/entries.ts'
import { message } from '../../support/messages.ts'
import { Solo } from '../../support/solo.ts'

const add = (nodeId: number, index: number) =>
  ({
    type: 'EntryConfChange',
    term: 2,
    index,
    change: { version: 1, type: 'AddNode', nodeId, context: null },
  }) as const

/** Returns a storage with a snapshot at index 3 (term 1), and by default entries 4 to 8 (term 2) and commit index 6. */
function stored(
  hardState: HardState | null = { term: 2, vote: 3, commit: 6 },
  terms: readonly number[] = [2, 2, 2, 2, 2],
): MemStorage {
  const storage = new MemStorage()
  storage.append({ hardState: null, entries: [], snapshot: snapshotAt(3, 1), mustSync: true })
  storage.append({ hardState, entries: entriesOf(terms, 4), snapshot: null, mustSync: true })
  return storage
}

test('a node starts at the beginning of its log if the snapshot is temporarily unavailable', () => {
  const storage = stored()
  Object.defineProperty(storage, 'snapshot', { value: () => 'temporarily-unavailable' })
  expect(new Solo({ storage }).node.status()).toMatchObject({ applied: 3, firstIndex: 4, commit: 6 })
})

describe('a restarted node', () => {
  test('restores its term, vote and log as a follower without a leader', () => {
    const { node } = new Solo({ storage: stored() })
    expect(node.status()).toMatchObject({
      role: 'follower',
      term: 2,
      vote: 3,
      leader: null,
      commit: 6,
      applied: 3,
      firstIndex: 4,
      lastIndex: 8,
    })
  })

  test('delivers the committed entries after the snapshot', () => {
    const solo = new Solo({ storage: stored() }).stabilize()
    expect(solo.applied.map(({ index }) => index)).toEqual([4, 5, 6])
  })

  test('does not deliver applied entries again', () => {
    const solo = new Solo({ storage: stored(), applied: 5 }).stabilize()
    expect(solo.applied.map(({ index }) => index)).toEqual([6])
  })

  test('restores the snapshot’s configuration and replays the applied changes', () => {
    const storage = stored()
    storage.append({ hardState: null, entries: [add(4, 5), add(5, 6)], snapshot: null, mustSync: true })
    expect(new Solo({ storage }).confState).toEqual(confState())
    expect(new Solo({ storage, applied: 5 }).confState).toEqual(confState({ voters: [1, 2, 3, 4] }))
    expect(new Solo({ storage, applied: 6 }).confState).toEqual(confState({ voters: [1, 2, 3, 4, 5] }))

    const first = stored({ term: 2, vote: null, commit: 4 })
    first.append({ hardState: null, entries: [add(4, 4)], snapshot: null, mustSync: true })
    expect(new Solo({ storage: first, applied: 4 }).confState).toEqual(confState({ voters: [1, 2, 3, 4] }))
  })

  test('skips an invalid change during replay', () => {
    const storage = stored()
    const leave = { type: 'EntryConfChangeV2', term: 2, index: 5, change: null } as const
    storage.append({ hardState: null, entries: [leave, add(4, 6)], snapshot: null, mustSync: true })
    expect(new Solo({ storage, applied: 6 }).confState).toEqual(confState({ voters: [1, 2, 3, 4] }))
  })

  test('raises its commit index to the snapshot index', () => {
    const storage = stored()
    storage.createSnapshot(5, confState(), bytes(''))
    storage.append({
      hardState: { term: 2, vote: 3, commit: 4 },
      entries: [],
      snapshot: null,
      mustSync: false,
    })
    expect(new Solo({ storage }).node.status()).toMatchObject({ commit: 5, applied: 5 })
  })

  test('applies from the snapshot even if the stored configuration is newer', () => {
    const storage = stored()
    const later = { confState: confState({ voters: [1, 2] }), index: 6 }
    const solo = new Solo({ storage: Object.assign(storage, { confState: () => later }) }).stabilize()

    expect(solo.applied.map(({ index }) => index)).toEqual([4, 5, 6])
    expect(solo.confState).toEqual(confState({ voters: [1, 2] }))
  })

  test('raises an unsynced commit index to the applied index', () => {
    const { node } = new Solo({ storage: stored({ term: 2, vote: 3, commit: 4 }), applied: 6 })
    expect(node.status()).toMatchObject({ commit: 6, applied: 6 })
  })
})

describe('startup validation', () => {
  test.each([
    [
      'rejects entries without a hard state',
      stored(null),
      /null from hardState\(\), .* a vote may have been lost/,
    ],
    [
      'rejects a commit index beyond the log',
      stored({ term: 2, vote: null, commit: 9 }),
      /ends at 8, before commit index 9: entries were lost/,
    ],
    [
      'rejects entries of a higher term than the hard state',
      stored({ term: 1, vote: null, commit: 6 }),
      /the last entry has term 2 and the stored term is 1: a vote may have been lost/,
    ],
    [
      'rejects a single entry of a higher term than the hard state',
      stored({ term: 1, vote: null, commit: 3 }, [2]),
      /the last entry has term 2 and the stored term is 1: a vote may have been lost/,
    ],
  ])('%s', (_, storage, pattern) => {
    expect(() => new RawNode({ id: 1, storage })).toThrow(StorageError)
    expect(() => new RawNode({ id: 1, storage })).toThrow(pattern)
  })

  test('rejects a gap between the stored configuration and the log', () => {
    const storage = stored()
    storage.createSnapshot(6, confState(), bytes(''))
    storage.compact(6)
    const early: LogReader = Object.assign(storage, {
      confState: () => ({ confState: confState(), index: 3 }),
    })
    expect(() => new RawNode({ id: 1, storage: early, applied: 6 })).toThrow(StorageError)
  })

  test.each([
    ['before the stored log begins', 2],
    ['past the last index', 9],
  ])('rejects `applied` %s', (_, applied) => {
    const act = (): unknown => new RawNode({ id: 1, storage: stored(), applied })
    expect(act).toThrow(OptionsError)
    expect(act).toThrow(expect.objectContaining({ option: 'applied', value: applied }))
  })
})

describe('with lease reads (thesis §6.4.1)', () => {
  const lease = { readOnly: 'lease-based', checkQuorum: true, electionTick: 4 } as const
  const voteRequest = {
    type: 'MsgVote',
    from: 2,
    to: 1,
    term: 5,
    lastLogIndex: 9,
    lastLogTerm: 2,
    transfer: false,
    priority: 0,
    committed: null,
  } as const

  test('a restarted node does not vote for an election timeout', () => {
    const solo = new Solo({ storage: stored(), ...lease })
    solo.step(voteRequest)
    expect(solo.takeSent()).toEqual([])
    for (let i = 0; i < 4; i++) solo.node.tick()
    solo.step(voteRequest)
    expect(solo.takeSentOf('MsgVoteResp')).toMatchObject([{ reject: false }])
  })

  test('a node confirms a lease only after persisting its term, and honors it after a restart', () => {
    const solo = new Solo({ ...lease, asyncStorageWrites: true })
    solo.node.step({ type: 'MsgHeartbeat', from: 3, to: 1, term: 1, commit: 1, context: 1 })
    const { messages, storageAppend } = solo.node.ready()
    expect(messages).toEqual([])
    expect(storageAppend?.responses).toMatchObject([{ type: 'MsgHeartbeatResp', context: 1 }])
    solo.storage.append({ ...storageAppend!, mustSync: true })

    const restarted = new Solo({ ...lease, storage: solo.storage })
    restarted.step(voteRequest)
    expect(restarted.takeSent()).toEqual([])
  })
})

describe('election timeouts (§5.2)', () => {
  test.each([
    [0, 10],
    [0.5, 15],
    [0.99, 19],
    [1, 19],
    [-1, 10],
    [7, 19],
    [NaN, 10],
  ])('a random value of %d gives %i ticks', (drawn, ticks) => {
    const { node } = new Solo({ random: () => drawn })
    expect(node.status().randomizedElectionTimeout).toBe(ticks)
  })

  test('are randomized again on each role change', () => {
    let calls = 0
    const solo = new Solo({ random: () => (calls++ % 10) / 10 })
    const before = calls
    solo.elect()
    expect(calls).toBeGreaterThan(before + 1)
  })
})

describe('the term of a snapshot', () => {
  /** Returns a storage that has only a snapshot, as after restoring a backup. */
  function backup(): MemStorage {
    const storage = new MemStorage()
    storage.append({ hardState: null, entries: [], snapshot: snapshotAt(9, 7), mustSync: true })
    return storage
  }

  test('raises a lower term at startup', () => {
    const solo = new Solo({ storage: backup() })
    expect(solo.node.status()).toMatchObject({ term: 7, vote: null, commit: 9 })
    solo.elect()
    expect(solo.node.status()).toMatchObject({ role: 'leader', term: 8 })
    expect(solo.takeSentOf('MsgApp')).toMatchObject([
      { term: 8, prevLogTerm: 7 },
      { term: 8, prevLogTerm: 7 },
    ])
  })

  test.each([
    ['no hard state', null],
    ['an older hard state', { term: 3, vote: 2, commit: 9 }],
  ] as const)('is persisted along with the next entries, given %s', (_, hardState) => {
    const storage = backup()
    storage.append({ hardState, entries: [], snapshot: null, mustSync: true })
    const solo = new Solo({ storage })
    expect(solo.node.status()).toMatchObject({ term: 7, vote: null })
    solo.step(
      message('MsgApp', { term: 7, prevLogIndex: 9, prevLogTerm: 7, entries: entriesOf([7], 10), commit: 9 }),
    )
    expect(storage.hardState()).toMatchObject({ term: 7, vote: null })
    expect(new Solo({ storage }).node.status()).toMatchObject({ term: 7, lastIndex: 10 })
  })

  test('is ignored for the bootstrap snapshot', () => {
    expect(new Solo().node.status()).toMatchObject({ term: 0, commit: 1 })
  })

  test('raises the term when the application sends the snapshot before any election', () => {
    const solo = new Solo({ storage: new MemStorage() })
    solo.step(message('MsgSnap', { term: 0, session: null, snapshot: snapshotAt(9, 7) }))
    expect(solo.node.status()).toMatchObject({ term: 7, leader: null, commit: 9 })
    expect(solo.storage.hardState()).toMatchObject({ term: 7 })
  })
})
