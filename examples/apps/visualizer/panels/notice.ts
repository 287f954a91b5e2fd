/** A dismissible error banner. */

import { byId, h } from './dom.ts'

export function showNotice(text: string): void {
  const box = byId('notice')
  box.replaceChildren(
    h('span', {}, text),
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

export function hideNotice(): void {
  byId('notice').hidden = true
}
