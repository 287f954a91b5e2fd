import { describe, expect, test } from 'vitest'
import { VirtualTime } from '../../../src/sim/env/virtual-clock.ts'

function setUp() {
  const time = new VirtualTime()
  const log: string[] = []
  const record = (name: string) => () => void log.push(`${name} at ${time.now}`)
  return { time, clock: time.createClock(), log, record }
}

describe('VirtualTime', () => {
  test('runs all promise callbacks of an event before the next event', async () => {
    const { time, clock, log, record } = setUp()
    let chain = new Promise<void>((resolve) => clock.setTimer(1, resolve))
    for (let i = 0; i < 100; i++) chain = chain.then(() => Promise.resolve())
    void chain.then(record('chain'))
    clock.setTimer(1, record('timer'))
    await time.run(10)
    expect(log).toEqual(['chain at 1', 'timer at 1'])
    expect(time.now).toBe(10)
  })

  test('runUntil stops at the condition or at the limit', async () => {
    const { time, clock, log, record } = setUp()
    clock.setTimer(7, record('timer'))
    expect([await time.runUntil(() => log.length > 0, 5), time.now]).toEqual([false, 5])
    expect([await time.runUntil(() => log.length > 0, 5), time.now]).toEqual([true, 7])
  })

  test('settle returns the outcome, or rejects at the limit', async () => {
    const { time, clock } = setUp()
    expect(await time.settle(new Promise((resolve) => clock.setTimer(9, () => resolve(3))))).toBe(3)
    await expect(time.settle(Promise.reject(new Error('refused')))).rejects.toThrow('refused')
    await expect(time.settle(new Promise(() => {}), 50)).rejects.toThrow('still pending after 50 ms')
  })

  test('an exception in an event rejects the run', async () => {
    const { time, clock } = setUp()
    clock.defer(() => {
      throw new Error('broken')
    })
    await expect(time.run(1)).rejects.toThrow('broken')
  })
})

describe('VirtualClock', () => {
  test('a pause delays callbacks in order, and they can still be cancelled', async () => {
    const { time, clock, log, record } = setUp()
    clock.setTimer(2, record('second'))
    clock.setTimer(1, record('first'))
    const cancel = clock.setTimer(3, record('cancelled'))
    time.createClock().setTimer(4, record('other process'))
    clock.pause(20)
    await time.run(10)
    cancel()
    await time.run(20)
    expect(log).toEqual(['other process at 4', 'first at 20', 'second at 20'])
  })

  test('advance moves the local time at once and blocks the process', async () => {
    const { time, clock, log, record } = setUp()
    clock.setTimer(1, record('earlier'))
    clock.advance(5)
    clock.setTimer(1, record('later'))
    expect([clock.now(), time.now]).toEqual([5, 0])
    await time.run(10)
    expect(log).toEqual(['earlier at 5', 'later at 6'])
  })

  test('a rate scales the local time and timers without a jump', async () => {
    const { time, clock, log, record } = setUp()
    await time.run(10)
    clock.setRate(2)
    clock.setTimer(10, record('timer'))
    await time.run(10)
    expect([clock.now(), log]).toEqual([30, ['timer at 15']])
  })

  test('a crash discards all callbacks', async () => {
    const { time, clock, log, record } = setUp()
    clock.setTimer(1, record('in the backlog'))
    clock.setTimer(8, record('pending'))
    clock.pause(5)
    await time.run(2)
    clock.crash()
    clock.defer(record('future'))
    await time.run(10)
    expect(log).toEqual([])
  })
})
