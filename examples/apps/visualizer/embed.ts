/**
 * The cluster on the landing page: the stage of the visualizer, with a client that keeps writing and one
 * button.
 */

import { App } from './app.ts'
import { byId, h } from './panels/dom.ts'
import { restoreTheme } from './panels/theme.ts'
import { defaultRecording, firstElectionTime } from './session/default-run.ts'
import { leaderOf } from './trace/view.ts'

const style = `
  body > :not(#main, #refusal), #side { display: none }
  body #main { grid-template: minmax(0, 1fr) auto / minmax(0, 1fr); overflow: hidden }
  #stage:not(.wide) #client { width: min(200px, 100% - 165px) }`
document.head.append(h('style', {}, style))
restoreTheme()
addEventListener('storage', restoreTheme)

const run = defaultRecording(7)
const recording = { ...run, config: { ...run.config, voters: 3 } }
const app = new App(recording)
app.seek(firstElectionTime(recording))
app.player.slowdown = 8
app.scope = { ...app.scope, parts: new Set([...app.scope.parts].filter((part) => part !== 'heartbeats')) }

const button = h('button', { class: 'main', onclick: toggleCrash }, 'Crash the leader')
byId('tools').append(button)
function toggleCrash(): void {
  const down = app.view.nodes.find(({ isUp }) => !isUp)
  const isAccepted = app.act(
    down === undefined ? { kind: 'crash', node: 'leader' } : { kind: 'restart', node: down.id },
    button,
  )
  if (isAccepted) button.textContent = down === undefined ? 'Restart it' : 'Crash the leader'
}

let writes = 0
let writtenAt = 0
function onAnimationFrame(now: number): void {
  requestAnimationFrame(onAnimationFrame)
  app.tick(now)
  if (app.player.t > writtenAt + 400_000 && leaderOf(app.view) !== null) {
    writtenAt = app.player.t
    app.act({ kind: 'submit', node: 'leader', key: 'x', value: String(++writes) }, byId('client'))
  }
  app.draw(now)
}
requestAnimationFrame(onAnimationFrame)
