/** A drop-down that shows the branch tree and switches between branches. */

import type { App, Frame, Panel } from '../app.ts'
import type { BranchRow } from '../session/branches.ts'
import { formatTime } from './controls.ts'
import { h, setAttr } from './dom.ts'

export class BranchPicker implements Panel {
  readonly element = h('select', {
    id: 'branches',
    'aria-label': 'Timeline branch',
    hidden: true,
  }) as HTMLSelectElement
  readonly #app: App
  #renderKey = ''

  constructor(app: App) {
    this.#app = app
    this.element.addEventListener('change', () => {
      app.selectBranch(Number(this.element.value))
    })
  }

  draw({ source }: Frame): void {
    const { branches } = this.#app
    const key = `${source.kind} ${branches.all.length} ${branches.active.id} ${branches.all[0]?.value.recording.config.seed}`
    if (key === this.#renderKey) return
    this.#renderKey = key
    this.element.hidden = source.kind === 'live' || branches.all.length < 2
    this.element.replaceChildren(...branches.rows().map((row) => this.#option(row)))
    this.element.value = String(branches.active.id)
    setAttr(this.element, 'title', `${branches.all.length} branches`)
  }

  #option({ branch }: BranchRow<unknown>): HTMLElement {
    const { all } = this.#app.branches
    let depth = 0
    for (let ancestor = branch.parent; ancestor !== null; ancestor = all[ancestor]?.parent ?? null) depth++
    const text = branch.parent === null ? 'first branch' : `${formatTime(branch.forkedAt)} ${branch.label}`
    return h(
      'option',
      { value: branch.id },
      `${'\u2007'.repeat(2 * Math.max(0, depth - 1))}${depth > 0 ? '└ ' : ''}${text}`,
    )
  }
}
