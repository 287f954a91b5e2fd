/** The drawer with the event list or the space-time diagram. It replaces the logs where both do not fit. */

import type { App, Frame, Panel } from '../app.ts'
import { describeRecord, type Description, type Topic, topics } from '../trace/describe.ts'
import { spaceTime } from '../trace/space-time.ts'
import { formatTime } from './controls.ts'
import { byId, h, setAttr, setText } from './dom.ts'
import { nodeName } from '../trace/names.ts'

const maxRows = 160
/** Bounds the search for rows that match the filters. */
const maxScanned = 6000
const redrawIntervalMs = 300

const topicLabels: Readonly<Record<Topic, string>> = {
  election: 'Elections',
  log: 'Log',
  message: 'Messages',
  node: 'Crashes',
  member: 'Members',
  action: 'Actions',
  other: 'Errors',
}

type Mode = 'events' | 'space-time'

export class Drawer implements Panel {
  readonly #app: App
  readonly #element = byId('drawer')
  readonly #list = h('div', {
    class: 'event-list',
    tabindex: 0,
    role: 'log',
    'aria-live': 'off',
    'aria-label': 'Events, newest first',
  })
  readonly #diagram = h('div', {
    class: 'diagram',
    tabindex: 0,
    role: 'img',
    'aria-label': 'Space-time diagram',
  })
  readonly #hiddenTopics = new Set<Topic>(['message'])
  #nodeFilter: number | null = null
  #mode: Mode | null = null
  #span = 1_200_000
  #renderKey = ''
  #lastDrawMs = -Infinity
  readonly buttons: readonly HTMLElement[]

  constructor(app: App) {
    this.#app = app
    this.buttons = [this.#toggleButton('Events', 'events'), this.#toggleButton('Space-time', 'space-time')]
  }

  toggle(mode: Mode): void {
    this.#mode = this.#mode === mode ? null : mode
    this.#element.hidden = this.#mode === null
    setAttr(byId('lower'), 'data-drawer', this.#mode ?? 'closed')
    setAttr(this.#element, 'aria-label', this.#mode === 'space-time' ? 'Space-time' : 'Events')
    this.#renderKey = ''
    this.#lastDrawMs = -Infinity
    for (const [index, name] of (['events', 'space-time'] as const).entries()) {
      const button = this.buttons[index]
      if (button !== undefined) setAttr(button, 'aria-pressed', this.#mode === name ? 'true' : 'false')
    }
    if (this.#mode === 'events') this.#element.replaceChildren(this.#filters(), this.#list)
    if (this.#mode === 'space-time') this.#element.replaceChildren(this.#zoomControls(), this.#diagram)
    this.#app.redraw()
  }

  draw(frame: Frame): void {
    const isThrottled = this.#app.player.isPlaying && performance.now() - this.#lastDrawMs < redrawIntervalMs
    if (this.#mode === null || isThrottled) return
    const key = `${this.#mode} ${frame.t} ${[...this.#hiddenTopics].join()} ${this.#nodeFilter} ${this.#span} ${frame.source.trace.records.length} ${this.#element.clientWidth}`
    if (key === this.#renderKey) return
    this.#renderKey = key
    this.#lastDrawMs = performance.now()
    if (this.#mode === 'events') this.#drawEvents(frame)
    else
      this.#diagram.innerHTML = this.#renderDiagram(frame.t, {
        width: Math.max(300, this.#element.clientWidth - 40),
        height: this.#diagram.clientHeight - 12,
      })
  }

  #drawEvents({ t, source }: Frame): void {
    const { trace } = source
    const rows: HTMLElement[] = []
    const from = trace.countAt(t) - 1
    for (let index = from; index >= 0 && rows.length < maxRows && from - index < maxScanned; index--) {
      const record = trace.records[index]
      const description = record === undefined ? null : describeRecord(record)
      if (record === undefined || description === null || this.#hiddenTopics.has(description.topic)) continue
      if (this.#nodeFilter !== null && description.node !== this.#nodeFilter) continue
      rows.push(this.#row(record.at, description))
    }
    this.#list.replaceChildren(
      ...(rows.length > 0 ? rows : [h('p', { class: 'empty' }, 'No matching events.')]),
    )
  }

  #row(at: number, { topic, text, isNotable }: Description): HTMLElement {
    return h(
      'button',
      {
        class: isNotable ? 'event notable' : 'event',
        'data-topic': topic,
        onclick: () => {
          this.#app.player.isPlaying = false
          this.#app.seek(at)
        },
      },
      h('time', {}, formatTime(at)),
      h('span', { title: text }, text),
    )
  }

  #filters(): HTMLElement {
    const select = h(
      'select',
      { 'aria-label': 'Filter by node' },
      h('option', { value: '' }, 'all nodes'),
      ...this.#app.view.nodes.map(({ id }) => h('option', { value: id }, nodeName(id))),
    ) as HTMLSelectElement
    select.value = this.#nodeFilter === null ? '' : String(this.#nodeFilter)
    select.addEventListener('change', () => {
      this.#nodeFilter = select.value === '' ? null : Number(select.value)
      this.#lastDrawMs = -Infinity
      this.#app.redraw()
    })
    return h(
      'div',
      { class: 'filters', role: 'group', 'aria-label': 'Filter by topic' },
      ...topics.map((topic) => {
        const button = h(
          'button',
          { 'aria-pressed': this.#hiddenTopics.has(topic) ? 'false' : 'true' },
          topicLabels[topic],
        )
        button.addEventListener('click', () => {
          if (!this.#hiddenTopics.delete(topic)) this.#hiddenTopics.add(topic)
          setAttr(button, 'aria-pressed', this.#hiddenTopics.has(topic) ? 'false' : 'true')
          this.#lastDrawMs = -Infinity
          this.#app.redraw()
        })
        return button
      }),
      select,
    )
  }

  #zoomControls(): HTMLElement {
    const label = h('span', {}, formatSpan(this.#span))
    const zoom = (factor: number) => (): void => {
      this.#span = Math.min(20_000_000, Math.max(50_000, this.#span * factor))
      setText(label, formatSpan(this.#span))
      this.#lastDrawMs = -Infinity
      this.#app.redraw()
    }
    return h(
      'div',
      { class: 'filters' },
      h('button', { 'aria-label': 'Zoom in', onclick: zoom(0.5) }, '+'),
      h('button', { 'aria-label': 'Zoom out', onclick: zoom(2) }, '−'),
      label,
      h(
        'button',
        {
          onclick: () => {
            this.#export()
          },
        },
        'Export as SVG',
      ),
      h('span', { class: 'key' }, '? election    ★ elected    ✕ lost    dotted: response'),
    )
  }

  #renderDiagram(
    t: number,
    size: { readonly width: number; readonly height: number },
    convertColor = (color: string): string => color,
  ): string {
    const style = getComputedStyle(document.documentElement)
    const from = Math.max(0, t - 0.85 * this.#span)
    return spaceTime(this.#app.source.trace, {
      from,
      to: from + this.#span,
      ...size,
      now: t,
      color: (name) => convertColor(style.getPropertyValue(name).trim()),
    })
  }

  #export(): void {
    const url = URL.createObjectURL(
      new Blob([this.#renderDiagram(this.#app.player.t, { width: 1400, height: Infinity }, toHexColor)], {
        type: 'image/svg+xml',
      }),
    )
    h('a', { href: url, download: 'quorate-space-time.svg' }).click()
    setTimeout(() => {
      URL.revokeObjectURL(url)
    }, 10_000)
  }

  #toggleButton(name: string, mode: Mode): HTMLElement {
    return h(
      'button',
      {
        'aria-pressed': 'false',
        onclick: () => {
          this.toggle(mode)
        },
      },
      name,
    )
  }
}

/** Converts a CSS color to `#rrggbb`, because many SVG viewers do not support `oklch()`. */
function toHexColor(color: string): string {
  const context = new OffscreenCanvas(1, 1).getContext('2d')
  if (context === null) return color
  context.fillStyle = color
  context.fillRect(0, 0, 1, 1)
  const [red = 0, green = 0, blue = 0] = context.getImageData(0, 0, 1, 1).data
  return `#${((red << 16) | (green << 8) | blue).toString(16).padStart(6, '0')}`
}

function formatSpan(span: number): string {
  return span >= 1_000_000 ? `${(span / 1_000_000).toFixed(1)} s` : `${Math.round(span / 1000)} ms`
}
