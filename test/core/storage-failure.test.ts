/** If storage throws or returns invalid data, the node stops with a StorageError that every later call rethrows. */

import { type LogReader, MemStorage, RawNode, StorageError } from 'quorate'
import { describe, expect, test } from 'vitest'
import { bytes, confState, entriesOf, entry, snapshotAt } from '../support/entries.ts'
import { emptyConfState } from '../../src/core/conf-state.ts'
import { faultyReader, readerOf } from '../support/faulty-storage.ts'
import { message, rejection } from '../support/messages.ts'
import { catchError } from '../support/invalid-input.ts'
import { Solo } from '../support/solo.ts'

type Method = keyof LogReader

const methods = ['hardState', 'confState', 'firstIndex', 'lastIndex', 'term', 'entries', 'snapshot'] as const

/** Makes the node win an election, replicate, retransmit and send a snapshot. */
function lead(solo: Solo, storage: MemStorage): void {
  solo.elect().acknowledge()
  solo.node.proposeBatch([bytes('a'), bytes('b')])
  solo.stabilize().step(rejection(4, { term: 0, index: 0 }))
  solo.stabilize().acknowledge(2)
  storage.createSnapshot(3, confState(), bytes('state'))
  storage.compact(3)
  solo.node.propose(bytes('c'))
  solo.stabilize()
  solo.step({ ...rejection(4, { term: 0, index: 0 }), from: 3 } as never)
  expect(solo.takeSentOf('MsgSnap')).toHaveLength(1)
  solo.node.readIndex(bytes('r'))
  solo.node.tick()
  solo.stabilize()
}

/** Makes the node follow, fall behind, install a snapshot and campaign. */
function follow(solo: Solo): void {
  solo.step(message('MsgApp', { entries: entriesOf([1, 1, 1], 2), commit: 3 }))
  solo.step(message('MsgApp', { prevLogIndex: 9, entries: [entry(10, 1)] }))
  solo.step(message('MsgHeartbeat', { commit: 4 }))
  solo.step(message('MsgVote', { term: 2, lastLogIndex: 9 }))
  solo.step(message('MsgApp', { term: 3, prevLogIndex: 4, entries: [entry(5, 3)], commit: 4 }))
  solo.step(message('MsgSnap', { term: 3, snapshot: snapshotAt(9, 3) }))
  solo.step(
    message('MsgApp', { term: 3, prevLogIndex: 9, prevLogTerm: 3, entries: [entry(10, 3)], commit: 10 }),
  )
  solo.node.campaign()
  solo.stabilize()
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

const scenarios: readonly (readonly [string, () => MemStorage, (solo: Solo, storage: MemStorage) => void])[] =
  [
    ['a leader', () => MemStorage.bootstrap({ voters: [1, 2, 3] }), lead],
    ['a follower', () => MemStorage.bootstrap({ voters: [1, 2, 3] }), follow],
    ['a restarted leader', restartedStorage, (solo) => solo.elect().acknowledge()],
  ]

/** One call of every RawNode method, some with invalid arguments. */
const calls: readonly ((solo: Solo) => unknown)[] = [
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
  ({ node }) => node.setPriority(1),
  ({ node }) => node.setRandomizedElectionTimeout(5),
  ({ node }) => node.bootstrap([]),
  ({ node }) => node.status(),
]

/** Reruns the scenario with a fault at each call number that `next` selects. Returns the number of faults injected. */
function injectFaults(
  scenario: (typeof scenarios)[number],
  method: Method,
  instead: () => unknown,
  next: (call: number) => number,
): number {
  const [, make, run] = scenario
  let faults = 0
  for (let call = 1; ; call = next(call)) {
    const storage = make()
    const { state, reader } = faultyReader(storage, { method, call, instead })
    let solo: Solo | null = null
    let thrown: unknown = null
    try {
      solo = new Solo({ storage, reader, invariants: undefined })
      run(solo, storage)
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
    const stopped = solo
    if (stopped !== null) for (const each of calls) expect(catchError(() => each(stopped))).toBe(thrown)
  }
}

describe.each(scenarios)('%s', (...scenario) => {
  test.each(methods)('stops if any call of %s() throws', (method) => {
    const fail = (): never => {
      throw new Error('disk on fire')
    }
    const faults = injectFaults(scenario, method, fail, (call) => call + 1)
    // The configuration is read once, at startup, and only a leader sends snapshots.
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
  function leaderWith(overrides: Partial<LogReader>): Solo {
    const storage = MemStorage.bootstrap({ voters: [1, 2, 3] })
    const reader = readerOf(storage)
    const solo = new Solo({ storage, reader }).elect().acknowledge()
    solo.node.proposeBatch([bytes('a'), bytes('b')])
    solo.stabilize().acknowledge()
    Object.assign(reader, overrides)
    return solo
  }

  function exerciseStorage(solo: Solo): void {
    solo.node.propose(bytes('c'))
    solo.stabilize().step(rejection(5, { term: 0, index: 0 }))
    solo.stabilize().acknowledge()
    solo.step({ ...rejection(4, { term: 0, index: 0 }), from: 3 } as never)
    solo.step(message('MsgHeartbeatResp', { from: 3 }))
    solo.step(message('MsgVote', { term: 9, lastLogIndex: 9, lastLogTerm: 9 }))
    solo.node.campaign()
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
    const solo = leaderWith(overrides)
    const thrown = catchError(() => exerciseStorage(solo))
    expect(thrown).toBeInstanceOf(StorageError)
    for (const each of calls) expect(catchError(() => each(solo))).toBe(thrown)
  })

  test('stops on a snapshot older than the compacted prefix', () => {
    const storage = MemStorage.bootstrap({ voters: [1, 2, 3] })
    const reader = readerOf(storage, { snapshot: () => snapshotAt(1, 1) })
    const solo = new Solo({ storage, reader }).elect().acknowledge(2)
    storage.createSnapshot(2, confState(), bytes(''))
    storage.compact(2)

    expect(() => solo.step(message('MsgHeartbeatResp', { from: 3 }))).toThrow(StorageError)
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
  const solo = new Solo({ storage, reader, invariants: undefined })
  Object.assign(reader, {
    firstIndex: () => {
      throw new Error('disk on fire')
    },
  })
  const thrown = catchError(() => solo.node.status())
  expect(thrown).toBeInstanceOf(StorageError)

  Object.assign(reader, { firstIndex: () => storage.firstIndex() })
  for (const each of calls) expect(catchError(() => each(solo))).toBe(thrown)
})

describe('results that the contract allows', () => {
  /** Returns the leader of three nodes, whose storage methods are then overridden. */
  function leader(overrides: Partial<LogReader>) {
    const storage = MemStorage.bootstrap({ voters: [1, 2, 3] })
    const reader = readerOf(storage)
    const solo = new Solo({ storage, reader }).elect().acknowledge(2)
    Object.assign(reader, overrides)
    return { solo, reader, storage }
  }

  test('retries a temporarily unavailable snapshot', () => {
    const { solo, reader, storage } = leader({ snapshot: () => 'temporarily-unavailable' })
    solo.step({ ...rejection(1, { term: 0, index: 0 }), from: 3 } as never)
    solo.step(message('MsgHeartbeatResp', { from: 3 }))
    expect(solo.takeSentOf('MsgSnap')).toEqual([])

    Object.assign(reader, { snapshot: () => storage.snapshot() })
    solo.step(message('MsgHeartbeatResp', { from: 3 }))
    expect(solo.takeSentOf('MsgSnap')).toMatchObject([{ to: 3, snapshot: { index: 1 } }])
  })

  test('sends a snapshot if the entries turn out to be compacted', () => {
    const { solo } = leader({ entries: () => 'compacted' })
    solo.step(message('MsgHeartbeatResp', { from: 3 }))
    expect(solo.takeSent().map(({ type, to }) => [type, to])).toEqual([['MsgSnap', 3]])
  })

  test('tolerates compacted and unavailable terms', () => {
    const storage = restartedStorage()
    const reader = readerOf(storage, { term: (index) => (index < 3 ? 'compacted' : storage.term(index)) })
    const node = new RawNode({ id: 1, storage: reader })
    expect(() => node.step(message('MsgApp', { prevLogIndex: 9, entries: [] }))).not.toThrow()
  })
})
