import { describe, expect, test } from 'vitest'
import {
  type Box,
  curveAround,
  curveBetween,
  fractionBeforeWall,
  type Layout,
  layout,
  pointOn,
  radius,
  wallsOf,
} from '../stage/geometry.ts'

const headingHeight = 34
const idsUpTo = (count: number): number[] => Array.from({ length: count }, (_, index) => index + 1)
const areaOf = (width: number, height: number): Box => ({ x: 2, y: 44, width, height })

/** Lists the nodes whose ring and labels leave `area` or overlap another node. */
function findOverlaps({ positions, scale }: Layout, area: Box): string[] {
  const boxes = [...positions].map(([id, { x, y }]) => ({
    id,
    left: x - scale * (radius + 19),
    right: x + scale * (radius + 19),
    top: y - scale * (radius + 12),
    bottom: y + scale * (radius + 29),
  }))
  return boxes.flatMap((a, index) => {
    const isInside =
      a.left >= area.x &&
      a.right <= area.x + area.width &&
      a.top >= area.y &&
      a.bottom <= area.y + area.height
    return boxes
      .slice(index + 1)
      .filter((b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom)
      .map((b) => `${a.id} and ${b.id}`)
      .concat(isInside ? [] : [`${a.id} overflows`])
  })
}

test('does not shrink nodes on a large stage', () => {
  expect(layout([idsUpTo(5)], areaOf(735, 440), headingHeight).scale).toBe(1)
})

test.each([
  [316, 212, 9],
  [316, 120, 9],
  [386, 150, 5],
  [633, 190, 9],
  [764, 460, 9],
  [735, 380, 9],
])('fits an area of %i by %i with up to %i nodes', (width, height, max) => {
  const area = areaOf(width, height)
  for (const count of idsUpTo(max))
    expect(findOverlaps(layout([idsUpTo(count)], area, headingHeight), area), `${count} nodes`).toEqual([])
})

describe.each([
  [386, 212],
  [633, 236],
  [735, 380],
])('a partition in an area of %i by %i', (width, height) => {
  const area = areaOf(width, height)
  test.each(['1|23', '12|345', '14|235', '1245|3', '1|24|35', '1357|24689', '12345689|7'])(
    'puts a wall between the sides of %s, and none within a side',
    (text) => {
      const groups = text.split('|').map((side) => side.split('').map(Number))
      const result = layout(groups, area, headingHeight)
      expect(
        findOverlaps(result, { ...area, y: area.y + headingHeight - 4, height: height - headingHeight + 4 }),
      ).toEqual([])
      const walls = wallsOf(result)
      expect(walls).toHaveLength(groups.length - 1)
      const sideOf = (id: number): number => groups.findIndex((ids) => ids.includes(id))
      for (const [from, a] of result.positions) {
        const column = result.columns[sideOf(from)]!
        expect(Math.min(a.x - column.x, column.x + column.width - a.x)).toBeGreaterThan(result.scale * 50)
        for (const [to, b] of result.positions) {
          if (from === to) continue
          const isBlocked = fractionBeforeWall(curveBetween(a, b, result.scale), walls) !== null
          expect(isBlocked, `n${from} to n${to}`).toBe(sideOf(from) !== sideOf(to))
        }
      }
    },
  )
})

test.each(['1|2345', '1357|24689'])(
  'shrinks the nodes to fit a wall in %s on a phone in landscape',
  (text) => {
    const groups = text.split('|').map((side) => side.split('').map(Number))
    const area = areaOf(325, 110)
    const result = layout(groups, area, headingHeight)
    expect(wallsOf(result)).toHaveLength(1)
    expect(findOverlaps(result, area)).toEqual([])
  },
)

test('keeps one ellipse if the sides do not fit next to each other', () => {
  const area = areaOf(286, 212)
  expect(
    layout(
      idsUpTo(9).map((id) => [id]),
      area,
      headingHeight,
    ),
  ).toEqual(layout([idsUpTo(9)], area, headingHeight))
})

describe('the path of a request', () => {
  const obstacle = { x: 200, y: 0 }
  const middle = (others: (typeof obstacle)[], bounds: Box): number =>
    pointOn(curveAround({ x: 400, y: 0 }, { x: 0, y: 0 }, others, 1, bounds), 0.5).y

  test('bends around a node that is in the way', () => {
    const bounds = { x: 0, y: -200, width: 400, height: 400 }
    expect(middle([], bounds)).toBe(0)
    expect(Math.abs(middle([obstacle], bounds))).toBeGreaterThan(radius + 9)
  })

  test('bends to the side on which it stays on the stage', () => {
    expect(middle([obstacle], { x: 0, y: -30, width: 400, height: 230 })).toBeGreaterThan(radius + 9)
    expect(middle([obstacle], { x: 0, y: -200, width: 400, height: 230 })).toBeLessThan(-radius - 9)
  })
})
