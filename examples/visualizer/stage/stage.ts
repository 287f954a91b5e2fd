/** The main drawing area. Composes the node, message and log layers. */

import type { SafetyProperty } from '../panels/indicators.ts'
import { byId, h, s, setAttr } from '../panels/dom.ts'
import { slotAt } from '../trace/log.ts'
import type { ClusterView, FlightView } from '../trace/view.ts'
import { Backdrop } from './backdrop.ts'
import { FlightLayer } from './flights.ts'
import { layout, type Point, radius } from './geometry.ts'
import { LogLayer } from './logs.ts'
import { NodeGlyph } from './node-glyph.ts'
import { type Palette, readPalette } from './palette.ts'

/** The selected node, message and safety property. */
export interface Selection {
  readonly node: number | null
  readonly flight: number | null
  readonly property: SafetyProperty | null
}

export class Stage {
  readonly element = byId('stage')
  readonly scene = byId('scene')
  readonly flights = new FlightLayer(byId('flights') as HTMLCanvasElement)
  readonly logs = new LogLayer(byId('log-canvas') as HTMLCanvasElement)
  readonly #logBox = byId('logs')
  readonly #backdrop = new Backdrop()
  readonly #nodes = s('g', {})
  readonly #glyphs = new Map<number, NodeGlyph>()
  #palette: Palette = readPalette()
  #positions = new Map<number, Point>()
  #scale = 1
  #size = { width: 0, height: 0 }
  #logHeight = 0
  hovered: number | null = null
  dragged: (Point & { readonly id: number }) | null = null
  readonly #reducedMotion = matchMedia('(prefers-reduced-motion: reduce)')

  constructor() {
    this.scene.append(this.#backdrop.element, this.#nodes)
    new ResizeObserver(() => {
      this.measure()
    }).observe(this.element)
    this.measure()
  }

  get positions(): ReadonlyMap<number, Point> {
    return this.#positions
  }

  /** Reloads the colors after a theme change. */
  reloadPalette(): void {
    this.#palette = readPalette()
  }

  measure(): void {
    const { width, height } = this.element.getBoundingClientRect()
    this.#size = { width, height }
    const ratio = Math.min(2, devicePixelRatio)
    this.flights.resize(width, height, ratio)
    this.scene.setAttribute('viewBox', `0 0 ${width} ${height}`)
    const canvas = byId('log-canvas').getBoundingClientRect()
    this.logs.resize(canvas.width, canvas.height, ratio)
    this.#arrange([...this.#glyphs.keys()])
  }

  draw(view: ClusterView, t: number, tickMicros: number, selection: Selection): void {
    this.#syncGlyphs(view)
    for (const node of view.nodes) {
      const glyph = this.#glyphs.get(node.id)
      glyph?.draw(node, view, t, { tickMicros, positions: this.#positions })
      glyph?.element.classList.toggle('selected', selection.node === node.id)
    }
    this.#backdrop.draw(view, this.#positions, this.#scale)
    this.flights.draw(view, t, {
      positions: this.#positions,
      scale: this.#scale,
      palette: this.#palette,
      reducedMotion: this.#reducedMotion.matches,
      selected: selection.flight,
      hovered: this.hovered,
      dragged: this.dragged,
    })
    this.logs.draw(view, t, this.#palette)
  }

  /** Describes the last entries of each log for screen readers. */
  describeLogs({ nodes }: ClusterView): void {
    const summaries = nodes.map(({ id, log, commit, isUp }) => {
      const last = [log.last - 2, log.last - 1, log.last].flatMap((index) => slotAt(log, index)?.text ?? [])
      return `n${id}${isUp ? '' : ' (down)'}: … ${last.join(', ')}, up to ${log.last}, committed ${commit}`
    })
    setAttr(byId('log-canvas'), 'aria-label', `Logs; the arrow keys scroll. ${summaries.join('; ')}`)
  }

  /** Returns the closest node whose edge is within `margin` pixels of a point. */
  nodeAt({ x, y }: Point, margin: number): number | null {
    let [nearest, distance] = [null as number | null, this.#scale * radius + margin]
    for (const [id, position] of this.#positions) {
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
    this.#arrange(nodes.map(({ id }) => id))
  }

  #arrange(ids: readonly number[]): void {
    const { width, height } = this.#size
    // Reserve space for the caption. On narrow screens it takes two lines, and the toolbar moves to the top.
    const [topInset, bottomInset] = width < 600 ? [38, 44] : [0, 30]
    const { points, scale } = layout(ids.length, width, height - bottomInset - topInset)
    this.#positions = new Map(
      ids.map((id, index) => [id, { x: points[index]?.x ?? 0, y: (points[index]?.y ?? 0) + topInset }]),
    )
    this.#scale = scale
    for (const [id, position] of this.#positions) this.#glyphs.get(id)?.place(position, scale)
    this.flights.clearCurves()
    const logHeight =
      innerWidth <= 900 ? compactLogHeight(ids.length) : 50 + 34 * Math.max(3, Math.min(6, ids.length))
    if (logHeight === this.#logHeight) return
    this.#logHeight = logHeight
    this.#logBox.style.setProperty('--logs', `${logHeight}px`)
    this.measure()
  }
}

/** Returns the height of the log area on narrow screens. */
function compactLogHeight(rows: number): number {
  return Math.max(Math.min(132, 32 + 20 * rows), 30 + 15 * rows)
}
