/** Dismissible banners. */

import { byId, h } from './dom.ts'
import { moveFocusOutOf } from './focus.ts'

/** The notice that the next one replaces. */
let current: HTMLElement | null = null

/** @param action - A button with which the user can respond. */
export function showNotice(text: string, action: HTMLElement | null = null): void {
  hideNotice()
  current = append(text, action, hideNotice)
}

/**
 * Shows a notice that no later one replaces, because its button is the only way back to the user's work.
 * Returns a function that removes it.
 * @param onDismiss - Decides whether to remove the notice.
 */
export function showLastingNotice(text: string, action: HTMLElement, onDismiss: () => void): () => void {
  hideNotice()
  const notice = append(text, action, onDismiss)
  return () => remove(notice)
}

/** Shows a notice, or extends the visible one, so that its button stays. */
export function addNotice(text: string): void {
  if (current === null) showNotice(text)
  else current.firstElementChild?.append(` ${text}`)
}

export function hideNotice(): void {
  if (current !== null) remove(current)
  current = null
}

function append(text: string, action: HTMLElement | null, onDismiss: () => void): HTMLElement {
  const dismiss = h('button', { class: 'plain', onclick: onDismiss }, 'Dismiss')
  const notice = h('div', {}, h('span', {}, text), action, dismiss)
  const box = byId('notice')
  box.append(notice)
  box.hidden = false
  return notice
}

function remove(notice: HTMLElement): void {
  moveFocusOutOf(notice)
  notice.remove()
  const box = byId('notice')
  box.hidden = box.childElementCount === 0
}
