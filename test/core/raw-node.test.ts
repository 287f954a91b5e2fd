import { runInNewContext } from 'node:vm'
import {
  type ConfChange,
  type ConfChangeEntry,
  ConfChangeError,
  LogLostError,
  MemStorage,
  type Message,
  RawNode,
} from 'quorate'
import { describe, expect, test } from 'vitest'
import { bytes, confState, entriesOf, entry, snapshotAt } from '../support/entries.ts'
import { message } from '../support/messages.ts'
import { catchError } from '../support/invalid-input.ts'
import { Solo } from '../support/solo.ts'

const addNode = (nodeId: number): ConfChange => ({ version: 1, type: 'AddNode', nodeId, context: null })

/** Returns a follower of node 2. */
function follower(options = {}): Solo {
  const solo = new Solo(options)
  solo.step(message('MsgHeartbeat'))
  solo.takeSent()
  return solo
}

describe('propose', () => {
  test('a leader appends and returns the first index and the term', () => {
    const solo = new Solo().elect()
    expect(solo.node.propose(bytes('a'))).toEqual({ index: 3, term: 1 })
    expect(solo.node.proposeBatch([bytes('b'), bytes('c')])).toEqual({ index: 4, term: 1 })
    expect(solo.node.status().lastIndex).toBe(5)
  })

  test('a follower forwards and returns the leader', () => {
    const solo = follower()
    expect(solo.node.propose(bytes('a'))).toEqual({ forwarded: 2 })
    expect(solo.stabilize().takeSent()).toEqual([
      { type: 'MsgProp', from: 1, to: 2, entries: [{ type: 'EntryNormal', data: bytes('a') }] },
    ])
  })

  test('a follower forwards a batch in one message', () => {
    const solo = follower()
    expect(solo.node.proposeBatch([bytes('a'), bytes('b')])).toEqual({ forwarded: 2 })
    expect(solo.stabilize().takeSent()).toMatchObject([
      { type: 'MsgProp', to: 2, entries: [{ data: bytes('a') }, { data: bytes('b') }] },
    ])
    expect(solo.node.status().lastIndex).toBe(1)
  })

  test('a leader appends a forwarded proposal', () => {
    const solo = new Solo().elect()
    expect(solo.step(message('MsgProp'))).toBeNull()
    expect(solo.node.status().lastIndex).toBe(3)
  })

  test('a follower drops proposals if forwarding is disabled', () => {
    const solo = follower({ disableProposalForwarding: true })
    expect(solo.node.propose(bytes('a'))).toEqual({ dropped: 'forwarding-disabled' })
    expect(solo.step(message('MsgProp', { from: 3 }))).toEqual({ dropped: 'forwarding-disabled' })
    expect(solo.takeSent()).toEqual([])
  })

  test('a leader drops proposals during a transfer (thesis §3.10)', () => {
    const solo = new Solo().elect()
    solo.node.transferLeadership(2)
    expect(solo.node.propose(bytes('a'))).toEqual({ dropped: 'transferring' })
    expect(solo.step(message('MsgProp'))).toEqual({ dropped: 'transferring' })
  })

  test('drops a proposal or a whole batch that exceeds maxUncommittedSize', () => {
    const solo = new Solo({ maxUncommittedSize: 10 }).elect()
    expect(solo.node.propose(bytes('much more than that'))).toMatchObject({ index: 3 })
    expect(solo.node.propose(bytes('x'))).toEqual({ dropped: 'overloaded' })
    expect(solo.node.propose(bytes(''))).toMatchObject({ index: 4 })

    solo.stabilize().acknowledge()
    expect(solo.node.status().uncommittedSize).toBe(0)
    expect(solo.node.propose(bytes('12345'))).toMatchObject({ index: 5 })
    expect(solo.node.proposeBatch([bytes('12345'), bytes('6')])).toEqual({ dropped: 'overloaded' })
    expect(solo.node.status().lastIndex).toBe(5)
  })

  test('entries from an earlier leader do not affect the uncommitted size', () => {
    const solo = new Solo({ maxUncommittedSize: 10 })
    solo.step(message('MsgApp', { entries: entriesOf([1, 1, 1], 2) }))
    solo.elect()
    for (const from of [2, 3]) solo.step(message('MsgAppResp', { from, term: 2, session: from, match: 5 }))
    expect(solo.node.status()).toMatchObject({ applied: 5, uncommittedSize: 0 })
    expect(solo.node.propose(bytes('1234567890'))).toMatchObject({ index: 6 })
    expect(solo.node.propose(bytes('1'))).toEqual({ dropped: 'overloaded' })
  })

  test('a removed leader drops proposals', () => {
    const solo = new Solo({ stepDownOnRemoval: false }).elect()
    solo.acknowledge()
    solo.node.proposeConfChange({ version: 1, type: 'RemoveNode', nodeId: 1, context: null })
    solo.stabilize().acknowledge()
    expect(solo.node.status().role).toBe('leader')
    expect(solo.node.propose(bytes('a'))).toEqual({ dropped: 'removed' })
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
    const solo = new Solo({ storage }).elect()
    expect(solo.node.status()).toMatchObject({ role: 'leader', lastIndex: Number.MAX_SAFE_INTEGER - 3 })
    expect(solo.node.proposeBatch([bytes('a'), bytes('b')])).toEqual({ dropped: 'index-overflow' })
    expect(solo.node.propose(bytes('a'))).toMatchObject({ index: Number.MAX_SAFE_INTEGER - 2 })
    expect(solo.node.propose(bytes('a'))).toEqual({ dropped: 'index-overflow' })
    const forwarded = { ...message('MsgProp'), entries: [{ type: 'EntryNormal', data: null }] } as const
    expect(solo.node.step(forwarded)).toEqual({ dropped: 'index-overflow' })
  })
})

describe('configuration changes', () => {
  test('a change takes effect when it is applied (thesis §4.1)', () => {
    const solo = new Solo().elect()
    solo.acknowledge()
    expect(solo.node.proposeConfChange(addNode(4))).toEqual({ index: 3, term: 1 })
    expect(solo.confState).toEqual(confState())
    solo.stabilize().acknowledge()
    expect(solo.confState).toEqual(confState({ voters: [1, 2, 3, 4] }))
  })

  test.each<[string, ConfChange, string]>([
    [
      'leaves a non-joint configuration',
      { version: 2, transition: 'auto', changes: [], context: null },
      'not-joint',
    ],
    [
      'removes every voter',
      {
        version: 2,
        transition: 'auto',
        changes: [1, 2, 3].map((nodeId) => ({ type: 'RemoveNode', nodeId })),
        context: null,
      },
      'invalid-conf-change',
    ],
  ])('appends an empty entry in place of a change that %s', (_, change, refused) => {
    const solo = new Solo().elect()
    solo.acknowledge()
    expect(solo.node.proposeConfChange(change)).toEqual({ refused, index: 3, term: 1 })
    solo.stabilize().acknowledge()
    expect(solo.applied.at(-1)).toEqual({ type: 'EntryNormal', term: 1, index: 3, data: null })
  })

  test('rejects a change while another is pending', () => {
    const solo = new Solo().elect().acknowledge()
    expect(solo.node.proposeConfChange(addNode(4))).toMatchObject({ index: 3 })
    expect(solo.node.proposeConfChange(addNode(5))).toMatchObject({
      refused: 'conf-change-in-progress',
      index: 4,
    })
  })

  test('a new leader rejects changes until it has applied the entries it inherited', () => {
    const solo = new Solo()
    solo.step(message('MsgApp', { entries: entriesOf([1, 1], 2) }))
    solo.elect()
    expect(solo.node.proposeConfChange(addNode(4))).toMatchObject({
      refused: 'conf-change-in-progress',
      index: 5,
    })
    for (const from of [2, 3]) solo.step(message('MsgAppResp', { from, term: 2, session: null, match: 5 }))
    expect(solo.node.proposeConfChange(addNode(4))).toMatchObject({ index: 6 })
  })

  test('a joint configuration accepts only the change that leaves it', () => {
    const solo = new Solo().elect()
    solo.acknowledge()
    const joint: ConfChange = { version: 2, transition: 'explicit', changes: [], context: null }
    solo.node.proposeConfChange({ ...joint, changes: [{ type: 'AddNode', nodeId: 4 }] })
    solo.stabilize().acknowledge()
    expect(solo.node.proposeConfChange(addNode(5))).toMatchObject({ refused: 'still-joint' })
    expect(solo.node.proposeConfChange(joint)).toMatchObject({ refused: 'invalid-conf-change' })
    expect(solo.node.proposeConfChange({ ...joint, transition: 'auto' })).toEqual({ index: 6, term: 1 })
  })

  test('a follower forwards a change', () => {
    const solo = follower()
    expect(solo.node.proposeConfChange(addNode(4))).toEqual({ forwarded: 2 })
    expect(solo.stabilize().takeSentOf('MsgProp')).toMatchObject([
      { entries: [{ type: 'EntryConfChange', change: addNode(4) }] },
    ])
  })

  test('disableConfChangeValidation defers the error to apply time', () => {
    const solo = new Solo({ disableConfChangeValidation: true }).elect()
    solo.acknowledge()
    const leave: ConfChange = { version: 2, transition: 'auto', changes: [], context: null }
    expect(solo.node.proposeConfChange(leave)).toEqual({ index: 3, term: 1 })
    solo.node.step(message('MsgAppResp', { session: null, match: 3 }))
    const ready = solo.node.ready()
    solo.storage.append(ready)
    solo.node.advance(ready)
    const { committedEntries } = solo.node.ready()
    const invalid = committedEntries[0] as ConfChangeEntry

    expect(() => solo.node.applyConfChange(invalid)).toThrow(ConfChangeError)
    expect(solo.node.skipConfChange(invalid)).toEqual(confState())
  })

  test('applying a change again has no effect', () => {
    const solo = new Solo({ voters: [1] }).elect()
    const index = solo.node.proposeConfChange(addNode(4)).index as number
    solo.stabilize()
    const committed: ConfChangeEntry = {
      type: 'EntryConfChange',
      term: 1,
      index,
      change: addNode(4) as never,
    }
    expect(solo.node.applyConfChange(committed)).toEqual(confState({ voters: [1, 4] }))
    expect(solo.node.skipConfChange(committed)).toEqual(confState({ voters: [1, 4] }))
  })
})

describe('transferLeadership (thesis §3.10)', () => {
  test.each<[string, number, object]>([
    ['starts a transfer to a voter', 2, { started: 2 }],
    ['rejects the leader itself', 1, { refused: 'already-leader' }],
    ['rejects a learner', 4, { refused: 'not-a-voter' }],
    ['rejects a non-member', 9, { refused: 'not-a-voter' }],
  ])('%s', (_, target, result) => {
    expect(new Solo({ learners: [4] }).elect().node.transferLeadership(target)).toEqual(result)
  })

  test('rejects a repeated request, but switches to a new target', () => {
    const { node } = new Solo().elect()
    node.transferLeadership(2)
    expect(node.transferLeadership(2)).toEqual({ refused: 'in-progress' })
    expect(node.transferLeadership(3)).toEqual({ started: 3 })
    expect(node.status().transferee).toBe(3)
  })

  test('a follower forwards the request', () => {
    const solo = follower()
    expect(solo.node.transferLeadership(3)).toEqual({ forwarded: 2 })
    expect(solo.stabilize().takeSent()).toEqual([{ type: 'MsgTransferLeader', from: 3, to: 2, term: 1 }])
  })

  test('sends MsgTimeoutNow once the target has caught up', () => {
    const solo = new Solo().elect()
    solo.acknowledge(2)
    solo.node.transferLeadership(2)
    expect(solo.stabilize().takeSentOf('MsgTimeoutNow')).toMatchObject([{ to: 2, term: 1 }])

    solo.node.transferLeadership(3)
    expect(solo.stabilize().takeSentOf('MsgTimeoutNow')).toEqual([])
    solo.step(message('MsgAppResp', { from: 3, session: null, match: 2 }))
    expect(solo.takeSentOf('MsgTimeoutNow')).toMatchObject([{ to: 3 }])
  })

  test('aborts after an election timeout or when the target is demoted', () => {
    const solo = new Solo({ electionTick: 3 }).elect()
    solo.acknowledge()
    solo.node.transferLeadership(2)
    for (let i = 0; i < 3; i++) solo.node.tick()
    expect(solo.node.status().transferee).toBeNull()
    expect(solo.node.propose(bytes('x'))).toMatchObject({ index: 3 })

    solo.node.proposeConfChange({ version: 1, type: 'AddLearnerNode', nodeId: 2, context: null })
    solo.node.transferLeadership(2)
    solo.stabilize().acknowledge(3)
    expect(solo.confState.learners).toEqual([2])
    expect(solo.node.status().transferee).toBeNull()
  })
})

describe('readIndex (thesis §6.4)', () => {
  test('returns the leader that will confirm the read', () => {
    expect(new Solo().elect().node.readIndex(bytes('r'))).toEqual({ leader: 1 })
    expect(follower().node.readIndex(bytes('r'))).toEqual({ leader: 2 })
    expect(new Solo().node.readIndex(bytes('r'))).toEqual({ dropped: 'no-leader' })
  })

  test('forwards requireQuorum only when it is set', () => {
    const solo = follower()
    for (const requireQuorum of [true, false]) solo.node.readIndex(bytes('r'), requireQuorum)
    const output = solo.stabilize().takeSentOf('MsgReadIndex')
    expect(output.map((m) => [m.from, m.to, m.requireQuorum])).toEqual([
      [1, 2, true],
      [1, 2, undefined],
    ])
  })

  test('reports pending reads as dropped when leadership is lost', () => {
    const solo = new Solo().elect()
    solo.acknowledge()
    solo.node.readIndex(bytes('r'))
    solo.node.step(message('MsgHeartbeat', { term: 2, from: 3 }))
    expect(solo.node.ready().droppedReads).toEqual([bytes('r')])
  })
})

describe('with asynchronous writes (thesis §10.2.1)', () => {
  test('sends and applies nothing before the write is acknowledged', () => {
    const solo = new Solo({ asyncStorageWrites: true })
    solo.node.step(message('MsgApp', { entries: entriesOf([1, 1], 2), commit: 3 }))
    const { storageAppend, storageApply, messages, persistedMessages } = solo.node.ready()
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

  test('ignores a write acknowledgment from an earlier term (the append ABA race)', () => {
    const solo = new Solo({ asyncStorageWrites: true })
    solo.node.step(message('MsgApp'))
    const first = solo.node.ready().storageAppend!
    solo.node.step(message('MsgHeartbeat', { term: 2, from: 3 }))
    solo.storage.append({ ...first, mustSync: true })
    solo.node.step(first.responses.at(-1)!)
    const second = solo.node.ready().storageAppend!

    expect(second.entries).toEqual([])
    expect(second.responses.at(-1)).toMatchObject({ term: 2, lastEntry: { term: 1, index: 2 } })
  })

  test('a candidate requests votes after its write, unless requestVotesBeforePersist is set', () => {
    const waiting = new Solo({ asyncStorageWrites: true })
    waiting.node.campaign()
    const output = waiting.node.ready()
    expect(output.messages).toEqual([])
    expect(output.storageAppend?.responses.map(({ type }) => type)).toEqual([
      'MsgVoteResp',
      'MsgVote',
      'MsgVote',
    ])

    const eager = new Solo({ asyncStorageWrites: true, requestVotesBeforePersist: true })
    eager.node.campaign()
    expect(eager.node.ready().messages.map(({ type }) => type)).toEqual(['MsgVote', 'MsgVote'])
  })

  test.each([true, false])(
    'a removed leader still accepts its own responses (stepDownOnRemoval %s)',
    (stepDownOnRemoval) => {
      const solo = new Solo({ asyncStorageWrites: true, stepDownOnRemoval }).elect().acknowledge()
      solo.node.proposeConfChange({ version: 1, type: 'RemoveNode', nodeId: 1, context: null })
      solo.stabilize()
      for (const from of [2, 3]) solo.node.step(message('MsgAppResp', { from, session: from, match: 3 }))
      solo.node.propose(bytes('x'))
      const { storageAppend } = solo.node.ready()
      solo.storage.append({ ...storageAppend!, mustSync: true })
      // The change is withheld until the write of its commit index is acknowledged.
      solo.node.step(storageAppend!.responses.find(({ type }) => type === 'MsgStorageAppendResp')!)
      const { committedEntries } = solo.node.ready()
      solo.node.applyConfChange(committedEntries[0] as ConfChangeEntry)

      expect(solo.confState.voters).toEqual([2, 3])
      const own = storageAppend!.responses.filter(({ to }) => to === 1)
      expect(own.map(({ type }) => type)).toEqual(['MsgAppResp', 'MsgStorageAppendResp'])
      for (const response of own) expect(() => solo.node.step(response)).not.toThrow()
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
  expect(new Solo({ id: 3 }).node.id).toBe(3)
})

describe('campaign', () => {
  test('starts an election immediately', () => {
    const solo = new Solo()
    expect(solo.node.campaign()).toEqual({ started: true })
    expect(solo.node.status()).toMatchObject({ role: 'candidate', term: 1 })
  })

  test('returns the reason if no election can start', () => {
    const change = { version: 1, type: 'AddNode', nodeId: 4, context: null } as const
    const unapplied = new Solo()
    unapplied.node.step(
      message('MsgApp', { entries: [{ type: 'EntryConfChange', term: 1, index: 2, change }], commit: 2 }),
    )
    const inLease = new Solo({ checkQuorum: true, readOnly: 'lease-based' })
    inLease.step(message('MsgHeartbeat', { context: 1 }))

    expect(new Solo().elect().node.campaign()).toEqual({ refused: 'already-leader' })
    expect(new Solo({ voters: [2, 3], learners: [1] }).node.campaign()).toEqual({ refused: 'not-promotable' })
    expect(unapplied.node.campaign()).toEqual({ refused: 'unapplied-conf-change' })
    expect(inLease.node.campaign()).toEqual({ refused: 'in-lease' })
  })
})

describe('proposeConfChange defaults', () => {
  test('context and transition are optional', () => {
    const solo = new Solo().elect().acknowledge()
    expect(
      solo.node.proposeConfChange({ version: 2, changes: [{ type: 'AddNode', nodeId: 4 }] }),
    ).toMatchObject({
      index: 3,
    })
    solo.stabilize().acknowledge()
    expect(solo.applied.at(-1)).toMatchObject({
      change: { version: 2, transition: 'auto', context: null, changes: [{ type: 'AddNode', nodeId: 4 }] },
    })
    solo.node.proposeConfChange({ version: 1, type: 'RemoveNode', nodeId: 4 })
    solo.stabilize().acknowledge(2, 3)
    expect(solo.confState.voters).toEqual([1, 2, 3])
  })
})

test('readIndex rejects a non-boolean requireQuorum', () => {
  const lease = { checkQuorum: true, readOnly: 'lease-based' } as const
  const solo = new Solo(lease).elect().acknowledge()
  const twin = new Solo(lease).elect().acknowledge()
  for (const requireQuorum of [1, 'yes', {}, null, 0, '']) {
    const error = catchError(() => solo.node.readIndex(new Uint8Array(1), requireQuorum as never))
    expect(error).toMatchObject({ code: 'ERR_INVALID_ARGUMENT', value: requireQuorum })
  }
  expect(solo.node.status()).toEqual(twin.node.status())
  expect(solo.node.hasReady()).toBe(false)
})

test('accepts a Uint8Array from another realm', () => {
  const foreign = runInNewContext('new Uint8Array([1, 2])') as Uint8Array
  expect(foreign).not.toBeInstanceOf(Uint8Array)
  const solo = new Solo().elect().acknowledge()
  expect(solo.node.propose(foreign)).toMatchObject({ index: 3 })
  expect(solo.node.readIndex(foreign)).toEqual({ leader: 1 })
  solo.stabilize().acknowledge()
  expect(solo.applied.at(-1)).toMatchObject({ data: foreign })
  solo.storage.createSnapshot(3, solo.confState, foreign)
})

// Buffer.prototype.slice returns a view, so a naive copy would alias the caller's memory.
test('proposeConfChange and bootstrap copy a Buffer context', () => {
  const address = Buffer.from('10.0.0.4')
  const solo = new Solo().elect().acknowledge()
  solo.node.proposeConfChange({ version: 1, type: 'AddLearnerNode', nodeId: 4, context: address })
  const fresh = new RawNode({ id: 1, storage: new MemStorage() })
  fresh.bootstrap([{ id: 1, context: address }])
  address.fill(0)

  const changes = [...solo.node.ready().entries, ...fresh.ready().entries].map((logged) =>
    logged.type === 'EntryConfChange' ? Buffer.from(logged.change.context ?? []).toString() : logged.type,
  )
  expect(changes).toEqual(['10.0.0.4', '10.0.0.4'])
})

test('propose rejects a detached buffer but accepts an empty one', () => {
  const solo = new Solo().elect().acknowledge()
  const data = new Uint8Array(4)
  structuredClone(data, { transfer: [data.buffer] })
  expect(() => solo.node.propose(data)).toThrow(expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT' }))
  expect(solo.node.propose(new Uint8Array())).toMatchObject({ index: 3 })
})

test('starts even if `random` returns an invalid value', () => {
  for (const value of [NaN, Infinity, -1, '0.5', 1n, Symbol('x'), undefined, {}])
    expect(() => new Solo({ random: () => value as number })).not.toThrow()
})

test('any value thrown by `trace` stops the node', () => {
  const foreign: unknown = runInNewContext('new Error("from another realm")')
  for (const thrown of ['a string', Symbol('x'), {}, null, undefined, foreign]) {
    const solo = new Solo({ trace: () => throwValue(thrown) })
    const first = catchError(() => solo.node.campaign())
    expect([first.code, first.cause === thrown]).toEqual(['ERR_INVARIANT', true])
    expect(catchError(() => solo.node.tick())).toBe(first)
  }
})

function throwValue(value: unknown): never {
  throw value
}

describe('a heartbeat with a commit index beyond the log', () => {
  const beyond = message('MsgHeartbeat', { commit: 9 })
  const calls: readonly (readonly [string, (solo: Solo) => unknown])[] = [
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
    const solo = new Solo()
    solo.node.step(message('MsgApp'))
    const before = solo.node.status()
    const thrown = catchError(() => solo.node.step(beyond))

    expect(thrown).toBeInstanceOf(LogLostError)
    expect(thrown).toMatchObject({ code: 'ERR_LOG_LOST', commit: 9, lastIndex: 2 })
    expect(thrown.message).toMatch(/up to 9, but its log ends at 2.*Do not restart it/)
    expect(catchError(() => call(solo))).toBe(thrown)
    expect(solo.node.status()).toEqual(before)
  })

  test('throws before the node adopts a higher term', () => {
    const solo = new Solo()
    expect(() => solo.node.step({ ...beyond, term: 7 })).toThrow(LogLostError)
    expect(solo.node.status()).toMatchObject({ term: 0, leader: null })
  })

  test('is ignored if its term is stale', () => {
    const later = new Solo()
    later.step(message('MsgHeartbeat', { term: 5, from: 3 }))
    expect(() => later.step(beyond)).not.toThrow()
  })
})

describe('unusual but valid MsgApps', () => {
  test('caps the commit index at the last entry of the message (§5.3)', () => {
    const solo = new Solo()
    solo.step(message('MsgApp', { commit: 99 }))
    expect(solo.node.status()).toMatchObject({ commit: 2, lastIndex: 2 })
  })

  test('does not commit local entries beyond those of the message', () => {
    const solo = new Solo()
    solo.step(message('MsgApp', { entries: entriesOf([1, 1, 1], 2) }))
    solo.step(message('MsgApp', { entries: [], commit: 99 }))
    expect(solo.node.status()).toMatchObject({ commit: 1, lastIndex: 4 })
  })

  test('acknowledges a duplicate or delayed MsgApp without truncating', () => {
    const solo = new Solo()
    const all = message('MsgApp', { entries: entriesOf([1, 1, 1], 2) })
    solo.step(all)
    solo.takeSent()
    solo.step(message('MsgApp', { entries: [entry(2, 1)] }))
    solo.step(all)

    expect(solo.takeSentOf('MsgAppResp').map((m) => !m.reject && m.match)).toEqual([2, 4])
    expect(solo.node.status().lastIndex).toBe(4)
  })

  test('responds with the commit index if prevLogIndex is below it', () => {
    const solo = new Solo()
    solo.step(message('MsgApp', { entries: entriesOf([1, 1, 1], 2), commit: 4 }))
    solo.takeSent()
    solo.step(message('MsgApp', { prevLogIndex: 2, entries: [entry(3, 1)] }))
    expect(solo.takeSentOf('MsgAppResp')).toMatchObject([{ reject: false, match: 4 }])
  })

  test('responds with a hint if prevLogIndex is beyond the log (§5.3)', () => {
    const solo = new Solo()
    solo.step(message('MsgApp', { prevLogIndex: 7, entries: [entry(8, 1)] }))
    expect(solo.takeSentOf('MsgAppResp')).toMatchObject([
      { reject: true, rejected: 7, hint: { index: 1, term: 1 } },
    ])
  })
})

describe('redundant snapshots (§7)', () => {
  test.each([
    ['below the commit index', 2],
    ['at the commit index', 3],
    ['at index 0', 0],
  ])('responds with the commit index to a snapshot %s', (_, index) => {
    const solo = new Solo()
    solo.step(message('MsgApp', { entries: entriesOf([1, 1], 2), commit: 3 }))
    solo.takeSent()
    solo.step(message('MsgSnap', { snapshot: snapshotAt(index, 1) }))

    expect(solo.takeSentOf('MsgAppResp')).toMatchObject([{ reject: false, match: 3 }])
    expect(solo.node.status()).toMatchObject({ lastIndex: 3, firstIndex: 2 })
  })

  test('only advances the commit index if the log already has the entries', () => {
    const solo = new Solo()
    solo.step(message('MsgApp', { entries: entriesOf([1, 1, 1], 2) }))
    solo.takeSent()
    solo.step(message('MsgSnap', { snapshot: snapshotAt(3, 1) }))

    expect(solo.takeSentOf('MsgAppResp')).toMatchObject([{ reject: false, match: 3 }])
    expect(solo.node.status()).toMatchObject({ commit: 3, lastIndex: 4, firstIndex: 2 })
  })

  test('installs a duplicate snapshot once', () => {
    const solo = new Solo()
    for (let i = 0; i < 2; i++) solo.step(message('MsgSnap', { snapshot: snapshotAt(9, 1) }))
    expect(solo.takeSentOf('MsgAppResp').map((m) => !m.reject && m.match)).toEqual([9, 9])
    expect(solo.node.status()).toMatchObject({ commit: 9, firstIndex: 10 })
  })

  test('ignores reports about snapshots that were never sent', () => {
    for (const solo of [new Solo(), new Solo().elect()]) {
      const before = solo.node.status()
      solo.node.reportSnapshot(2, 'finish')
      solo.node.reportSnapshot(9, 'failure')
      solo.node.reportUnreachable(9)
      expect(solo.node.status()).toEqual(before)
    }
  })
})

describe('without a leader', () => {
  test('a follower returns no-leader for proposals, reads and transfers', () => {
    const solo = new Solo()
    expect(solo.node.propose(bytes('x'))).toEqual({ dropped: 'no-leader' })
    expect(solo.node.readIndex(bytes('x'))).toEqual({ dropped: 'no-leader' })
    expect(solo.node.transferLeadership(2)).toEqual({ refused: 'no-leader' })
    expect(solo.step(message('MsgProp'))).toEqual({ dropped: 'no-leader' })
    expect(solo.step(message('MsgReadIndex'))).toEqual({ dropped: 'no-leader' })
    expect(solo.step(message('MsgTransferLeader'))).toBeNull()
    expect(solo.takeSent()).toEqual([])
  })

  test('a candidate returns no-leader for proposals, reads and transfers', () => {
    const solo = new Solo()
    solo.node.campaign()
    solo.stabilize()
    expect(solo.node.propose(bytes('x'))).toEqual({ dropped: 'no-leader' })
    expect(solo.node.readIndex(bytes('x'))).toEqual({ dropped: 'no-leader' })
    expect(solo.node.transferLeadership(2)).toEqual({ refused: 'no-leader' })
  })
})

describe('duplicate messages', () => {
  const cases: readonly (readonly [string, Message])[] = [
    ['vote response', message('MsgVoteResp')],
    ['vote request', message('MsgVote', { term: 2 })],
    ['heartbeat', message('MsgHeartbeat')],
    ['append', message('MsgApp')],
    ['snapshot', message('MsgSnap')],
  ]

  test.each(cases)('a duplicate %s changes nothing', (_, m) => {
    const solo = new Solo()
    solo.node.campaign()
    solo.stabilize()
    solo.step(m)
    const before = solo.node.status()
    solo.step(m)
    expect(solo.node.status()).toEqual(before)
  })

  test('a duplicate append response changes nothing', () => {
    const solo = new Solo().elect()
    solo.acknowledge(2)
    const before = solo.node.status()
    solo.step(message('MsgAppResp', { session: null, match: 2 }))
    solo.step(message('MsgAppResp', { session: null, match: 1 }))
    expect(solo.node.status()).toEqual(before)
  })
})

describe('messages from a stale term (§5.1)', () => {
  test.each([
    'MsgApp',
    'MsgAppResp',
    'MsgVote',
    'MsgVoteResp',
    'MsgPreVoteResp',
    'MsgHeartbeat',
    'MsgHeartbeatResp',
    'MsgSnap',
    'MsgTimeoutNow',
    'MsgTransferLeader',
    'MsgReadIndexResp',
  ] as const)('followers and leaders ignore %s', (type) => {
    const inTermFive = (): Solo => {
      const solo = new Solo()
      solo.step(message('MsgHeartbeat', { term: 5, from: 3 }))
      return solo
    }
    const leader = new Solo({ storage: inTermFive().storage }).elect()
    for (const solo of [inTermFive(), leader]) {
      const before = solo.node.status()
      solo.step(message(type, { term: 2 }))
      expect(solo.node.status()).toEqual(before)
    }
  })
})

test('a leader ignores MsgTimeoutNow and MsgReadIndexResp', () => {
  const solo = new Solo().elect()
  const before = solo.node.status()
  for (const type of ['MsgTimeoutNow', 'MsgReadIndexResp'] as const) solo.step(message(type))
  expect(solo.node.status()).toEqual(before)
  expect(solo.node.transferLeadership(1)).toEqual({ refused: 'already-leader' })
})
