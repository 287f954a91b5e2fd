/** The main drawing area. Composes the node, client, message and log layers. */

import type { Frame } from '../app.ts'
import { byId, s, setAttr } from '../panels/dom.ts'
import { sidesOf } from '../trace/partition.ts'
import type { ClusterView } from '../trace/view.ts'
import { Backdrop, headingHeight } from './backdrop.ts'
import { ClientLayer } from './client-layer.ts'
import { FlightLayer } from './flights.ts'
import { type Box, ease, labelRoom, type Layout, layout, type Point } from './geometry.ts'
import { LabelSpace } from './label-space.ts'
import { drawLogs } from './logs.ts'
import { NodeGlyph } from './node-glyph.ts'

/** How long nodes take to move to a new layout. */
const moveDurationMs = 400
/** From this stage width, the client is beside the nodes instead of above them. */
const wideStage = 860

export class Stage {
  onSelect: (node: number) => void = () => {}
  readonly #element = byId('stage')
  readonly #flights = new FlightLayer()
  readonly #client = new ClientLayer()
  readonly #backdrop = new Backdrop()
  readonly #nodes = s('g', {})
  readonly #glyphs = new Map<number, NodeGlyph>()
  /** The layout on screen, which differs from the target while the nodes move. */
  #layout: Layout = { positions: new Map(), scale: 1, columns: [] }
  #target = this.#layout
  #move: { readonly from: Layout; readonly startMs: number } | null = null
  /** The groups of nodes and the area for which the target was computed. */
  #targetKey = ''
  #area: Box = { x: 0, y: 0, width: 0, height: 0 }
  #bounds = this.#area
  #clientBox = this.#area
  #toolsBox = this.#area
  #captionBox = this.#area
  #clientOrigin: Point = { x: 0, y: 0 }
  #lastInputs: readonly unknown[] = []
  readonly #reducedMotion = matchMedia('(prefers-reduced-motion: reduce)')

  constructor() {
    const [flights, client] = [this.#flights, this.#client]
    byId('scene').append(
      this.#backdrop.element,
      client.paths,
      flights.arrows,
      flights.targets,
      flights.dots,
      this.#nodes,
      flights.labels,
      client.labels,
    )
    const observer = new ResizeObserver(() => (this.#lastInputs = []))
    for (const element of [this.#element, byId('client'), byId('tools')]) observer.observe(element)
  }

  draw(frame: Frame): void {
    const { view, t, source, selected, scope, refusal } = frame
    const reducedMotion = this.#reducedMotion.matches
    // While playback is paused, most frames are identical.
    const inputs = [scope, view, t, selected, refusal, reducedMotion]
    if (this.#move === null && inputs.every((input, index) => input === this.#lastInputs[index])) return

    setAttr(document.body, 'data-parts', [...scope.parts].join(' '))
    drawLogs(frame)
    if (scope !== this.#lastInputs[0]) this.#measure()
    this.#lastInputs = inputs

    this.#syncGlyphs(view)
    const sides = sidesOf(view)
    this.#arrange(
      sides.map(({ ids }) => ids),
      reducedMotion,
    )

    // Text is placed in order of importance: names and roles, ballots and values, the note about the
    // majority, requests, and messages.
    const space = new LabelSpace(this.#bounds)
    space.reserve(this.#captionBox)
    space.reserve(this.#toolsBox)
    if (scope.parts.has('client')) space.reserve(this.#clientBox)

    // A live feed does not report the tick, so assume that of a RaftNode with the default heartbeat interval.
    const tickMicros = 1000 * (source.kind === 'live' ? 20 : source.recording.config.tickMs)
    for (const node of view.nodes) {
      const glyph = this.#glyphs.get(node.id) as NodeGlyph
      const { positions, scale } = this.#layout
      glyph.place(positions.get(node.id) as Point, scale, labelRoom(this.#layout, node.id, this.#bounds))
      glyph.draw(node, view, (t - node.statusAt) / tickMicros, scope, space)
      glyph.element.classList.toggle('selected', selected === node.id)
    }
    for (const node of view.nodes) this.#glyphs.get(node.id)?.drawLabels(node, view, scope, space)

    this.#backdrop.draw(view, sides, this.#layout, space)
    this.#client.draw(frame, this.#clientOrigin, this.#layout, space, reducedMotion)
    this.#flights.draw(frame, this.#layout, space, reducedMotion)
    for (const element of byId('main').querySelectorAll('[data-subject]'))
      element.classList.toggle('subject', scope.subjects.has(element.getAttribute('data-subject') ?? ''))
  }

  #measure(): void {
    const { width, height } = this.#element.getBoundingClientRect()
    const isWide = width >= wideStage
    this.#element.classList.toggle('wide', isWide)
    const client = boxOf(byId('client'))
    this.#bounds = { x: 2, y: 2, width: width - 4, height: height - 4 }
    this.#clientBox = client
    this.#toolsBox = boxOf(byId('tools'))
    this.#clientOrigin = isWide
      ? { x: client.x, y: client.y + client.height / 2 }
      : { x: client.x + client.width / 2, y: client.y + client.height }
    const [x, y] = isWide ? [width - client.x + 16, 10] : [2, 42]
    const captionHeight = byId('caption').offsetHeight
    this.#captionBox = { x: 0, y: height - captionHeight, width, height: captionHeight }
    this.#area = { x, y, width: width - 2 * x, height: height - y - Math.max(6, captionHeight) }
  }

  #syncGlyphs({ nodes }: ClusterView): void {
    for (const { id } of nodes) {
      if (this.#glyphs.has(id)) continue
      const glyph = new NodeGlyph(id, () => this.onSelect(id))
      this.#glyphs.set(id, glyph)
      this.#nodes.append(glyph.element)
    }
    for (const [id, glyph] of this.#glyphs) {
      if (nodes.some((node) => node.id === id)) continue
      glyph.element.remove()
      this.#glyphs.delete(id)
    }
  }

  /** Moves the nodes toward the layout for `groups`. */
  #arrange(groups: readonly (readonly number[])[], reducedMotion: boolean): void {
    const key = JSON.stringify([groups, this.#area])
    if (key !== this.#targetKey) {
      const isAnimated = this.#layout.positions.size > 0 && !reducedMotion
      this.#move = isAnimated ? { from: this.#layout, startMs: performance.now() } : null
      this.#target = layout(groups, this.#area, headingHeight)
      this.#targetKey = key
    }
    const fraction = this.#move === null ? 1 : (performance.now() - this.#move.startMs) / moveDurationMs
    if (fraction >= 1) this.#move = null
    this.#layout =
      this.#move === null ? this.#target : interpolate(this.#move.from, this.#target, ease(fraction))
  }
}

function boxOf({ offsetLeft, offsetTop, offsetWidth, offsetHeight }: HTMLElement): Box {
  return { x: offsetLeft, y: offsetTop, width: offsetWidth, height: offsetHeight }
}

function interpolate(from: Layout, to: Layout, fraction: number): Layout {
  const mix = (a: number, b: number): number => a + fraction * (b - a)
  const positions = [...to.positions].map(([id, end]) => {
    const start = from.positions.get(id) ?? end
    return [id, { x: mix(start.x, end.x), y: mix(start.y, end.y) }] as const
  })
  return { ...to, positions: new Map(positions), scale: mix(from.scale, to.scale) }
}
