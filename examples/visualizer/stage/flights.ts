/** Draws in-flight messages. It uses a canvas because hundreds of them can move in each frame. */

import type { ClusterView, FlightView } from '../trace/view.ts'
import { lossDuration } from '../trace/reduce.ts'
import {
  ease,
  fractionBeforeWall,
  headingOn,
  pointOn,
  type Point,
  type Curve,
  curveBetween,
} from './geometry.ts'
import { type MessageStyle, styleOf, type Shape } from './message-style.ts'
import type { Palette } from './palette.ts'

/** The assumed flight time of a message that was dropped when it was sent. */
const nominalFlightTime = 37_000
/** The fraction of the path that such a message travels before it bursts, unless it meets a wall. */
const burstFraction = 0.6
/** The point at which the loss animation is frozen when motion is reduced. */
const frozenAge = 0.45

interface Marker extends Point {
  readonly flight: FlightView
}

export interface FlightScene {
  readonly positions: ReadonlyMap<number, Point>
  /** The scale factor of the nodes. */
  readonly scale: number
  /** The x coordinates of the partition walls. */
  readonly walls: readonly number[]
  readonly palette: Palette
  readonly reducedMotion: boolean
  readonly selected: number | null
  readonly hovered: number | null
  /** The message being dragged, and its position. */
  readonly dragged: (Point & { readonly id: number }) | null
}

/** Draws messages and keeps their positions for hit testing. */
export class FlightLayer {
  readonly #context: CanvasRenderingContext2D
  readonly #curves = new Map<number, Curve>()
  #markers: Marker[] = []
  #size = { width: 0, height: 0, ratio: 1 }

  constructor(canvas: HTMLCanvasElement) {
    const context = canvas.getContext('2d')
    if (context === null) throw new Error('Canvas 2D is not supported')
    this.#context = context
  }

  resize(width: number, height: number, ratio: number): void {
    this.#size = { width, height, ratio }
    this.#context.canvas.width = Math.round(width * ratio)
    this.#context.canvas.height = Math.round(height * ratio)
    this.clearCurves()
  }

  /** Must be called when the nodes move. */
  clearCurves(): void {
    this.#curves.clear()
  }

  draw(view: ClusterView, t: number, scene: FlightScene): void {
    const context = this.#context
    const { width, height, ratio } = this.#size
    context.setTransform(ratio, 0, 0, ratio, 0, 0)
    context.clearRect(0, 0, width, height)
    this.#markers = []
    this.#drawTrails(view, t, scene)
    this.#drawFlights(view.flights, t, scene)
    for (const loss of view.losses) {
      const age = (t - loss.at) / lossDuration
      if (age < 0 || age > 1) continue
      const curve = this.#curve(loss.from, loss.to, scene)
      if (curve !== null)
        this.#drawLoss(
          curve,
          loss.sentAt === loss.at ? (fractionBeforeWall(curve, scene.walls) ?? burstFraction) : null,
          scene.reducedMotion ? frozenAge : age,
          scene.palette[styleOf(loss.message).colorVar],
        )
    }
  }

  /** Returns the closest message within `radius` pixels of a point. */
  at({ x, y }: Point, radius: number): FlightView | null {
    let nearest: Marker | null = null
    let distance = radius
    for (const marker of this.#markers) {
      const markerDistance = Math.hypot(marker.x - x, marker.y - y)
      if (markerDistance > distance) continue
      distance = markerDistance
      nearest = marker
    }
    return nearest?.flight ?? null
  }

  positionOf(id: number): Point | null {
    return this.#markers.find(({ flight }) => flight.id === id) ?? null
  }

  /** Draws a faint trail behind each message, unless the stage is crowded. */
  #drawTrails(view: ClusterView, t: number, { palette, reducedMotion, ...scene }: FlightScene): void {
    const context = this.#context
    if (view.flights.length > 120) return
    for (const isResponse of [false, true]) {
      context.setLineDash(isResponse ? [1, 5] : [])
      context.lineCap = 'round'
      for (const flight of view.flights) {
        const style = styleOf(flight.message)
        if (style.isResponse !== isResponse || flight.sentAt > t) continue
        const curve = this.#curve(flight.from, flight.to, scene)
        if (curve === null) continue
        const fraction = reducedMotion ? 1 : progress(flight, t)
        context.globalAlpha = flight.id === scene.selected || flight.id === scene.hovered ? 0.9 : 0.3
        context.strokeStyle = palette[style.colorVar]
        context.lineWidth = style.shape === 'small' ? 1 : 1.75
        context.beginPath()
        context.moveTo(curve.from.x, curve.from.y)
        const end = pointOn(curve, fraction)
        const control = {
          x: curve.from.x + (curve.control.x - curve.from.x) * fraction,
          y: curve.from.y + (curve.control.y - curve.from.y) * fraction,
        }
        context.quadraticCurveTo(control.x, control.y, end.x, end.y)
        context.stroke()
      }
    }
    context.setLineDash([])
    context.globalAlpha = 1
  }

  /** Batches messages of the same style into one path. A path per message would dominate the frame time. */
  #drawFlights(flights: readonly FlightView[], t: number, scene: FlightScene): void {
    const groups = new Map<string, { readonly style: MessageStyle; readonly markers: (Marker & Pose)[] }>()
    for (const flight of flights) {
      if (flight.sentAt > t) continue
      const curve = this.#curve(flight.from, flight.to, scene)
      if (curve === null) continue
      const fraction = scene.reducedMotion ? 0.72 : progress(flight, t)
      const { x, y } = scene.dragged?.id === flight.id ? scene.dragged : pointOn(curve, fraction)
      const style = styleOf(flight.message)
      const isHighlighted = flight.id === scene.selected || flight.id === scene.hovered
      // Rotate only triangles. A rotated square would look like a diamond.
      const angle = style.shape === 'triangle' ? headingOn(curve, fraction) : 0
      const size = sizeOf(flight) * (isHighlighted ? 1.5 : 1) * (0.5 + 0.5 * scene.scale)
      const marker = { x, y, flight, angle, size }
      this.#markers.push(marker)
      const key = `${style.shape}${style.colorVar}${style.isResponse}`
      const group = groups.get(key)
      if (group === undefined) groups.set(key, { style, markers: [marker] })
      else group.markers.push(marker)
    }
    const context = this.#context
    for (const { style, markers } of groups.values()) {
      context.fillStyle = style.isResponse ? scene.palette['--surface'] : scene.palette[style.colorVar]
      context.strokeStyle = scene.palette[style.colorVar]
      context.lineWidth = style.shape === 'small' ? 1.5 : 2
      context.beginPath()
      for (const marker of markers) addShapePath(context, style.shape, marker)
      context.fill()
      context.stroke()
    }
  }

  /** @param stop - For a message that was dropped when it was sent, the fraction of the curve to travel. */
  #drawLoss(curve: Curve, stop: number | null, age: number, color: string): void {
    const context = this.#context
    const droppedOnSend = stop !== null
    const travel = droppedOnSend ? Math.min(1, (age * lossDuration) / (nominalFlightTime * burstFraction)) : 1
    const { x, y } = pointOn(curve, droppedOnSend ? stop * ease(travel) : 0.94)
    context.strokeStyle = color
    context.lineWidth = 1.75
    if (travel < 1) {
      context.beginPath()
      context.arc(x, y, 3, 0, 7)
      context.stroke()
      return
    }
    const burst = droppedOnSend ? Math.max(0, age - (nominalFlightTime * burstFraction) / lossDuration) : age
    context.globalAlpha = Math.max(0, 1 - 1.4 * burst)
    context.beginPath()
    for (let ray = 0; ray < 6; ray++) {
      const angle = (Math.PI * ray) / 3
      const [near, far] = [3 + 14 * burst, 6 + 18 * burst]
      context.moveTo(x + near * Math.cos(angle), y + near * Math.sin(angle))
      context.lineTo(x + far * Math.cos(angle), y + far * Math.sin(angle))
    }
    context.stroke()
    context.globalAlpha = 1
  }

  #curve(
    from: number,
    to: number,
    { positions, scale }: Pick<FlightScene, 'positions' | 'scale'>,
  ): Curve | null {
    const key = 64 * from + to
    const cached = this.#curves.get(key)
    if (cached !== undefined) return cached
    const [a, b] = [positions.get(from), positions.get(to)]
    if (a === undefined || b === undefined || from === to) return null
    const curve = curveBetween(a, b, scale)
    this.#curves.set(key, curve)
    return curve
  }
}

function progress({ sentAt, arrival }: FlightView, t: number): number {
  return arrival <= sentAt ? 1 : ease((t - sentAt) / (arrival - sentAt))
}

function sizeOf({ message }: FlightView): number {
  if (message.type === 'MsgApp') return Math.min(9, 4.5 + 1.2 * Math.sqrt(message.entries.length))
  if (message.type === 'MsgSnap') return 8
  return message.type === 'MsgHeartbeat' || message.type === 'MsgHeartbeatResp' ? 3.2 : 5
}

interface Pose extends Point {
  readonly angle: number
  readonly size: number
}

function addShapePath(context: CanvasRenderingContext2D, shape: Shape, { x, y, angle, size }: Pose): void {
  if (shape === 'disc' || shape === 'small') {
    context.moveTo(x + size, y)
    context.arc(x, y, size, 0, 2 * Math.PI)
    return
  }
  const corners = shape === 'triangle' ? 3 : 4
  const rotation = shape === 'square' ? angle + Math.PI / 4 : angle
  const stretch = shape === 'triangle' ? 1.5 : shape === 'square' ? 1.25 : 1.35
  for (let corner = 0; corner < corners; corner++) {
    const cornerAngle = rotation + (2 * Math.PI * corner) / corners
    const [px, py] = [x + stretch * size * Math.cos(cornerAngle), y + stretch * size * Math.sin(cornerAngle)]
    if (corner === 0) context.moveTo(px, py)
    else context.lineTo(px, py)
  }
  context.closePath()
}
