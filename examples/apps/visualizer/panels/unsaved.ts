/** Asks before the user loses typed text, or the outcome of a write. */

export interface Work {
  /** Returns what to ask, or `null` if nothing would be lost. */
  question(): string | null
  /** Called once the user has given the work up. A change of the route calls it even without a question. */
  discard(): void
}

const guardedWork = new Set<Work>()
/** The address that the guarded work belongs to. */
let guardedHref = ''

/** Asks the user before the page or its route is left, until the returned function is called. */
export function askBeforeLeaving(work: Work): () => void {
  guardedWork.add(work)
  guardedHref = location.href
  addEventListener('beforeunload', onBeforeUnload)
  return () => void guardedWork.delete(work)
}

/** For a reload or another document, the browser asks the question itself. */
function onBeforeUnload(event: BeforeUnloadEvent): void {
  if (questions().length > 0) event.preventDefault()
}

/**
 * Must be called when the address has changed. Returns whether the page may open it. If not, the earlier
 * address has been restored.
 */
export function confirmNavigation(): boolean {
  if (guardedWork.size === 0) return true
  // After several quick steps back, an earlier call has already returned here.
  if (location.href === guardedHref) return false

  if (!questions().every((text) => confirm(text))) {
    // A browser lets a page prevent only the first Back of a series, so the page returns afterwards.
    history.pushState(null, '', guardedHref)
    return false
  }
  for (const work of guardedWork) work.discard()
  guardedWork.clear()
  return true
}

function questions(): string[] {
  return [...new Set([...guardedWork].flatMap((work) => work.question() ?? []))]
}

/**
 * Asks the user before the dialog closes. If the user declines, the dialog stays open, and the user can
 * continue to type in `field`.
 * @param work - Its `discard` must close the dialog, and leave nothing to ask.
 */
export function askBeforeClosing(dialog: HTMLDialogElement, field: HTMLElement, work: Work): void {
  // Only `close` follows every way of closing, because a browser lets a page prevent only the first `cancel`
  // event of a series. This listener captures, so that it precedes the one that removes the dialog.
  dialog.addEventListener(
    'close',
    (event) => {
      const text = work.question()
      if (text === null) return
      event.stopImmediatePropagation()
      dialog.showModal()
      // `showModal` focuses Close, which the next space in the user's text would press.
      field.focus()
      if (confirm(text)) work.discard()
    },
    { capture: true },
  )
}
