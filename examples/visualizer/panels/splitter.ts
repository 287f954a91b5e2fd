/** The draggable divider that resizes the sidebar. */

import { byId } from './dom.ts'

const [minWidth, maxWidth] = [280, 720]

export function initSplitter(): void {
  const splitter = byId('splitter')
  let width = 380
  const resize = (target: number): void => {
    width = Math.min(maxWidth, Math.max(minWidth, target))
    document.documentElement.style.setProperty('--side', `${width}px`)
    splitter.setAttribute('aria-valuenow', String(width))
  }
  splitter.setAttribute('aria-valuemin', String(minWidth))
  splitter.setAttribute('aria-valuemax', String(maxWidth))
  resize(width)
  splitter.addEventListener('pointerdown', ({ pointerId }) => {
    splitter.setPointerCapture(pointerId)
  })
  splitter.addEventListener('pointermove', ({ clientX, buttons }) => {
    if (buttons > 0) resize(innerWidth - clientX)
  })
  splitter.addEventListener('keydown', (event) => {
    const delta = { ArrowLeft: 20, ArrowRight: -20 }[event.key]
    if (delta === undefined) return
    event.stopPropagation()
    resize(width + delta)
  })
}
