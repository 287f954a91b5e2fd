/**
 * Makes one gesture perform one action. The first press of a control can put another one in its place, such
 * as Restart after Crash, so these rules apply to the whole page.
 */

/** Presses of a key at shorter intervals form a series, like the clicks of a double click. */
const seriesIntervalMs = 400
/** The controls that Space activates. */
export const buttons = 'button, [role=switch]'

/**
 * Must be called before other listeners are added to the window.
 * @param onIgnored - Receives the control of each press that does not count.
 */
export function initPresses(onIgnored: (control: Element) => void): void {
  const options = { capture: true }
  let series = { key: '', count: 0, atMs: 0 }

  addEventListener(
    'keydown',
    (event) => {
      const { key, repeat, timeStamp, target } = event
      const continues = repeat || (key === series.key && timeStamp - series.atMs < seriesIntervalMs)
      series = {
        key: activates(key, target) ? key : '',
        count: continues ? series.count + 1 : 1,
        atMs: timeStamp,
      }
      if (series.key !== '' && isSurplus(series.count, target)) {
        ignore(event)
        onIgnored(target as Element)
      }
    },
    options,
  )
  addEventListener('input', ({ target }) => {
    // After an edit, Enter sends another command.
    if (target instanceof Element && !target.matches(buttons)) series.key = ''
  })

  addEventListener(
    'mousedown',
    (event) => {
      series.key = ''
      // The default action stays, so that a double click selects text.
      if (isSurplus(event.detail, event.target)) event.stopImmediatePropagation()
    },
    options,
  )
  addEventListener(
    'click',
    (event) => {
      // A click from the keyboard has no count. After any other, Space is meant for the page.
      if (event.detail > 0) releaseFocus()
      if (!isSurplus(event.detail, event.target)) return
      ignore(event)
      const button = event.target instanceof Element ? event.target.closest(buttons) : null
      if (button !== null) onIgnored(button)
    },
    options,
  )
}

function activates(key: string, target: EventTarget | null): boolean {
  if (!(target instanceof Element)) return false
  return key === 'Enter' ? target.matches(`${buttons}, a, input`) : key === ' ' && target.matches(buttons)
}

/** Only the first press of a series counts. With `data-steps`, further ones step on from the third. */
function isSurplus(count: number, target: EventTarget | null): boolean {
  const isStepping = target instanceof Element && target.closest('[data-steps]') !== null
  return isStepping ? count === 2 : count > 1
}

function ignore(event: Event): void {
  event.preventDefault()
  event.stopImmediatePropagation()
}

/** The browser remembers the place, so Tab continues from the button. */
function releaseFocus(): void {
  const { activeElement } = document
  if (activeElement instanceof HTMLElement && activeElement.matches(buttons)) activeElement.blur()
}
