/** The Events tab: the recent events, newest first, filtered by topic and node. */

import type { App, Frame } from '../app.ts'
import { describeRecord, type Topic } from '../trace/describe.ts'
import { nodeName } from '../trace/names.ts'
import { h, render } from './dom.ts'
import { formatTime } from './timeline.ts'

const maxRows = 100
/** Bounds the search for rows that match the filters. */
const maxScanned = 6000

const topicLabels: Readonly<Record<Topic | '', string>> = {
  '': 'All but messages',
  election: 'Elections',
  log: 'Log',
  message: 'Messages',
  node: 'Crashes',
  member: 'Members',
  action: 'Actions',
  other: 'Errors',
}

export class EventList {
  readonly #app: App
  readonly #topic = h('select', { 'aria-label': 'Filter by topic' }) as HTMLSelectElement
  readonly #node = h('select', { 'aria-label': 'Filter by node' }) as HTMLSelectElement
  readonly #list = h('div', { class: 'event-list' })
  readonly element = h('div', {}, h('div', { class: 'actions' }, this.#topic, this.#node), this.#list)

  constructor(app: App) {
    this.#app = app
    this.#topic.append(...Object.entries(topicLabels).map(([value, label]) => h('option', { value }, label)))
  }

  draw(frame: Frame): void {
    const { view, source, t } = frame
    render(
      this.#node,
      view.nodes.map(({ id }) => nodeName(id)),
      () => [
        h('option', { value: '' }, 'All nodes'),
        ...view.nodes.map(({ id }) => h('option', { value: id }, nodeName(id))),
      ],
    )
    const inputs = [source.trace, source.trace.countAt(t), this.#topic.value, this.#node.value]
    render(this.#list, inputs, () => this.#renderRows(frame))
  }

  #renderRows({ source: { trace }, t }: Frame): HTMLElement[] {
    const [topic, node, count] = [this.#topic.value, this.#node.value, trace.countAt(t)]
    const rows: HTMLElement[] = []
    for (const record of trace.records.slice(Math.max(0, count - maxScanned), count).toReversed()) {
      const description = describeRecord(record)
      if (description === null || (node !== '' && description.node !== Number(node))) continue
      if (topic === '' ? description.topic === 'message' : description.topic !== topic) continue
      const onclick = (): void => {
        this.#app.player.isPlaying = false
        this.#app.seek(record.at)
      }
      const props = { class: description.isNotable ? 'event notable' : 'event', onclick }
      rows.push(h('button', props, h('time', {}, formatTime(record.at)), description.text))
      if (rows.length === maxRows) break
    }
    return rows.length > 0 ? rows : [h('p', {}, 'No matching events.')]
  }
}
