import { runInNewContext } from 'node:vm'
import {
  type ConfChange,
  type ConfChangeEntry,
  type ConfState,
  type Entry,
  entrySize,
  MemStorage,
  OptionsError,
  type RaftOptions,
  RawNode,
  UsageError,
} from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { argumentError, describeValue } from '../../src/base/errors.ts'
import {
  assertInteger,
  assertPositive,
  checkBytes,
  isBytes,
  isNodeId,
  isUint,
  withDefaults,
} from '../../src/base/validate.ts'
import { emptyConfState } from '../../src/core/conf-state.ts'
import { changeConfig } from '../../src/core/confchange/changer.ts'
import * as unchecked from '../../src/core/entry-size.ts'
import {
  copyConfChange,
  validateConfChange,
  validateConfState,
  validateEntryPayload,
  validateHardState,
  validateSnapshot,
} from '../../src/core/validate.ts'
import { bytes, confState, entry, snapshotAt } from '../support/entries.ts'
import { catchError, expectRejected, type InvalidCall } from '../support/invalid-input.ts'

const maxSafe = Number.MAX_SAFE_INTEGER
const invalidNumbers = [-1, 0.5, NaN, Infinity, maxSafe + 1, '1', 1n, null, undefined, {}, [1], true]
const nonObjects = [null, undefined, 5, 'x', true, () => 1]

describe('isUint and isNodeId', () => {
  test('accept safe integers from 0 and 1 respectively', () => {
    expect([0, 1, maxSafe].map(isUint)).toEqual([true, true, true])
    expect([0, 1, maxSafe].map(isNodeId)).toEqual([false, true, true])
    for (const value of invalidNumbers)
      expect([value, isUint(value), isNodeId(value)]).toEqual([value, false, false])
  })
})

describe('isBytes', () => {
  test('distinguishes a detached buffer from an empty one', () => {
    const detached = bytes('abc')
    structuredClone(detached.buffer, { transfer: [detached.buffer as ArrayBuffer] })
    expect([isBytes(detached), isBytes(new Uint8Array())]).toEqual([false, true])
  })

  test.each([
    ['a Uint8Array', new Uint8Array(2)],
    ['a Buffer', Buffer.from('x')],
    ['a Uint8Array from another realm', runInNewContext('new Uint8Array(2)')],
    ['a subclass', new (class Subclass extends Uint8Array {})(2)],
  ])('accepts %s', (_, value) => {
    expect(isBytes(value)).toBe(true)
  })

  test.each([
    ['a Uint16Array', new Uint16Array(2)],
    ['a DataView', new DataView(new ArrayBuffer(2))],
    ['an ArrayBuffer', new ArrayBuffer(2)],
    ['an array of numbers', [1, 2]],
    ['a string', 'x'],
    ['null', null],
  ])('rejects %s', (_, value) => {
    expect(isBytes(value)).toBe(false)
  })
})

describe('validateConfState', () => {
  test.each([
    ['a non-object', 5, 'the configuration is not an object'],
    ['a non-array list', confState({ learners: {} as never }), 'learners is not an array'],
    ['an invalid ID', confState({ votersOutgoing: [0] }), 'votersOutgoing contains an invalid node ID'],
    ['a sparse list', confState({ voters: Array(1) }), 'voters contains an invalid node ID'],
    ['a duplicate ID', confState({ learnersNext: [7, 7] }), 'learnersNext contains a node twice'],
    ['a non-boolean autoLeave', confState({ autoLeave: 0 as never }), 'autoLeave is not a boolean'],
    ['a voter that is also a learner', confState({ learners: [3] }), 'node 3 is both voter and learner'],
    [
      'an outgoing voter that is also a learner',
      confState({ votersOutgoing: [4], learners: [4] }),
      'node 4 is both voter and learner',
    ],
    [
      'a non-outgoing node in learnersNext',
      confState({ votersOutgoing: [1], learnersNext: [4] }),
      'node 4 is in learnersNext and is not an outgoing voter',
    ],
    [
      'an incoming voter in learnersNext',
      confState({ votersOutgoing: [1, 4], learnersNext: [1] }),
      'node 1 is in learnersNext and is an incoming voter',
    ],
    ['learners without voters', confState({ voters: [], learners: [1] }), 'there are learners and no voter'],
    [
      'a joint configuration without incoming voters',
      confState({ voters: [], votersOutgoing: [1] }),
      'a joint configuration has no incoming voters',
    ],
    [
      'autoLeave outside a joint configuration',
      confState({ autoLeave: true }),
      'autoLeave is set outside of a joint configuration',
    ],
  ])('rejects %s', (_, value, problem) => {
    expect(validateConfState(value)).toBe(problem)
  })

  test('accepts exactly the three-node configurations that changes can reach', () => {
    const ids = [1, 2, 3]
    const subsets = Array.from({ length: 8 }, (_, bits) => ids.filter((id) => (bits >> (id - 1)) & 1))
    const all = subsets.flatMap((voters) =>
      subsets.flatMap((votersOutgoing) =>
        subsets.flatMap((learners) =>
          subsets.flatMap((learnersNext) =>
            [false, true].map((autoLeave): ConfState => ({
              voters,
              votersOutgoing,
              learners,
              learnersNext,
              autoLeave,
            })),
          ),
        ),
      ),
    )
    const keyOf = (config: ConfState) => JSON.stringify(config)

    const valid = all.filter((config) => validateConfState(config) === null).map(keyOf)
    expect(valid.length).toBeGreaterThan(100)
    expect(new Set(valid)).toEqual(new Set([...reachableConfigs(ids)].map(keyOf)))
  })
})

/** Returns every configuration of three nodes that is reachable from the empty one. */
function reachableConfigs(ids: readonly number[]): Set<ConfState> {
  const found = new Map([[JSON.stringify(emptyConfState), emptyConfState]])
  const types = [null, 'AddNode', 'RemoveNode', 'AddLearnerNode'] as const
  const changes = types.flatMap((a) => types.flatMap((b) => types.map((c) => [a, b, c])))
  for (const config of found.values())
    for (const transition of ['auto', 'implicit', 'explicit'] as const)
      for (const combination of changes) {
        const steps = combination.flatMap((type, i) => (type === null ? [] : [{ type, nodeId: ids[i]! }]))
        try {
          const change = { version: 2, transition, changes: steps, context: null } as const
          const next = changeConfig(config, change).config
          found.set(JSON.stringify(next), next)
        } catch {
          // The change is invalid in this configuration.
        }
      }
  return new Set(found.values())
}

describe('validateSnapshot', () => {
  test.each([
    ['accepts an ordinary snapshot', snapshotAt(5, 1), null],
    ['accepts the empty snapshot', { ...snapshotAt(0, 0) }, null],
    ['accepts the largest index', snapshotAt(maxSafe - 1, maxSafe), null],
    [
      'rejects an index without a successor',
      snapshotAt(maxSafe, 1),
      'the index is not an integer from 0 to 2^53 - 2',
    ],
    ['rejects a negative index', snapshotAt(-1, 1), 'the index is not an integer from 0 to 2^53 - 2'],
    ['rejects term 0 at a nonzero index', snapshotAt(5, 0), 'the term is not a safe integer >= 1'],
    ['rejects a fractional term', snapshotAt(0, 0.5), 'the term is not a safe integer >= 1'],
    ['rejects null data', { ...snapshotAt(5, 1), data: null }, 'the data is not a Uint8Array'],
    [
      'rejects a null configuration',
      { ...snapshotAt(5, 1), confState: null },
      'the configuration is not an object',
    ],
    ['rejects an invalid configuration', snapshotAt(5, 1, [1, 1]), 'voters contains a node twice'],
  ])('%s', (_, value, problem) => {
    expect(validateSnapshot(value)).toBe(problem)
  })

  test.each(nonObjects)('rejects the non-object %s', (value) => {
    expect(validateSnapshot(value)).toBe('the snapshot is not an object')
  })
})

describe('validateHardState', () => {
  const valid = { term: 0, vote: null, commit: 0 }

  test.each([
    ['accepts the initial state', valid, null],
    ['accepts the largest values', { term: maxSafe, vote: maxSafe, commit: maxSafe }, null],
    ['rejects a negative term', { ...valid, term: -1 }, 'the term is not a safe integer >= 0'],
    ['rejects a vote for node 0', { ...valid, vote: 0 }, 'the vote is neither null nor a node ID'],
    ['rejects an undefined vote', { ...valid, vote: undefined }, 'the vote is neither null nor a node ID'],
    [
      'rejects a string commit index',
      { ...valid, commit: '1' },
      'the commit index is not a safe integer >= 0',
    ],
  ])('%s', (_, value, problem) => {
    expect(validateHardState(value)).toBe(problem)
  })

  test.each(nonObjects)('rejects the non-object %s', (value) => {
    expect(validateHardState(value)).toBe('the hard state is not an object')
  })
})

const v1 = { version: 1, type: 'AddNode', nodeId: 4, context: null }
const v2 = { version: 2, transition: 'auto', changes: [{ type: 'AddNode', nodeId: 4 }], context: null }

describe('validateEntryPayload', () => {
  test.each([
    ['accepts a command', { type: 'EntryNormal', data: bytes('x') }, null],
    ['accepts an empty entry', { type: 'EntryNormal', data: null }, null],
    ['rejects string data', { type: 'EntryNormal', data: 'x' }, 'its data is not a Uint8Array'],
    ['rejects undefined data', { type: 'EntryNormal' }, 'its data is not a Uint8Array'],
    ['accepts a V1 change', { type: 'EntryConfChange', change: v1 }, null],
    [
      'rejects a V2 change in a V1 entry',
      { type: 'EntryConfChange', change: v2 },
      'the change is not version 1',
    ],
    ['rejects a null V1 change', { type: 'EntryConfChange', change: null }, 'the change is not an object'],
    ['accepts a V2 change', { type: 'EntryConfChangeV2', change: v2 }, null],
    [
      'rejects a V1 change in a V2 entry',
      { type: 'EntryConfChangeV2', change: v1 },
      'the change is not version 2',
    ],
    ['accepts an auto-leave entry', { type: 'EntryConfChangeV2', change: null }, null],
    [
      'rejects an unknown type',
      { type: 'Entry' },
      'its type is not one of EntryNormal, EntryConfChange, EntryConfChangeV2',
    ],
  ])('%s', (_, value, problem) => {
    expect(validateEntryPayload(value)).toBe(problem)
  })

  test.each(nonObjects)('rejects the non-object %s', (value) => {
    expect(validateEntryPayload(value)).toBe('it is not an object')
  })
})

describe('validateConfChange', () => {
  const unknownType = 'a type is not one of AddNode, RemoveNode, UpdateNode, AddLearnerNode'

  test.each([
    ['accepts a V1 change', v1, null],
    ['accepts a context', { ...v1, context: bytes('c') }, null],
    ['accepts a vetoed change', { ...v1, nodeId: 0 }, null],
    ['accepts a V2 change', v2, null],
    ['accepts an empty change', { ...v2, changes: [] }, null],
    ['rejects an unknown version', { ...v1, version: 3 }, 'the version is neither 1 nor 2'],
    [
      'rejects an undefined context',
      { ...v1, context: undefined },
      'the context is neither null nor a Uint8Array',
    ],
    ['rejects a string context', { ...v2, context: 'c' }, 'the context is neither null nor a Uint8Array'],
    ['rejects an unknown type', { ...v1, type: 'Add' }, unknownType],
    ['rejects a negative node ID', { ...v1, nodeId: -1 }, 'a nodeId is not a safe integer >= 0'],
    [
      'rejects an unknown transition',
      { ...v2, transition: 'joint' },
      'the transition is not one of auto, implicit, explicit',
    ],
    ['rejects non-array changes', { ...v2, changes: {} }, 'changes is not an array'],
    ['rejects sparse changes', { ...v2, changes: Array(1) }, unknownType],
    [
      'rejects an invalid step after a valid one',
      { ...v2, changes: [...v2.changes, { type: 'AddNode' }] },
      'a nodeId is not a safe integer >= 0',
    ],
  ])('%s', (_, value, problem) => {
    expect(validateConfChange(value)).toBe(problem)
  })

  test.each(['AddNode', 'RemoveNode', 'UpdateNode', 'AddLearnerNode'])('accepts the type %s', (type) => {
    expect(validateConfChange({ ...v1, type })).toBeNull()
  })

  test.each(['auto', 'implicit', 'explicit'])('accepts the transition %s', (transition) => {
    expect(validateConfChange({ ...v2, transition })).toBeNull()
  })

  test.each(nonObjects)('rejects the non-object %s', (value) => {
    expect(validateConfChange(value)).toBe('the change is not an object')
  })
})

const errorMessage = (act: () => unknown) => catchError(act).message

describe('argument checks', () => {
  test('argumentError carries the fix, value and cause', () => {
    const cause = new Error('boom')
    const error = argumentError('Expected this', 'Do that', 5, cause)
    expect(error).toBeInstanceOf(UsageError)
    expect(error).toMatchObject({
      code: 'ERR_INVALID_ARGUMENT',
      message: 'Expected this. Do that',
      fix: 'Do that',
      value: 5,
      cause,
    })
  })

  test('checkBytes rejects a detached buffer', () => {
    const detached = new Uint8Array(3)
    structuredClone(detached.buffer, { transfer: [detached.buffer] })
    expect(errorMessage(() => checkBytes('data', detached))).toMatch(/got one with a detached buffer/)
  })
})

describe('copyConfChange', () => {
  test.each([
    [
      'a V1 change',
      { version: 1, type: 'AddNode', nodeId: 4 },
      { version: 1, type: 'AddNode', nodeId: 4, context: null },
    ],
    [
      'a V2 change',
      { version: 2, changes: [{ type: 'AddNode', nodeId: 4 }] },
      { version: 2, transition: 'auto', changes: [{ type: 'AddNode', nodeId: 4 }], context: null },
    ],
    [
      'all fields set',
      { version: 2, transition: 'explicit', changes: [], context: bytes('c') },
      { version: 2, transition: 'explicit', changes: [], context: bytes('c') },
    ],
    [
      'explicit undefined',
      { version: 2, transition: undefined, changes: [], context: undefined },
      { version: 2, transition: 'auto', changes: [], context: null },
    ],
  ])('applies defaults: %s', (_, input, change) => {
    expect(copyConfChange(input)).toStrictEqual(change)
  })

  test('returns a frozen deep copy', () => {
    const input = { version: 2, changes: [{ type: 'AddNode', nodeId: 4 }], context: bytes('c') }
    const copy = copyConfChange(input) as Extract<ConfChange, { version: 2 }>
    input.changes[0]!.nodeId = 9
    input.context[0] = 0
    expect(copy).toMatchObject({ changes: [{ nodeId: 4 }], context: bytes('c') })
    for (const part of [copy, copy.changes, copy.changes[0]]) expect(Object.isFrozen(part)).toBe(true)
    expect(Object.isFrozen(copyConfChange({ version: 1, type: 'AddNode', nodeId: 4 }))).toBe(true)
  })

  test.each([
    ['null', null, /the change is not an object/],
    ['a missing version', { type: 'AddNode', nodeId: 4 }, /the version is neither 1 nor 2/],
    [
      'a misspelled field',
      { version: 2, changes: [], transtion: 'explicit' },
      /Unknown field `transtion`.*transition/,
    ],
    [
      'a field of the other version',
      { version: 1, type: 'AddNode', nodeId: 4, changes: [] },
      /Unknown field `changes`/,
    ],
    ['node ID 0', { version: 1, type: 'AddNode', nodeId: 0 }, /`nodeId` .* got 0/],
    [
      'node ID 0 in a later step',
      {
        version: 2,
        changes: [
          { type: 'AddNode', nodeId: 4 },
          { type: 'AddNode', nodeId: 0 },
        ],
      },
      /`nodeId` .* got 0/,
    ],
  ])('rejects %s', (_, input, pattern) => {
    expect(catchError(() => copyConfChange(input)).code).toBe('ERR_INVALID_ARGUMENT')
    expect(errorMessage(() => copyConfChange(input))).toMatch(pattern)
  })
})

const log = (): void => {}
const defaults = () => ({ id: undefined, limit: 5, verbose: false, log })

describe('withDefaults', () => {
  test.each([
    ['verbose', 'yes', /`verbose` to be true or false, got "yes"/],
    ['log', true, /`log` to be a function, got true/],
    ['limit', null, /`limit` to be a value, got null.*Omit it/],
  ])('rejects %s set to %o', (name, value, message) => {
    const act = (): unknown => withDefaults({ id: 1, [name]: value }, defaults as never)
    expect(act).toThrow(OptionsError)
    expect(act).toThrow(message)
  })
})

test('numeric option errors state the valid range', () => {
  expect(() => assertInteger('limit', 1, 1)).not.toThrow()
  expect(errorMessage(() => assertInteger('limit', 0, 1, 'Try one'))).toMatch(
    /a safe integer >= 1, got 0.*Try one/,
  )
  expect(() => assertPositive('limit', Infinity)).not.toThrow()
  for (const value of [0, NaN, '5'])
    expect(errorMessage(() => assertPositive('limit', value))).toMatch(/a number > 0/)
})

const usageError = { code: 'ERR_INVALID_ARGUMENT', name: 'UsageError' }
const addNode = { type: 'AddNode', nodeId: 4, context: bytes('address') } as const

describe('the public entrySize', () => {
  test.each<Entry>([
    entry(1, 1, 'command'),
    entry(2 ** 53 - 2, 2 ** 53 - 1, null),
    { type: 'EntryConfChange', term: 1, index: 1, change: { version: 1, ...addNode } },
    { type: 'EntryConfChangeV2', term: 1, index: 1, change: null },
    {
      type: 'EntryConfChangeV2',
      term: 1,
      index: 300,
      change: { version: 2, transition: 'explicit', changes: [addNode], context: null },
    },
  ])('agrees with the core for %o', (value) => {
    expect(entrySize(value)).toBe(unchecked.entrySize(value))
  })

  // An infinite index would keep the calculation from terminating.
  test.each([
    null,
    undefined,
    {},
    { ...entry(1, 1), index: Infinity },
    { ...entry(1, 1), term: NaN },
    { ...entry(1, 1), data: {} },
    { type: 'EntryConfChange', term: 1, index: 1, change: {} },
  ])('rejects the malformed entry %o', (value) => {
    const error = { ...usageError, value }
    expect(() => entrySize(value as Entry)).toThrow(expect.objectContaining(error))
  })

  test('states why an entry is malformed', () => {
    expect(() => entrySize({ ...entry(1, 1), data: {} } as never)).toThrow(/its data is not a Uint8Array/)
    expect(() => entrySize({ ...entry(1, 1), index: Infinity })).toThrow(/has index Infinity/)
  })
})

const invalidIds = [0, -1, NaN, 1.5, 2 ** 53, Infinity, '1', null, undefined, {}, 1n, true]
const invalidBytes = ['text', 5, null, undefined, {}, [1, 2], new ArrayBuffer(2), new Uint16Array(2)]

type Row = readonly [name: string, call: InvalidCall]

const invalidArgument = { error: UsageError, code: 'ERR_INVALID_ARGUMENT' } as const

/** Builds one table row per value. */
function rowsFor(
  name: string,
  values: readonly unknown[],
  invalidCall: (value: unknown) => Partial<InvalidCall>,
): Row[] {
  return values.map((value) => [
    `${name} ${describeValue(value)}`,
    { ...invalidArgument, value, pattern: /./, ...invalidCall(value) } as InvalidCall,
  ])
}

const sparseBatch: Uint8Array[] = []
sparseBatch.length = 1

const changeV1 = (overrides: object) =>
  ({ version: 1, type: 'AddNode', nodeId: 4, context: null, ...overrides }) as never
const changeV2 = (overrides: object) =>
  ({
    version: 2,
    transition: 'auto',
    changes: [{ type: 'AddNode', nodeId: 4 }],
    context: null,
    ...overrides,
  }) as never
const changeEntry = (overrides: object) =>
  ({
    type: 'EntryConfChange',
    term: 1,
    index: 2,
    change: changeV1({}),
    ...overrides,
  }) as unknown as ConfChangeEntry

const ids: readonly Row[] = [
  ...rowsFor('transferLeadership to', invalidIds, (id) => ({
    act: ({ node }) => node.transferLeadership(id as number),
    pattern: /`target` to be a safe integer >= 1/,
  })),
  ...rowsFor('reportUnreachable of', invalidIds, (id) => ({
    act: ({ node }) => node.reportUnreachable(id as number),
    pattern: /`id` to be a safe integer >= 1/,
  })),
  ...rowsFor('reportSnapshot of', invalidIds, (id) => ({
    act: ({ node }) => node.reportSnapshot(id as number, 'finish'),
    pattern: /`id` to be a safe integer >= 1/,
  })),
]

const proposalRows: readonly Row[] = [
  ...rowsFor('propose', invalidBytes, (data) => ({
    act: ({ node }) => node.propose(data as Uint8Array),
    pattern: /`data` to be a Uint8Array/,
  })),
  ...rowsFor('proposeBatch containing', invalidBytes, (data) => ({
    act: ({ node }) => node.proposeBatch([bytes('fine'), data as Uint8Array]),
    pattern: /`batch\[1\]` to be a Uint8Array/,
  })),
  ...rowsFor('proposeBatch', [null, undefined, 'text', 5, {}, bytes('x')], (batch) => ({
    act: ({ node }) => node.proposeBatch(batch as Uint8Array[]),
    pattern: /`batch` to be an array/,
  })),
  [
    'proposeBatch with a hole',
    { ...invalidArgument, act: ({ node }) => node.proposeBatch(sparseBatch), pattern: /`batch\[0\]` to be/ },
  ],
  [
    'proposeBatch with an empty batch',
    {
      act: ({ node }) => node.proposeBatch([]),
      error: UsageError,
      code: 'ERR_INVALID_ARGUMENT',
      pattern: /at least one entry, got none/,
    },
  ],
  ...rowsFor('readIndex', invalidBytes, (context) => ({
    act: ({ node }) => node.readIndex(context as Uint8Array),
    pattern: /`context` to be a Uint8Array/,
  })),
]

const membershipRows: readonly Row[] = [
  ...rowsFor('proposeConfChange of', [null, undefined, 5, 'AddNode', {}, []], (input) => ({
    act: ({ node }) => node.proposeConfChange(input as never),
    pattern: /a valid configuration change, but/,
    value: undefined,
  })).map(withoutValue),
  ...rowsFor('proposeConfChange with nodeId', invalidIds, (nodeId) => ({
    act: ({ node }) => node.proposeConfChange(changeV1({ nodeId })),
    pattern: /nodeId/,
  })).map(withoutValue),
  ...rowsFor('proposeConfChange of version 2 with nodeId', invalidIds, (nodeId) => ({
    act: ({ node }) => node.proposeConfChange(changeV2({ changes: [{ type: 'AddNode', nodeId }] })),
    pattern: /nodeId/,
  })).map(withoutValue),
  ...(
    [
      ['with an unknown version', changeV1({ version: 3 }), /version/],
      ['with an unknown type', changeV1({ type: 'Add' }), /type is not one of AddNode/],
      ['with a string context', changeV1({ context: 'text' }), /context/],
      ['with an unknown transition', changeV2({ transition: 'joint' }), /transition/],
      ['with non-array changes', changeV2({ changes: {} }), /changes is not an array/],
      ['with a null step', changeV2({ changes: [null] }), /type/],
    ] as const
  ).map(([name, input, pattern]): Row => [
    `proposeConfChange ${name}`,
    { ...invalidArgument, act: ({ node }) => node.proposeConfChange(input), pattern },
  ]),
  ...(['applyConfChange', 'skipConfChange'] as const).flatMap((method) =>
    (
      [
        ['undefined', undefined, /it is not an object/],
        ['null', null, /it is not an object/],
        ['an entry of another type', { type: 'EntryNormal', term: 1, index: 1, data: null }, /EntryNormal/],
        ['an entry without its change', changeEntry({ change: undefined }), /the change is not an object/],
        ['an entry that is not committed', changeEntry({ index: 99 }), /committed entry, got index 99/],
        ...[NaN, undefined, null, '1', 0.5, -1, {}].map(
          (index) => [`an entry of index ${describeValue(index)}`, changeEntry({ index }), /index/] as const,
        ),
      ] as const
    ).map(([name, input, pattern]): Row => [
      `${method} of ${name}`,
      { ...invalidArgument, act: ({ node }) => node[method](input as ConfChangeEntry), pattern },
    ]),
  ),
]

const otherRows: readonly Row[] = [
  ...rowsFor('reportSnapshot with outcome', ['ok', undefined, null, true], (outcome) => ({
    act: ({ node }) => node.reportSnapshot(2, outcome as 'finish'),
    pattern: /`outcome` to be "finish" or "failure"/,
  })),
]

/** Drops the expectation that the error message quotes the value. */
function withoutValue([name, invalidCall]: Row): Row {
  const { act, error, code, pattern } = invalidCall
  return [name, { act, error, code, pattern }]
}

describe.each([
  ['ids', ids],
  ['proposals and reads', proposalRows],
  ['membership', membershipRows],
  ['other methods', otherRows],
] as const)('RawNode rejects invalid arguments without changing state: %s', (_, rows) => {
  test.each(rows)('%s', (_name, invalidCall) => {
    for (const role of ['follower', 'candidate', 'leader'] as const) expectRejected(invalidCall, role)
  })
})

describe('RawNode rejects invalid options', () => {
  const valid = (): object => ({ id: 1, storage: MemStorage.bootstrap({ voters: [1] }) })
  const integers = ['electionTick', 'heartbeatTick', 'maxInflightMsgs'] as const
  const sizes = [
    'maxSizePerMsg',
    'maxCommittedSizePerReady',
    'maxUncommittedSize',
    'maxInflightBytes',
  ] as const
  const flags = [
    'preVote',
    'checkQuorum',
    'asyncStorageWrites',
    'disableProposalForwarding',
    'disableConfChangeValidation',
    'stepDownOnRemoval',
    'invariants',
  ] as const
  const rows: readonly (readonly [string, unknown])[] = [
    ...invalidIds.map((id) => ['id', id] as const),
    ...[undefined, null, 5, 'disk', {}, []].map((storage) => ['storage', storage] as const),
    ...integers.flatMap((name) => [0, -1, NaN, 1.5, 2 ** 53, '5', {}].map((value) => [name, value] as const)),
    ...sizes.flatMap((name) => [-1, NaN, 1.5, '5', {}, -Infinity].map((value) => [name, value] as const)),
    ...['maxCommittedSizePerReady', 'maxUncommittedSize', 'maxInflightBytes'].map(
      (name) => [name, 0] as const,
    ),
    ...flags.flatMap((name) => [0, 1, 'true', {}].map((value) => [name, value] as const)),
    ...['fast', true, 0].map((value) => ['readOnly', value] as const),
    ...[0.5, 'x', {}].flatMap((value) => [['random', value] as const, ['trace', value] as const]),
    ...[NaN, 0.5, '1', Infinity].map((value) => ['priority', value] as const),
    ...[-1, NaN, 0.5, '1', 99].map((value) => ['applied', value] as const),
    ...['electonTick', 'storage2', 'toString', ''].map((name) => [name, 5] as const),
  ]

  test.each(rows.map(([name, value]) => [name, describeValue(value), value] as const))(
    '%s: %s',
    (name, described, value) => {
      const act = (): unknown => new RawNode({ ...valid(), [name]: value } as unknown as RaftOptions)
      const thrown = catchError(act)

      expect(thrown).toBeInstanceOf(OptionsError)
      expect(thrown).toMatchObject({ code: 'ERR_INVALID_OPTION', option: name })
      expect(thrown.message).toContain(`\`${name}\``)
      expect(thrown.message).toContain(described)
      expect(thrown.message.endsWith(thrown.fix)).toBe(true)
    },
  )

  test.each([undefined, null, 5, 'x', () => 1])('requires an options object, not %s', (options) => {
    expect(() => new RawNode(options as never)).toThrow(OptionsError)
    expect(() => new RawNode(options as never)).toThrow(/at least \{ id, storage \}/)
  })
})

describe('bootstrap', () => {
  test.each(invalidIds.map((id) => [describeValue(id), id] as const))(
    'MemStorage rejects the ID %s',
    (_, id) => {
      for (const members of [{ voters: [1, id] }, { voters: [1], learners: [id] }]) {
        const thrown = catchError(() => MemStorage.bootstrap(members as { voters: number[] }))
        expect(thrown.code).toBe('ERR_INVALID_ARGUMENT')
        expect(thrown).toBeInstanceOf(UsageError)
        expect(thrown.message).toMatch(/(voters|learners) contains an invalid node ID/)
      }
    },
  )

  test.each([
    ['no voters', { voters: [] }, /no voter/],
    ['a duplicate voter', { voters: [1, 1] }, /voters contains a node twice/],
    [
      'a node that is both voter and learner',
      { voters: [1], learners: [1] },
      /node 1 is both voter and learner/,
    ],
  ])('MemStorage rejects %s', (_, members, pattern) => {
    expect(() => MemStorage.bootstrap(members)).toThrow(UsageError)
    expect(() => MemStorage.bootstrap(members)).toThrow(pattern)
  })
})
