/** The toolbar of cluster-wide actions. */

import type { App, Frame, Panel } from '../app.ts'
import type { StagePointer } from '../stage/pointer.ts'
import { byId, h, setAttr } from './dom.ts'
import { icon } from './icons.ts'

const maxNodes = 9

export class Tools implements Panel {
  readonly #app: App
  readonly #lassoButton: HTMLElement
  readonly #toolbar = byId('tools')

  constructor(app: App, pointer: StagePointer) {
    this.#app = app
    const button = (name: string, label: string, title: string, onClick: () => void): HTMLElement =>
      h(
        'button',
        { class: 'icon', title, 'aria-label': title, onclick: onClick },
        icon(name),
        h('span', {}, label),
      )
    this.#lassoButton = button('lasso', 'Partition', 'Partition: draw around some nodes', () => {
      pointer.isLasso = !pointer.isLasso
      this.#updateLassoButton(pointer)
      if (pointer.isLasso) app.announce('Draw around the nodes to separate from the rest')
    })
    pointer.onLassoEnd = () => {
      this.#updateLassoButton(pointer)
    }
    this.#toolbar.append(
      this.#lassoButton,
      button('heal', 'Heal', 'Heal the network (h)', () => {
        app.act({ kind: 'heal' })
      }),
      button('add', 'Add node', 'Add node as a learner (a)', () => {
        this.add()
      }),
      button(
        'swap',
        'Replace',
        'Replace a voter with a new node through joint consensus (thesis §4.3)',
        () => {
          this.replace()
        },
      ),
    )
    this.#updateLassoButton(pointer)
  }

  /** Adds a learner. */
  add(): void {
    const nodeId = this.#app.view.nodes.length + 1
    if (nodeId > maxNodes) return void this.#app.announce(`The visualizer supports at most ${maxNodes} nodes`)
    this.#app.act({ kind: 'change', changes: [{ type: 'AddLearnerNode', nodeId }], transition: 'auto' })
  }

  /** Replaces the first voter with a new node. The user leaves the joint configuration explicitly. */
  replace(): void {
    const { config, nodes } = this.#app.view
    const [removed] = config.voters
    const nodeId = nodes.length + 1
    if (removed === undefined || nodeId > maxNodes)
      return void this.#app.announce(`The visualizer supports at most ${maxNodes} nodes`)
    this.#app.act({
      kind: 'change',
      changes: [
        { type: 'AddNode', nodeId },
        { type: 'RemoveNode', nodeId: removed },
      ],
      transition: 'explicit',
    })
    this.#app.announce(
      `n${nodeId} replaces n${removed}. Decisions need both majorities until you choose “Leave joint”.`,
    )
  }

  draw({ source, view }: Frame): void {
    this.#toolbar.hidden = source.kind === 'live'
    const isJoint = view.config.votersOutgoing.length > 0 && !view.config.autoLeave
    const leaveButton = this.#toolbar.querySelector('.leave')
    if (isJoint && leaveButton === null)
      this.#toolbar.append(
        h(
          'button',
          {
            class: 'leave',
            onclick: () => {
              this.#app.act({ kind: 'change', changes: [], transition: 'auto' })
            },
          },
          'Leave joint',
        ),
      )
    else if (!isJoint) leaveButton?.remove()
  }

  #updateLassoButton({ isLasso }: StagePointer): void {
    setAttr(this.#lassoButton, 'aria-pressed', isLasso ? 'true' : 'false')
    this.#app.stage.element.style.cursor = isLasso ? 'crosshair' : ''
  }
}
