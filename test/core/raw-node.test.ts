import { runInNewContext } from 'node:vm'
import { type ConfChange, type ConfChangeEntry, LogLostError, MemStorage, RawNode } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { bytes, confState, entriesOf } from '../support/entries.ts'
import { catchError } from '../support/invalid-input.ts'
import { message } from '../support/messages.ts'
import { TestNode } from '../support/test-node.ts'

const addNode = (nodeId: number): ConfChange => ({ version: 1, type: 'AddNode', nodeId, context: null })

/** Returns a follower of node 2. */
function follower(options = {}): TestNode {
  const testNode = new TestNode(options)
  testNode.step(message('MsgHeartbeat'))
  testNode.takeSent()
  return testNode
}

describe('propose', () => {
  test('a leader appends and returns the first index and the term', () => {
    const testNode = new TestNode().elect()
    expect(testNode.node.propose(bytes('a'))).toEqual({ index: 3, term: 1 })
    expect(testNode.node.proposeBatch([bytes('b'), bytes('c')])).toEqual({ index: 4, term: 1 })
    expect(testNode.node.status().lastIndex).toBe(5)
  })

  test.each([4, 10_000])('keeps a plain copy of a Buffer of %i bytes', (size) => {
    const testNode = follower()
    const scratch = Buffer.alloc(size, 1)
    testNode.node.propose(scratch)
    testNode.node.proposeBatch([scratch.fill(2)])
    testNode.node.readIndex(scratch.fill(3))
    scratch.fill(4)

    const sent = testNode.stabilize().takeSent()
    const [first, second, third] = [1, 2, 3].map((byte) => new Uint8Array(size).fill(byte))
    expect(sent).toEqual([
      expect.objectContaining({ entries: [{ type: 'EntryNormal', data: first }] }),
      expect.objectContaining({ entries: [{ type: 'EntryNormal', data: second }] }),
      expect.objectContaining({ context: third }),
    ])
  })

  test('a leader appends a copy', () => {
    const testNode = new TestNode().elect()
    const scratch = Buffer.from('a')
    testNode.node.propose(scratch)
    testNode.node.proposeBatch([scratch.fill('b')])
    scratch.fill('c')
    expect(testNode.node.ready().entries).toEqual(
      ['a', 'b'].map((text) => expect.objectContaining({ data: bytes(text) }) as unknown),
    )
  })

  test('a follower forwards and returns the leader', () => {
    const testNode = follower()
    expect(testNode.node.propose(bytes('a'))).toEqual({ forwarded: 2 })
    expect(testNode.stabilize().takeSent()).toEqual([
      { type: 'MsgProp', from: 1, to: 2, entries: [{ type: 'EntryNormal', data: bytes('a') }] },
    ])
  })

  test('a leader drops proposals during a transfer (thesis §3.10)', () => {
    const testNode = new TestNode().elect()
    testNode.node.transferLeadership(2)
    expect(testNode.node.propose(bytes('a'))).toEqual({ dropped: 'transferring' })
    expect(testNode.step(message('MsgProp'))).toEqual({ dropped: 'transferring' })
  })

  test('entries from an earlier leader do not affect the uncommitted size', () => {
    const testNode = new TestNode({ maxUncommittedSize: 10 })
    testNode.step(message('MsgApp', { entries: entriesOf([1, 1, 1], 2) }))
    testNode.elect()
    for (const from of [2, 3])
      testNode.step(message('MsgAppResp', { from, term: 2, session: from, match: 5 }))
    expect(testNode.node.status()).toMatchObject({ applied: 5, uncommittedSize: 0 })
    expect(testNode.node.propose(bytes('1234567890'))).toMatchObject({ index: 6 })
    expect(testNode.node.propose(bytes('1'))).toEqual({ dropped: 'overloaded' })
  })

  test('drops local and forwarded proposals that would overflow the index', () => {
    const storage = new MemStorage()
    const index = Number.MAX_SAFE_INTEGER - 4
    const snapshot = { index, term: 1, confState: confState({ voters: [1] }), data: bytes('') }
    storage.append({
      hardState: { term: 1, vote: null, commit: index },
      entries: [],
      snapshot,
      mustSync: true,
    })
    const testNode = new TestNode({ storage }).elect()
    expect(testNode.node.status()).toMatchObject({ role: 'leader', lastIndex: Number.MAX_SAFE_INTEGER - 3 })
    expect(testNode.node.proposeBatch([bytes('a'), bytes('b')])).toEqual({ dropped: 'index-overflow' })
    expect(testNode.node.propose(bytes('a'))).toMatchObject({ index: Number.MAX_SAFE_INTEGER - 2 })
    expect(testNode.node.propose(bytes('a'))).toEqual({ dropped: 'index-overflow' })
    const forwarded = { ...message('MsgProp'), entries: [{ type: 'EntryNormal', data: null }] } as const
    expect(testNode.node.step(forwarded)).toEqual({ dropped: 'index-overflow' })
  })
})

describe('configuration changes', () => {
  test('applying a change again has no effect', () => {
    const testNode = new TestNode({ voters: [1] }).elect()
    const index = testNode.node.proposeConfChange(addNode(4)).index as number
    testNode.stabilize()
    const committed: ConfChangeEntry = {
      type: 'EntryConfChange',
      term: 1,
      index,
      change: addNode(4) as never,
    }
    expect(testNode.node.applyConfChange(committed)).toEqual(confState({ voters: [1, 4] }))
    expect(testNode.node.skipConfChange(committed)).toEqual(confState({ voters: [1, 4] }))
  })
})

describe('transferLeadership (thesis §3.10)', () => {
  test.each<[string, number, object]>([
    ['starts a transfer to a voter', 2, { started: 2 }],
    ['rejects the leader itself', 1, { refused: 'already-leader' }],
    ['rejects a learner', 4, { refused: 'not-a-voter' }],
    ['rejects a non-member', 9, { refused: 'not-a-voter' }],
  ])('%s', (_, target, result) => {
    expect(new TestNode({ learners: [4] }).elect().node.transferLeadership(target)).toEqual(result)
  })

  test('a follower forwards the request', () => {
    const testNode = follower()
    expect(testNode.node.transferLeadership(3)).toEqual({ forwarded: 2 })
    expect(testNode.stabilize().takeSent()).toEqual([{ type: 'MsgTransferLeader', from: 3, to: 2, term: 1 }])
  })
})

describe('readIndex (thesis §6.4)', () => {
  test('returns the leader that will confirm the read', () => {
    expect(new TestNode().elect().node.readIndex(bytes('r'))).toEqual({ leader: 1 })
    expect(follower().node.readIndex(bytes('r'))).toEqual({ leader: 2 })
    expect(new TestNode().node.readIndex(bytes('r'))).toEqual({ dropped: 'no-leader' })
  })

  test('forwards requireQuorum only when it is set', () => {
    const testNode = follower()
    for (const requireQuorum of [true, false]) testNode.node.readIndex(bytes('r'), requireQuorum)
    const output = testNode.stabilize().takeSentOf('MsgReadIndex')
    expect(output.map((m) => [m.from, m.to, m.requireQuorum])).toEqual([
      [1, 2, true],
      [1, 2, undefined],
    ])
  })
})

describe('with asynchronous writes (thesis §10.2.1)', () => {
  test('sends and applies nothing before the write is acknowledged', () => {
    const testNode = new TestNode({ asyncStorageWrites: true })
    testNode.node.step(message('MsgApp', { entries: entriesOf([1, 1], 2), commit: 3 }))
    const { storageAppend, storageApply, messages, persistedMessages } = testNode.node.ready()
    expect([messages, persistedMessages, storageApply]).toEqual([[], [], null])
    expect(storageAppend).toEqual({
      type: 'MsgStorageAppend',
      from: 1,
      to: 'AppendThread',
      hardState: { term: 1, vote: null, commit: 3 },
      entries: entriesOf([1, 1], 2),
      snapshot: null,
      mustSync: true,
      responses: [
        { type: 'MsgAppResp', from: 1, to: 2, term: 1, session: 1, reject: false, match: 3 },
        {
          type: 'MsgStorageAppendResp',
          from: 'AppendThread',
          to: 1,
          term: 1,
          lastEntry: { term: 1, index: 3 },
          snapshot: null,
          commit: 3,
        },
      ],
    })
  })

  test.each([true, false])(
    'a removed leader still accepts its own responses (stepDownOnRemoval %s)',
    (stepDownOnRemoval) => {
      const testNode = new TestNode({ asyncStorageWrites: true, stepDownOnRemoval }).elect().acknowledge()
      testNode.node.proposeConfChange({ version: 1, type: 'RemoveNode', nodeId: 1, context: null })
      testNode.stabilize()
      for (const from of [2, 3]) testNode.node.step(message('MsgAppResp', { from, session: from, match: 3 }))
      testNode.node.propose(bytes('x'))
      const { storageAppend } = testNode.node.ready()
      testNode.storage.append({ ...storageAppend!, mustSync: true })
      // The change is withheld until the write of its commit index is acknowledged.
      testNode.node.step(storageAppend!.responses.find(({ type }) => type === 'MsgStorageAppendResp')!)
      const { committedEntries } = testNode.node.ready()
      testNode.node.applyConfChange(committedEntries[0] as ConfChangeEntry)

      expect(testNode.confState.voters).toEqual([2, 3])
      const selfResponses = storageAppend!.responses.filter(({ to }) => to === 1)
      expect(selfResponses.map(({ type }) => type)).toEqual(['MsgAppResp', 'MsgStorageAppendResp'])
      for (const response of selfResponses) expect(() => testNode.node.step(response)).not.toThrow()
    },
  )
})

describe('callbacks', () => {
  test.each(['trace', 'random'] as const)('an exception from %s stops the node', (name) => {
    const cause = new Error('application bug')
    const storage = MemStorage.bootstrap({ voters: [1, 2, 3] })
    let fails = false
    const call = (): number => {
      if (fails) throw cause
      return 0
    }
    const node = new RawNode({ id: 1, storage, preVote: false, [name]: call })
    fails = true
    const thrown = catchError(() => {
      for (let i = 0; i < 20; i++) node.tick()
    })

    expect(thrown).toMatchObject({ code: 'ERR_INVARIANT', cause })
    expect(thrown.message).toContain(`\`${name}\``)
    expect(catchError(() => node.tick())).toBe(thrown)
  })

  test('a reentrant call throws ERR_REENTRANT and leaves the node running', () => {
    const thrown: unknown[] = []
    const storage = MemStorage.bootstrap({ voters: [1, 2, 3] })
    const node: RawNode = new RawNode({
      id: 1,
      storage,
      trace: () => thrown.push(catchError(() => node.tick())),
    })
    node.campaign()
    expect(thrown.length).toBeGreaterThan(0)
    for (const error of thrown) expect(error).toMatchObject({ code: 'ERR_REENTRANT' })
    expect(() => node.tick()).not.toThrow()
  })
})

test('id returns the node ID', () => {
  expect(new TestNode({ id: 3 }).node.id).toBe(3)
})

describe('campaign', () => {
  test('starts an election immediately', () => {
    const testNode = new TestNode()
    expect(testNode.node.campaign()).toEqual({ started: true })
    expect(testNode.node.status()).toMatchObject({ role: 'candidate', term: 1 })
  })

  test('returns the reason if no election can start', () => {
    const change = { version: 1, type: 'AddNode', nodeId: 4, context: null } as const
    const unapplied = new TestNode()
    unapplied.node.step(
      message('MsgApp', { entries: [{ type: 'EntryConfChange', term: 1, index: 2, change }], commit: 2 }),
    )
    const inLease = new TestNode({ checkQuorum: true, readOnly: 'lease-based' })
    inLease.step(message('MsgHeartbeat', { context: 1 }))

    expect(new TestNode().elect().node.campaign()).toEqual({ refused: 'already-leader' })
    expect(new TestNode({ voters: [2, 3], learners: [1] }).node.campaign()).toEqual({
      refused: 'not-promotable',
    })
    expect(unapplied.node.campaign()).toEqual({ refused: 'unapplied-conf-change' })
    expect(inLease.node.campaign()).toEqual({ refused: 'in-lease' })
  })
})

describe('proposeConfChange defaults', () => {
  test('context and transition are optional', () => {
    const testNode = new TestNode().elect().acknowledge()
    expect(
      testNode.node.proposeConfChange({ version: 2, changes: [{ type: 'AddNode', nodeId: 4 }] }),
    ).toMatchObject({
      index: 3,
    })
    testNode.stabilize().acknowledge()
    expect(testNode.applied.at(-1)).toMatchObject({
      change: { version: 2, transition: 'auto', context: null, changes: [{ type: 'AddNode', nodeId: 4 }] },
    })
    testNode.node.proposeConfChange({ version: 1, type: 'RemoveNode', nodeId: 4 })
    testNode.stabilize().acknowledge(2, 3)
    expect(testNode.confState.voters).toEqual([1, 2, 3])
  })
})

test('readIndex rejects a non-boolean requireQuorum', () => {
  const lease = { checkQuorum: true, readOnly: 'lease-based' } as const
  const testNode = new TestNode(lease).elect().acknowledge()
  const control = new TestNode(lease).elect().acknowledge()
  for (const requireQuorum of [1, 'yes', {}, null, 0, '']) {
    const error = catchError(() => testNode.node.readIndex(new Uint8Array(1), requireQuorum as never))
    expect(error).toMatchObject({ code: 'ERR_INVALID_ARGUMENT', value: requireQuorum })
  }
  expect(testNode.node.status()).toEqual(control.node.status())
  expect(testNode.node.hasReady()).toBe(false)
})

test('accepts a Uint8Array from another realm', () => {
  const foreign = runInNewContext('new Uint8Array([1, 2])') as Uint8Array
  expect(foreign).not.toBeInstanceOf(Uint8Array)
  const testNode = new TestNode().elect().acknowledge()
  expect(testNode.node.propose(foreign)).toMatchObject({ index: 3 })
  expect(testNode.node.readIndex(foreign)).toEqual({ leader: 1 })
  testNode.stabilize().acknowledge()
  expect(testNode.applied.at(-1)).toMatchObject({ data: Uint8Array.of(1, 2) })
  testNode.storage.createSnapshot(3, testNode.confState, foreign)
})

// Buffer.prototype.slice returns a view, so a naive copy would alias the caller's memory.
test('proposeConfChange copies a Buffer context', () => {
  const address = Buffer.from('10.0.0.4')
  const testNode = new TestNode().elect().acknowledge()
  testNode.node.proposeConfChange({ version: 1, type: 'AddLearnerNode', nodeId: 4, context: address })
  address.fill(0)

  const changes = testNode.node
    .ready()
    .entries.map((logged) =>
      logged.type === 'EntryConfChange' ? Buffer.from(logged.change.context ?? []).toString() : logged.type,
    )
  expect(changes).toEqual(['10.0.0.4'])
})

test('propose rejects a detached buffer but accepts an empty one', () => {
  const testNode = new TestNode().elect().acknowledge()
  const data = new Uint8Array(4)
  structuredClone(data, { transfer: [data.buffer] })
  expect(() => testNode.node.propose(data)).toThrow(expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT' }))
  expect(testNode.node.propose(new Uint8Array())).toMatchObject({ index: 3 })
})

test('starts even if `random` returns an invalid value', () => {
  for (const value of [NaN, Infinity, -1, '0.5', 1n, Symbol('x'), undefined, {}])
    expect(() => new TestNode({ random: () => value as number })).not.toThrow()
})

test('any value thrown by `trace` stops the node', () => {
  const foreign: unknown = runInNewContext('new Error("from another realm")')
  for (const thrown of ['a string', Symbol('x'), {}, null, undefined, foreign]) {
    const testNode = new TestNode({ trace: () => throwValue(thrown) })
    const first = catchError(() => testNode.node.campaign())
    expect([first.code, first.cause === thrown]).toEqual(['ERR_INVARIANT', true])
    expect(catchError(() => testNode.node.tick())).toBe(first)
  }
})

function throwValue(value: unknown): never {
  throw value
}

describe('a heartbeat with a commit index beyond the log', () => {
  const heartbeatBeyondLog = message('MsgHeartbeat', { commit: 9 })
  const calls: readonly (readonly [string, (testNode: TestNode) => unknown])[] = [
    ['tick', ({ node }) => node.tick()],
    ['step', ({ node }) => node.step(message('MsgHeartbeat'))],
    ['step with an invalid message', ({ node }) => node.step(undefined as never)],
    ['propose', ({ node }) => node.propose(bytes('x'))],
    ['campaign', ({ node }) => node.campaign()],
    ['hasReady', ({ node }) => node.hasReady()],
    ['ready', ({ node }) => node.ready()],
    ['readIndex', ({ node }) => node.readIndex(bytes('x'))],
    ['transferLeadership', ({ node }) => node.transferLeadership(2)],
    ['applyConfChange', ({ node }) => node.applyConfChange(undefined as never)],
    ['advance', ({ node }) => node.advance(undefined as never)],
    ['forgetLeader', ({ node }) => node.forgetLeader()],
    ['reportUnreachable', ({ node }) => node.reportUnreachable(2)],
  ]

  test.each(calls)('stops the node, and %s rethrows the error', (_, call) => {
    const testNode = new TestNode()
    testNode.node.step(message('MsgApp'))
    const before = testNode.node.status()
    const thrown = catchError(() => testNode.node.step(heartbeatBeyondLog))

    expect(thrown).toBeInstanceOf(LogLostError)
    expect(thrown).toMatchObject({ code: 'ERR_LOG_LOST', commit: 9 })
    expect(thrown.message).toMatch(/up to 9, but its log ends at 2.*Do not restart it/)
    expect(catchError(() => call(testNode))).toBe(thrown)
    expect(testNode.node.status()).toEqual(before)
  })
})

describe('redundant snapshots (§7)', () => {
  test('ignores reports about snapshots that were never sent', () => {
    for (const testNode of [new TestNode(), new TestNode().elect()]) {
      const before = testNode.node.status()
      testNode.node.reportSnapshot(2, 'finish')
      testNode.node.reportSnapshot(9, 'failure')
      testNode.node.reportUnreachable(9)
      expect(testNode.node.status()).toEqual(before)
    }
  })
})

describe('without a leader', () => {
  test('a follower returns no-leader for proposals, reads and transfers', () => {
    const testNode = new TestNode()
    expect(testNode.node.propose(bytes('x'))).toEqual({ dropped: 'no-leader' })
    expect(testNode.node.readIndex(bytes('x'))).toEqual({ dropped: 'no-leader' })
    expect(testNode.node.transferLeadership(2)).toEqual({ refused: 'no-leader' })
    expect(testNode.step(message('MsgProp'))).toEqual({ dropped: 'no-leader' })
    expect(testNode.step(message('MsgReadIndex'))).toEqual({ dropped: 'no-leader' })
    expect(testNode.step(message('MsgTransferLeader'))).toBeNull()
    expect(testNode.takeSent()).toEqual([])
  })

  test('a candidate returns no-leader for proposals, reads and transfers', () => {
    const testNode = new TestNode()
    testNode.node.campaign()
    testNode.stabilize()
    expect(testNode.node.propose(bytes('x'))).toEqual({ dropped: 'no-leader' })
    expect(testNode.node.readIndex(bytes('x'))).toEqual({ dropped: 'no-leader' })
    expect(testNode.node.transferLeadership(2)).toEqual({ refused: 'no-leader' })
  })
})
