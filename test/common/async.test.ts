import { expect, test, vi } from 'vitest'
import { settlesWithin } from '../../src/common/time/async.ts'
import { type Clock, systemClock } from '../../src/common/time/clock.ts'

test('a wait whose deadline has passed ends without a negative delay', async () => {
  const setTimer = vi.fn<Clock['setTimer']>((_, callback) => {
    queueMicrotask(callback)
    return () => {}
  })

  expect(await settlesWithin({ ...systemClock, setTimer }, -1.5, new Promise(() => {}))).toBe(false)
  expect(setTimer).toHaveBeenCalledExactlyOnceWith(0, expect.any(Function))
})
