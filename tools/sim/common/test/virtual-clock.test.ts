import { expect, test } from 'vitest'
import { VirtualTime } from '../env/virtual-clock.ts'

test('a timer does not fire early after a fast clock has been corrected', async () => {
  const time = new VirtualTime()
  const clock = time.createClock()
  clock.setRate(1.5)
  const fired = new Promise<number>((resolve) => clock.setTimer(9_000, () => resolve(clock.now())))
  clock.setRate(1)
  expect(await time.settle(fired)).toBe(9_000)
})
