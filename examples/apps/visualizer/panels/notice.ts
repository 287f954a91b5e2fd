/** A dismissible banner. */

import { byId, h } from './dom.ts'

/** @param action - A button with which the user can respond. */
export function showNotice(text: string, action: HTMLElement | null = null): void {
  const box = byId('notice')
  box.replaceChildren(
    h('span', {}, text),
    action ?? '',
    h(
      'button',
      {
        class: 'plain',
        onclick: () => {
          box.hidden = true
        },
      },
      'Dismiss',
    ),
  )
  box.hidden = false
}

/** Shows a notice, or extends the visible one, so that its button stays. */
export function addNotice(text: string): void {
  const box = byId('notice')
  if (box.hidden) showNotice(text)
  else box.firstElementChild?.append(` ${text}`)
}

export function hideNotice(): void {
  byId('notice').hidden = true
}
