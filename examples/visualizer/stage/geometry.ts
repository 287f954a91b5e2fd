/** Node layout and curve geometry. */

/** A point, in CSS pixels. */
export interface Point {
  readonly x: number
  readonly y: number
}

/** A quadratic Bézier curve between two nodes. It bends to one side so that opposite directions do not overlap. */
export interface Curve {
  readonly from: Point
  readonly control: Point
  readonly to: Point
}

/** The radius of a node at scale 1. */
export const radius = 31
/** The distance from a node's center to the stage edge, allowing for labels and configuration outlines. */
const wideMargins = { top: 74, bottom: 74, side: 92 }
/** On narrow screens, the outlines may touch the edge. */
const narrowMargins = { top: 46, bottom: 60, side: 50 }
/** A node's bounding box, including its timer, label and padding. */
const nodeBox = { width: 92, height: 102 }
/** Labels are illegible below this scale. */
const minScale = 0.62
const minRadiusY = 50

export interface Layout {
  readonly points: readonly Point[]
  /** Less than 1 when the nodes must shrink to fit. */
  readonly scale: number
}

/** Places nodes clockwise on an ellipse, starting at the top, and shrinks them until they fit. */
export function layout(count: number, width: number, height: number): Layout {
  let scale = 1
  let points = ellipse(count, width, height, scale)
  for (let tries = 0; tries < 8 && scale > minScale && isCrowded(points, { width, height, scale }); tries++) {
    scale = Math.max(minScale, scale - 0.05)
    points = ellipse(count, width, height, scale)
  }
  return { points, scale }
}

function ellipse(count: number, width: number, height: number, scale: number): readonly Point[] {
  if (count === 1) return [{ x: width / 2, y: height / 2 }]
  const { top, bottom, side } = marginsOf(width)
  const halfHeight = (height - (top + bottom) * scale) / 2
  const rx = Math.max(60, Math.min(width / 2 - side * scale, Math.max(260, 1.75 * halfHeight)))
  const ry = Math.max(minRadiusY, halfHeight)
  const center = { x: width / 2, y: (height + (top - bottom) * scale) / 2 }
  return spaceEvenly(count, rx, ry).map(({ x, y }) => ({ x: center.x + x, y: center.y + y }))
}

function marginsOf(width: number): typeof wideMargins {
  return width < 600 ? narrowMargins : wideMargins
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

/** Returns whether nodes at this scale overlap or exceed the stage height. */
function isCrowded(
  points: readonly Point[],
  { width, height, scale }: { width: number; height: number; scale: number },
): boolean {
  const { top, bottom } = marginsOf(width)
  if (height - (top + bottom) * scale < 2 * minRadiusY) return true
  return points.some((a, index) =>
    points
      .slice(index + 1)
      .some(
        (b) => Math.abs(a.x - b.x) < nodeBox.width * scale && Math.abs(a.y - b.y) < nodeBox.height * scale,
      ),
  )
}

function distance(a: Point, b: Point): number {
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

/** Returns the point at `fraction` (0 to 1) of a curve. */
export function pointOn({ from, control, to }: Curve, fraction: number): Point {
  const rest = 1 - fraction
  return {
    x: rest * rest * from.x + 2 * rest * fraction * control.x + fraction * fraction * to.x,
    y: rest * rest * from.y + 2 * rest * fraction * control.y + fraction * fraction * to.y,
  }
}

/** Returns the tangent angle in radians. */
export function headingOn({ from, control, to }: Curve, fraction: number): number {
  const rest = 1 - fraction
  return Math.atan2(
    rest * (control.y - from.y) + fraction * (to.y - control.y),
    rest * (control.x - from.x) + fraction * (to.x - control.x),
  )
}

/** Eases out, so that a message slows down as it arrives. */
export function ease(fraction: number): number {
  const rest = 1 - Math.min(1, Math.max(0, fraction))
  return 1 - rest ** 1.6
}

function towards(from: Point, to: Point, offset: number): Point {
  const length = Math.hypot(to.x - from.x, to.y - from.y) || 1
  return { x: from.x + ((to.x - from.x) * offset) / length, y: from.y + ((to.y - from.y) * offset) / length }
}

/** Returns SVG path data for the convex hull of `points`, expanded by `offset`. */
export function hull(points: readonly Point[], offset: number): string {
  const [first] = points
  if (first === undefined) return ''
  if (points.length === 1) return circle(first, offset)
  const center = {
    x: points.reduce((sum, { x }) => sum + x, 0) / points.length,
    y: points.reduce((sum, { y }) => sum + y, 0) / points.length,
  }
  // For each direction, take the farthest point and move it outward.
  const outline: Point[] = []
  for (let step = 0; step < 48; step++) {
    const angle = (2 * Math.PI * step) / 48
    const [ux, uy] = [Math.cos(angle), Math.sin(angle)]
    let farthest = points[0] as Point
    for (const point of points)
      if (
        (point.x - center.x) * ux + (point.y - center.y) * uy >
        (farthest.x - center.x) * ux + (farthest.y - center.y) * uy
      )
        farthest = point
    outline.push({ x: farthest.x + offset * ux, y: farthest.y + offset * uy })
  }
  return `M${outline.map(({ x, y }) => `${x.toFixed(1)} ${y.toFixed(1)}`).join('L')}Z`
}

function circle({ x, y }: Point, offset: number): string {
  return `M${x - offset} ${y}a${offset} ${offset} 0 1 0 ${2 * offset} 0a${offset} ${offset} 0 1 0 ${-2 * offset} 0Z`
}
