import { MemStorage, type Message, MessageError } from 'quorate'
import { describe, expect, test } from 'vitest'
import { bytes, confState, entry, snapshotAt } from '../support/entries.ts'
import { message, messageTypes, rejection } from '../support/messages.ts'
import { catchError } from '../support/refusal.ts'
import { Solo } from '../support/solo.ts'

describe('a proper message is taken', () => {
  test.each(messageTypes)('%s, by a follower', (type) => {
    const solo = new Solo({ asyncStorageWrites: type.startsWith('MsgStorage') })
    expect(() => solo.node.step(message(type))).not.toThrow()
  })

  const fromLeaders: ReadonlySet<string> = new Set(['MsgApp', 'MsgHeartbeat', 'MsgSnap'])
  const toLeader = messageTypes.filter((type) => !type.startsWith('MsgStorage') && !fromLeaders.has(type))
  test.each(toLeader)('%s, by a leader', (type) => {
    const solo = new Solo().elect()
    expect(() => solo.step(message(type))).not.toThrow()
    expect(solo.node.status().lastIndex).toBeGreaterThanOrEqual(2)
  })

  test.each([
    ['a rejection', rejection(1, { term: 0, index: 0 })],
    ['an answer of a peer without sessions', message('MsgAppResp', { session: null })],
    ['a request without entries', message('MsgApp', { entries: [] })],
    ['entries of several terms', message('MsgApp', { term: 3, entries: [entry(2, 1), entry(3, 3)] })],
    ['an entry without data', message('MsgApp', { entries: [entry(2, 1, null)] })],
    [
      'every kind of entry',
      message('MsgApp', {
        entries: [
          {
            type: 'EntryConfChange',
            term: 1,
            index: 2,
            change: { version: 1, type: 'AddNode', nodeId: 0, context: bytes('c') },
          },
          {
            type: 'EntryConfChangeV2',
            term: 1,
            index: 3,
            change: { version: 2, transition: 'auto', changes: [], context: null },
          },
          { type: 'EntryConfChangeV2', term: 1, index: 4, change: null },
        ],
      }),
    ],
    ['a round of reads', message('MsgHeartbeat', { context: 7 })],
    ['a context of another implementation', message('MsgHeartbeat', { context: bytes('ctx') })],
    ['a candidate of negative priority', message('MsgVote', { priority: -5 })],
    ['an empty read context', message('MsgReadIndex', { context: new Uint8Array() })],
    ['a Buffer for bytes', message('MsgReadIndex', { context: Buffer.from('r') })],
  ])('%s', (_, m) => {
    expect(() => new Solo().step(m)).not.toThrow()
  })
})

describe('who may say what', () => {
  test('requests are taken from anybody: a new leader may be known to nobody here yet (thesis §4.2.2)', () => {
    const requests = ['MsgApp', 'MsgHeartbeat', 'MsgSnap', 'MsgVote', 'MsgPreVote', 'MsgTimeoutNow'] as const
    for (const type of requests) expect(() => new Solo().step(message(type, { from: 9 }))).not.toThrow()
    for (const type of ['MsgProp', 'MsgReadIndex', 'MsgTransferLeader'] as const)
      expect(() => new Solo().elect().step(message(type, { from: 9 }))).not.toThrow()
  })

  test.each(['MsgAppResp', 'MsgHeartbeatResp', 'MsgVoteResp', 'MsgPreVoteResp', 'MsgReadIndexResp'] as const)(
    'a %s only from a member, a learner included',
    (type) => {
      for (const solo of [new Solo({ learners: [4] }), new Solo({ learners: [4] }).elect()]) {
        expect(() => solo.step(message(type, { from: 4 }))).not.toThrow()
        expect(() => solo.step(message(type, { from: 9 }))).toThrow(
          expect.objectContaining({ code: 'ERR_UNKNOWN_PEER', value: 9 }),
        )
      }
    },
  )

  test('an answer from the outgoing half of a joint configuration is one of a member (thesis §4.3)', () => {
    const joint = confState({ voters: [1, 2], votersOutgoing: [1, 5] })
    const solo = new Solo()
    solo.step(message('MsgSnap', { snapshot: { ...snapshotAt(5, 1), confState: joint } }))
    expect(() => solo.step(message('MsgVoteResp', { from: 5 }))).not.toThrow()
    expect(() => solo.step(message('MsgVoteResp', { from: 3 }))).toThrow(MessageError)
  })
})

// Broken: such a candidate got the vote.
test.each(['MsgVote', 'MsgPreVote'] as const)('a %s says of a log what can be true of one', (type) => {
  const log = { term: 2, lastLogIndex: 3, lastLogTerm: 1 }
  const refusals = [
    { ...log, lastLogTerm: 3 },
    { ...log, committed: { index: 4, term: 1 } },
    { ...log, committed: { index: 3, term: 2 } },
  ].map((parts) => catchError(() => new Solo().step(message(type, parts))).message)

  expect(refusals).toEqual([
    expect.stringMatching(/`lastLogTerm` of a .* of its term 2 or before, got 3/),
    expect.stringMatching(/`committed` of a .* in its log/),
    expect.stringMatching(/`committed` of a .* in its log/),
  ])
  expect(() => new Solo().step(message(type, { ...log, committed: { index: 3, term: 1 } }))).not.toThrow()
})

// Broken: who restored it took the next change of the membership for all of it, and elected itself.
test('a snapshot that is of any entry names a voter, of the group that has committed it', () => {
  const solo = new Solo({ storage: new MemStorage() })
  const snapshot = snapshotAt(5, 1, [])
  const { voters } = solo.confState
  expect(catchError(() => solo.step(message('MsgSnap', { snapshot })))).toMatchObject({
    code: 'ERR_INVALID_MESSAGE',
    message: expect.stringMatching(/a MsgSnap to be one that names a voter/) as string,
    value: snapshot.confState,
  })
  expect(solo.confState.voters).toEqual(voters)
  expect(() => solo.step(message('MsgSnap', { snapshot: snapshotAt(0, 0, []) }))).not.toThrow()
})

// A node that stopped because of it could be stopped by any peer.
test('a message that cannot be read is refused like any other that no correct peer sends', () => {
  const cause = new TypeError('do not look')
  const get = (): never => {
    throw cause
  }
  const solo = new Solo()
  const unreadable = new Proxy(message('MsgApp'), { get })
  expect(catchError(() => solo.node.step(unreadable))).toMatchObject({ code: 'ERR_INVALID_MESSAGE', cause })
  expect(() => solo.step(message('MsgApp'))).not.toThrow()
})

test.each([null, 0, 1, 'yes'])(
  'whether a lease does for a read is said by true and false, not by %o',
  (requireQuorum) => {
    const read = message('MsgReadIndex', { requireQuorum: requireQuorum as never })
    expect(catchError(() => new Solo().elect().step(read)).message).toMatch(
      /`requireQuorum` of a MsgReadIndex/,
    )
  },
)

test('who leadership is to go to may be the node itself, which leads already', () => {
  expect(() => new Solo().elect().step(message('MsgTransferLeader', { from: 1 }))).not.toThrow()
})

describe('with asynchronous writes a node takes its own answers', () => {
  const candidate = (): Solo => {
    const solo = new Solo({ asyncStorageWrites: true, preVote: true })
    solo.node.campaign()
    return solo
  }
  const own = (parts: object) => message('MsgPreVoteResp', { from: 1, ...parts })

  test('whether it would vote for itself in the next term', () => {
    const solo = candidate().finish()
    expect(solo.takeType('MsgPreVote').map(({ term }) => term)).toEqual([1, 1])
    expect(solo.node.status().votes).toEqual([{ id: 1, granted: true }])
  })

  test('but none that it cannot have given', () => {
    expect(() => candidate().node.step(own({ term: 1 }))).not.toThrow()
    for (const wrong of [own({ term: 2 }), message('MsgVoteResp', { from: 1, term: 1 })])
      expect(catchError(() => candidate().node.step(wrong)).code).toBe('ERR_LOCAL_MESSAGE')
    expect(catchError(() => candidate().node.step(own({ reject: true }))).code).toBe('ERR_LOCAL_MESSAGE')
    const beat = { ...message('MsgHeartbeatResp', { from: 1, term: 0 }), reject: false }
    expect(catchError(() => candidate().node.step(beat)).code).toBe('ERR_LOCAL_MESSAGE')
  })
})

test.each(['MsgVote', 'MsgPreVote', 'MsgVoteResp', 'MsgPreVoteResp'] as const)(
  'what a %s tells of what is committed is an index and a term, or nothing',
  (type) => {
    const wrong = [
      undefined,
      5,
      {},
      { index: 1 },
      { term: 1 },
      { index: NaN, term: 1 },
      { index: 1, term: -1 },
    ]
    for (const committed of wrong) {
      const m = message(type, { committed: committed as never })
      expect(catchError(() => new Solo().step(m)).message).toMatch(/to be an index and a term/)
    }
  },
)

test('an answer comes too late for a leader that has stepped down, whatever it says', () => {
  const solo = new Solo({ checkQuorum: true }).elect()
  for (let i = 0; i < 20; i++) solo.node.tick()
  solo.finish()
  expect(solo.node.status()).toMatchObject({ role: 'follower', term: 1 })
  expect(() => solo.step(message('MsgAppResp', { match: 99 }))).not.toThrow()
  expect(() => solo.step(message('MsgHeartbeatResp', { context: 99 }))).not.toThrow()
})

test('an answer of another term is not about the log of this leader, nor about its reads', () => {
  const solo = new Solo().elect()
  expect(() => solo.step(message('MsgAppResp', { term: 0, match: 99 }))).not.toThrow()
  expect(() => solo.step(message('MsgHeartbeatResp', { term: 0, context: 99 }))).not.toThrow()
  expect(solo.node.status()).toMatchObject({ role: 'leader', term: 1 })
  expect(() => solo.step(message('MsgAppResp', { term: 5, match: 99 }))).not.toThrow()
  expect(solo.node.status()).toMatchObject({ role: 'follower', term: 5 })
})

describe('with asynchronous writes the answers of the threads', () => {
  const refusalOf = (m: Message): string =>
    catchError(() => new Solo({ asyncStorageWrites: true }).node.step(m)).message

  test('are those of this node', () => {
    for (const type of ['MsgStorageAppendResp', 'MsgStorageApplyResp'] as const)
      expect(refusalOf(message(type, { to: 2 }))).toMatch(/to 2 \(number\)/)
  })

  test('say nothing of a commit that was not handed out', () => {
    for (const commit of [NaN, -1, undefined, '1', 99])
      expect(refusalOf(message('MsgStorageAppendResp', { commit: commit as never }))).toMatch(/`commit`/)
  })

  test('hand back entries as they are', () => {
    const data = 'text' as never
    const applied = message('MsgStorageApplyResp', { entries: [{ ...entry(1, 1), data }] })
    expect(refusalOf(applied)).toMatch(/entries/)
  })
})
