/** Keyboard shortcuts. */

import type { App } from './app.ts'
import type { Controls } from './panels/controls.ts'

/** The shortcuts as listed in the help dialog. */
export const keyTable: readonly (readonly [string, string])[] = [
  ['Space', 'play or pause'],
  [', .', 'previous or next event'],
  ['n', 'next notable event'],
  ['[ ]', 'slower, faster'],
  ['1–9', 'select a node'],
  ['c', 'crash or restart the selected node'],
  ['p', 'pause or resume the selected node'],
  ['e', 'start an election on the selected node'],
  ['x', 'isolate the selected node'],
  ['m', 'select the next message in flight'],
  ['h', 'heal the network'],
  ['s', 'submit a command'],
  ['a', 'add a node'],
  ['← →', 'seek, when the timeline has focus'],
  ['l', 'share a link'],
  ['v', 'toggle the event list'],
  ['d', 'toggle the space-time diagram'],
  ['t', 'toggle dark mode'],
  ['?', 'help'],
]

export function bindKeys(
  app: App,
  controls: Controls,
  extraBindings: Readonly<Record<string, () => void>> = {},
): void {
  addEventListener('keydown', (event) => {
    const { target } = event
    if (event.ctrlKey || event.metaKey || event.altKey) return
    const isTyping =
      (target instanceof HTMLInputElement && target.type !== 'range') ||
      target instanceof HTMLSelectElement ||
      target instanceof HTMLTextAreaElement
    if (isTyping && event.key !== 'Escape') return
    if (event.key === ' ' && target instanceof HTMLButtonElement) return
    const timelineFocused = target instanceof Element && target.id === 'timeline'
    const handled =
      timelineFocused && handleSeekKey(app, event)
        ? true
        : handleShortcut(app, controls, extraBindings, event)
    if (handled) event.preventDefault()
  })
}

function handleSeekKey(app: App, { key, shiftKey }: KeyboardEvent): boolean {
  const delta = shiftKey ? 1_000_000 : 50_000
  const to = {
    ArrowLeft: app.player.t - delta,
    ArrowRight: app.player.t + delta,
    Home: 0,
    End: app.source.endTime,
  }[key]
  if (to === undefined) return false
  app.player.isPlaying = false
  app.seek(Math.max(0, to))
  return true
}

function handleShortcut(
  app: App,
  controls: Controls,
  extraBindings: Readonly<Record<string, () => void>>,
  { key }: KeyboardEvent,
): boolean {
  const { selection, view } = app
  const node = view.nodes.find(({ id }) => id === selection.node)
  const bindings: Readonly<Record<string, () => void>> = {
    ' ': () => {
      controls.toggle()
    },
    ',': () => {
      app.step(-1)
    },
    '.': () => {
      app.step(1)
    },
    n: () => {
      app.skip()
    },
    '[': () => {
      app.player.slowDownBy(1.5)
    },
    ']': () => {
      app.player.slowDownBy(1 / 1.5)
    },
    c: () => {
      if (node !== undefined) app.act({ kind: node.isUp ? 'crash' : 'restart', node: node.id })
    },
    p: () => {
      if (node !== undefined) app.act({ kind: node.condition.paused ? 'resume' : 'pause', node: node.id })
    },
    e: () => {
      if (node !== undefined) app.act({ kind: 'campaign', node: node.id })
    },
    x: () => {
      if (node !== undefined) app.isolate(node.id)
    },
    h: () => {
      app.act({ kind: 'heal' })
    },
    m: () => {
      selectNextMessage(app)
    },
    s: () => {
      document.getElementById('command')?.focus()
    },
    Escape: () => {
      app.select({ flight: null, property: null })
      if (document.activeElement instanceof HTMLElement) document.activeElement.blur()
    },
    Enter: () => {
      const focusedNode = Number(document.activeElement?.getAttribute('data-node') ?? Number.NaN)
      if (focusedNode > 0) app.select({ node: focusedNode, flight: null, property: null })
    },
    ...extraBindings,
  }
  if (/^[1-9]$/.test(key)) {
    app.select({ node: Number(key), flight: null, property: null })
    app.redraw()
    return true
  }
  if (!Object.hasOwn(bindings, key)) return false
  if (['c', 'p', 'e', 'x'].includes(key) && node === undefined)
    app.announce('Select a node first (keys 1 to 9)')
  bindings[key]?.()
  app.redraw()
  // Enter and Escape keep their default behavior.
  return key !== 'Enter' && key !== 'Escape'
}

/** Pauses, selects the next in-flight message and focuses its actions. */
function selectNextMessage(app: App): void {
  const { flights } = app.view
  const index = flights.findIndex(({ id }) => id === app.selection.flight)
  const next = flights[(index + 1) % flights.length]
  if (next === undefined) return void app.announce('No message is in flight')
  app.player.isPlaying = false
  app.select({ flight: next.id, property: null })
  app.draw(performance.now())
  document.querySelector<HTMLElement>('#side .inspector .actions button')?.focus()
}
