/** Protects text that the user has typed into a dialog. */

/**
 * Asks the user before the dialog closes or the page is left, if `hasChanges` then returns `true`. If the user
 * declines, the dialog stays open, and the user can continue to type in `field`.
 */
export function askBeforeDiscarding(
  dialog: HTMLDialogElement,
  field: HTMLElement,
  hasChanges: () => boolean,
): void {
  const listeners = new AbortController()
  const { signal } = listeners
  const discard = (): void => {
    listeners.abort()
    dialog.close()
  }
  const mayDiscard = (): boolean => !hasChanges() || confirm('Discard your changes to this value?')

  // Only `close` follows every way of closing, because a browser lets a page prevent only the first `cancel`
  // event of a series. This listener captures, so that it precedes the one that removes the dialog.
  dialog.addEventListener(
    'close',
    (event) => {
      if (!hasChanges()) return listeners.abort()
      event.stopImmediatePropagation()
      dialog.showModal()
      // `showModal` focuses Close, which the next space in the user's text would press.
      field.focus()
      if (mayDiscard()) discard()
    },
    { signal, capture: true },
  )

  // For a reload or another document, the browser asks the question itself.
  addEventListener(
    'beforeunload',
    (event) => {
      if (hasChanges()) event.preventDefault()
    },
    { signal },
  )

  // Back can also lead to another route of this page. If that cannot be prevented, the dialog stays open.
  if (!('navigation' in globalThis)) return
  navigation.addEventListener(
    'navigate',
    (event) => {
      if (!event.destination.sameDocument || !event.cancelable) return
      if (mayDiscard()) discard()
      else event.preventDefault()
    },
    { signal },
  )
}
