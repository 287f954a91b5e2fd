/**
 * Shows the `data-tip` of the element under the pointer. Unlike `title`, it also works on moving elements and
 * by touch.
 */

import { byId, setText } from './dom.ts'

export function initTooltip(): void {
  const tooltip = byId('tip')
  const update = ({ target, clientX, clientY }: PointerEvent): void => {
    const text = target instanceof Element ? target.closest('[data-tip]')?.getAttribute('data-tip') : null
    tooltip.hidden = typeof text !== 'string'
    if (typeof text !== 'string') return
    setText(tooltip, text)
    const { offsetWidth, offsetHeight } = tooltip
    tooltip.style.left = `${Math.max(8, Math.min(clientX + 16, innerWidth - offsetWidth - 8))}px`
    tooltip.style.top = `${Math.max(8, clientY - offsetHeight - 12)}px`
  }
  addEventListener('pointermove', update)
  addEventListener('pointerdown', update)
  addEventListener('keydown', () => (tooltip.hidden = true))
}
