import {
  checkLinearizability,
  formatHistory,
  HistoryError,
  HistoryRecorder,
  type Operation,
  parseHistory,
} from '../index.ts'
import { expect, test } from 'vitest'
import { generate } from './generate.ts'

const valid = { client: 1, key: 'x', kind: 'write', input: 'a', invoked: 0, returned: 1 }

function parseError(...lines: readonly unknown[]): HistoryError {
  const text = lines.map((line) => (typeof line === 'string' ? line : JSON.stringify(line))).join('\n')
  try {
    parseHistory(text)
  } catch (error) {
    if (error instanceof HistoryError) return error
    throw error
  }
  throw new Error('Expected a HistoryError')
}

test('round-trips a history through NDJSON', () => {
  for (const type of ['register', 'list'] as const) {
    const history = generate({ type })
    expect(parseHistory(formatHistory(history))).toEqual(history)
  }
})

test('accepts a byte order mark, blank lines, CRLF and a missing final newline', () => {
  const text = `\uFEFF\n${JSON.stringify(valid)}\r\n\r\n${JSON.stringify({ ...valid, client: 2 })}`
  expect(parseHistory(text)).toHaveLength(2)
  expect(parseHistory('')).toEqual([])
})

const invalidLines: readonly (readonly [string, object | string, RegExp, unknown])[] = [
  [
    'a line that is not JSON',
    '{"client":1,',
    /expected a JSON object, got "\{\\"client\\":1,"/,
    '{"client":1,',
  ],
  ['a line that is not an object', '[1]', /expected an object, got an array of length 1/, [1]],
  [
    'an unknown kind',
    { ...valid, kind: 'increment' },
    /`kind` to be one of read, write, cas, append, read-list, got "increment" \(string\)/,
    'increment',
  ],
  [
    'a kind named after an Object.prototype member',
    { ...valid, kind: 'toString' },
    /`kind` .* got "toString"/,
    'toString',
  ],
  ['a missing kind', { ...valid, kind: undefined }, /`kind` .* got undefined/, undefined],
  ['an unknown field', { ...valid, retruned: 7 }, /unknown field `retruned`/, 7],
  ['a client that is a boolean', { ...valid, client: true }, /`client` .* got true \(boolean\)/, true],
  ['a key that is a number', { ...valid, key: 5 }, /`key` to be a string, got 5 \(number\)/, 5],
  ['a missing key', { ...valid, key: undefined }, /`key` to be a string, got undefined/, undefined],
  [
    'an `invoked` that is a string',
    { ...valid, invoked: '0' },
    /`invoked` to be a finite number, got "0"/,
    '0',
  ],
  [
    'a missing `returned`',
    { ...valid, returned: undefined },
    /`returned` .* or null, got undefined/,
    undefined,
  ],
  [
    'a response before the invocation',
    { ...valid, invoked: 5 },
    /`returned` to be at least `invoked`, 5, got 1/,
    1,
  ],
  [
    'a `failed` that is a string',
    { ...valid, failed: 'yes' },
    /`failed` to be true or false, got "yes"/,
    'yes',
  ],
  [
    'a failure without a time',
    { ...valid, failed: true, returned: null },
    /since the operation failed, got null/,
    null,
  ],
  ['a write of an object', { ...valid, input: {} }, /`input` to be a string, .* got an object/, {}],
  ['a write without an input', { ...valid, input: undefined }, /`input` to be .* got undefined/, undefined],
  ['a write with an output', { ...valid, output: 1 }, /`output` to be omitted, got 1/, 1],
  ['a read with an input', { ...valid, kind: 'read' }, /`input` to be omitted, got "a"/, 'a'],
  [
    'a completed read without an output',
    { ...valid, kind: 'read', input: undefined },
    /`output` to be .* got undefined/,
    undefined,
  ],
  [
    'a pending read with an output',
    { ...valid, kind: 'read', input: undefined, output: 1, returned: null },
    /`output` to be omitted, got 1/,
    1,
  ],
  [
    'a cas without a `to`',
    { ...valid, kind: 'cas', input: { from: 1 }, output: true },
    /`input` to be an object with `from` and `to`, .* got an object/,
    { from: 1 },
  ],
  [
    'a cas with a numeric output',
    { ...valid, kind: 'cas', input: { from: 1, to: 2 }, output: 1 },
    /`output` .* got 1/,
    1,
  ],
  [
    'a nested list',
    { ...valid, kind: 'read-list', input: undefined, output: [[]] },
    /`output` to be an array of .* got an array of length 1/,
    [[]],
  ],
]

test.each(invalidLines)('rejects %s, with the line number and value', (_name, line, message, value) => {
  const error = parseError({ ...valid, client: 'first' }, '', line)
  expect(error.message).toMatch(message)
  expect(error.message).toMatch(/^line 3: .*\. \S.*[^.]$/)
  expect(error).toMatchObject({ name: 'HistoryError', code: 'ERR_HISTORY', line: 3, value })
  expect(error.message.endsWith(error.fix)).toBe(true)
})

test('rejects overlapping operations of one client, with both line numbers', () => {
  const error = parseError(
    { ...valid, returned: 10 },
    { ...valid, client: 2 },
    { ...valid, invoked: 9, returned: 12 },
  )
  expect(error.message).toBe(
    'line 3: client 1 (number) invoked an operation at 9, but its previous one (line 1) returned at 10. ' +
      'Wait for each response, and use a new client id after an unknown outcome',
  )
  expect(error).toMatchObject({ line: 3, index: 2, value: 1 })
})

test('detects an overlap between unordered, nested or identical operations', () => {
  expect(parseError({ ...valid, invoked: 9, returned: 12 }, { ...valid, returned: 10 }).line).toBe(1)
  expect(parseError({ ...valid, returned: 10 }, { ...valid, invoked: 2, returned: 3 }).line).toBe(2)
  expect(parseError(valid, valid).line).toBe(2)
})

test('rejects a client that continues after an unknown outcome', () => {
  const error = parseError({ ...valid, returned: null }, { ...valid, invoked: 7, returned: 8 })
  expect(error.message).toContain(
    'line 2: client 1 (number) invoked an operation at 7, but its previous one (line 1) never returned',
  )
})

test('accepts back-to-back operations of one client and overlapping ones of different clients', () => {
  const text = [valid, { ...valid, invoked: 1, returned: 2 }, { ...valid, client: '1' }].map((line) =>
    JSON.stringify(line),
  )
  expect(parseHistory(text.join('\n'))).toHaveLength(3)
})

test('rejects a key used as both a register and a list', () => {
  const error = parseError(valid, { ...valid, client: 2, kind: 'append' })
  expect(error.message).toContain(
    'line 2: cannot use append on key "x" (string): write (line 1) made it a register',
  )
})

test('checkLinearizability rejects a malformed history with the index of the operation', () => {
  const history = [valid, { ...valid, client: 2, kind: 'swap' }] as unknown as Operation[]
  expect(() => checkLinearizability(history)).toThrow(/^index 1: expected `kind`/)
  expect(() => checkLinearizability([valid, valid] as Operation[])).toThrow(
    /^index 1: client 1 .*\(index 0\)/,
  )
  const withNaN = { ...valid, input: Number.NaN } as Operation
  expect(() => checkLinearizability([withNaN])).toThrow(/`input` .* got NaN/)
})

test('HistoryRecorder records operations and outcomes in invocation order', () => {
  const recorder = new HistoryRecorder()
  const write = recorder.invoke({ client: 1, key: 'x', kind: 'write', input: 'a' }, 0)
  const cas = recorder.invoke({ client: 2, key: 'x', kind: 'cas', input: { from: 'a', to: 'b' } }, 1)
  const read = recorder.invoke({ client: 3, key: 'x', kind: 'read' }, 2)
  recorder.invoke({ client: 4, key: 'list', kind: 'append', input: 1 }, 3)
  const list = recorder.invoke({ client: 5, key: 'list', kind: 'read-list' }, 4)
  list.complete(5, [1])
  read.complete(6, 'b')
  cas.complete(7, true)
  write.fail(8)
  expect(recorder.operations()).toEqual([
    { client: 1, key: 'x', kind: 'write', input: 'a', invoked: 0, returned: 8, failed: true },
    {
      client: 2,
      key: 'x',
      kind: 'cas',
      input: { from: 'a', to: 'b' },
      output: true,
      invoked: 1,
      returned: 7,
    },
    { client: 3, key: 'x', kind: 'read', output: 'b', invoked: 2, returned: 6 },
    { client: 4, key: 'list', kind: 'append', input: 1, invoked: 3, returned: null },
    { client: 5, key: 'list', kind: 'read-list', output: [1], invoked: 4, returned: 5 },
  ])
  expect(parseHistory(formatHistory(recorder.operations()))).toEqual(recorder.operations())
  // The cas observed the value of a failed write.
  expect(checkLinearizability(recorder.operations()).violations.map(({ key }) => key)).toEqual(['x'])
})

test('HistoryRecorder rejects a second outcome for one operation', () => {
  const recorder = new HistoryRecorder()
  const read = recorder.invoke({ client: 1, key: 'x', kind: 'read' }, 0)
  read.complete(1, null)
  expect(() => read.complete(2, null)).toThrow(/^index 0: the operation has already returned/)
  expect(() => read.fail(2)).toThrow(/already returned/)
})

test('HistoryRecorder rejects malformed input without recording it', () => {
  const recorder = new HistoryRecorder()
  const write = recorder.invoke({ client: 1, key: 'x', kind: 'write', input: 1 }, 5)
  expect(() => write.complete(4)).toThrow(/`returned` to be at least `invoked`, 5, got 4/)
  expect(() => write.complete(6, 'a')).toThrow(/`output` to be omitted/)
  expect(() => recorder.invoke({ client: 1, key: 'x', kind: 'write', input: Number.NaN }, 7)).toThrow(
    /got NaN/,
  )
  expect(recorder.operations()).toHaveLength(1)
  write.complete(6)
})

test('HistoryRecorder.operations rejects overlapping operations of one client', () => {
  const recorder = new HistoryRecorder()
  recorder.invoke({ client: 1, key: 'x', kind: 'read' }, 0)
  recorder.invoke({ client: 1, key: 'x', kind: 'read' }, 1)
  expect(() => recorder.operations()).toThrow(
    /^index 1: client 1 .* its previous one \(index 0\) never returned/,
  )
})
