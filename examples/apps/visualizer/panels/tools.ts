/** The actions on the whole cluster. Each appears only while it applies. */

import { type Action, maxNodes } from '../../../../tools/sim/core/index.ts'
import type { App, Frame, Panel } from '../app.ts'
import { departedNodes } from '../trace/membership.ts'
import { actionButton, byId, render } from './dom.ts'

export class Tools implements Panel {
  readonly #app: App

  constructor(app: App) {
    this.#app = app
  }

  draw({ source, view: { config, separated } }: Frame): void {
    const tools: Record<string, (button: HTMLElement) => void> = {}
    const perform = (action: Action) => (button: HTMLElement) => void this.#app.act(action, button)
    if (separated.length > 0) tools['Heal'] = perform({ kind: 'partition', nodes: [] })
    if (config.votersOutgoing.length > 0)
      tools['Leave joint'] = perform({ kind: 'change', changes: [], transition: 'auto' })
    else tools['Add node'] = (button) => this.#addNode(button)

    const shown = source.kind === 'live' ? {} : tools
    render(byId('tools'), Object.keys(shown), () =>
      Object.entries(shown).map(([label, onClick]) => actionButton(label, { key: label }, onClick)),
    )
  }

  /** Adds a new node as a learner. Once the simulator has no more IDs, adds a removed node again. */
  #addNode(control: HTMLElement): void {
    const app = this.#app
    const view = app.source.trace.view(app.player.t)
    const departed = departedNodes(view)
    const returning = departed.find(({ isUp }) => isUp) ?? departed[0]
    const nodeId = view.nodes.length < maxNodes ? view.nodes.length + 1 : returning?.id
    if (nodeId === undefined)
      return app.refuse({ control, text: `There is room for ${maxNodes} nodes. Remove one first.` })

    app.act({ kind: 'change', changes: [{ type: 'AddLearnerNode', nodeId }], transition: 'auto' }, control)
  }
}
