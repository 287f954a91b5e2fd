/** The actions on the whole cluster. Each appears only while it applies. */

import type { Action } from '../../../../tools/sim/core/index.ts'
import type { App, Frame, Panel } from '../app.ts'
import { byId, h, render } from './dom.ts'

const maxNodes = 9

export class Tools implements Panel {
  readonly #app: App

  constructor(app: App) {
    this.#app = app
  }

  draw({ source, view: { nodes, config, separated } }: Frame): void {
    const actions: Record<string, Action> = {}
    if (separated.length > 0) actions['Heal'] = { kind: 'partition', nodes: [] }
    if (config.votersOutgoing.length > 0)
      actions['Leave joint'] = { kind: 'change', changes: [], transition: 'auto' }
    else if (nodes.length < maxNodes) {
      const changes = [{ type: 'AddLearnerNode', nodeId: nodes.length + 1 }] as const
      actions['Add node'] = { kind: 'change', changes, transition: 'auto' }
    }
    render(byId('tools'), [source.kind, JSON.stringify(actions)], () =>
      Object.entries(source.kind === 'live' ? {} : actions).map(([text, action]) => {
        const button: HTMLElement = h('button', { onclick: () => void this.#app.act(action, button) }, text)
        return button
      }),
    )
  }
}
