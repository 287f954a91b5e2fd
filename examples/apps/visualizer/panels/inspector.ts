/** The Inspect tab: the actions, status and incoming messages of the selected node, or else of the leader. */

import type { ProgressStatus } from 'quorate-raft'
import type { App, Frame } from '../app.ts'
import { styleOf } from '../stage/message-style.ts'
import { nodeStateOf } from '../stage/node-glyph.ts'
import { nodeName } from '../trace/names.ts'
import { valuesOf } from '../trace/state-machine.ts'
import { formatPair } from '../trace/text.ts'
import { type ClusterView, leaderOf, nodeOf, type NodeView } from '../trace/view.ts'
import { actionButton, h, render } from './dom.ts'
import { actionsOf, keyOf } from './node-actions.ts'
import { StepDownSwitch } from './step-down-switch.ts'
import { StoreBrowser } from './store-browser.ts'

type Rows = readonly (readonly string[])[]

const maxMessages = 8

export class Inspector {
  readonly #app: App
  readonly #heading = h('h2', {})
  readonly #actions = h('div', { class: 'actions' })
  readonly #details = h('div', {})
  readonly #stepDown: StepDownSwitch
  readonly #store: StoreBrowser
  readonly element: HTMLElement

  constructor(app: App) {
    this.#app = app
    this.#stepDown = new StepDownSwitch(app)
    this.#store = new StoreBrowser(app)
    this.element = h(
      'div',
      {},
      this.#heading,
      this.#actions,
      this.#stepDown.element,
      this.#store.element,
      this.#details,
    )
  }

  draw(frame: Frame): void {
    const { view, selected } = frame
    const node = nodeOf(view, selected ?? 0) ?? leaderOf(view) ?? view.nodes[0]
    const [title, state] =
      node === undefined ? ['No nodes yet', ''] : [`Node ${nodeName(node.id)}`, nodeStateOf(node, view)]
    render(this.#heading, [title, state], () => [title, h('small', {}, state)])
    this.#drawActions(node, frame)
    this.#stepDown.draw(frame)
    this.#store.draw(node, frame)
    const sections = node === undefined ? {} : sectionsOf(node, view)
    render(this.#details, [JSON.stringify(sections)], () =>
      Object.entries(sections).flatMap(([name, rows]) =>
        rows.length === 0 ? [] : [h('h3', {}, name), table(rows)],
      ),
    )
  }

  #drawActions(node: NodeView | undefined, frame: Frame): void {
    const actions = node === undefined ? [] : actionsOf(node, frame)
    const id = node?.id ?? 0
    render(this.#actions, [JSON.stringify(actions)], () =>
      actions.map(([label, title, action]) =>
        actionButton(label, { key: keyOf(id, label), title }, (button) => {
          const isAccepted = this.#app.act(action, button)
          if (!isAccepted) return
          // Without a selection, the inspector would move on to the next leader.
          this.#app.selected = id
          if (label === 'Cut off' && leaderOf(this.#app.view)?.id === id) this.#stepDown.reveal()
        }),
      ),
    )
  }
}

function sectionsOf(node: NodeView, { flights }: ClusterView): Readonly<Record<string, Rows>> {
  const { id, isUp, state, status, inbox } = node
  // The rest is volatile state, so a crashed node has none.
  if (!isUp) return { 'Last known status': statusRows(node) }
  const incoming = [...inbox, ...flights.filter(({ to }) => to === id)]
  return {
    'State machine': valuesOf(state).map((write) => [formatPair(write), `set by entry ${write.index}`]),
    Status: statusRows(node),
    'What the leader knows': (status?.progress ?? []).map(progressRow),
    'Incoming messages': [
      ...incoming
        .slice(0, maxMessages)
        .map((flight) => [
          `${styleOf(flight.message).name} from ${nodeName(flight.from)}`,
          inbox.includes(flight) ? 'queued' : 'in flight',
        ]),
      ...(incoming.length > maxMessages ? [[`${incoming.length - maxMessages} more`]] : []),
    ],
  }
}

function statusRows({ status, applied, durable }: NodeView): Rows {
  if (status === null) return []
  const { term, vote, leader, commit, lastIndex, confState } = status
  const names = (...ids: (number | null)[]): string =>
    ids.flatMap((id) => (id === null ? [] : nodeName(id))).join(' ') || '–'
  return [
    ['term', String(term)],
    ['voted for', names(vote)],
    ['leader', names(leader)],
    ['log', `up to ${lastIndex}, on disk up to ${durable}`],
    ['committed', `up to ${commit}, applied up to ${applied}`],
    ['voters', names(...confState.voters)],
    ...(confState.votersOutgoing.length > 0 ? [['old voters', names(...confState.votersOutgoing)]] : []),
    ...(confState.learners.length > 0 ? [['learners', names(...confState.learners)]] : []),
  ]
}

const progressModes = {
  StateProbe: 'probing',
  StateReplicate: 'replicating',
  StateSnapshot: 'sending a snapshot',
}

function progressRow({ id, match, state }: ProgressStatus): string[] {
  return [
    nodeName(id),
    `${match === 0 ? 'no known match' : `matches up to ${match}`}, ${progressModes[state]}`,
  ]
}

function table(rows: Rows): HTMLElement {
  return h(
    'table',
    {},
    ...rows.map(([name = '', value = '']) =>
      h('tr', {}, h('th', { scope: 'row' }, name), h('td', {}, value)),
    ),
  )
}
