/** Draws the logs, one row per node, aligned by index. Only the visible columns are drawn. */

import { slotAt } from '../trace/log.ts'
import { type ClusterView, commitOf, leaderOf, type NodeView } from '../trace/view.ts'
import { type Palette, termColor } from './palette.ts'

const labelWidth = 52
const minCellWidth = 44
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
    if (this.#isUnchanged(view, t, palette)) return
    const context = this.#context
    const { width, height, ratio } = this.#size
    context.setTransform(ratio, 0, 0, ratio, 0, 0)
    context.clearRect(0, 0, width, height)
    context.textBaseline = 'middle'
    this.#nodes = view.nodes
    const last = view.nodes.reduce((max, { log }) => Math.max(max, log.last), 0)
    const columns = Math.max(4, Math.floor((width - labelWidth - 8) / minCellWidth))
    const cellWidth = Math.min(58, (width - labelWidth - 8) / columns)
    const end = Math.max(columns, last + 1) - Math.min(this.scrollOffset, Math.max(0, last - columns + 1))
    const rowHeight = Math.min(34, (height - 22) / Math.max(1, view.nodes.length))
    this.#grid = {
      first: end - columns + 1,
      columns,
      cellWidth,
      rowHeight,
      gap: rowHeight < 18 ? 1 : 3,
      top: 20,
    }
    this.#drawIndexAxis(palette)
    const leader = leaderOf(view)?.id
    for (const [rowIndex, node] of view.nodes.entries())
      this.#drawRow(node, rowIndex, t, palette, node.id === leader)
    this.#drawCommit(view, palette)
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
    context.fillText('index', 2, 9)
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
    context.globalAlpha = node.isUp ? 1 : 0.45
    context.font = `600 ${Math.min(12.5, rowHeight - 1)}px ${palette['--font']}`
    context.textAlign = 'left'
    context.fillStyle = palette['--text']
    context.fillText(`n${node.id}`, 2, y + rowHeight / 2)
    if (isLeader) {
      context.fillStyle = palette['--leader']
      context.fillText('★', 25, y + rowHeight / 2)
    }
    this.#drawSnapshot(node, y, palette)
    for (let column = 0; column < columns; column++) {
      const index = first + column
      const slot = slotAt(log, index)
      if (slot === undefined) continue
      const x = labelWidth + column * cellWidth
      const box = { x: x + 1, y: y + gap, w: cellWidth - 2, h: rowHeight - 2 * gap }
      this.#drawCell(node, slot, box, palette)
    }
    const age = (t - node.truncatedAt) / truncationDuration
    if (age >= 0 && age < 1 && node.truncatedFrom >= first) {
      context.globalAlpha = 1 - age
      context.fillStyle = palette['--warn']
      context.fillRect(labelWidth + (node.truncatedFrom - first) * cellWidth, y + 2, 3, rowHeight - 4)
    }
    context.globalAlpha = 1
  }

  #drawCell(
    node: NodeView,
    slot: { index: number; term: number; text: string; kind: string },
    box: { x: number; y: number; w: number; h: number },
    palette: Palette,
  ): void {
    const context = this.#context
    const { x, y, w, h } = box
    const color = palette[termColor(slot.term)]
    const isCommitted = slot.index <= node.commit
    context.beginPath()
    context.roundRect(x, y, w, h, 4)
    context.fillStyle = color
    const rowAlpha = node.isUp ? 1 : 0.45
    context.globalAlpha = rowAlpha * (isCommitted ? 1 : 0.42)
    context.fill()
    if (slot.index > node.durable) {
      context.globalAlpha = rowAlpha * 0.8
      context.fillStyle = this.#hatching(palette)
      context.fill()
    }
    context.globalAlpha = rowAlpha
    if (!isCommitted) {
      context.strokeStyle = color
      context.lineWidth = 1.5
      context.stroke()
    }
    context.font = `${slot.kind === 'change' ? 600 : 500} ${Math.min(11, h)}px ${palette['--font']}`
    context.textAlign = 'center'
    context.fillStyle = isCommitted ? palette['--term-text'] : palette['--text']
    const label = slot.kind === 'empty' ? `T${slot.term}` : slot.text
    // Truncate long labels. The tooltip shows the full text.
    const maxChars = Math.floor((w - 6) / 5)
    const text = label.length > maxChars + 1 ? `${label.slice(0, maxChars - 1)}…` : label
    context.fillText(text, x + w / 2, y + h / 2 + 0.5, w - 6)
  }

  #drawSnapshot({ log, snapshot }: NodeView, y: number, palette: Palette): void {
    const { first, cellWidth, rowHeight, gap, columns } = this.#grid
    if (log.base < first || log.base === 0) return
    const context = this.#context
    const width = Math.min(columns, log.base - first + 1) * cellWidth
    context.beginPath()
    context.roundRect(labelWidth + 1, y + gap, width - 2, rowHeight - 2 * gap, 4)
    context.fillStyle = palette['--line']
    context.fill()
    context.strokeStyle = palette['--msg-snap']
    context.lineWidth = 1.5
    context.stroke()
    context.fillStyle = palette['--text-2']
    context.font = `500 ${Math.min(10.5, rowHeight - 3)}px ${palette['--font']}`
    context.textAlign = 'center'
    const text = width > 90 ? `■ snapshot ${Math.max(snapshot, log.base)}` : `■ ${log.base}`
    context.fillText(text, labelWidth + width / 2, y + rowHeight / 2 + 0.5, width - 6)
  }

  /** Draws one stepped line through the commit index of each node. */
  #drawCommit(view: ClusterView, palette: Palette): void {
    const context = this.#context
    const { first, cellWidth, rowHeight, top, columns } = this.#grid
    const x = (index: number): number =>
      labelWidth + Math.min(columns, Math.max(0, index - first + 1)) * cellWidth
    context.strokeStyle = palette['--text']
    context.lineWidth = 2
    context.lineJoin = 'round'
    context.beginPath()
    for (const [rowIndex, node] of view.nodes.entries()) {
      const y = top + rowIndex * rowHeight
      context.lineTo(x(node.commit), y + 1)
      context.lineTo(x(node.commit), y + rowHeight - 1)
    }
    context.stroke()
    const commit = commitOf(view)
    context.fillStyle = palette['--text']
    context.font = `600 10.5px ${palette['--font']}`
    context.textAlign = x(commit) > this.#size.width - 90 ? 'right' : 'left'
    if (view.nodes.length > 0)
      context.fillText(' committed ', x(commit), top + view.nodes.length * rowHeight + 7)
  }

  #hatching(palette: Palette): CanvasPattern | string {
    const color = palette['--surface']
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
