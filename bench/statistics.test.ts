import { expect, it } from 'vitest'
import { median, spread } from './statistics.ts'

it('averages the two middle values for the median of an even count', () => {
  expect(median([4, 1, 3, 2])).toBe(2.5)
})

it('computes the spread as half the range relative to the median', () => {
  expect(spread([9, 10, 12])).toBeCloseTo(0.15)
})
