import type { Logger } from 'quorate'
import { expect, onTestFinished, test, vi } from 'vitest'
import { createLog } from '../../src/node/api/logger.ts'
import { VirtualTime } from '../../src/sim/env/virtual-clock.ts'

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
  [
    'console',
    console,
    ['info', 'warn', 'error'].map((level) => ['%s', `quorate: node a: ${level}`, { term: 1 }]),
  ],
] as const)('the console output with %s as the logger', (_, logger, expected) => {
  const levels = ['info', 'warn', 'error'] as const
  const spies = levels.map((level) => vi.spyOn(console, level).mockImplementation(() => {}))
  onTestFinished(() => void vi.restoreAllMocks())
  const log = createLog('a', new VirtualTime().createClock(), logger)
  for (const level of levels) log(level, level, { term: 1 })
  expect(spies.flatMap(({ mock }) => mock.calls)).toEqual(expected)
})
