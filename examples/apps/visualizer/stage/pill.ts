import { s, setAttr, setText } from '../panels/dom.ts'
import { widthOf } from '../trace/text.ts'
import type { Size } from './geometry.ts'

/** The average width of a character at full size. */
export const charWidth = 6.4

export function pillSize(text: string, scale: number): Size {
  return { width: (widthOf(text) * charWidth + 12) * scale, height: 18 * scale }
}

/** A text on a rounded background. It is hidden while it has no text. */
export class Pill {
  readonly element: SVGElement
  /** The first is the highlight. */
  readonly #rects = [s('rect', { class: 'glow' }), s('rect', {})]
  readonly #text = s('text', {})

  /** @param subject - The name by which a lesson highlights it. */
  constructor(className: string, subject: string | null = null) {
    this.element = s('g', { class: `pill ${className}`, 'data-subject': subject }, ...this.#rects, this.#text)
  }

  draw(text: string | null, y = 0, scale = 1): void {
    setAttr(this.element, 'display', text === null ? 'none' : 'inline')
    setText(this.#text, text ?? '')
    const { width, height } = pillSize(text ?? '', 1)
    for (const [name, value] of Object.entries({ x: -width / 2, y: -height / 2, width, height }))
      for (const rect of this.#rects) setAttr(rect, name, value)
    setAttr(this.element, 'transform', `translate(0 ${y}) scale(${scale})`)
  }
}
