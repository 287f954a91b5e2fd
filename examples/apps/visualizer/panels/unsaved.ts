/** Protects text that the user has typed into a dialog. */

/** Decides on a change of the address while a dialog is open. */
let navigationGuard: (() => boolean) | null = null

/**
 * Must be called when the address has changed. Returns whether the page may open it. If not, the earlier
 * address has been restored.
 */
export function confirmNavigation(): boolean {
  return navigationGuard?.() ?? true
}

/**
 * Asks the user before the dialog closes or the page is left. If the user declines, the dialog stays open,
 * and the user can continue to type in `field`.
 * @param question - Returns what to ask, or `null` if no text would be lost.
 */
export function askBeforeDiscarding(
  dialog: HTMLDialogElement,
  field: HTMLElement,
  question: () => string | null,
): void {
  const listeners = new AbortController()
  const { signal } = listeners
  const hasChanges = (): boolean => question() !== null
  const tryToClose = (): boolean => {
    const text = question()
    if (text !== null && !confirm(text)) return false
    listeners.abort()
    dialog.close()
    return true
  }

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
      tryToClose()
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

  // Back can also lead to another route of this page. A browser lets a page prevent only the first Back of a
  // series, so the page returns afterwards.
  const { href } = location
  navigationGuard = () => {
    // After several quick steps back, an earlier call has already returned here.
    if (location.href === href) return false
    if (tryToClose()) return true
    history.pushState(null, '', href)
    return false
  }
  signal.addEventListener('abort', () => (navigationGuard = null))
}
