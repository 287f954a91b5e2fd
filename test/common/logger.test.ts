import { Console } from 'node:console'
import { PassThrough } from 'node:stream'
import type { Logger } from 'quorate-raft/cluster'
import { expect, onTestFinished, test, vi } from 'vitest'
import { OutcomeUnknownError, StateMachineError } from '../../src/common/api/errors.ts'
import { createLog } from '../../src/common/diagnostics/logger.ts'
import { VirtualTime } from '../../tools/sim/common/env/virtual-clock.ts'

const loggerOf = (method: Logger['info']): Logger => ({ info: method, warn: method, error: method })

test('a repeated message is logged once a minute', () => {
  const clock = new VirtualTime().createClock()
  const messages: string[] = []
  const log = createLog(
    'a',
    clock,
    loggerOf((_, message) => messages.push(message)),
  )
  for (const message of ['a', 'b', 'a', 'a', 'b']) {
    log('warn', message)
    clock.advance(20_000)
  }
  expect(messages).toEqual(['a', 'b', 'a', 'b'])
})

test.each([() => BigInt('thrown'), () => Promise.reject(new Error('rejected'))])(
  'a failing logger is ignored (%#)',
  (logger: () => unknown) => {
    expect(createLog('a', new VirtualTime().createClock(), loggerOf(logger))('error', 'message')).toBe(true)
  },
)

test.each([
  ['the default', undefined, [['quorate: node a: warn'], ['quorate: node a: error']]],
  ['false', false, []],
  ['console', console, ['info', 'warn', 'error'].map((level) => [`quorate: node a: ${level} term=1`])],
] as const)('the console output with %s as the logger', (_, logger, expected) => {
  const levels = ['info', 'warn', 'error'] as const
  const spies = levels.map((level) => vi.spyOn(console, level).mockImplementation(() => {}))
  onTestFinished(() => void vi.restoreAllMocks())
  const log = createLog('a', new VirtualTime().createClock(), logger)
  for (const level of levels) log(level, level, { term: 1 })
  expect(spies.flatMap(({ mock }) => mock.calls)).toEqual(expected)
})

/** Returns what the default logger prints for an error. */
function printed(level: 'warn' | 'error', err: unknown): unknown {
  const spy = vi.spyOn(console, level).mockImplementation(() => {})
  onTestFinished(() => spy.mockRestore())
  createLog('a', new VirtualTime().createClock(), undefined)(level, 'failed', { err })
  return spy.mock.lastCall?.join()
}

const indent = (stack = ''): string => stack.replaceAll('\n', '\n  ')

const refused = Object.assign(new Error('connect ECONNREFUSED'), { syscall: 'connect' })

test('the default logger prints the stack of an error and of each cause once, and no other property', () => {
  const inner = new TypeError('inner', { cause: 'text' })
  const all = new AggregateError([inner, refused], 'all')
  const outer = Object.assign(new Error('outer', { cause: all }), { password: 'secret' })
  all.cause = outer
  const stacks = [outer.stack, all.stack, inner.stack, refused.stack, '"text" (string)']
  expect(printed('error', outer)).toBe(
    `quorate: node a: failed${indent(`\n${stacks.join('\nCaused by: ')}`)}`,
  )
})

test('the default logger prints the stack of an exception in a warning', () => {
  const bug = new TypeError('bug')
  for (const err of [bug, new StateMachineError('snapshot', bug)])
    expect(printed('warn', err)).toContain(indent(bug.stack))
})

test('the default logger omits the stack of an operational error only in a warning', () => {
  for (const err of [refused, new OutcomeUnknownError('no response', new Error('reset'))]) {
    expect(printed('warn', err)).not.toContain('\n')
    expect(printed('error', err)).toContain(indent(err.stack))
  }
})

test.each(['warn', 'error'] as const)(
  'the default logger appends each code once at the level %s',
  (level) => {
    const full = Object.assign(new Error('no space left'), { code: 'ENOSPC' })
    const err = new OutcomeUnknownError('outer', new OutcomeUnknownError('inner', full))
    expect(printed(level, err)).toMatch(/^quorate: node a: failed \[ERR_OUTCOME_UNKNOWN, ENOSPC\]$/m)
  },
)

const hostile = 'a\u001B[2J\u202E\u2028\u{E0041}$&\nquorate: forged'
const escaped = 'a\\u001b[2J\\u202e\\u2028\\udb40\\udc41$&\\nquorate: forged'

test('a console gets escaped text, and no property of an error', () => {
  const stream = new PassThrough({ encoding: 'utf8' })
  const err = Object.assign(new Error(hostile), { code: hostile, request: 'hunter2' })
  const log = createLog('a', new VirtualTime().createClock(), new Console(stream))
  log('error', hostile, { err, job: 'j\u202E', request: { password: 'hunter2' } })
  const [first, second, ...rest] = (stream.read() as string).trimEnd().split('\n')
  expect(first).toBe(`quorate: node a: ${escaped} job="j\\u202e" request=an object [${escaped}]`)
  expect(second).toBe(`  Error: ${escaped}`)
  for (const line of rest) expect(line).toMatch(/^ +at /)
})

test('a console gets a list of names, but not the contents of another array', () => {
  const stream = new PassThrough({ encoding: 'utf8' })
  const log = createLog('a', new VirtualTime().createClock(), new Console(stream))
  log('info', 'changed', { voters: ['a', 'b\u202E'], learners: [], others: ['a', { password: 'hunter2' }] })
  expect(stream.read()).toBe(
    'quorate: node a: changed voters=["a","b\\u202e"] learners=[] others=an array of length 2\n',
  )
})

test('a stack that differs from the message cannot forge a line', () => {
  const err = Object.assign(new Error('changed'), { stack: hostile })
  expect(printed('error', err)).toMatch(/^quorate: node a: failed(\n {2}[ -~]+)+$/)
})

test('a winston logger gets one entry, with the message and the stack', () => {
  const method = vi.fn()
  const logger = { ...loggerOf(method), transports: [], exceptions: {} }
  const err = new Error('full')
  createLog('a', new VirtualTime().createClock(), logger)('error', 'failed', { err, term: 1 })
  expect(method.mock.calls).toEqual([[{ node: 'a', term: 1, message: `failed${indent(`\n${err.stack}`)}` }]])
})
