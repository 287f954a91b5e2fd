/** Restoring and validating persisted state at startup (figure 2, thesis §3.8). */

import { type HardState, type LogReader, MemStorage, OptionsError, RawNode, StorageError } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { bytes, confState, entriesOf, snapshotAt } from '../../support/entries.ts'
import { message } from '../../support/messages.ts'
import { TestNode } from '../../support/test-node.ts'

const addNodeEntry = (nodeId: number, index: number) =>
  ({
    type: 'EntryConfChange',
    term: 2,
    index,
    change: { version: 1, type: 'AddNode', nodeId, context: null },
  }) as const

/**
 * Returns a storage with a snapshot at index 3 (term 1), and by default entries 4 to 8 (term 2) and commit
 * index 6.
 */
function createStorage(
  hardState: HardState | null = { term: 2, vote: 3, commit: 6 },
  terms: readonly number[] = [2, 2, 2, 2, 2],
): MemStorage {
  const storage = new MemStorage()
  storage.append({ hardState: null, entries: [], snapshot: snapshotAt(3, 1), mustSync: true })
  storage.append({ hardState, entries: entriesOf(terms, 4), snapshot: null, mustSync: true })
  return storage
}

test('a node starts at the beginning of its log if the snapshot is temporarily unavailable', () => {
  const storage = createStorage()
  Object.defineProperty(storage, 'snapshot', { value: () => 'temporarily-unavailable' })
  expect(new TestNode({ storage }).node.status()).toMatchObject({ applied: 3, firstIndex: 4, commit: 6 })
})

describe('a restarted node', () => {
  test('restores the snapshot’s configuration and replays the applied changes', () => {
    const storage = createStorage()
    storage.append({
      hardState: null,
      entries: [addNodeEntry(4, 5), addNodeEntry(5, 6)],
      snapshot: null,
      mustSync: true,
    })
    expect(new TestNode({ storage }).confState).toEqual(confState())
    expect(new TestNode({ storage, applied: 5 }).confState).toEqual(confState({ voters: [1, 2, 3, 4] }))
    expect(new TestNode({ storage, applied: 6 }).confState).toEqual(confState({ voters: [1, 2, 3, 4, 5] }))

    const changeAtFirstIndex = createStorage({ term: 2, vote: null, commit: 4 })
    changeAtFirstIndex.append({
      hardState: null,
      entries: [addNodeEntry(4, 4)],
      snapshot: null,
      mustSync: true,
    })
    expect(new TestNode({ storage: changeAtFirstIndex, applied: 4 }).confState).toEqual(
      confState({ voters: [1, 2, 3, 4] }),
    )
  })

  test('skips an invalid change during replay', () => {
    const storage = createStorage()
    const leave = { type: 'EntryConfChangeV2', term: 2, index: 5, change: null } as const
    storage.append({ hardState: null, entries: [leave, addNodeEntry(4, 6)], snapshot: null, mustSync: true })
    expect(new TestNode({ storage, applied: 6 }).confState).toEqual(confState({ voters: [1, 2, 3, 4] }))
  })

  test('raises its commit index to the snapshot index', () => {
    const storage = createStorage()
    storage.createSnapshot(5, confState(), bytes(''))
    storage.append({
      hardState: { term: 2, vote: 3, commit: 4 },
      entries: [],
      snapshot: null,
      mustSync: false,
    })
    expect(new TestNode({ storage }).node.status()).toMatchObject({ commit: 5, applied: 5 })
  })

  test('delivers all committed entries after the snapshot even if the stored configuration is newer', () => {
    const storage = createStorage()
    const newerConfig = { confState: confState({ voters: [1, 2] }), index: 6 }
    const testNode = new TestNode({
      storage: Object.assign(storage, { confState: () => newerConfig }),
    }).stabilize()

    expect(testNode.applied.map(({ index }) => index)).toEqual([4, 5, 6])
    expect(testNode.confState).toEqual(confState({ voters: [1, 2] }))
  })

  test('raises an unsynced commit index to the applied index', () => {
    const { node } = new TestNode({ storage: createStorage({ term: 2, vote: 3, commit: 4 }), applied: 6 })
    expect(node.status()).toMatchObject({ commit: 6, applied: 6 })
  })
})

describe('startup validation', () => {
  test.each([
    [
      'rejects entries without a hard state',
      createStorage(null),
      /null from hardState\(\), .* a vote may have been lost/,
    ],
    [
      'rejects a commit index beyond the log',
      createStorage({ term: 2, vote: null, commit: 9 }),
      /ends at 8, before commit index 9: entries were lost/,
    ],
    [
      'rejects entries of a higher term than the hard state',
      createStorage({ term: 1, vote: null, commit: 6 }),
      /the last entry has term 2 and the stored term is 1: a vote may have been lost/,
    ],
    [
      'rejects a single entry of a higher term than the hard state',
      createStorage({ term: 1, vote: null, commit: 3 }, [2]),
      /the last entry has term 2 and the stored term is 1: a vote may have been lost/,
    ],
  ])('%s', (_, storage, pattern) => {
    expect(() => new RawNode({ id: 1, storage })).toThrow(StorageError)
    expect(() => new RawNode({ id: 1, storage })).toThrow(pattern)
  })

  test('rejects a gap between the stored configuration and the log', () => {
    const storage = createStorage()
    storage.createSnapshot(6, confState(), bytes(''))
    storage.compact(6)
    const staleConfigStorage: LogReader = Object.assign(storage, {
      confState: () => ({ confState: confState(), index: 3 }),
    })
    expect(() => new RawNode({ id: 1, storage: staleConfigStorage, applied: 6 })).toThrow(StorageError)
  })

  test.each([
    ['before the stored log begins', 2, 'Restore it from the stored snapshot'],
    ['past the last index', 9, 'ahead of the log'],
  ])('rejects `applied` %s', (_, applied, advice) => {
    const act = (): unknown => new RawNode({ id: 1, storage: createStorage(), applied })
    expect(act).toThrow(OptionsError)
    expect(act).toThrow(expect.objectContaining({ option: 'applied', value: applied }))
    expect(act).toThrow(advice)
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

  test('a node confirms a lease only after persisting its term, and honors it after a restart', () => {
    const testNode = new TestNode({ ...lease, asyncStorageWrites: true })
    testNode.node.step({ type: 'MsgHeartbeat', from: 3, to: 1, term: 1, commit: 1, context: 1 })
    const { messages, storageAppend } = testNode.node.ready()
    expect(messages).toEqual([])
    expect(storageAppend?.responses).toMatchObject([{ type: 'MsgHeartbeatResp', context: 1 }])
    testNode.storage.append({ ...storageAppend!, mustSync: true })

    const restarted = new TestNode({ ...lease, storage: testNode.storage })
    restarted.step(voteRequest)
    expect(restarted.takeSent()).toEqual([])
  })
})

describe('the term of a snapshot', () => {
  /** Returns a storage that has only a snapshot, as after restoring a backup. */
  function snapshotOnlyStorage(): MemStorage {
    const storage = new MemStorage()
    storage.append({ hardState: null, entries: [], snapshot: snapshotAt(9, 7), mustSync: true })
    return storage
  }

  test('raises a lower term at startup', () => {
    const testNode = new TestNode({ storage: snapshotOnlyStorage() })
    expect(testNode.node.status()).toMatchObject({ term: 7, vote: null, commit: 9 })
    testNode.elect()
    expect(testNode.node.status()).toMatchObject({ role: 'leader', term: 8 })
    expect(testNode.takeSentOf('MsgApp')).toMatchObject([
      { term: 8, prevLogTerm: 7 },
      { term: 8, prevLogTerm: 7 },
    ])
  })

  test.each([
    ['no hard state', null],
    ['an older hard state', { term: 3, vote: 2, commit: 9 }],
  ] as const)('is persisted along with the next entries, given %s', (_, hardState) => {
    const storage = snapshotOnlyStorage()
    storage.append({ hardState, entries: [], snapshot: null, mustSync: true })
    const testNode = new TestNode({ storage })
    expect(testNode.node.status()).toMatchObject({ term: 7, vote: null })
    testNode.step(
      message('MsgApp', { term: 7, prevLogIndex: 9, prevLogTerm: 7, entries: entriesOf([7], 10), commit: 9 }),
    )
    expect(storage.hardState()).toMatchObject({ term: 7, vote: null })
    expect(new TestNode({ storage }).node.status()).toMatchObject({ term: 7, lastIndex: 10 })
  })

  test('is ignored for the bootstrap snapshot', () => {
    expect(new TestNode().node.status()).toMatchObject({ term: 0, commit: 1 })
  })

  test('raises the term when the application sends the snapshot before any election', () => {
    const testNode = new TestNode({ storage: new MemStorage() })
    testNode.step(message('MsgSnap', { term: 0, session: null, snapshot: snapshotAt(9, 7) }))
    expect(testNode.node.status()).toMatchObject({ term: 7, leader: null, commit: 9 })
    expect(testNode.storage.hardState()).toMatchObject({ term: 7 })
  })
})
