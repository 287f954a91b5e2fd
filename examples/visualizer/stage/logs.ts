/** Draws the logs, one row per node, aligned by index. Only the visible columns are drawn. */

import { type Slot, slotAt } from '../trace/log.ts'
import { type ClusterView, leaderOf, type NodeView } from '../trace/view.ts'
import { type Palette, termColor } from './palette.ts'
import { nodeName } from '../trace/names.ts'

const labelWidth = 62
const minCellWidth = 66
const axisHeight = 18
/** How long a truncation stays highlighted. */
const truncationDuration = 150_000

/** The visible index range and the cell dimensions in pixels. */
interface Grid {
  readonly first: number
  readonly columns: number
  readonly cellWidth: number
  readonly rowHeight: number
  /** The vertical padding around a cell. */
  readonly gap: number
  readonly top: number
}

export interface LogPosition {
  readonly node: number
  readonly index: number
}

export class LogLayer {
  readonly #context: CanvasRenderingContext2D
  #size = { width: 0, height: 0, ratio: 1 }
  #grid: Grid = { first: 1, columns: 1, cellWidth: minCellWidth, rowHeight: 30, gap: 3, top: 20 }
  #nodes: readonly NodeView[] = []
  /** The number of columns scrolled back. At 0, the view follows the end of the logs. */
  scrollOffset = 0
  #hatch: CanvasPattern | null = null
  #hatchColor = ''
  /** The inputs of the previous draw. */
  #lastInputs: readonly unknown[] = []

  constructor(canvas: HTMLCanvasElement) {
    const context = canvas.getContext('2d')
    if (context === null) throw new Error('Canvas 2D is not supported')
    this.#context = context
  }

  resize(width: number, height: number, ratio: number): void {
    this.#size = { width, height, ratio }
    this.#context.canvas.width = Math.round(width * ratio)
    this.#context.canvas.height = Math.round(height * ratio)
  }

  draw(view: ClusterView, t: number, palette: Palette): void {
    if (this.#size.width === 0 || this.#isUnchanged(view, t, palette)) return
    const context = this.#context
    const { width, height, ratio } = this.#size
    context.setTransform(ratio, 0, 0, ratio, 0, 0)
    context.clearRect(0, 0, width, height)
    context.textBaseline = 'middle'
    // At this size, kerning joins the characters of `x=1`.
    context.fontKerning = 'none'
    this.#nodes = view.nodes
    const last = view.nodes.reduce((max, { log }) => Math.max(max, log.last), 0)
    const columns = Math.max(3, Math.floor((width - labelWidth - 2) / minCellWidth))
    const cellWidth = (width - labelWidth - 2) / columns
    const end = Math.max(columns, last) - Math.min(this.scrollOffset, Math.max(0, last - columns))
    const rowHeight = Math.min(34, (height - axisHeight - 2) / Math.max(1, view.nodes.length))
    this.#grid = {
      first: end - columns + 1,
      columns,
      cellWidth,
      rowHeight,
      gap: rowHeight < 20 ? 1 : 2,
      top: axisHeight,
    }
    this.#drawIndexAxis(palette)
    const leader = leaderOf(view)?.id
    for (const [rowIndex, node] of view.nodes.entries())
      this.#drawRow(node, rowIndex, t, palette, node.id === leader)
  }

  /** Compares the inputs with the previous draw. The logs do not change in most frames. */
  #isUnchanged(view: ClusterView, t: number, palette: Palette): boolean {
    const inputs: unknown[] = [this.scrollOffset, this.#size, palette, leaderOf(view)?.id]
    for (const { log, commit, durable, isUp, snapshot, truncatedAt } of view.nodes) {
      inputs.push(log, commit, durable, isUp, snapshot)
      if (t >= truncatedAt && t - truncatedAt < truncationDuration) inputs.push(t)
    }
    const isSame =
      inputs.length === this.#lastInputs.length && inputs.every((input, i) => input === this.#lastInputs[i])
    this.#lastInputs = inputs
    return isSame
  }

  /** Returns the node and index under a canvas point. */
  at(x: number, y: number): LogPosition | null {
    const { first, cellWidth, rowHeight, top, columns } = this.#grid
    const node = this.#nodes[Math.floor((y - top) / rowHeight)]
    const column = Math.floor((x - labelWidth) / cellWidth)
    return node === undefined || column < 0 || column >= columns
      ? null
      : { node: node.id, index: first + column }
  }

  #drawIndexAxis(palette: Palette): void {
    const context = this.#context
    const { first, columns, cellWidth } = this.#grid
    context.font = `500 10.5px ${palette['--font']}`
    context.fillStyle = palette['--text-3']
    context.textAlign = 'left'
    context.fillText('Log index', 4, 9)
    context.textAlign = 'center'
    for (let column = 0; column < columns; column++)
      if (first + column > 0)
        context.fillText(String(first + column), labelWidth + (column + 0.5) * cellWidth, 9)
  }

  #drawRow(node: NodeView, rowIndex: number, t: number, palette: Palette, isLeader: boolean): void {
    const context = this.#context
    const { first, columns, cellWidth, rowHeight, gap, top } = this.#grid
    const y = top + rowIndex * rowHeight
    const { log } = node
    if (!node.isUp) {
      context.fillStyle = palette['--warn-background']
      context.beginPath()
      context.roundRect(0, y + 0.5, this.#size.width, rowHeight - 1, 4)
      context.fill()
    }
    context.font = `600 ${Math.min(12.5, rowHeight - 1)}px ${palette['--font']}`
    context.textAlign = 'left'
    context.fillStyle = palette['--text']
    context.fillText(nodeName(node.id), 4, y + rowHeight / 2)
    if (isLeader || !node.isUp) {
      context.font = `600 10.5px ${palette['--font']}`
      context.fillStyle = palette[isLeader ? '--leader' : '--warn']
      context.fillText(isLeader ? 'leader' : 'down', 25, y + rowHeight / 2 + 0.5)
    }
    this.#drawSnapshot(node, y, palette)
    for (let column = 0; column < columns; column++) {
      const index = first + column
      const slot = slotAt(log, index)
      if (slot === undefined) continue
      const x = labelWidth + column * cellWidth
      const box = { x: x + 1.5, y: y + gap, w: cellWidth - 3, h: rowHeight - 2 * gap }
      this.#drawCell(node, slot, box, palette)
    }
    const committedColumns = node.commit - first + 1
    if (committedColumns >= 0 && committedColumns <= columns) {
      context.fillStyle = palette['--text']
      context.fillRect(labelWidth + committedColumns * cellWidth - 1, y, 2, rowHeight)
    }
    const age = (t - node.truncatedAt) / truncationDuration
    if (age >= 0 && age < 1 && node.truncatedFrom >= first) {
      context.globalAlpha = 1 - age
      context.fillStyle = palette['--warn']
      context.fillRect(labelWidth + (node.truncatedFrom - first) * cellWidth, y + 2, 3, rowHeight - 4)
    }
    context.globalAlpha = 1
  }

  /** A committed entry is filled, and an uncommitted one has only a dashed outline. */
  #drawCell(
    node: NodeView,
    slot: Slot,
    box: { x: number; y: number; w: number; h: number },
    palette: Palette,
  ): void {
    const context = this.#context
    const { x, y, w, h } = box
    const color = palette[termColor(slot.term)]
    const isCommitted = slot.index <= node.commit
    const inset = isCommitted ? 0 : 0.75
    context.beginPath()
    context.roundRect(x + inset, y + inset, w - 2 * inset, h - 2 * inset, 4)
    context.fillStyle = isCommitted ? color : palette['--surface']
    context.fill()
    if (slot.index > node.durable) {
      context.fillStyle = this.#hatching(palette)
      context.fill()
    }
    if (!isCommitted) {
      context.strokeStyle = `color-mix(in oklab, ${color} 80%, ${palette['--text']})`
      context.lineWidth = 1.5
      context.setLineDash([4, 2.5])
      context.stroke()
      context.setLineDash([])
    }
    context.fillStyle = palette[isCommitted ? '--term-text' : '--text']
    const [termFont, textFont] = [
      `500 9.5px ${palette['--font']}`,
      `600 ${h < 16 ? 10 : 11.5}px ${palette['--font']}`,
    ]
    context.font = termFont
    if (h >= 24) {
      context.textAlign = 'center'
      context.fillText(`term ${slot.term}`, x + w / 2, y + h / 2 - 5.5)
      context.font = textFont
      this.#fitText(slot.text, x + w / 2, y + h / 2 + 6, w - 6)
      return
    }
    const term = `T${slot.term}`
    const termWidth = context.measureText(term).width + 5
    context.textAlign = 'left'
    context.fillText(term, x + 4, y + h / 2 + 0.5)
    context.font = textFont
    context.textAlign = 'center'
    this.#fitText(slot.text, x + (w + termWidth) / 2, y + h / 2 + 0.5, w - termWidth - 6)
  }

  /** Compresses a text slightly, and truncates it if that is not enough. The tooltip shows all of it. */
  #fitText(text: string, x: number, y: number, maxWidth: number): void {
    const fitting = Math.floor((text.length * 1.15 * maxWidth) / this.#context.measureText(text).width)
    this.#context.fillText(fitting < text.length ? `${text.slice(0, fitting - 1)}…` : text, x, y, maxWidth)
  }

  #drawSnapshot({ log, snapshot }: NodeView, y: number, palette: Palette): void {
    const { first, cellWidth, rowHeight, gap, columns } = this.#grid
    if (log.base < first || log.base === 0) return
    const context = this.#context
    const width = Math.min(columns, log.base - first + 1) * cellWidth
    context.beginPath()
    context.roundRect(labelWidth + 1.5, y + gap, width - 3, rowHeight - 2 * gap, 4)
    context.fillStyle = palette['--line']
    context.fill()
    context.fillStyle = palette['--text-2']
    context.font = `500 ${Math.min(10.5, rowHeight - 3)}px ${palette['--font']}`
    context.textAlign = 'center'
    // A simulated cluster starts from a snapshot at index 1, which contains only the configuration.
    const text =
      log.base === 1 ? 'members' : width > 130 ? `snapshot up to ${Math.max(snapshot, log.base)}` : 'snapshot'
    context.fillText(text, labelWidth + width / 2, y + rowHeight / 2 + 0.5, width - 6)
  }

  #hatching(palette: Palette): CanvasPattern | string {
    const color = palette['--line']
    if (this.#hatch !== null && this.#hatchColor === color) return this.#hatch
    const tile = document.createElement('canvas')
    tile.width = 6
    tile.height = 6
    const context = tile.getContext('2d')
    if (context === null) return color
    context.strokeStyle = color
    context.lineWidth = 1.6
    context.beginPath()
    for (const shift of [-6, 0, 6]) {
      context.moveTo(shift, 6)
      context.lineTo(shift + 6, 0)
    }
    context.stroke()
    this.#hatchColor = color
    this.#hatch = this.#context.createPattern(tile, 'repeat')
    return this.#hatch ?? color
  }
}
