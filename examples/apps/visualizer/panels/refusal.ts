/** The message that says why a control had no effect. It appears above that control, if there is room. */

import type { Action } from '../../../../tools/sim/core/index.ts'
import type { Frame, Panel } from '../app.ts'
import { byId, setText } from './dom.ts'

export interface Refusal {
  /** The control that was used, or the button for which a keyboard shortcut stands. */
  readonly control: Element
  readonly text: string
  /** The action, if the cluster has refused one. */
  readonly action?: Action
}

/** The distance from the control and from the edges of the window, in pixels. */
const gap = 6

export class RefusalMessage implements Panel {
  readonly #element = byId('refusal')

  draw({ refusal }: Frame): void {
    const element = this.#element
    // A panel replaces its buttons when they no longer apply.
    const isShown = refusal !== null && refusal.control.isConnected
    setText(element, isShown ? refusal.text : '')
    if (!isShown) return

    const { left, width, top, bottom } = refusal.control.getBoundingClientRect()
    const { offsetWidth, offsetHeight } = element
    const x = Math.max(gap, Math.min(left + (width - offsetWidth) / 2, innerWidth - offsetWidth - gap))
    const isBelow = top < offsetHeight + gap
    const y = isBelow ? bottom + gap : top - offsetHeight - gap
    element.classList.toggle('below', isBelow)
    element.style.translate = `${Math.round(x)}px ${Math.round(y)}px`
    element.style.setProperty('--arrow', `${left + width / 2 - x}px`)
  }
}
