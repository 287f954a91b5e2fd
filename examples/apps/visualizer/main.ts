/** Entry point: builds the page and opens the route in the URL fragment. */

import type { Recording } from '../../../tools/sim/core/index.ts'
import { LinkError, type SharedRun } from '../../../tools/sim/run-link.ts'
import { App } from './app.ts'
import { Controls } from './panels/controls.ts'
import { Dashboard } from './panels/dashboard.ts'
import { EventList } from './panels/event-list.ts'
import { FreePlay } from './panels/free-play.ts'
import { Header } from './panels/header.ts'
import { Inspector } from './panels/inspector.ts'
import { LessonPanel } from './panels/lesson-panel.ts'
import { hideNotice, showNotice } from './panels/notice.ts'
import { buttons } from './panels/presses.ts'
import { SafetyPanel } from './panels/safety.ts'
import { Sidebar } from './panels/sidebar.ts'
import { restoreTheme } from './panels/theme.ts'
import { Tools } from './panels/tools.ts'
import { initTooltip } from './panels/tooltip.ts'
import { confirmNavigation } from './panels/unsaved.ts'
import { defaultRecording, defaultSeed, firstElectionTime } from './session/default-run.ts'
import { parseRoute, type Route } from './session/link.ts'
import { OwnRun } from './session/own-run.ts'
import { type Position, toPosition } from './session/position.ts'
import { LiveSource } from './source/live.ts'

restoreTheme()
initTooltip()
const app = new App(defaultRecording(defaultSeed))
const lessonPanel = new LessonPanel(app)
const sidebar = new Sidebar(app, {
  Inspect: new Inspector(app),
  Events: new EventList(app),
  Dashboard: new Dashboard(),
  Safety: new SafetyPanel(app),
})
const ownRun = new OwnRun()
const freePlay = new FreePlay(app, ownRun)
const controls = new Controls(app, () => freePlay.reset())
app.panels.push(new Header(app), controls, new Tools(app), sidebar, freePlay)
app.stage.onSelect = (node) => {
  if (lessonPanel.isOpen) return
  app.selected = node
  sidebar.reveal(0)
}

addEventListener('keydown', (event) => {
  const { target, key } = event
  if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector('dialog') !== null) return
  // Leave the keys to a control that uses them.
  const owners = key.startsWith('Arrow') ? 'input, select' : 'input:not([type=range]), select'
  if (target instanceof Element && target.closest(key === ' ' ? `${owners}, ${buttons}` : owners)) return
  const shortcuts: Record<string, () => void> = lessonPanel.isOpen
    ? { ArrowRight: () => lessonPanel.forward(), ArrowLeft: () => lessonPanel.back() }
    : { ' ': () => controls.togglePlayback(), '.': () => controls.skip() }
  if (!Object.hasOwn(shortcuts, key)) return
  event.preventDefault()
  // A held Space would switch between play and pause.
  if (key !== ' ' || !event.repeat) shortcuts[key]?.()
})
addEventListener('hashchange', () => {
  if (confirmNavigation()) void openCurrentUrl()
})
// While the browser has cached this page, another one may have changed the stored run.
addEventListener('pageshow', ({ persisted }) => {
  if (persisted) void openCurrentUrl()
})
// A link to the current URL fires no hashchange event.
addEventListener('click', ({ target }) => {
  if (target instanceof Element && target.closest('a')?.href === location.href) void openCurrentUrl()
})

// Exposed for the browser tests and the developer console.
Object.assign(globalThis, { visualizer: app })

const onAnimationFrame = (now: number): void => {
  // Schedule the next frame first, so that an exception does not stop the loop.
  requestAnimationFrame(onAnimationFrame)
  app.tick(now)
  lessonPanel.update()
  app.draw(now)
}
void openCurrentUrl().then(() => requestAnimationFrame(onAnimationFrame))

/** Opens the route in the URL. If it is invalid, shows a notice and keeps the current run. */
async function openCurrentUrl(): Promise<void> {
  const { hash } = location
  freePlay.leave()
  try {
    const route = await parseRoute(hash)
    // The user may have moved on while the link was decompressed.
    if (hash !== location.hash) return
    openRoute(route, toPosition(history.state))
  } catch (error) {
    showNotice(explain(error))
  }
  freePlay.enter({ isLesson: lessonPanel.isOpen })
}

function explain(error: unknown): string {
  if (error instanceof LinkError) return error.message
  if (error instanceof URIError) return 'This link is damaged: invalid percent-encoding'
  return `This run cannot be shown: ${error instanceof Error ? error.message : String(error)}`
}

/** @param position - Where the user has left this history entry, if the page has shown it before. */
function openRoute(route: Route, position: Position | null): void {
  hideNotice()
  if (route.kind === 'lesson') return lessonPanel.open(route.name, route.step)
  lessonPanel.close()
  if (route.kind === 'live') return watchLive(route.hosts)

  if (route.kind === 'own') {
    const stored = ownRun.load()
    return openRun(stored.recording, stored.position)
  }
  if (route.kind === 'seed') return openRun(defaultRecording(route.seed), position)

  const isLoaded = replay({ ...route.run, at: position?.t ?? route.run.at }, position?.endTime)
  if (isLoaded && position?.isPlaying === true) app.player.isPlaying = true
}

/** Opens a run at a position. Without one, plays it from its first election. */
function openRun(recording: Recording, position: Position | null): void {
  const { t, isPlaying } = position ?? { t: firstElectionTime(recording), isPlaying: true }
  if (replay({ recording, at: t }, position?.endTime)) app.player.isPlaying = isPlaying
}

/**
 * Opens a run, and returns whether it has reached the time to show. A link from `npm run sim` has
 * `checkRecovery` set and is expected to fail.
 * @param endTime - How far the user has played the run before.
 */
function replay({ recording, at }: SharedRun, endTime = 0): boolean {
  app.open(recording, at)
  const { source, player } = app
  if (!source.isFinished && (at === null ? recording.checkRecovery : player.t < Math.floor(at))) {
    showNotice('This run is too long to load at once. Press Play to continue from here.')
    return false
  }
  if (recording.checkRecovery && at === null && app.view.violation === null)
    showNotice('The failure no longer reproduces with this build of the library')

  // The timeline of a rewound run also shows its future.
  source.advance(Math.max(endTime, recording.script.at(-1)?.at ?? 0))
  return true
}

function watchLive(hosts: readonly string[]): void {
  if (hosts.length === 0)
    return showNotice('List the node addresses, as in #live=127.0.0.1:8000,127.0.0.1:8001')
  app.attach(new LiveSource(hosts.slice(0, 9), showNotice))
}
