/** The switch for `checkQuorum` (thesis §6.2), with which a leader that is cut off soon stops leading. */

import type { App, Frame, Panel } from '../app.ts'
import { h, render } from './dom.ts'
import { labeledSwitch } from './safety.ts'

export class StepDownSwitch implements Panel {
  readonly #app: App
  readonly element = h('div', { id: 'step-down' })
  #mustReveal = false

  constructor(app: App) {
    this.#app = app
  }

  /** Scrolls to the switch when it is next drawn. On a phone, it appears behind the footer. */
  reveal(): void {
    this.#mustReveal = true
  }

  draw(frame: Frame): void {
    this.#render(frame)
    if (this.#mustReveal) this.element.querySelector('label')?.scrollIntoView({ block: 'nearest' })
    this.#mustReveal = false
  }

  #render({ source, view }: Frame): void {
    // Leases require `checkQuorum`.
    const raft = source.kind === 'live' ? null : source.recording.config.raft
    const isShown = raft?.readOnly === 'safe' && (view.separated.length > 0 || !raft.checkQuorum)
    this.element.hidden = !isShown
    if (!isShown) return

    const { checkQuorum } = raft
    const toggle = (): void => this.#app.replayWith({ raft: { ...raft, checkQuorum: !checkQuorum } })
    const advice = checkQuorum
      ? 'Switch this off to replay your run with an old leader that still accepts commands.'
      : 'To write to an old leader, choose it in the list beside the command.'
    render(this.element, [raft], () => [
      labeledSwitch('A leader without a majority steps down', checkQuorum, toggle),
      h('p', {}, advice),
    ])
  }
}
