/** The timeline of terms, events and branches. Drag to seek; use the wheel to zoom. */

import type { App, Frame } from '../app.ts'
import { readPalette, termColor, type Palette, type Color } from '../stage/palette.ts'
import type { MarkKind } from '../trace/time-series.ts'
import { h } from './dom.ts'

const height = 64
const branchRowHeight = 5

const styles: Readonly<Record<MarkKind, { readonly glyph: string; readonly color: Color }>> = {
  election: { glyph: '▴', color: '--msg-vote' },
  leader: { glyph: '★', color: '--leader' },
  crash: { glyph: '✕', color: '--warn' },
  start: { glyph: '↑', color: '--text-2' },
  action: { glyph: '◆', color: '--text' },
  change: { glyph: '○', color: '--msg-snap' },
  snapshot: { glyph: '■', color: '--msg-snap' },
  violation: { glyph: '!', color: '--warn' },
}

export class Timeline {
  readonly element: HTMLElement
  readonly #canvas: HTMLCanvasElement
  readonly #app: App
  /** Microseconds from the left edge to the right one. */
  #span = 12_000_000
  #start = 0
  #palette: Palette = readPalette()

  constructor(app: App) {
    this.#app = app
    this.#canvas = h('canvas', {
      id: 'timeline',
      tabindex: 0,
      role: 'slider',
      'aria-label': 'Time',
      'aria-valuemin': 0,
    }) as HTMLCanvasElement
    this.element = h('div', { class: 'timeline' }, this.#canvas)
    this.#canvas.addEventListener('pointerdown', (event) => {
      this.#canvas.setPointerCapture(event.pointerId)
      app.player.isPlaying = false
      this.#scrub(event)
    })
    this.#canvas.addEventListener('pointermove', (event) => {
      if (event.buttons > 0) this.#scrub(event)
    })
    this.#canvas.addEventListener('wheel', (event) => {
      event.preventDefault()
      this.#zoom(event)
    })
  }

  reloadPalette(): void {
    this.#palette = readPalette()
  }

  draw({ t, source }: Frame): void {
    const { width } = this.#canvas.getBoundingClientRect()
    const ratio = Math.min(2, devicePixelRatio)
    if (
      this.#canvas.width !== Math.round(width * ratio) ||
      this.#canvas.height !== Math.round(height * ratio)
    ) {
      this.#canvas.width = Math.round(width * ratio)
      this.#canvas.height = Math.round(height * ratio)
    }
    const context = this.#canvas.getContext('2d')
    if (context === null) return
    if (t > this.#start + 0.86 * this.#span || t < this.#start)
      this.#start = Math.max(0, t - 0.7 * this.#span)
    context.setTransform(ratio, 0, 0, ratio, 0, 0)
    context.clearRect(0, 0, width, height)
    this.#drawTerms(context, width, source.endTime)
    this.#drawTimeAxis(context, width)
    this.#drawMarks(context, width)
    this.#drawBranches(context, width)
    this.#drawCursor(context, width, t)
    this.#canvas.setAttribute('aria-valuenow', String(Math.round(t / 1000)))
    this.#canvas.setAttribute('aria-valuemax', String(Math.round(source.endTime / 1000)))
    this.#canvas.setAttribute('aria-valuetext', `${(t / 1_000_000).toFixed(3)} seconds`)
  }

  #x(at: number, width: number): number {
    return ((at - this.#start) / this.#span) * width
  }

  #drawTerms(context: CanvasRenderingContext2D, width: number, endTime: number): void {
    const { terms } = this.#app.source.trace.series
    context.font = `600 11px ${this.#palette['--font']}`
    context.textBaseline = 'middle'
    context.textAlign = 'left'
    for (const [index, term] of terms.entries()) {
      const from = Math.max(0, this.#x(term.at, width))
      const to = Math.min(width, this.#x(terms[index + 1]?.at ?? endTime, width))
      if (to <= from) continue
      context.globalAlpha = 0.32
      context.fillStyle = this.#palette[termColor(term.value)]
      context.fillRect(from, 16, to - from, 24)
      context.globalAlpha = 1
      context.fillStyle = this.#palette['--text-2']
      if (to - from > 20)
        context.fillText(
          to - from > 56 ? `term ${term.value}` : String(term.value),
          from + 5,
          34,
          to - from - 6,
        )
    }
  }

  #drawTimeAxis(context: CanvasRenderingContext2D, width: number): void {
    const steps = [1e4, 2e4, 5e4, 1e5, 2e5, 5e5, 1e6, 2e6, 5e6, 1e7, 3e7, 6e7, 3e8]
    const step = steps.find((interval) => (interval / this.#span) * width >= 76) ?? 1e9
    context.font = `500 10.5px ${this.#palette['--font']}`
    context.textAlign = 'center'
    context.strokeStyle = this.#palette['--line']
    context.fillStyle = this.#palette['--text-3']
    context.lineWidth = 1
    for (let at = Math.ceil(this.#start / step) * step; at < this.#start + this.#span; at += step) {
      const x = this.#x(at, width)
      context.beginPath()
      context.moveTo(x, 12)
      context.lineTo(x, 44)
      context.stroke()
      if (x > 14 && x < width - 14) context.fillText(`${at / 1e6} s`, x, 6)
    }
  }

  #drawMarks(context: CanvasRenderingContext2D, width: number): void {
    const { marks } = this.#app.source.trace.series
    context.font = `600 11px ${this.#palette['--font']}`
    context.textAlign = 'center'
    const lastX = new Map<MarkKind, number>()
    for (const { at, kind } of marks) {
      if (at < this.#start || at > this.#start + this.#span) continue
      const x = this.#x(at, width)
      // Skip overlapping marks of the same kind.
      if (x - (lastX.get(kind) ?? -9) < 6) continue
      lastX.set(kind, x)
      context.fillStyle = this.#palette[styles[kind].color]
      // User actions have their own row.
      context.fillText(styles[kind].glyph, x, kind === 'action' ? 45 : 22)
    }
  }

  /** Draws each branch from its fork point to its end. */
  #drawBranches(context: CanvasRenderingContext2D, width: number): void {
    if (this.#app.source.kind === 'live') return
    const { branches } = this.#app
    const rows = branches.rows()
    if (rows.length < 2) return
    const visibleRows = Math.min(rows.length, 3)
    const branchY = (id: number | null): number =>
      52 + ((rows.find(({ branch }) => branch.id === id)?.row ?? 0) % visibleRows) * branchRowHeight
    for (const { branch } of rows) {
      const y = branchY(branch.id)
      const isActive = branch.id === branches.active.id
      context.strokeStyle = this.#palette[isActive ? '--text' : '--text-3']
      context.globalAlpha = isActive ? 1 : 0.5
      context.lineWidth = isActive ? 2.5 : 1.5
      context.beginPath()
      context.moveTo(this.#x(branch.forkedAt, width), branch.parent === null ? y : branchY(branch.parent))
      context.lineTo(this.#x(branch.forkedAt, width), y)
      context.lineTo(this.#x(branch.value.endTime, width), y)
      context.stroke()
    }
    context.globalAlpha = 1
  }

  #drawCursor(context: CanvasRenderingContext2D, width: number, t: number): void {
    const x = this.#x(t, width)
    context.fillStyle = this.#palette['--text']
    context.fillRect(x - 1, 12, 2, height - 12)
    context.beginPath()
    context.moveTo(x - 5, 10)
    context.lineTo(x + 5, 10)
    context.lineTo(x, 17)
    context.fill()
  }

  #scrub({ clientX }: PointerEvent): void {
    const { left, width } = this.#canvas.getBoundingClientRect()
    const t = this.#start + ((clientX - left) / width) * this.#span
    this.#app.seek(Math.max(0, Math.min(t, this.#app.source.endTime)))
  }

  #zoom({ deltaY, clientX, deltaX }: WheelEvent): void {
    const { left, width } = this.#canvas.getBoundingClientRect()
    if (Math.abs(deltaX) > Math.abs(deltaY))
      this.#start = Math.max(0, this.#start + (deltaX / width) * this.#span)
    else {
      const pointerTime = this.#start + ((clientX - left) / width) * this.#span
      const factor = deltaY > 0 ? 1.2 : 1 / 1.2
      this.#span = Math.min(3.6e9, Math.max(20_000, this.#span * factor))
      this.#start = Math.max(0, pointerTime - ((clientX - left) / width) * this.#span)
    }
    this.#app.redraw()
  }
}
