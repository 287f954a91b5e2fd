/** The controls that inject faults into a live cluster. They appear only if its nodes run with `--faults`. */

import type { App, Panel } from '../app.ts'
import { faultsHint } from '../source/live.ts'
import type { NodeState } from '../stage/node-glyph.ts'
import { h, setText } from './dom.ts'

export class LiveControls implements Panel {
  readonly #app: App
  readonly #slider = h('input', {
    type: 'range',
    min: 0,
    max: 1000,
    step: 50,
    value: 0,
    'aria-label': 'Message delay in milliseconds',
  }) as HTMLInputElement
  readonly #delay = h('output', { class: 'delay' })
  readonly #pause = h('button', { title: 'Stop the clock of every node, and hold the messages in flight' })
  readonly #controls = h(
    'div',
    { class: 'faults' },
    h('label', { class: 'speed-control' }, this.#slider, this.#delay),
    this.#pause,
  )
  readonly #hint = h('span', { class: 'faults-hint' }, faultsHint)
  readonly elements = [this.#controls, this.#hint]
  /** While the user moves the slider, it does not follow the cluster. */
  #isAdjusting = false

  constructor(app: App) {
    this.#app = app
    this.#slider.addEventListener('input', () => (this.#isAdjusting = true))
    this.#slider.addEventListener('change', () => {
      const delayMs = Number(this.#slider.value)
      void app.live
        ?.injectAll({ delayMs })
        .then(() => (this.#isAdjusting = Number(this.#slider.value) !== delayMs))
    })
    this.#pause.addEventListener('click', () => {
      app.player.isPlaying = true
      void app.live?.injectAll({ paused: !this.#isPaused })
    })
  }

  draw(): void {
    const faults = this.#app.live?.faults ?? null
    this.#hint.hidden = faults?.length !== 0
    this.#controls.hidden = faults === null || faults.length === 0
    if (faults === null || faults.length === 0) return
    const delayMs = this.#isAdjusting
      ? Number(this.#slider.value)
      : Math.max(...faults.map((item) => item.delayMs))
    this.#slider.value = String(delayMs)
    setText(this.#delay, `${delayMs} ms delay`)
    setText(this.#pause, this.#isPaused ? 'Resume cluster' : 'Pause cluster')
  }

  get #isPaused(): boolean {
    return this.#app.live?.faults?.every(({ paused }) => paused) ?? false
  }
}

/** Returns the inspector's controls for a live node. */
export function liveNodeActions(app: App, node: number, nodeState: NodeState): HTMLElement {
  const button = (
    text: string,
    title: string,
    kind: 'crash' | 'restart' | 'pause' | 'resume',
    className = '',
  ): HTMLElement => {
    const onclick = (): void => {
      // Without a selection, the inspector would move on to the next leader.
      app.select({ node })
      app.act({ kind, node })
    }
    return h('button', { class: className, title, onclick }, text)
  }
  const buttons =
    nodeState === 'down'
      ? [button('Recover', 'Let the node continue from where it failed', 'restart', 'main')]
      : [
          button('Fail', 'Stop the node’s clock and drop its messages', 'crash', 'danger'),
          nodeState === 'paused'
            ? button('Resume', 'Restart the node’s clock and deliver the queued messages', 'resume', 'main')
            : button('Pause', 'Stop the node’s clock and queue its incoming messages', 'pause'),
        ]
  return h('div', { class: 'actions' }, ...buttons)
}
