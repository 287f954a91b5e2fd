import { MemStorage, type Message, MessageError, type TraceEvent } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { describeValue } from '../../src/base/errors.ts'
import { bytes, confState, entry, snapshotAt } from '../support/entries.ts'
import { catchError, expectRejected, type InvalidCall } from '../support/invalid-input.ts'
import { message, messageTypes, rejection } from '../support/messages.ts'
import { TestNode } from '../support/test-node.ts'

describe('valid messages', () => {
  test.each(messageTypes)('a follower accepts %s', (type) => {
    const testNode = new TestNode({ asyncStorageWrites: type.startsWith('MsgStorage') })
    expect(() => testNode.node.step(message(type))).not.toThrow()
  })

  const fromLeaders: ReadonlySet<string> = new Set(['MsgApp', 'MsgHeartbeat', 'MsgSnap'])
  const toLeader = messageTypes.filter((type) => !type.startsWith('MsgStorage') && !fromLeaders.has(type))
  test.each(toLeader)('a leader accepts %s', (type) => {
    const testNode = new TestNode().elect()
    expect(() => testNode.step(message(type))).not.toThrow()
    expect(testNode.node.status().lastIndex).toBeGreaterThanOrEqual(2)
  })

  test.each([
    ['a rejection', rejection(1, { term: 0, index: 0 })],
    ['a response without a session', message('MsgAppResp', { session: null })],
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
    ['a read round', message('MsgHeartbeat', { context: 7 })],
    ['a heartbeat context from another implementation', message('MsgHeartbeat', { context: bytes('ctx') })],
    ['a negative priority', message('MsgVote', { priority: -5 })],
    ['an empty read context', message('MsgReadIndex', { context: new Uint8Array() })],
    ['a Buffer as context', message('MsgReadIndex', { context: Buffer.from('r') })],
  ])('accepts %s', (_, m) => {
    expect(() => new TestNode().step(m)).not.toThrow()
  })
})

describe('senders', () => {
  test('accepts requests from non-members (thesis §4.2.2)', () => {
    const requestTypes = [
      'MsgApp',
      'MsgHeartbeat',
      'MsgSnap',
      'MsgVote',
      'MsgPreVote',
      'MsgTimeoutNow',
    ] as const
    for (const type of requestTypes)
      expect(() => new TestNode().step(message(type, { from: 9 }))).not.toThrow()
    for (const type of ['MsgProp', 'MsgReadIndex', 'MsgTransferLeader'] as const)
      expect(() => new TestNode().elect().step(message(type, { from: 9 }))).not.toThrow()
  })

  test.each(['MsgAppResp', 'MsgHeartbeatResp', 'MsgVoteResp', 'MsgPreVoteResp', 'MsgReadIndexResp'] as const)(
    'ignores and traces a %s from a non-member, even with a later term',
    (type) => {
      for (const role of ['follower', 'leader']) {
        const events: TraceEvent[] = []
        const testNode = new TestNode({ trace: (event) => events.push(event) })
        if (role === 'leader') testNode.elect()
        const { node } = testNode
        const before = node.status()

        expect(node.step(message(type, { from: 9, term: 7 }))).toBeNull()

        expect(node.status()).toEqual(before)
        expect(node.hasReady()).toBe(false)
        expect(events.at(-1)).toMatchObject({
          type: 'messageIgnored',
          from: 9,
          message: type,
          reason: 'not-a-member',
        })
      }
    },
  )

  test('accepts responses from learners', () => {
    for (const testNode of [new TestNode({ learners: [4] }), new TestNode({ learners: [4] }).elect()]) {
      testNode.step(message('MsgAppResp', { from: 4, term: 7 }))
      expect(testNode.node.status().term).toBe(7)
    }
  })

  test('accepts responses from outgoing voters (thesis §4.3)', () => {
    const joint = confState({ voters: [1, 2], votersOutgoing: [1, 5] })
    const testNode = new TestNode()
    testNode.step(message('MsgSnap', { snapshot: { ...snapshotAt(5, 1), confState: joint } }))

    testNode.step(message('MsgVoteResp', { from: 5, term: 7 }))
    testNode.step(message('MsgVoteResp', { from: 3, term: 8 }))

    expect(testNode.node.status().term).toBe(7)
  })
})

test('rejects a message whose type cannot be converted to a string', () => {
  const type: unknown = Object.create(null)
  expect(() => new TestNode().step({ type } as Message)).toThrow(MessageError)
})

test.each(['MsgVote', 'MsgPreVote'] as const)('rejects a %s that describes an impossible log', (type) => {
  const log = { term: 2, lastLogIndex: 3, lastLogTerm: 1 }
  const errors = [
    { ...log, lastLogTerm: 3 },
    { ...log, committed: { index: 4, term: 1 } },
    { ...log, committed: { index: 3, term: 2 } },
  ].map((overrides) => catchError(() => new TestNode().step(message(type, overrides))).message)

  expect(errors).toEqual([
    expect.stringMatching(/`lastLogTerm` of a .* from term 2 or earlier, got 3/),
    expect.stringMatching(/`committed` of a .* within the candidate's log/),
    expect.stringMatching(/`committed` of a .* within the candidate's log/),
  ])
  expect(() => new TestNode().step(message(type, { ...log, committed: { index: 3, term: 1 } }))).not.toThrow()
})

// With an empty configuration, the next AddNode could let the node elect itself.
test('rejects a non-empty snapshot without voters', () => {
  const testNode = new TestNode({ storage: new MemStorage() })
  const snapshot = snapshotAt(5, 1, [])
  const { voters } = testNode.confState
  expect(catchError(() => testNode.step(message('MsgSnap', { snapshot })))).toMatchObject({
    code: 'ERR_INVALID_MESSAGE',
    message: expect.stringMatching(/a MsgSnap to be a snapshot with at least one voter/) as string,
    value: snapshot.confState,
  })
  expect(testNode.confState.voters).toEqual(voters)
  expect(() => testNode.step(message('MsgSnap', { snapshot: snapshotAt(0, 0, []) }))).not.toThrow()
})

test.each([null, 0, 1, 'yes'])('rejects a MsgReadIndex whose requireQuorum is %o', (requireQuorum) => {
  const read = message('MsgReadIndex', { requireQuorum: requireQuorum as never })
  expect(catchError(() => new TestNode().elect().step(read)).message).toMatch(
    /`requireQuorum` of a MsgReadIndex/,
  )
})

test('accepts a MsgTransferLeader that names the leader itself', () => {
  expect(() => new TestNode().elect().step(message('MsgTransferLeader', { from: 1 }))).not.toThrow()
})

describe('self-addressed responses with asynchronous writes', () => {
  const candidate = (): TestNode => {
    const testNode = new TestNode({ asyncStorageWrites: true, preVote: true })
    testNode.node.campaign()
    return testNode
  }
  const ownResponse = (overrides: object) => message('MsgPreVoteResp', { from: 1, ...overrides })

  test("counts the node's own pre-vote", () => {
    const testNode = candidate().stabilize()
    expect(testNode.takeSentOf('MsgPreVote').map(({ term }) => term)).toEqual([1, 1])
    expect(testNode.node.status().votes).toEqual([{ id: 1, granted: true }])
  })

  test('rejects responses that the node could not have sent', () => {
    expect(() => candidate().node.step(ownResponse({ term: 1 }))).not.toThrow()
    for (const invalid of [ownResponse({ term: 2 }), message('MsgVoteResp', { from: 1, term: 1 })])
      expect(catchError(() => candidate().node.step(invalid)).code).toBe('ERR_LOCAL_MESSAGE')
    expect(catchError(() => candidate().node.step(ownResponse({ reject: true }))).code).toBe(
      'ERR_LOCAL_MESSAGE',
    )
    const heartbeatResponse = { ...message('MsgHeartbeatResp', { from: 1, term: 0 }), reject: false }
    expect(catchError(() => candidate().node.step(heartbeatResponse)).code).toBe('ERR_LOCAL_MESSAGE')
  })
})

test.each(['MsgVote', 'MsgPreVote', 'MsgVoteResp', 'MsgPreVoteResp'] as const)(
  'rejects a %s with a malformed `committed`',
  (type) => {
    const invalid = [
      undefined,
      5,
      {},
      { index: 1 },
      { term: 1 },
      { index: NaN, term: 1 },
      { index: 1, term: -1 },
    ]
    for (const committed of invalid) {
      const m = message(type, { committed: committed as never })
      expect(catchError(() => new TestNode().step(m)).message).toMatch(/to be an index and a term/)
    }
  },
)

test('does not range-check responses after the leader has stepped down', () => {
  const testNode = new TestNode({ checkQuorum: true }).elect()
  for (let i = 0; i < 20; i++) testNode.node.tick()
  testNode.stabilize()
  expect(testNode.node.status()).toMatchObject({ role: 'follower', term: 1 })
  expect(() => testNode.step(message('MsgAppResp', { match: 99 }))).not.toThrow()
  expect(() => testNode.step(message('MsgHeartbeatResp', { context: 99 }))).not.toThrow()
})

test('does not range-check responses from another term', () => {
  const testNode = new TestNode().elect()
  expect(() => testNode.step(message('MsgAppResp', { term: 0, match: 99 }))).not.toThrow()
  expect(() => testNode.step(message('MsgHeartbeatResp', { term: 0, context: 99 }))).not.toThrow()
  expect(testNode.node.status()).toMatchObject({ role: 'leader', term: 1 })
  expect(() => testNode.step(message('MsgAppResp', { term: 5, match: 99 }))).not.toThrow()
  expect(testNode.node.status()).toMatchObject({ role: 'follower', term: 5 })
})

describe('storage responses with asynchronous writes', () => {
  const errorMessage = (m: Message): string =>
    catchError(() => new TestNode({ asyncStorageWrites: true }).node.step(m)).message

  test('rejects an invalid or future commit index', () => {
    for (const commit of [NaN, -1, undefined, '1', 99])
      expect(errorMessage(message('MsgStorageAppendResp', { commit: commit as never }))).toMatch(/`commit`/)
  })

  test('rejects malformed applied entries', () => {
    const data = 'text' as never
    const applied = message('MsgStorageApplyResp', { entries: [{ ...entry(1, 1), data }] })
    expect(errorMessage(applied)).toMatch(/entries/)
  })
})

type Row = readonly [name: string, invalid: unknown, pattern: RegExp, extra?: Partial<InvalidCall>]

const invalidNumbers = [NaN, -1, 1.5, 2 ** 53, Infinity, '1', {}, undefined, true, 1n]
const invalidIds = [...invalidNumbers, 0, null]
const invalidBytes = ['text', 5, null, undefined, [1], new ArrayBuffer(1)]
const peerTypes = messageTypes.filter((type) => !type.startsWith('MsgStorage'))
const requestTypes = [
  'MsgApp',
  'MsgHeartbeat',
  'MsgVote',
  'MsgPreVote',
  'MsgTimeoutNow',
  'MsgTransferLeader',
] as const
const voteTypes = ['MsgVote', 'MsgPreVote'] as const

/** Returns a message with some fields overridden by invalid values. */
function malformed(type: Message['type'], overrides: object): unknown {
  return { ...message(type), ...overrides }
}

/** Builds one table row per invalid value of a field. */
function fieldRows(
  type: Message['type'],
  name: string,
  values: readonly unknown[],
  base: object = {},
): Row[] {
  return values.map((value) => [
    `${type} with ${name} ${describeValue(value)}`,
    malformed(type, { ...base, [name]: value }),
    new RegExp(`\\b${name}\\b.*${type}|${type}.*\\b${name}\\b|the ${name} of a ${type}`),
    { value },
  ])
}

const invalidFields: readonly Row[] = [
  ...peerTypes.flatMap((type) => fieldRows(type, 'from', invalidIds)),
  ...peerTypes
    .filter((type) => type !== 'MsgProp' && type !== 'MsgReadIndex')
    .flatMap((type) => fieldRows(type, 'term', [...invalidNumbers, null])),
  ...requestTypes.flatMap((type) => fieldRows(type, 'term', [0])),
  ...['prevLogIndex', 'prevLogTerm', 'commit'].flatMap((name) =>
    fieldRows('MsgApp', name, [...invalidNumbers, null]),
  ),
  ...(['MsgApp', 'MsgAppResp', 'MsgSnap'] as const).flatMap((type) =>
    fieldRows(type, 'session', invalidNumbers),
  ),
  ...fieldRows('MsgAppResp', 'match', [...invalidNumbers, null]),
  ...fieldRows('MsgAppResp', 'reject', [undefined, null, 0, 'no']),
  ...fieldRows('MsgAppResp', 'rejected', [...invalidNumbers, null], rejection(1, { term: 0, index: 0 })),
  ...voteTypes.flatMap((type) => fieldRows(type, 'lastLogIndex', [...invalidNumbers, null])),
  ...voteTypes.flatMap((type) => fieldRows(type, 'lastLogTerm', [...invalidNumbers, null])),
  ...voteTypes.flatMap((type) => fieldRows(type, 'transfer', [undefined, null, 0, 'no'])),
  ...voteTypes.flatMap((type) => fieldRows(type, 'priority', [NaN, 1.5, '1', undefined, null, Infinity])),
  ...(['MsgVoteResp', 'MsgPreVoteResp'] as const).flatMap((type) =>
    fieldRows(type, 'reject', [undefined, null, 1, 'yes']),
  ),
  ...fieldRows('MsgHeartbeat', 'commit', [...invalidNumbers, null]),
  ...(['MsgHeartbeat', 'MsgHeartbeatResp'] as const).flatMap((type) =>
    fieldRows(type, 'context', invalidNumbers),
  ),
  ...fieldRows('MsgReadIndexResp', 'index', [...invalidNumbers, null]),
  ...(['MsgReadIndex', 'MsgReadIndexResp'] as const).flatMap((type) =>
    fieldRows(type, 'context', invalidBytes),
  ),
  ...fieldRows('MsgApp', 'entries', [undefined, null, {}, 'x', 5]),
  ...fieldRows('MsgProp', 'entries', [undefined, null, {}, 'x', 5]),
]

const invalidHints: readonly Row[] = [undefined, null, {}, 5, { term: 1 }, { index: 1 }].map((hint) => [
  `MsgAppResp with the hint ${JSON.stringify(hint)}`,
  rejection(1, hint as never),
  /`hint` of a MsgAppResp to be an index and a term/,
])
for (const value of invalidNumbers)
  for (const name of ['term', 'index'] as const)
    (invalidHints as Row[]).push([
      `MsgAppResp with the ${name} ${describeValue(value)} in its hint`,
      rejection(1, { term: 1, index: 1, [name]: value }),
      /`hint` of a MsgAppResp/,
    ])

const change = { version: 1, type: 'AddNode', nodeId: 4, context: null } as const
const withEntries = (...entries: unknown[]): unknown =>
  malformed('MsgApp', { term: 3, prevLogTerm: 1, entries })

const entries: readonly Row[] = [
  [
    'a gap before the first entry',
    withEntries(entry(3, 1)),
    /`entries` of a MsgApp to be valid, but entries\[0\] has index 3 .* instead of index 2/,
  ],
  [
    'a gap between entries',
    withEntries(entry(2, 1), entry(4, 1)),
    /entries\[1\] has index 4 .* instead of index 3/,
  ],
  [
    'a duplicate entry',
    withEntries(entry(2, 1), entry(2, 1)),
    /entries\[1\] has index 2 .* instead of index 3/,
  ],
  [
    'entries in reverse',
    withEntries(entry(3, 1), entry(2, 1)),
    /entries\[0\] has index 3 .* instead of index 2/,
  ],
  [
    'a decreasing term',
    withEntries(entry(2, 3), entry(3, 2)),
    /entries\[1\] has index 3 .* term 2 .* term 3 or later/,
  ],
  ['a term below prevLogTerm', malformed('MsgApp', { term: 3, prevLogTerm: 2 }), /term 1 .* term 2 or later/],
  ['an entry of a later term than the message', withEntries(entry(2, 4)), /from term 3 or earlier, got 4/],
  [
    'a prevLogTerm later than the message',
    malformed('MsgApp', { prevLogTerm: 2 }),
    /`prevLogTerm` .* from term 1 or earlier, got 2/,
  ],
  ...[undefined, null, 5, 'x'].map((invalid): Row => [
    `an entry that is ${describeValue(invalid)}`,
    withEntries(invalid),
    new RegExp(`entries\\[0\\] is ${describeValue(invalid).replace(/[()]/g, '\\$&')}`),
  ]),
  ['an entry without an index', withEntries({}), /entries\[0\] has index undefined/],
  ...invalidNumbers.map((term): Row => [
    `an entry of term ${describeValue(term)}`,
    withEntries({ ...entry(2, 1), term }),
    /entries\[0\] .* term/,
  ]),
  [
    'an unknown entry type',
    withEntries({ ...entry(2, 1), type: 'EntryCommand' }),
    /its type is not one of EntryNormal/,
  ],
  [
    'an entry with text for data',
    withEntries({ ...entry(2, 1), data: 'text' }),
    /its data is not a Uint8Array/,
  ],
  ['an entry without data', withEntries({ ...entry(2, 1), data: undefined }), /its data is not a Uint8Array/],
  [
    'a null V1 change',
    withEntries({ type: 'EntryConfChange', term: 1, index: 2, change: null }),
    /the change/,
  ],
  [
    'a V1 change in a V2 entry',
    withEntries({ type: 'EntryConfChangeV2', term: 1, index: 2, change }),
    /not version 2/,
  ],
  [
    'an index overflow',
    malformed('MsgApp', {
      prevLogIndex: Number.MAX_SAFE_INTEGER - 1,
      entries: [entry(Number.MAX_SAFE_INTEGER, 1)],
    }),
    /instead of an index below the largest safe integer/,
  ],
  [
    'an entry with term 0',
    malformed('MsgApp', { prevLogIndex: 0, prevLogTerm: 0, entries: [entry(1, 0)] }),
    /term 0 .* term 1 or later/,
  ],
]

const invalidSnapshots: readonly Row[] = [
  ...[undefined, null, 5, 'x', {}, []].map((snapshot): Row => [
    `a snapshot that is ${describeValue(snapshot)}`,
    malformed('MsgSnap', { snapshot }),
    /`snapshot` of/,
  ]),
  ...invalidNumbers.flatMap((value): Row[] => [
    [
      `a snapshot at ${describeValue(value)}`,
      malformed('MsgSnap', { snapshot: { ...snapshotAt(5, 1), index: value } }),
      /the index is not an integer/,
    ],
    [
      `a snapshot of term ${describeValue(value)}`,
      malformed('MsgSnap', { snapshot: { ...snapshotAt(5, 1), term: value } }),
      /the term is not a safe integer/,
    ],
  ]),
  ...invalidBytes.map((data): Row => [
    `a snapshot of ${describeValue(data)}`,
    malformed('MsgSnap', { snapshot: { ...snapshotAt(5, 1), data } }),
    /the data is not a Uint8Array/,
  ]),
  ...(
    [
      ['no voters', { voters: undefined }, /voters is not an array/],
      ['an invalid voter ID', { voters: [1, 'x'] }, /voters contains an invalid node ID/],
      ['a duplicate voter', { voters: [1, 1] }, /voters contains a node twice/],
      ['a voter that is also a learner', { learners: [2] }, /node 2 is both voter and learner/],
      [
        'a non-outgoing node in learnersNext',
        { learnersNext: [9] },
        /learnersNext and is not an outgoing voter/,
      ],
      [
        'an incoming voter in learnersNext',
        { votersOutgoing: [3], learnersNext: [3] },
        /learnersNext and is an incoming/,
      ],
      ['no incoming voters', { voters: [], votersOutgoing: [3] }, /no incoming voters/],
      ['autoLeave outside a joint configuration', { autoLeave: true }, /autoLeave is set outside/],
      ['a non-boolean autoLeave', { autoLeave: 1 }, /autoLeave is not a boolean/],
    ] as const
  ).map(([name, overrides, pattern]): Row => [
    `a snapshot with ${name}`,
    malformed('MsgSnap', { snapshot: { ...snapshotAt(5, 1), confState: confState(overrides as never) } }),
    pattern,
  ]),
  [
    'a snapshot from this node itself',
    malformed('MsgSnap', { from: 1 }),
    /`from` .* to be the ID of another node/,
  ],
  [
    'a snapshot of a later term than the message',
    malformed('MsgSnap', { snapshot: snapshotAt(5, 2) }),
    /term/,
  ],
]

const invalidEnvelopes: readonly Row[] = [
  ...[undefined, null, 5, 'x', () => 1].map((invalid): Row => [
    describeValue(invalid),
    invalid,
    /a message to be an object/,
    { value: invalid },
  ]),
  ...[[], {}, { type: 'MsgFoo' }, { type: null }, { type: 5 }].map((invalid): Row => [
    JSON.stringify(invalid),
    invalid,
    /a message of a known type/,
  ]),
  ...[
    'MsgHup',
    'MsgBeat',
    'MsgCheckQuorum',
    'MsgUnreachable',
    'MsgSnapStatus',
    'MsgForgetLeader',
    'MsgStorageAppend',
    'MsgStorageApply',
  ].map((type): Row => [
    `the local ${type}`,
    { type, from: 2, to: 1, term: 1 },
    new RegExp(`from a peer, got the local ${type}`),
    { code: 'ERR_LOCAL_MESSAGE' },
  ]),
  ...(['MsgStorageAppendResp', 'MsgStorageApplyResp'] as const).flatMap((type) =>
    [2, 1, null, undefined, type === 'MsgStorageAppendResp' ? 'ApplyThread' : 'AppendThread'].map(
      (from): Row => [
        `${type} from ${describeValue(from)}`,
        malformed(type, { from }),
        new RegExp(`Expected a ${type} from this node's own \\w+Thread`),
        { code: 'ERR_LOCAL_MESSAGE', value: from },
      ],
    ),
  ),
  ...(['MsgStorageAppendResp', 'MsgStorageApplyResp'] as const).map((type): Row => [
    `${type} for another node`,
    malformed(type, { to: 2 }),
    /to 2 \(number\)/,
    { code: 'ERR_LOCAL_MESSAGE' },
  ]),
  ...peerTypes.flatMap((type) =>
    [2, 99, null, '1', undefined].map((to): Row => [
      `${type} to ${describeValue(to)}`,
      malformed(type, { to }),
      new RegExp(`Expected a ${type} for node 1`),
      { value: to },
    ]),
  ),
  ['MsgProp without entries', malformed('MsgProp', { entries: [] }), /at least one entry/],
  [
    'MsgProp with string data',
    malformed('MsgProp', { entries: [{ type: 'EntryNormal', data: 'x' }] }),
    /its data is not a Uint8Array/,
  ],
  ['MsgProp with a null entry', malformed('MsgProp', { entries: [null] }), /it is not an object/],
]

describe.each([
  ['fields', invalidFields],
  ['hints', invalidHints],
  ['entries', entries],
  ['snapshots', invalidSnapshots],
  ['types and addressing', invalidEnvelopes],
] as const)('every role rejects a malformed message without changing state: %s', (_, rows) => {
  test.each(rows.map(([name, invalid, pattern, extra]) => [name, { invalid, pattern, extra }] as const))(
    '%s',
    (_name, { invalid, pattern, extra }) => {
      const act = ({ node }: TestNode): unknown => node.step(invalid as Message)
      const invalidCall = { act, error: MessageError, code: 'ERR_INVALID_MESSAGE', pattern, ...extra }
      for (const role of ['follower', 'candidate', 'leader'] as const) expectRejected(invalidCall, role)
    },
  )
})

describe('responses to a leader', () => {
  test.each([
    [
      'a match index far beyond the log',
      message('MsgAppResp', { match: 99 }),
      /`match`.*at most the last index \(3\), got 99/,
    ],
    [
      'a match index just beyond the log',
      message('MsgAppResp', { match: 4 }),
      /`match`.*at most the last index \(3\), got 4/,
    ],
    [
      'a read round that was never sent',
      message('MsgHeartbeatResp', { context: 99 }),
      /a round up to \d, got 99/,
    ],
    [
      'a heartbeat context from another implementation',
      message('MsgHeartbeatResp', { context: new Uint8Array(3) }),
      /a round up to \d, got an object/,
    ],
  ])('rejects %s', (_, invalid, pattern) => {
    const act = ({ node }: TestNode): unknown => node.step(invalid)
    expectRejected({ act, error: MessageError, code: 'ERR_INVALID_MESSAGE', pattern }, 'leader')
  })
})

describe('malformed storage responses', () => {
  const invalid: readonly (readonly [string, object])[] = [
    ['lastEntry', { lastEntry: undefined }],
    ['lastEntry', { lastEntry: { term: NaN, index: 2 } }],
    ['lastEntry', { lastEntry: { term: 1, index: '2' } }],
    ['snapshot', { snapshot: undefined }],
    ['snapshot', { snapshot: { index: 9 } }],
    ['term', { term: NaN }],
    ['term', { term: undefined }],
  ]
  test.each(invalid.map(([name, overrides]) => [name, JSON.stringify(overrides), overrides] as const))(
    'rejects a MsgStorageAppendResp with an invalid %s: %s',
    (name, _, overrides) => {
      const act = ({ node }: TestNode): unknown =>
        node.step(malformed('MsgStorageAppendResp', overrides) as Message)
      const invalidCall = { act, error: MessageError, code: 'ERR_INVALID_MESSAGE', pattern: new RegExp(name) }
      for (const role of ['follower', 'candidate'] as const)
        expectRejected(invalidCall, role, { asyncStorageWrites: true })
    },
  )

  // An infinite term would keep the size calculation from terminating.
  const malformedEntries = [{ index: NaN }, { term: NaN }, { term: Infinity }].map((overrides) => [
    { ...entry(1, 1), ...overrides },
  ])
  test.each(
    [undefined, null, {}, [null], [entry(99, 1)], ...malformedEntries].map(
      (input, row) => [row, input] as const,
    ),
  )(
    'rejects a MsgStorageApplyResp with entries that ready() did not return (case %i)',
    (_, appliedEntries) => {
      const act = ({ node }: TestNode): unknown =>
        node.step(malformed('MsgStorageApplyResp', { entries: appliedEntries }) as never)
      const invalidCall = { act, error: MessageError, code: 'ERR_INVALID_MESSAGE', pattern: /entries/ }
      for (const role of ['follower', 'candidate'] as const)
        expectRejected(invalidCall, role, { asyncStorageWrites: true })
    },
  )

  test.each(['MsgStorageAppendResp', 'MsgStorageApplyResp'] as const)(
    'rejects %s without asyncStorageWrites',
    (type) => {
      const overrides = { lastEntry: { term: 1, index: 2 }, entries: [entry(2, 1)] }
      const act = ({ node }: TestNode): unknown => node.step(malformed(type, overrides) as Message)
      const pattern = /asyncStorageWrites/
      expectRejected({ act, error: MessageError, code: 'ERR_LOCAL_MESSAGE', pattern }, 'follower')
    },
  )
})

describe('a second leader in one term (§5.2)', () => {
  const fromSecondLeader = (['MsgApp', 'MsgHeartbeat', 'MsgSnap'] as const).map((type) =>
    message(type, { from: 3 }),
  )

  test.each(fromSecondLeader.map((m) => [m.type, m] as const))(
    'a %s from the second leader is rejected',
    (_, invalid) => {
      const act = ({ node }: TestNode): unknown => node.step(invalid)
      const pattern = /of term 1 from its leader, node [12], got one from node 3/
      for (const role of ['follower', 'leader'] as const)
        expectRejected({ act, error: MessageError, code: 'ERR_INVALID_MESSAGE', pattern }, role)
    },
  )

  test('accepts a snapshot without a session from another node', () => {
    const testNode = new TestNode()
    testNode.step(message('MsgHeartbeat'))
    testNode.step(message('MsgSnap', { from: 3, session: null, snapshot: snapshotAt(9, 1) }))
    expect(testNode.node.status()).toMatchObject({ leader: 2, commit: 9 })
  })
})
