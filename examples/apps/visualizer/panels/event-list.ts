/** The Events tab: the events, newest first, filtered by topic and node. */

import type { App, Frame } from '../app.ts'
import { describeRecord, type Description, type Topic } from '../trace/describe.ts'
import { nodeName } from '../trace/names.ts'
import type { TraceRecord } from '../trace/record.ts'
import type { Trace } from '../trace/trace.ts'
import { h, render } from './dom.ts'
import { formatTime } from './timeline.ts'

const maxRows = 100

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

/** The records of a trace that pass the filters. Each record is examined once. */
interface Search {
  readonly trace: Trace
  readonly topic: string
  readonly node: string
  /** The positions of the matching records in the trace. */
  readonly matches: number[]
  examined: number
}

export class EventList {
  readonly #app: App
  #search: Search | null = null
  readonly #topic = h('select', { 'aria-label': 'Filter by topic' }) as HTMLSelectElement
  readonly #node = h('select', { 'aria-label': 'Filter by node' }) as HTMLSelectElement
  readonly #list = h('div', { class: 'event-list' })
  readonly element = h('div', {}, h('div', { class: 'actions' }, this.#topic, this.#node), this.#list)

  constructor(app: App) {
    this.#app = app
    this.#topic.append(...Object.entries(topicLabels).map(([value, label]) => h('option', { value }, label)))
  }

  draw({ source: { trace }, t }: Frame): void {
    // The nodes that have left the stage still have events.
    const ids = trace.view(t).nodes.map(({ id }) => id)
    const chosen = this.#node.value
    render(this.#node, ids.map(nodeName), () => [
      h('option', { value: '' }, 'All nodes'),
      ...ids.map((id) => h('option', { value: id, selected: String(id) === chosen }, nodeName(id))),
    ])

    // A click is lost if its row moves or is replaced between the press and the release.
    if (this.#list.matches(':active')) return

    const count = trace.countAt(t)
    const search = this.#searchUpTo(trace, count)
    const end = search.matches.findLastIndex((position) => position < count) + 1
    render(this.#list, [search, end], () => {
      if (end === 0) return [h('p', {}, 'No matching events.')]
      const shown = search.matches.slice(Math.max(0, end - maxRows), end).toReversed()
      return [
        ...shown.map((position) => this.#renderRow(trace, position)),
        end > maxRows ? h('p', {}, 'To see earlier events, select the last one in this list.') : null,
      ]
    })
  }

  /**
   * Extends the search to the first `count` records. It starts again if the trace or a filter has changed.
   */
  #searchUpTo(trace: Trace, count: number): Search {
    const [topic, node] = [this.#topic.value, this.#node.value]
    if (this.#search?.trace !== trace || this.#search.topic !== topic || this.#search.node !== node)
      this.#search = { trace, topic, node, matches: [], examined: 0 }

    const search = this.#search
    for (; search.examined < count; search.examined++) {
      const description = describeRecord(trace.records[search.examined] as TraceRecord)
      if (description === null || (node !== '' && description.node !== Number(node))) continue
      if (topic === '' ? description.topic !== 'message' : description.topic === topic)
        search.matches.push(search.examined)
    }
    return search
  }

  #renderRow(trace: Trace, position: number): HTMLElement {
    const record = trace.records[position] as TraceRecord
    const { text, isNotable } = describeRecord(record) as Description
    const onclick = (): void => {
      this.#app.player.isPlaying = false
      this.#app.seek(record.at)
    }
    const props = { class: isNotable ? 'event notable' : 'event', 'data-key': position, onclick }
    return h('button', props, h('time', {}, formatTime(record.at)), text)
  }
}
