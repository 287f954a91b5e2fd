/** The main drawing area. Composes the node, client, message and log layers. */

import type { SafetyProperty } from '../panels/indicators.ts'
import { byId, h, s, setAttr } from '../panels/dom.ts'
import { slotAt } from '../trace/log.ts'
import { sidesOf } from '../trace/partition.ts'
import type { ClusterView, FlightView } from '../trace/view.ts'
import { Backdrop, headingHeight } from './backdrop.ts'
import { ClientLayer } from './client-layer.ts'
import { FlightLayer } from './flights.ts'
import { type Box, ease, type Layout, layout, type Point, radius, wallsOf } from './geometry.ts'
import { LogLayer } from './logs.ts'
import { NodeGlyph } from './node-glyph.ts'
import { type Palette, readPalette } from './palette.ts'
import { nodeName } from '../trace/names.ts'

/** The selected node, message and safety property. */
export interface Selection {
  readonly node: number | null
  readonly flight: number | null
  readonly property: SafetyProperty | null
}

/** How long nodes take to move to a new layout. */
const moveDurationMs = 400
/** From this stage width, the toolbar and the client are beside the nodes instead of above them. */
const wideStage = 860

export class Stage {
  readonly element = byId('stage')
  readonly scene = byId('scene')
  readonly flights = new FlightLayer(byId('flights') as HTMLCanvasElement)
  readonly logs = new LogLayer(byId('log-canvas') as HTMLCanvasElement)
  readonly #client = new ClientLayer()
  readonly #backdrop = new Backdrop()
  readonly #nodes = s('g', {})
  readonly #glyphs = new Map<number, NodeGlyph>()
  #palette: Palette = readPalette()
  /** The layout on screen, which differs from the target while the nodes move. */
  #layout: Layout = { positions: new Map(), scale: 1, columns: [] }
  #target = this.#layout
  #move: { readonly from: Layout; readonly startMs: number } | null = null
  /** The groups of nodes for which the target was computed, or `null` after a resize. */
  #groupsKey: string | null = null
  #size = { width: 0, height: 0 }
  #area: Box = { x: 0, y: 0, width: 0, height: 0 }
  #clientOrigin: Point = { x: 0, y: 0 }
  #lastInputs: readonly unknown[] = []
  hovered: number | null = null
  dragged: (Point & { readonly id: number }) | null = null
  readonly #reducedMotion = matchMedia('(prefers-reduced-motion: reduce)')

  constructor() {
    this.scene.append(this.#backdrop.element, this.#client.paths, this.#nodes, this.#client.labels)
    const observer = new ResizeObserver(() => {
      this.#measure()
    })
    for (const element of [this.element, byId('log-canvas')]) observer.observe(element)
    this.#measure()
  }

  get positions(): ReadonlyMap<number, Point> {
    return this.#layout.positions
  }

  /** Reloads the colors after a theme change. */
  reloadPalette(): void {
    this.#palette = readPalette()
  }

  #measure(): void {
    const { width, height } = this.element.getBoundingClientRect()
    this.#size = { width, height }
    const ratio = Math.min(2, devicePixelRatio)
    this.flights.resize(width, height, ratio)
    this.scene.setAttribute('viewBox', `0 0 ${width} ${height}`)
    const canvas = byId('log-canvas').getBoundingClientRect()
    this.logs.resize(canvas.width, canvas.height, ratio)
    const isWide = width >= wideStage
    this.element.classList.toggle('wide', isWide)
    const client = byId('client')
    const { offsetLeft, offsetTop, offsetWidth, offsetHeight } = client
    this.#clientOrigin = isWide
      ? { x: offsetLeft, y: offsetTop + offsetHeight / 2 }
      : { x: offsetLeft + offsetWidth / 2, y: offsetTop + offsetHeight }
    // The caption takes two lines on narrow screens.
    const bottom = height - (width < 600 ? 44 : 38)
    const [left, top, right] = isWide ? [130, 10, offsetLeft - 24] : [2, 44, width - 2]
    this.#area = { x: left, y: top, width: right - left, height: bottom - top }
    this.#groupsKey = null
  }

  draw(view: ClusterView, t: number, tickMicros: number, selection: Selection): void {
    this.#syncGlyphs(view)
    this.logs.draw(view, t, this.#palette)
    const reducedMotion = this.#reducedMotion.matches
    // While playback is paused, most frames are identical.
    const inputs = [view, t, selection, this.hovered, this.dragged, this.#palette, this.#size, reducedMotion]
    if (this.#move === null && inputs.every((input, index) => input === this.#lastInputs[index])) return
    this.#lastInputs = inputs
    const sides = sidesOf(view)
    this.#arrange(
      sides.map(({ ids }) => ids),
      reducedMotion,
    )
    const { positions, scale } = this.#layout
    for (const node of view.nodes) {
      const glyph = this.#glyphs.get(node.id)
      glyph?.draw(node, view, t, tickMicros)
      glyph?.element.classList.toggle('selected', selection.node === node.id)
    }
    this.#backdrop.draw(view, sides, this.#layout)
    this.#client.draw(view.requests, t, this.#clientOrigin, this.#layout, reducedMotion)
    this.flights.draw(view, t, {
      positions,
      scale,
      walls: wallsOf(this.#layout),
      palette: this.#palette,
      reducedMotion,
      selected: selection.flight,
      hovered: this.hovered,
      dragged: this.dragged,
    })
  }

  /** Describes the last entries of each log for screen readers. */
  describeLogs({ nodes }: ClusterView): void {
    const summaries = nodes.map(({ id, log, commit, isUp }) => {
      const last = [log.last - 2, log.last - 1, log.last].flatMap((index) => {
        const slot = slotAt(log, index)
        return slot === undefined ? [] : `${slot.text} (term ${slot.term})`
      })
      return `${nodeName(id)}${isUp ? '' : ' (down)'}: … ${last.join(', ')}, up to ${log.last}, committed ${commit}`
    })
    setAttr(byId('log-canvas'), 'aria-label', `Logs; the arrow keys scroll. ${summaries.join('; ')}`)
  }

  /** Returns the closest node whose edge is within `margin` pixels of a point. */
  nodeAt({ x, y }: Point, margin: number): number | null {
    let [nearest, distance] = [null as number | null, this.#layout.scale * radius + margin]
    for (const [id, position] of this.positions) {
      const nodeDistance = Math.hypot(position.x - x, position.y - y)
      if (nodeDistance <= distance) [nearest, distance] = [id, nodeDistance]
    }
    return nearest
  }

  flightAt(point: Point, within: number): FlightView | null {
    return this.flights.at(point, within)
  }

  /** Converts a pointer position to stage coordinates. */
  pointOf({ clientX, clientY }: MouseEvent): Point {
    const { left, top } = this.element.getBoundingClientRect()
    return { x: clientX - left, y: clientY - top }
  }

  showTooltip(lines: readonly string[], at: Point): void {
    const tooltip = byId('tip')
    const [title = '', ...rest] = lines
    tooltip.replaceChildren(h('b', {}, title), ...rest.map((line) => h('span', {}, line)))
    tooltip.hidden = false
    const { width, height } = this.#size
    tooltip.style.left = `${Math.max(8, Math.min(at.x + 16, width - 350))}px`
    tooltip.style.top = at.y > height - 110 ? `${at.y - 84}px` : `${at.y + 16}px`
  }

  hideTooltip(): void {
    byId('tip').hidden = true
  }

  #syncGlyphs({ nodes }: ClusterView): void {
    if (nodes.length === this.#glyphs.size && nodes.every(({ id }) => this.#glyphs.has(id))) return
    for (const { id } of nodes) {
      if (this.#glyphs.has(id)) continue
      const glyph = new NodeGlyph(id)
      this.#glyphs.set(id, glyph)
      this.#nodes.append(glyph.element)
    }
    for (const [id, glyph] of this.#glyphs) {
      if (nodes.some((node) => node.id === id)) continue
      glyph.element.remove()
      this.#glyphs.delete(id)
    }
    byId('main').style.setProperty('--rows', String(nodes.length))
    this.#measure()
  }

  /** Moves the nodes toward the layout for `groups`. After a resize they jump to it. */
  #arrange(groups: readonly (readonly number[])[], reducedMotion: boolean): void {
    const key = groups.join('|')
    if (key !== this.#groupsKey) {
      const isAnimated = this.#groupsKey !== null && !reducedMotion
      this.#move = isAnimated ? { from: this.#layout, startMs: performance.now() } : null
      this.#target = layout(groups, this.#area, headingHeight)
      this.#groupsKey = key
    }
    if (this.#layout === this.#target) return
    const fraction = this.#move === null ? 1 : (performance.now() - this.#move.startMs) / moveDurationMs
    if (fraction >= 1) this.#move = null
    this.#layout =
      this.#move === null ? this.#target : interpolate(this.#move.from, this.#target, ease(fraction))
    for (const [id, position] of this.positions) this.#glyphs.get(id)?.place(position, this.#layout.scale)
    this.flights.clearCurves()
  }
}

function interpolate(from: Layout, to: Layout, fraction: number): Layout {
  const mix = (a: number, b: number): number => a + fraction * (b - a)
  const positions = [...to.positions].map(([id, end]) => {
    const start = from.positions.get(id) ?? end
    return [id, { x: mix(start.x, end.x), y: mix(start.y, end.y) }] as const
  })
  return { ...to, positions: new Map(positions), scale: mix(from.scale, to.scale) }
}
