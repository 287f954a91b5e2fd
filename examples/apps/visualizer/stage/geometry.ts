/** Node layout and curve geometry. */

/** A point, in CSS pixels. */
export interface Point {
  readonly x: number
  readonly y: number
}

/**
 * A quadratic Bézier curve between two nodes. It bends to one side so that opposite directions do not
 * overlap.
 */
export interface Curve {
  readonly from: Point
  readonly control: Point
  readonly to: Point
}

/** The radius of a node at scale 1. */
export const radius = 31
/** The distance from a node's center to the stage edge, allowing for labels and configuration outlines. */
const wideMargins = { top: 66, bottom: 80, side: 72 }
/** On narrow screens, the outlines may touch the edge. */
const narrowMargins = { top: 46, bottom: 62, side: 54 }
const columnMargins = { top: 46, bottom: 80, side: 64 }
type Margins = typeof wideMargins
/** A node's bounding box, including its timer, label and padding. */
const nodeBox = { width: 104, height: 104 }
/** The width that a column needs in addition to its nodes. */
const wallClearance = 24
/** Labels are hard to read below this scale. */
const minScale = 0.62
/** The scales of a grid. On a very small stage, a wall matters more than the size of the labels. */
const gridScales = [minScale, 0.56, 0.5, 0.45, 0.4, 0.35]

export interface Size {
  readonly width: number
  readonly height: number
}

/** A rectangle, with its top left corner. */
export interface Box extends Point, Size {}

export function boxAround({ x, y }: Point, { width, height }: Size): Box {
  return { x: x - width / 2, y: y - height / 2, width, height }
}

export function contains(box: Box, { x, y }: Point): boolean {
  return x >= box.x && x <= box.x + box.width && y >= box.y && y <= box.y + box.height
}

export interface Layout {
  readonly positions: ReadonlyMap<number, Point>
  /** More than 1 on a large stage, and less when the nodes must shrink to fit. */
  readonly scale: number
  /** The column of each group. It is empty unless the groups are drawn side by side. */
  readonly columns: readonly Box[]
}

const scales = [1.6, 1.45, 1.3, 1.15, 1, 0.95, 0.9, 0.85, 0.8, 0.75, 0.7, 0.66, minScale]

/**
 * Places each group of nodes in its own column, so that a straight wall separates any two groups. A single
 * group, or groups that do not fit side by side, share one ellipse. Nodes shrink until they fit.
 *
 * @param headingHeight - The space to reserve at the top of each column.
 */
export function layout(groups: readonly (readonly number[])[], area: Box, headingHeight: number): Layout {
  const ids = groups.flat().sort((a, b) => a - b)
  const margins = area.width < 600 ? narrowMargins : wideMargins
  // Enlarge the nodes only as far as leaves room for the messages between them.
  const maxScale = Math.max(1, Math.min(area.width / 440, area.height / (ids.length > 3 ? 420 : 320)))
  const scale = scales.find(
    (size) => (size <= maxScale || ids.length === 1) && fits(ids.length, area, size, margins),
  )
  const gridScale = gridScales.find((size) => gridWidth(ids.length, area, size) <= area.width) ?? minScale
  const points =
    scale === undefined ? grid(ids.length, area, gridScale) : ellipse(ids.length, area, scale, margins)
  const ring = {
    positions: new Map(ids.map((id, index) => [id, points[index] as Point])),
    scale: scale ?? gridScale,
    columns: [],
  }
  return groups.length < 2 ? ring : (sideBySide(groups, ring, area, headingHeight) ?? ring)
}

function sideBySide(
  groups: readonly (readonly number[])[],
  ring: Layout,
  area: Box,
  headingHeight: number,
): Layout | null {
  const body = { ...area, y: area.y + headingHeight, height: area.height - headingHeight }
  const home = (id: number): Point => ring.positions.get(id) as Point
  const meanX = (ids: readonly number[]): number => sum(ids.map((id) => home(id).x)) / ids.length
  const leftToRight = groups.toSorted((a, b) => meanX(a) - meanX(b))

  const attempts = scales.filter((scale) => scale <= ring.scale).map((scale) => ({ scale, isGrid: false }))
  const grids = gridScales.map((scale) => ({ scale, isGrid: true }))
  for (const { scale, isGrid } of [...attempts, ...grids]) {
    const widths = leftToRight.map(({ length }) =>
      isGrid ? gridWidth(length, body, scale) : minColumnWidth(length, body, scale),
    )
    const spare = (area.width - sum(widths)) / groups.length
    if (!(spare >= 0)) continue

    const columns = widths.map((width, index) => ({
      y: area.y,
      height: area.height,
      x: area.x + sum(widths.slice(0, index)) + index * spare,
      width: width + spare,
    }))
    const positions = leftToRight.flatMap((ids, index) => {
      const { x, width } = columns[index] as Box
      const box = { ...body, x, width }
      const points = isGrid ? grid(ids.length, box, scale) : ellipse(ids.length, box, scale, columnMargins)
      return assignPoints(ids, points, home)
    })
    return {
      positions: new Map(positions),
      scale,
      columns: groups.map((ids) => columns[leftToRight.indexOf(ids)] as Box),
    }
  }

  return null
}

function minColumnWidth(count: number, body: Box, scale: number): number {
  for (let width = 2 * columnMargins.side * scale; width <= body.width; width += 8)
    if (fits(count, { ...body, width }, scale, columnMargins)) return width
  return Infinity
}

/** Keeps the clockwise order of the nodes, and picks the rotation that moves them the least. */
function assignPoints(
  ids: readonly number[],
  points: readonly Point[],
  home: (id: number) => Point,
): (readonly [number, Point])[] {
  const rotations = ids.map((_, shift) =>
    ids.map((id, index) => [id, points[(index + shift) % points.length] as Point] as const),
  )
  const cost = (pairs: (typeof rotations)[number]): number =>
    sum(pairs.map(([id, point]) => distance(home(id), point) ** 2))
  return rotations.sort((a, b) => cost(a) - cost(b))[0] ?? []
}

/** Places points clockwise on an ellipse, starting at the top. */
function ellipse(count: number, box: Box, scale: number, { top, bottom, side }: Margins): readonly Point[] {
  const center = { x: box.x + box.width / 2, y: box.y + (box.height + (top - bottom) * scale) / 2 }
  if (count === 1) return [center]
  const ry = Math.max(1, (box.height - (top + bottom) * scale) / 2)
  const rx = Math.max(1, Math.min(box.width / 2 - side * scale, Math.max(260, 1.75 * ry)))
  // Two nodes that are too close above each other go on a diagonal.
  const shift = count === 2 && 2 * ry < 1.6 * nodeBox.height * scale ? Math.min(rx, 70) : 0
  return spaceEvenly(count, rx, ry).map(({ x, y }) => ({
    x: center.x + x + shift * Math.sign(y),
    y: center.y + y,
  }))
}

function maxGridRows({ height }: Box, scale: number): number {
  return Math.max(1, Math.floor(height / (nodeBox.height * scale)))
}

function gridWidth(count: number, box: Box, scale: number): number {
  return (Math.ceil(count / maxGridRows(box, scale)) * nodeBox.width + wallClearance) * scale
}

/** Places points in rows. It is the last resort, because messages cross the nodes between their endpoints. */
function grid(count: number, box: Box, scale: number): readonly Point[] {
  const { x, y, width, height } = box
  const perRow = Math.ceil(count / maxGridRows(box, scale))
  const rows = Math.ceil(count / perRow)
  const pitch = (width - wallClearance * scale) / perRow
  return Array.from({ length: count }, (_, index) => {
    const row = Math.floor(index / perRow)
    const inRow = Math.min(perRow, count - row * perRow)
    return {
      x: x + width / 2 + ((index % perRow) - (inRow - 1) / 2) * pitch,
      y: y + ((row + 0.43) * height) / rows,
    }
  })
}

/** Spaces points by arc length. Equal angles would crowd the ends of a flat ellipse. */
function spaceEvenly(count: number, rx: number, ry: number): readonly Point[] {
  const steps = 120
  const outline = Array.from({ length: steps + 1 }, (_, step) => {
    const angle = (2 * Math.PI * step) / steps - Math.PI / 2
    return { x: rx * Math.cos(angle), y: ry * Math.sin(angle) }
  })
  let length = 0
  const lengths = outline.map((point, index) => (length += distance(point, outline[index - 1] ?? point)))
  return Array.from({ length: count }, (_, index) => {
    const target = (index * length) / count
    const after = lengths.findIndex((arcLength) => arcLength > target)
    const [a, b] = [outline[after - 1], outline[after]] as [Point, Point]
    const fraction = (target - (lengths[after - 1] ?? 0)) / distance(a, b)
    return { x: a.x + fraction * (b.x - a.x), y: a.y + fraction * (b.y - a.y) }
  })
}

/** Returns whether `count` nodes fit in `box` without overlap. */
function fits(count: number, box: Box, scale: number, margins: Margins): boolean {
  const freeHeight = box.height - (margins.top + margins.bottom) * scale
  // On a flat ellipse, messages would pass through the nodes between their endpoints.
  if (freeHeight < (count < 3 || scale === minScale ? 0 : nodeBox.height * scale)) return false
  const points = ellipse(count, box, scale, margins)
  return points.every((a, index) =>
    points
      .slice(index + 1)
      .every(
        (b) => Math.abs(a.x - b.x) >= nodeBox.width * scale || Math.abs(a.y - b.y) >= nodeBox.height * scale,
      ),
  )
}

/**
 * Returns the width that a label on a node can have, at scale 1, without reaching the edge of the stage or an
 * equally wide label of another node. It is at least that of a node's box, even while nodes pass each other.
 */
export function labelRoom({ positions, scale }: Layout, id: number, bounds: Box): number {
  const { x, y } = positions.get(id) as Point
  const distances = [...positions]
    .filter(([other, point]) => other !== id && Math.abs(point.y - y) < (nodeBox.height * scale) / 2)
    .map(([, point]) => Math.abs(point.x - x))
  const room = Math.min(2 * (x - bounds.x), 2 * (bounds.x + bounds.width - x), ...distances)
  return Math.max(nodeBox.width, room / scale)
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

export function distance(a: Point, b: Point): number {
  return Math.hypot(a.x - b.x, a.y - b.y)
}

export function curveBetween(a: Point, b: Point, scale: number): Curve {
  const [dx, dy] = [b.x - a.x, b.y - a.y]
  const length = Math.hypot(dx, dy) || 1
  const [ux, uy] = [dx / length, dy / length]
  const bend = Math.min(34, 0.11 * length)
  const control = { x: (a.x + b.x) / 2 - uy * bend, y: (a.y + b.y) / 2 + ux * bend }
  return {
    from: towards(a, control, scale * (radius + 9)),
    control,
    to: towards(b, control, scale * (radius + 12)),
  }
}

/** The bends that `curveAround` tries, from flat to steep, as fractions of the distance. */
const bends = Array.from({ length: 15 }, (_, step) => [step / 20, -step / 20]).flat()

/**
 * Returns the flattest curve from a point to a node that stays clear of the other nodes and their labels, or
 * else the one that comes closest to that. The curve never leaves `bounds`, outside of which it is hidden.
 */
export function curveAround(
  from: Point,
  node: Point,
  others: readonly Point[],
  scale: number,
  bounds: Box,
): Curve {
  // The role is above a node, and its ballot and value are below it.
  const obstacles = others.flatMap(({ x, y }) => [-8, 26].map((offset) => ({ x, y: y + offset * scale })))
  const candidates = bends.map((bend) => {
    const control = {
      x: (from.x + node.x) / 2 - (node.y - from.y) * bend,
      y: (from.y + node.y) / 2 + (node.x - from.x) * bend,
    }
    const curve = { from, control, to: towards(node, control, scale * (radius + 12)) }
    let clearance = scale * (radius + 24)
    for (const point of samples.map((fraction) => pointOn(curve, fraction))) {
      if (!contains(bounds, point)) return { curve, clearance: -1 }
      for (const obstacle of obstacles) clearance = Math.min(clearance, distance(point, obstacle))
    }
    return { curve, clearance }
  })
  return candidates.reduce((best, other) => (other.clearance > best.clearance ? other : best)).curve
}

/** Returns the fraction of a curve at which its label stops, next to the node `target`. */
export function labelStop(curve: Curve, label: Size, target: Point, scale: number): number {
  const isClear = (fraction: number): boolean => {
    const { x, y } = pointOn(curve, fraction)
    return (
      Math.abs(target.x - x) >= label.width / 2 + scale * (radius + 11) ||
      Math.abs(target.y + 8 * scale - y) >= label.height / 2 + (scale * nodeBox.height) / 2
    )
  }
  return samples.findLast(isClear) ?? 0
}

const samples = Array.from({ length: 51 }, (_, step) => step / 50)

/** Returns the fraction of a curve that comes before the first wall, or `null` if it crosses none. */
export function fractionBeforeWall(curve: Curve, walls: readonly number[]): number | null {
  const isBlocked = ({ x }: Point): boolean => walls.some((wall) => x < wall !== curve.from.x < wall)
  const index = samples.findIndex((fraction) => isBlocked(pointOn(curve, fraction)))
  return samples[index - 1] ?? null
}

/** Returns the x coordinate of each wall between two columns. */
export function wallsOf({ columns }: Layout): readonly number[] {
  return columns
    .map(({ x }) => x)
    .sort((a, b) => a - b)
    .slice(1)
}

/** Returns the point at `fraction` (0 to 1) of a curve. */
export function pointOn({ from, control, to }: Curve, fraction: number): Point {
  const rest = 1 - fraction
  return {
    x: rest * rest * from.x + 2 * rest * fraction * control.x + fraction * fraction * to.x,
    y: rest * rest * from.y + 2 * rest * fraction * control.y + fraction * fraction * to.y,
  }
}

/** Returns SVG path data for a curve. */
export function pathOf({ from, control, to }: Curve): string {
  return `M${from.x} ${from.y}Q${control.x} ${control.y} ${to.x} ${to.y}`
}

/** Returns the SVG transform that places an element at a point. */
export function translate({ x, y }: Point, scale = 1): string {
  return `translate(${x.toFixed(1)} ${y.toFixed(1)}) scale(${scale.toFixed(2)})`
}

/** Returns the tangent angle in radians. */
export function headingOn({ from, control, to }: Curve, fraction: number): number {
  const rest = 1 - fraction
  return Math.atan2(
    rest * (control.y - from.y) + fraction * (to.y - control.y),
    rest * (control.x - from.x) + fraction * (to.x - control.x),
  )
}

/** Eases out, so that a node slows down as it arrives. */
export function ease(fraction: number): number {
  const rest = 1 - Math.min(1, Math.max(0, fraction))
  return 1 - rest ** 1.6
}

function towards(from: Point, to: Point, offset: number): Point {
  const length = Math.hypot(to.x - from.x, to.y - from.y) || 1
  return { x: from.x + ((to.x - from.x) * offset) / length, y: from.y + ((to.y - from.y) * offset) / length }
}

/** Returns SVG path data for the convex hull of one or more points, expanded by `offset`. */
export function hull(points: readonly Point[], offset: number): string {
  // For each direction, take the farthest point and move it outward.
  const outline: Point[] = []
  for (let step = 0; step < 48; step++) {
    const angle = (2 * Math.PI * step) / 48
    const [ux, uy] = [Math.cos(angle), Math.sin(angle)]
    const farthest = points.reduce((a, b) => (b.x * ux + b.y * uy > a.x * ux + a.y * uy ? b : a))
    outline.push({ x: farthest.x + offset * ux, y: farthest.y + offset * uy })
  }
  return `M${outline.map(({ x, y }) => `${x.toFixed(1)} ${y.toFixed(1)}`).join('L')}Z`
}
