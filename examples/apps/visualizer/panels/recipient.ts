/** The list that chooses which node gets the client's requests. */

import type { Target } from '../../../../tools/sim/core/index.ts'
import type { App, Frame, Panel } from '../app.ts'
import { nodeName } from '../trace/names.ts'
import { h, render } from './dom.ts'

export class Recipient implements Panel {
  readonly #app: App
  readonly element = h('select', { id: 'recipient', 'aria-label': 'Send to' }) as HTMLSelectElement

  constructor(app: App) {
    this.#app = app
    this.element.addEventListener('change', () => {
      const { value } = this.element
      app.recipient = value === 'leader' ? value : Number(value)
    })
  }

  draw({ view, source }: Frame): void {
    const { recipient } = this.#app
    // Only the user changes the recipient, so it stays in the list even if the node has left the stage.
    const targets = new Set<Target>(['leader', ...view.nodes.map(({ id }) => id), recipient])
    this.element.hidden = source.kind === 'live'
    render(this.element, [recipient, ...targets], () =>
      [...targets].map((value) =>
        h(
          'option',
          { value, selected: value === recipient },
          `to ${value === 'leader' ? value : nodeName(value)}`,
        ),
      ),
    )
  }
}
