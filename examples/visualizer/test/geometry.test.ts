import { describe, expect, test } from 'vitest'
import { layout, radius } from '../stage/geometry.ts'

/** The outer radius of the timer ring. */
const timerRadius = radius + 9

test.each([
  [5, 390, 190],
  [3, 390, 190],
  [5, 1055, 470],
  [9, 720, 300],
  [9, 1055, 420],
] as const)('keeps %i nodes apart on a stage of %i by %i', (count, width, height) => {
  const { points, scale } = layout(count, width, height)
  for (const [index, { x, y }] of points.entries()) {
    expect(x - scale * timerRadius).toBeGreaterThanOrEqual(0)
    expect(x + scale * timerRadius).toBeLessThanOrEqual(width)
    expect(y - scale * timerRadius).toBeGreaterThanOrEqual(0)
    for (const other of points.slice(index + 1))
      expect(Math.hypot(other.x - x, other.y - y)).toBeGreaterThan(2 * scale * timerRadius)
  }
})

test('does not shrink nodes on a large stage', () => {
  expect(layout(5, 1055, 470).scale).toBe(1)
})

test.each([
  [5, 637, 190],
  [5, 390, 200],
  [9, 637, 200],
] as const)('keeps %i nodes and their labels inside a short stage of %i by %i', (count, width, height) => {
  const { points, scale } = layout(count, width, height)
  const labelOffset = radius + 28
  for (const { y } of points) {
    expect(y - scale * timerRadius).toBeGreaterThanOrEqual(0)
    expect(y + scale * labelOffset).toBeLessThanOrEqual(height)
  }
})

/** The area available for nodes at viewport widths of 320, 390, 768 and 1280 pixels. */
const stages = [
  [320, 218],
  [390, 218],
  [768, 460],
  [893, 333],
] as const

describe.each(stages)('on a stage of %i by %i', (width, height) => {
  test.each([1, 3, 5, 7, 9])('places %i nodes and their labels without overlap', (count) => {
    const { points, scale } = layout(count, width, height)
    const boxes = points.map(({ x, y }) => ({
      left: x - scale * timerRadius,
      right: x + scale * timerRadius,
      top: y - scale * timerRadius,
      bottom: y + scale * (radius + 28),
    }))
    for (const [index, a] of boxes.entries()) {
      expect(a.left).toBeGreaterThanOrEqual(0)
      expect(a.right).toBeLessThanOrEqual(width)
      expect(a.top).toBeGreaterThanOrEqual(0)
      expect(a.bottom).toBeLessThanOrEqual(height)
      for (const b of boxes.slice(index + 1))
        expect(a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom).toBe(false)
    }
  })
})
