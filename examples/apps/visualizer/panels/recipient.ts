/** The list that chooses which node gets the client's requests. It shows and sets the selected node. */

import type { Target } from '../../../../tools/sim/core/index.ts'
import type { App, Frame, Panel } from '../app.ts'
import { nodeName } from '../trace/names.ts'
import { type ClusterView, nodeOf } from '../trace/view.ts'
import { h, render } from './dom.ts'

/** Returns the selected node while it is running, and otherwise the leader. */
export function recipientOf(view: ClusterView, selected: number | null): Target {
  return selected !== null && nodeOf(view, selected)?.isUp === true ? selected : 'leader'
}

export class Recipient implements Panel {
  readonly element = h('select', { id: 'recipient', 'aria-label': 'Send to' }) as HTMLSelectElement

  constructor(app: App) {
    this.element.addEventListener('change', () => {
      const { value } = this.element
      app.selected = value === 'leader' ? null : Number(value)
      app.redraw()
    })
  }

  draw({ view, selected, source }: Frame): void {
    const recipient = recipientOf(view, selected)
    const targets: Target[] = ['leader', ...view.nodes.filter(({ isUp }) => isUp).map(({ id }) => id)]
    this.element.hidden = source.kind === 'live'
    render(this.element, [recipient, ...targets], () =>
      targets.map((value) =>
        h(
          'option',
          { value, selected: value === recipient },
          `to ${value === 'leader' ? value : nodeName(value)}`,
        ),
      ),
    )
  }
}
