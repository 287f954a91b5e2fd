import { readFileSync } from 'node:fs'
import { transformSync } from 'esbuild'
import {
  ConfChangeError,
  InvariantError,
  LogLostError,
  MessageError,
  OptionsError,
  RaftError,
  ReadyMisuseError,
  StorageError,
  UsageError,
} from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { describeCause, describeValue, invariant, isRaftError, unreachable } from '../../src/base/errors.ts'
import { asRaftError, isFatal } from '../../src/core/errors.ts'

const errors = [
  [
    new OptionsError('electionTick', 'greater than heartbeatTick (10)', 5),
    'OptionsError',
    'ERR_INVALID_OPTION',
  ],
  [new UsageError('ERR_INVALID_ARGUMENT', 'Summary', 'Fix', 1), 'UsageError', 'ERR_INVALID_ARGUMENT'],
  [new MessageError('ERR_LOCAL_MESSAGE', 'Summary', 'Fix', 1), 'MessageError', 'ERR_LOCAL_MESSAGE'],
  [new ConfChangeError('not-joint', null), 'ConfChangeError', 'ERR_CONF_CHANGE'],
  [new ReadyMisuseError('Summary', 'Fix'), 'ReadyMisuseError', 'ERR_READY_MISUSE'],
  [new LogLostError('Summary', 9), 'LogLostError', 'ERR_LOG_LOST'],
  [new StorageError('Summary', 3, new Error('boom')), 'StorageError', 'ERR_STORAGE'],
  [new InvariantError('something holds'), 'InvariantError', 'ERR_INVARIANT'],
] as const

describe('every error', () => {
  test.each(errors.map(([error, name, code]) => [name, code, error] as const))(
    '%s is a RaftError with the code %s and a fix at the end of its message',
    (name, code, error) => {
      expect(error).toBeInstanceOf(RaftError)
      expect(error).toBeInstanceOf(Error)
      expect([error.name, error.code]).toEqual([name, code])
      expect(error.fix).not.toBe('')
      expect(error.message.endsWith(`. ${error.fix}`)).toBe(true)
      expect(String(error).startsWith(`${name}: `)).toBe(true)
    },
  )

  test('has the same name as its class', () => {
    expect(
      errors.map(([error, name]) => (error.constructor as typeof RaftError).name === name),
    ).not.toContain(false)
  })
})

describe('error details', () => {
  test('OptionsError names the option, the rule and the value', () => {
    const { message, option, value } = new OptionsError('electionTick', 'greater than heartbeatTick (10)', 5)
    expect(message).toMatch(
      /^Expected option `electionTick` to be greater than heartbeatTick \(10\), got 5 \(number\)\. /,
    )
    expect([option, value]).toEqual(['electionTick', 5])
  })

  test('OptionsError ends with the default or supplied fix', () => {
    expect(new OptionsError('preVote', 'true or false', 1).message).toMatch(/Correct the `preVote` option$/)
    expect(new OptionsError('preVote', 'true or false', 1, 'Do this').message).toMatch(/Do this$/)
  })

  test.each([
    'already-joint',
    'not-joint',
    'no-voters-before',
    'no-voters-left',
    'more-than-one-voter',
  ] as const)('ConfChangeError describes the rule %s', (rule) => {
    const error = new ConfChangeError(rule, 'x')
    expect(error.rule).toBe(rule)
    expect(error.value).toBe('x')
    expect(error.message.length).toBeGreaterThan(30)
    expect(error.message).not.toContain('undefined')
  })

  test('StorageError keeps its cause', () => {
    const cause = new Error('boom')
    expect(new StorageError('Summary', 3, cause).cause).toBe(cause)
    expect('cause' in new StorageError('Summary')).toBe(false)
  })
})

test.each([
  [5, '5 (number)'],
  [NaN, 'NaN (number)'],
  [5n, '5 (bigint)'],
  ['x"y', '"x\\"y" (string)'],
  [true, 'true (boolean)'],
  [null, 'null'],
  [undefined, 'undefined'],
  [[1, 2], 'an array of length 2'],
  [{ a: 1 }, 'an object'],
  [() => 1, 'a function'],
  [Symbol('s'), 'a symbol'],
  ['x'.repeat(60), `"${'x'.repeat(60)}" (string)`],
  ['x'.repeat(1000), `"${'x'.repeat(60)}…" (string)`],
  [10n ** 70n, `1${'0'.repeat(59)}… (bigint)`],
  [10n ** 999n, 'a large bigint'],
])('describeValue formats case %#', (value, description) => {
  expect(describeValue(value)).toBe(description)
})

test('isRaftError recognizes only RaftErrors', () => {
  expect(isRaftError(new Error('boom'))).toBe(false)
  expect(isRaftError(new StorageError('Summary'))).toBe(true)
})

test.each([
  [new Error('boom'), 'boom'],
  [{ message: 'of another realm' }, 'of another realm'],
  [Object.assign(new AggregateError([]), { code: 'ECONNREFUSED' }), 'ECONNREFUSED'],
  [new DOMException('', 'AbortError'), 'AbortError'],
  [{ code: 'E_QUOTA' }, 'E_QUOTA'],
  [{ message: 5 }, 'an object'],
  [undefined, 'undefined'],
  [null, 'null'],
  ['boom', '"boom" (string)'],
])('describeCause returns the message or a description (case %#)', (cause, expected) => {
  expect(describeCause(cause)).toBe(expected)
})

test('asRaftError passes RaftErrors through and wraps other errors as fatal', () => {
  const raftError = new ReadyMisuseError('Summary', 'Fix')
  expect(asRaftError(raftError)).toBe(raftError)
  const cause = new TypeError('boom')
  expect(asRaftError(cause)).toMatchObject({ code: 'ERR_INVARIANT', cause })
  expect(asRaftError(cause).message).toMatch(/unexpected exception: boom/)
})

test('only log loss, storage errors and invariant violations are fatal', () => {
  const fatal = errors.map(([error]) => error).filter(isFatal)
  expect(fatal.map(({ code }) => code)).toEqual(['ERR_LOG_LOST', 'ERR_STORAGE', 'ERR_INVARIANT'])
})

test('invariant throws an InvariantError that names the property', () => {
  expect(() => invariant(false, 'false is true')).toThrow(InvariantError)
  expect(() => invariant(1 + 1 === 3, 'one and one are three')).toThrow(
    /^Invariant violated: one and one are three/,
  )
  expect(() => invariant(1 + 1 === 2, 'one and one are two')).not.toThrow()
})

test('unreachable reports the unexpected value', () => {
  expect(() => unreachable({ type: 'MsgUnheardOf' } as never)).toThrow(
    /unreachable case: \{"type":"MsgUnheardOf"\}/,
  )
})

describe('instanceof', () => {
  class Subclass extends UsageError {}
  /** Loads a second copy of the module, as happens with two versions or module formats of the package. */
  function loadCopy(): Promise<{ UsageError: typeof UsageError }> {
    const { code } = transformSync(readFileSync('src/base/errors.ts', 'utf8'), { loader: 'ts', minify: true })
    return import(`data:text/javascript,${encodeURIComponent(code)}`)
  }

  test('recognizes an error from another copy of the package by its class and base classes', async () => {
    const copy = await loadCopy()
    expect(copy.UsageError).not.toBe(UsageError)
    const error = new copy.UsageError('ERR_INVALID_ARGUMENT', 'Summary', 'Fix')
    const classes = [RaftError, UsageError, Subclass, OptionsError]
    expect(classes.map((errorClass) => error instanceof errorClass)).toEqual([true, true, false, false])
    expect(new Subclass('ERR_INVALID_ARGUMENT', 'Summary', 'Fix')).toBeInstanceOf(copy.UsageError)
  })

  test('rejects other values, including an unrelated class with the same name', () => {
    const namesake = Object.defineProperty(class extends Error {}, 'name', { value: 'RaftError' })
    const values: unknown[] = [new namesake(), new Error('other'), Object.create(null), null, 'RaftError']
    expect(values.filter((value) => value instanceof RaftError)).toEqual([])
  })
})
