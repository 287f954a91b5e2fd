/** Entry point: builds the page and opens the route in the URL fragment. */

import type { Recording } from '../../tools/core-sim/index.ts'
import { App } from './app.ts'
import { bindKeys } from './keys.ts'
import { introduction } from './lessons/introduction.ts'
import { Header } from './panels/header.ts'
import { Controls } from './panels/controls.ts'
import { BranchPicker } from './panels/branch-picker.ts'
import { Dashboard } from './panels/dashboard.ts'
import { helpDialog, linkDialog } from './panels/dialogs.ts'
import { byId, h } from './panels/dom.ts'
import { Drawer } from './panels/drawer.ts'
import { icon } from './panels/icons.ts'
import { Inspector } from './panels/inspector.ts'
import { initLegend } from './panels/legend.ts'
import { LessonPanel } from './panels/lesson-panel.ts'
import { hideNotice, showNotice } from './panels/notice.ts'
import { Sidebar } from './panels/sidebar.ts'
import { initSplitter } from './panels/splitter.ts'
import { onThemeChange, restoreTheme, switchTheme } from './panels/theme.ts'
import { Tools } from './panels/tools.ts'
import { shareUrl, type Route, LinkError, parseRoute, type SharedRun } from './session/link.ts'
import { firstElectionTime, defaultRecording, defaultSeed } from './session/default-run.ts'
import { LiveSource } from './source/live.ts'
import { StagePointer } from './stage/pointer.ts'

restoreTheme()
const app = new App(defaultRecording(defaultSeed))
app.seek(firstElectionTime(defaultRecording(defaultSeed)))
const tools = new Tools(app, new StagePointer(app))
const button = (name: string, title: string, onClick: () => void): HTMLElement =>
  h('button', { class: 'icon plain', title, 'aria-label': title, onclick: onClick }, icon(name))
const share = (): void => void showLink()
const header = new Header(app, [
  button('link', 'Share this run', share),
  button('theme', 'Toggle dark mode (t)', switchTheme),
  button('help', 'Help (?)', () => helpDialog()),
])
const drawer = new Drawer(app)
const picker = new BranchPicker(app)
const controls = new Controls(app, [picker.element, ...drawer.buttons])
const inspector = new Inspector(app)
const dashboard = new Dashboard()
const lessonPanel = new LessonPanel(app)
const sidebar = new Sidebar(app, [
  {
    name: 'Inspect',
    element: inspector.element,
    draw: (frame) => {
      inspector.draw(frame)
    },
  },
  {
    name: 'Dashboard',
    element: dashboard.element,
    draw: (frame) => {
      dashboard.draw(frame)
    },
  },
  {
    name: 'Lessons',
    element: lessonPanel.element,
    draw: () => {
      lessonPanel.draw()
    },
  },
])
// Selecting an item opens the inspector.
app.onSelect = ({ flight = null }) => {
  sidebar.show(0)
  inspector.element.scrollTop = 0
  // Selecting a message can start a drag, which scrolling would disturb.
  if (flight === null) byId('side').scrollIntoView({ block: 'nearest' })
}
for (const panel of [header, controls, picker, tools, drawer, sidebar]) app.add(panel)
initSplitter()
initLegend(helpDialog)
bindKeys(app, controls, {
  t: switchTheme,
  '?': () => helpDialog(),
  a: () => {
    tools.add()
  },
  l: share,
  v: () => {
    drawer.toggle('events')
  },
  d: () => {
    drawer.toggle('space-time')
  },
})
onThemeChange(() => {
  app.stage.reloadPalette()
  controls.timeline.reloadPalette()
  app.redraw()
})
addEventListener('hashchange', () => void openCurrentUrl())
// A link to the current URL fires no hashchange event.
addEventListener('click', ({ target }) => {
  if (target instanceof HTMLAnchorElement && target.href === location.href) void openCurrentUrl()
})
// The fragment is used for routing, so the skip link must not change it.
byId('skip').addEventListener('click', (event) => {
  event.preventDefault()
  byId('play').focus()
})
void openCurrentUrl()

// Exposed for the browser tests and the developer console.
Object.assign(globalThis, { visualizer: app })

const onAnimationFrame = (now: number): void => {
  // Schedule the next frame first, so that an exception does not stop the loop.
  requestAnimationFrame(onAnimationFrame)
  app.tick(now)
  lessonPanel.pauseAtStep(app.frame)
}
requestAnimationFrame(onAnimationFrame)

/** Opens the route in the URL. If it is invalid, shows a notice and keeps the current run. */
async function openCurrentUrl(): Promise<void> {
  try {
    openRoute(await parseRoute(location.hash))
  } catch (error) {
    if (error instanceof LinkError) return showNotice(error.message)
    if (error instanceof URIError) return showNotice('This link is damaged: invalid percent-encoding')
    showNotice(`This run cannot be shown: ${error instanceof Error ? error.message : String(error)}`)
  }
}

function openRoute(route: Route): void {
  hideNotice()
  if (lessonPanel.isActive) sidebar.show(0)
  switch (route.kind) {
    case 'default':
      return openLesson(introduction.name)
    case 'seed':
      return start(defaultRecording(route.seed))
    case 'live':
      return watchLive(route.hosts)
    case 'lesson':
      return openLesson(route.name)
    case 'run':
      return replay(route.run)
  }
}

/** Opens a shared run. A link from `npm run sim` has `checkRecovery` set and is expected to fail. */
function replay({ recording, at }: SharedRun): void {
  app.open(recording, at)
  const { source, player } = app
  if (!source.isFinished && (at === null ? recording.checkRecovery : player.t < Math.floor(at)))
    showNotice('This run is too long to load at once. Press Play to continue from here.')
  else if (recording.checkRecovery && at === null && app.view.violation === null)
    showNotice('The failure no longer reproduces with this build of the library')
}

function watchLive(hosts: readonly string[]): void {
  if (hosts.length === 0)
    return showNotice('List the node addresses, as in #live=127.0.0.1:8000,127.0.0.1:8001')
  app.attach(new LiveSource(hosts.slice(0, 9), showNotice))
}

function openLesson(name: string): void {
  sidebar.show(2)
  if (!lessonPanel.start(name)) showNotice(`There is no lesson "${name}". Choose one from the Lessons tab.`)
}

function start(recording: Recording): void {
  app.open(recording, firstElectionTime(recording))
  app.player.isPlaying = true
}

async function showLink(): Promise<void> {
  const branch = app.simulated
  if (branch === null) return showNotice('Only simulated runs can be shared')
  app.player.isPlaying = false
  const { config, checkRecovery, script, excludedFaults } = branch.recording
  // The command line cannot express manual actions or excluded faults.
  const isSeedOnly = checkRecovery && script.length === 0 && excludedFaults.length === 0
  const command = isSeedOnly
    ? `npm run sim -- --seed ${config.seed} --seconds ${config.faultPhaseMs / 1000}`
    : null
  const url = await shareUrl(`${location.origin}${location.pathname}`, branch.recording, app.player.t)
  linkDialog(url, command)
  byId('live-region').textContent = 'A link is ready to be copied'
}
