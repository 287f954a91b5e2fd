/**
 * If storage throws or returns invalid data, the node stops with a StorageError that every later call
 * rethrows.
 */

import { type LogReader, MemStorage, RawNode, StorageError } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { emptyConfState } from '../../src/core/conf-state.ts'
import { bytes, confState, entriesOf, entry, snapshotAt } from '../support/entries.ts'
import { faultyReader, readerOf } from '../support/faulty-storage.ts'
import { catchError } from '../support/invalid-input.ts'
import { message, rejection } from '../support/messages.ts'
import { TestNode } from '../support/test-node.ts'

type Method = keyof LogReader

const methods = ['hardState', 'confState', 'firstIndex', 'lastIndex', 'term', 'entries', 'snapshot'] as const

/** Makes the node win an election, replicate, retransmit and send a snapshot. */
function runLeaderScenario(testNode: TestNode, storage: MemStorage): void {
  testNode.elect().acknowledge()
  testNode.node.proposeBatch([bytes('a'), bytes('b')])
  testNode.stabilize().step(rejection(4, { term: 0, index: 0 }))
  testNode.stabilize().acknowledge(2)
  storage.createSnapshot(3, confState(), bytes('state'))
  storage.compact(3)
  testNode.node.propose(bytes('c'))
  testNode.stabilize()
  testNode.step({ ...rejection(4, { term: 0, index: 0 }), from: 3 } as never)
  expect(testNode.takeSentOf('MsgSnap')).toHaveLength(1)
  testNode.node.readIndex(bytes('r'))
  testNode.node.tick()
  testNode.stabilize()
}

/** Makes the node follow, fall behind, install a snapshot and campaign. */
function runFollowerScenario(testNode: TestNode): void {
  testNode.step(message('MsgApp', { entries: entriesOf([1, 1, 1], 2), commit: 3 }))
  testNode.step(message('MsgApp', { prevLogIndex: 9, entries: [entry(10, 1)] }))
  testNode.step(message('MsgHeartbeat', { commit: 4 }))
  testNode.step(message('MsgVote', { term: 2, lastLogIndex: 9 }))
  testNode.step(message('MsgApp', { term: 3, prevLogIndex: 4, entries: [entry(5, 3)], commit: 4 }))
  testNode.step(message('MsgSnap', { term: 3, snapshot: snapshotAt(9, 3) }))
  testNode.step(
    message('MsgApp', { term: 3, prevLogIndex: 9, prevLogTerm: 3, entries: [entry(10, 3)], commit: 10 }),
  )
  testNode.node.campaign()
  testNode.stabilize()
}

/** Returns a storage with unapplied entries from an earlier run. */
function restartedStorage(): MemStorage {
  const storage = MemStorage.bootstrap({ voters: [1, 2, 3] })
  storage.append({
    hardState: { term: 1, vote: null, commit: 3 },
    entries: entriesOf([1, 1, 1, 1], 2),
    snapshot: null,
    mustSync: true,
  })
  return storage
}

const scenarios: readonly (readonly [
  string,
  () => MemStorage,
  (testNode: TestNode, storage: MemStorage) => void,
])[] = [
  ['a leader', () => MemStorage.bootstrap({ voters: [1, 2, 3] }), runLeaderScenario],
  ['a follower', () => MemStorage.bootstrap({ voters: [1, 2, 3] }), runFollowerScenario],
  ['a restarted leader', restartedStorage, (testNode) => testNode.elect().acknowledge()],
]

/** One call of every RawNode method, some with invalid arguments. */
const methodCalls: readonly ((testNode: TestNode) => unknown)[] = [
  ({ node }) => node.tick(),
  ({ node }) => node.step(message('MsgHeartbeat')),
  ({ node }) => node.step(undefined as never),
  ({ node }) => node.propose(bytes('x')),
  ({ node }) => node.proposeBatch([]),
  ({ node }) => node.proposeConfChange({ version: 1, type: 'AddNode', nodeId: 4, context: null }),
  ({ node }) => node.applyConfChange(undefined as never),
  ({ node }) => node.skipConfChange(undefined as never),
  ({ node }) => node.campaign(),
  ({ node }) => node.hasReady(),
  ({ node }) => node.ready(),
  ({ node }) => node.advance(undefined as never),
  ({ node }) => node.readIndex(bytes('x')),
  ({ node }) => node.transferLeadership(2),
  ({ node }) => node.forgetLeader(),
  ({ node }) => node.reportUnreachable(2),
  ({ node }) => node.reportSnapshot(2, 'finish'),
  ({ node }) => node.status(),
]

/**
 * Reruns the scenario with a fault at each call number that `nextCall` selects. Returns the number of faults
 * injected.
 */
function injectFaults(
  scenario: (typeof scenarios)[number],
  method: Method,
  instead: () => unknown,
  nextCall: (call: number) => number,
): number {
  const [, createStorage, run] = scenario
  let faults = 0
  for (let call = 1; ; call = nextCall(call)) {
    const storage = createStorage()
    const { state, reader } = faultyReader(storage, { method, call, instead })
    let testNode: TestNode | null = null
    let thrown: unknown = null
    try {
      testNode = new TestNode({ storage, reader, invariants: undefined })
      run(testNode, storage)
    } catch (error) {
      thrown = error
    }
    if (!state.triggered) {
      expect(thrown).toBeNull()
      return faults
    }
    faults++
    expect(thrown).toBeInstanceOf(StorageError)
    expect((thrown as StorageError).code).toBe('ERR_STORAGE')
    expect((thrown as StorageError).message).toMatch(new RegExp(`^Storage .*${method}\\(`))
    const stopped = testNode
    if (stopped !== null)
      for (const callMethod of methodCalls) expect(catchError(() => callMethod(stopped))).toBe(thrown)
  }
}

describe.each(scenarios)('%s', (...scenario) => {
  test.each(methods)('stops if any call of %s() throws', (method) => {
    const fail = (): never => {
      throw new Error('disk failure')
    }
    const faults = injectFaults(scenario, method, fail, (call) => call + 1)
    // The configuration is read once, at startup. Only the leader scenario must read a snapshot.
    if (method === 'confState') expect(faults).toBe(1)
    else if (method !== 'snapshot') expect(faults).toBeGreaterThan(0)
    else if (scenario[0] === 'a leader') expect(faults).toBeGreaterThan(0)
  })

  test.each(methods)('stops if %s() returns a malformed value', (method) => {
    for (const malformed of [undefined, NaN, 'x', -1, {}, Promise.resolve(1)])
      injectFaults(
        scenario,
        method,
        () => malformed,
        (call) => Math.ceil(call * 1.4),
      )
    if (method !== 'hardState')
      injectFaults(
        scenario,
        method,
        () => null,
        (call) => Math.ceil(call * 1.4),
      )
  })
})

describe('results that contradict what was written', () => {
  /** Returns a leader with three entries, whose storage methods are then overridden. */
  function leaderWith(overrides: Partial<LogReader>): TestNode {
    const storage = MemStorage.bootstrap({ voters: [1, 2, 3] })
    const reader = readerOf(storage)
    const testNode = new TestNode({ storage, reader }).elect().acknowledge()
    testNode.node.proposeBatch([bytes('a'), bytes('b')])
    testNode.stabilize().acknowledge()
    Object.assign(reader, overrides)
    return testNode
  }

  function exerciseStorage(testNode: TestNode): void {
    testNode.node.propose(bytes('c'))
    testNode.stabilize().step(rejection(5, { term: 0, index: 0 }))
    testNode.stabilize().acknowledge()
    testNode.step({ ...rejection(4, { term: 0, index: 0 }), from: 3 } as never)
    testNode.step(message('MsgHeartbeatResp', { from: 3 }))
    testNode.step(message('MsgVote', { term: 9, lastLogIndex: 9, lastLogTerm: 9 }))
    testNode.node.campaign()
  }

  test('the scenario succeeds with a correct storage', () => {
    expect(() => exerciseStorage(leaderWith({}))).not.toThrow()
  })

  test.each<[string, Partial<LogReader>]>([
    ['a last index below the first', { lastIndex: () => 0 }],
    ['a last index below the commit index', { lastIndex: () => 2 }],
    ['a last index beyond the written entries', { lastIndex: () => 40 }],
    ['a last index of MAX_SAFE_INTEGER', { lastIndex: () => Number.MAX_SAFE_INTEGER }],
    ['entries that disagree with term()', { entries: (lo) => [entry(lo, 77)] }],
    ['an unavailable last term', { term: () => 'unavailable' }],
    ['a gap among the entries', { entries: () => [entry(2, 1), entry(4, 1)] }],
    ['entries outside the requested range', { entries: () => [entry(1, 1)] }],
    ['unavailable entries within the log', { entries: () => 'unavailable' }],
  ])('stops on %s', (_, overrides) => {
    const testNode = leaderWith(overrides)
    const thrown = catchError(() => exerciseStorage(testNode))
    expect(thrown).toBeInstanceOf(StorageError)
    for (const callMethod of methodCalls) expect(catchError(() => callMethod(testNode))).toBe(thrown)
  })

  test('stops on a snapshot older than the compacted prefix', () => {
    const storage = MemStorage.bootstrap({ voters: [1, 2, 3] })
    const reader = readerOf(storage, { snapshot: () => snapshotAt(1, 1) })
    const testNode = new TestNode({ storage, reader }).elect().acknowledge(2)
    storage.createSnapshot(2, confState(), bytes(''))
    storage.compact(2)

    expect(() => testNode.step(message('MsgHeartbeatResp', { from: 3 }))).toThrow(StorageError)
  })
})

test('refuses to start from a configuration without voters at a nonzero index', () => {
  // After applying its own AddNode, the node would be the only voter and could elect itself.
  const storage = MemStorage.bootstrap({ voters: [1, 2, 3] })
  const reader = readerOf(storage, { confState: () => ({ confState: emptyConfState, index: 1 }) })
  expect(() => new RawNode({ id: 4, storage: reader })).toThrow(StorageError)
  expect(() => storage.saveConfState(emptyConfState, 1)).toThrow(/there is no voter/)
})

test('refuses to start from voters stored at index 0', () => {
  // No entry or snapshot carries these voters, so a node added later would consider itself the only one.
  const reader = readerOf(new MemStorage(), { confState: () => ({ confState: confState(), index: 0 }) })
  expect(() => new RawNode({ id: 1, storage: reader })).toThrow(/voters that no snapshot records/)
})

test('a storage failure in status() stops the node', () => {
  const storage = MemStorage.bootstrap({ voters: [1, 2, 3] })
  const reader = readerOf(storage)
  const testNode = new TestNode({ storage, reader, invariants: undefined })
  Object.assign(reader, {
    firstIndex: () => {
      throw new Error('disk failure')
    },
  })
  const thrown = catchError(() => testNode.node.status())
  expect(thrown).toBeInstanceOf(StorageError)

  Object.assign(reader, { firstIndex: () => storage.firstIndex() })
  for (const callMethod of methodCalls) expect(catchError(() => callMethod(testNode))).toBe(thrown)
})

describe('results that the contract allows', () => {
  /** Returns the leader of three nodes, whose storage methods are then overridden. */
  function leader(overrides: Partial<LogReader>) {
    const storage = MemStorage.bootstrap({ voters: [1, 2, 3] })
    const reader = readerOf(storage)
    const testNode = new TestNode({ storage, reader }).elect().acknowledge(2)
    Object.assign(reader, overrides)
    return { testNode, reader, storage }
  }

  test('retries a temporarily unavailable snapshot', () => {
    const { testNode, reader, storage } = leader({ snapshot: () => 'temporarily-unavailable' })
    testNode.step({ ...rejection(1, { term: 0, index: 0 }), from: 3 } as never)
    testNode.step(message('MsgHeartbeatResp', { from: 3 }))
    expect(testNode.takeSentOf('MsgSnap')).toEqual([])

    Object.assign(reader, { snapshot: () => storage.snapshot() })
    testNode.step(message('MsgHeartbeatResp', { from: 3 }))
    expect(testNode.takeSentOf('MsgSnap')).toMatchObject([{ to: 3, snapshot: { index: 1 } }])
  })

  test('sends a snapshot if the entries turn out to be compacted', () => {
    const { testNode } = leader({ entries: () => 'compacted' })
    testNode.step(message('MsgAppResp', { from: 3, session: null, match: 1 }))
    expect(testNode.takeSent().map(({ type, to }) => [type, to])).toEqual([['MsgSnap', 3]])
  })

  test('tolerates compacted and unavailable terms', () => {
    const storage = restartedStorage()
    const reader = readerOf(storage, { term: (index) => (index < 3 ? 'compacted' : storage.term(index)) })
    const node = new RawNode({ id: 1, storage: reader })
    expect(() => node.step(message('MsgApp', { prevLogIndex: 9, entries: [] }))).not.toThrow()
  })
})
