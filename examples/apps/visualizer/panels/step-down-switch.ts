/** The switch for `checkQuorum` (thesis §6.2), with which a leader that is cut off soon stops leading. */

import type { App, Frame, Panel } from '../app.ts'
import { nodeOf } from '../trace/view.ts'
import { h, render } from './dom.ts'
import { actionSwitch, isRuleEnabled } from './rule-switch.ts'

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

  #render(frame: Frame): void {
    const { source, view } = frame
    // Leases require `checkQuorum`.
    const isSwitchable = source.kind === 'simulated' && source.recording.config.raft.readOnly === 'safe'
    const isEnabled = isRuleEnabled('step-down', frame)
    this.element.hidden = !isSwitchable || (isEnabled && view.separated.length === 0)
    if (this.element.hidden) return

    const hasCutOffLeader = view.separated.some((id) => {
      const node = nodeOf(view, id)
      return node?.isUp === true && node.status?.role === 'leader'
    })
    const advice = advise(isEnabled, hasCutOffLeader)
    render(this.element, [isEnabled, advice], () => [
      actionSwitch(this.#app, 'step-down', isEnabled),
      h('p', {}, advice),
    ])
  }
}

function advise(isEnabled: boolean, hasCutOffLeader: boolean): string {
  if (!hasCutOffLeader)
    return 'The switch applies from now on. To get an old leader, cut off the leader while it is off.'
  return isEnabled
    ? 'Switch this off before the leader steps down, and it keeps accepting commands.'
    : 'To write to an old leader, choose it in the list beside the command.'
}
