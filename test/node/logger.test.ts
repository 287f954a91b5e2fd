import { expect, onTestFinished, test, vi } from 'vitest'
import { consoleLogger, createLog } from '../../src/node/logger.ts'
import { VirtualTime } from '../../src/sim/env/virtual-clock.ts'

test('a repeated message is logged once a minute', () => {
  const clock = new VirtualTime().createClock()
  const messages: string[] = []
  const log = createLog(1, clock, ({ message }) => messages.push(message))
  for (const message of ['a', 'b', 'a', 'a', 'b']) {
    log('warn', message)
    clock.advance(20_000)
  }
  expect(messages).toEqual(['a', 'b', 'a', 'b'])
})

test.each([() => BigInt('thrown'), () => Promise.reject(new Error('rejected'))])(
  'a failing logger is ignored (%#)',
  (logger: () => unknown) => {
    expect(createLog(1, new VirtualTime().createClock(), logger)('error', 'message')).toBe(true)
  },
)

test('the default logger writes only warnings and errors', () => {
  const levels = ['debug', 'info', 'warn', 'error'] as const
  const spies = levels.map((level) => vi.spyOn(console, level).mockImplementation(() => {}))
  onTestFinished(() => void vi.restoreAllMocks())
  for (const level of levels) consoleLogger({ level, node: 7, message: level })
  expect(spies.flatMap(({ mock }) => mock.calls)).toEqual([
    ['quorate: node 7: warn'],
    ['quorate: node 7: error'],
  ])
})
