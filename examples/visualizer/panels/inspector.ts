/** The Inspect tab: details of the selected node, message or safety property. */

import type { Entry, ProgressStatus, Status } from 'quorate'
import type { App, Frame } from '../app.ts'
import { styleOf } from '../stage/message-style.ts'
import { nodeStateOf } from '../stage/node-glyph.ts'
import { formatEntries, messageFields, formatMessage } from '../stage/format-message.ts'
import { slotOf } from '../trace/log.ts'
import { valuesOf, versionOf } from '../trace/state-machine.ts'
import { type FlightView, isStale, leaderOf, nodeOf, type NodeView } from '../trace/view.ts'
import { formatTime } from './controls.ts'
import { introLink } from './dialogs.ts'
import { h, setText } from './dom.ts'
import { paperUrl, type SafetyProperty } from './indicators.ts'
import { liveNodeActions } from './live-controls.ts'
import { nodeActions } from './node-actions.ts'
import { nodeName } from '../trace/names.ts'

export class Inspector {
  readonly element = h('div', { class: 'inspector' })
  readonly #app: App
  #renderKey: string | null = null
  /** The action buttons are rebuilt only when this key changes, so they keep the focus. */
  #actionsKey = ''
  #actions: HTMLElement = h('div', {})

  /** The rendered sections by name, each with the serialized data that it shows. */
  readonly #sections = new Map<string, { readonly cacheKey: string; readonly element: HTMLElement }>()
  readonly #introLink = introLink()
  /** Reused across redraws to preserve the expanded state. */
  readonly #statusHeading = h('summary', {}, 'Status')
  readonly #status = h('details', { open: true }, this.#statusHeading)

  constructor(app: App) {
    this.#app = app
  }

  draw(frame: Frame): void {
    const { selection, view } = frame
    const selected = selection.flight === null ? null : this.#findMessage(frame, selection.flight)
    const node = nodeOf(view, selection.node ?? leaderOf(view)?.id ?? view.nodes[0]?.id ?? 0)
    const property = selection.property
    const key =
      property !== null
        ? `${property.name} ${frame.source.kind} ${view.violation?.at}`
        : selected !== null
          ? `${selected.flight.id} ${selected.state}`
          : null
    if (key !== null && key === this.#renderKey) return
    this.#renderKey = key
    if (property !== null) this.element.replaceChildren(...this.#renderProperty(property, frame))
    else if (selected !== null)
      this.element.replaceChildren(...this.#renderMessage(selected.flight, selected.state, frame))
    else if (node === undefined) this.element.replaceChildren(h('p', { class: 'empty' }, 'No nodes yet.'))
    else this.#drawNode(node, frame)
  }

  #drawNode(node: NodeView, frame: Frame): void {
    const { view, source } = frame
    const nodeState = nodeStateOf(node, view)
    const before = this.#actions
    const hasFaults = (this.#app.live?.faults?.length ?? 0) > 0
    const actionsKey = `${node.id} ${nodeState} ${node.ignoresFsync} ${source.kind} ${hasFaults}`
    if (actionsKey !== this.#actionsKey) {
      const isSameNode = this.#actionsKey.startsWith(`${node.id} `)
      this.#actionsKey = actionsKey
      if (source.kind === 'simulated') this.#actions = nodeActions(this.#app, node, nodeState)
      else this.#actions = hasFaults ? liveNodeActions(this.#app, node.id, nodeState) : h('div', {})
      copyFormState(before, this.#actions, isSameNode)
    }
    const { activeElement } = document
    const focusedControl = before !== this.#actions && before.contains(activeElement) ? activeElement : null
    const { status } = node
    const ready = summarizeReady(node)
    const stale = isStale(node, view)
    const head = this.#section('head', [node.id, nodeState], () => [
      h(
        'h2',
        {},
        h('span', { class: 'dot', 'data-state': nodeState }),
        `Node ${nodeName(node.id)}`,
        h('small', {}, nodeState),
      ),
    ])
    const statusTable = this.#section('status', [status, node.applied, node.durable], () =>
      status === null ? [] : [renderStatus(node, status)],
    )
    if (statusTable.parentElement !== this.#status) this.#status.append(statusTable)
    setText(this.#statusHeading, node.isUp ? 'Status' : 'Last known status')
    // Progress is volatile state, so a crashed leader has none.
    const progress = node.isUp ? (status?.progress ?? []) : []
    this.#status.hidden = status === null
    this.#show([
      ...(this.#showsIntro(frame) ? [this.#introLink] : []),
      head,
      this.#actions,
      this.#section(
        'state',
        [versionOf(node.state), node.state?.key, node.state?.value, node.isUp, stale],
        () => renderState(node, stale),
      ),
      this.#section('ready', ready, () => renderReady(ready)),
      this.#section('progress', progress, () => renderProgress(progress)),
      this.#status,
      this.#renderIncoming(node, frame),
    ])
    if (focusedControl !== null) restoreFocus(focusedControl, this.#actions)
  }

  /** Returns true until the user selects a node or performs an action. */
  #showsIntro({ selection }: Frame): boolean {
    const recording = this.#app.simulated?.recording
    return selection.node === null && recording?.checkRecovery === false && recording.script.length === 0
  }

  /** Returns a section, rendering it again only if its data changed. Layout dominates the frame time. */
  #section(name: string, data: unknown, render: () => readonly HTMLElement[]): HTMLElement {
    const cacheKey = JSON.stringify(data, omitTimer)
    const before = this.#sections.get(name)
    if (before?.cacheKey === cacheKey) return before.element
    const element = before?.element ?? h('section', {})
    element.replaceChildren(...render())
    this.#sections.set(name, { cacheKey, element })
    return element
  }

  #show(parts: readonly HTMLElement[]): void {
    const { children } = this.element
    if (children.length === parts.length && parts.every((part, index) => part === children[index])) return
    this.element.replaceChildren(...parts)
  }

  #findMessage({ view, source, t }: Frame, id: number): { flight: FlightView; state: string } | null {
    const inFlight = view.flights.find((flight) => flight.id === id)
    if (inFlight !== undefined) return { flight: inFlight, state: 'in flight' }
    for (const node of view.nodes) {
      const waiting = node.inbox.find((flight) => flight.id === id)
      if (waiting !== undefined) return { flight: waiting, state: `queued at ${nodeName(node.id)}` }
    }
    // The message is no longer in the view, so look it up in the trace.
    const { trace } = source
    for (let index = trace.countAt(t) - 1; index >= 0; index--) {
      const record = trace.records[index]
      if (record?.type !== 'sent' || record.id !== id) continue
      const { node, message, arrival } = record
      return {
        flight: { id, from: node, to: message.to, message, sentAt: record.at, arrival },
        state: 'delivered or lost',
      }
    }
    return null
  }

  #renderMessage(flight: FlightView, state: string, { source }: Frame): HTMLElement[] {
    const { id, from, to, message, sentAt, arrival } = flight
    const act = (operation: 'drop' | 'delay' | 'repeat', delay: number) => (): void => {
      this.#app.act({ kind: 'message', id, operation, delay })
      this.#renderKey = null
    }
    const canModify = state === 'in flight' && source.kind === 'simulated'
    return [
      h(
        'h2',
        {},
        h('span', { class: 'message-dot', style: `background: var(${styleOf(message).colorVar})` }),
        capitalize(styleOf(message).name),
        h('small', {}, state),
      ),
      h('p', { class: 'description' }, `${nodeName(from)} → ${nodeName(to)}, ${formatMessage(message)}`),
      canModify
        ? h(
            'div',
            { class: 'actions' },
            h('button', { onclick: act('delay', 100_000) }, 'Delay by 100 ms'),
            h('button', { onclick: act('repeat', 40_000) }, 'Duplicate'),
            h('button', { class: 'danger', onclick: act('drop', 0) }, 'Drop'),
          )
        : h('div', {}),
      table([
        ['type', message.type],
        ['sent', formatTime(sentAt)],
        ['arrival', formatTime(arrival)],
        ...messageFields(message),
      ]),
      h(
        'button',
        {
          class: 'plain',
          onclick: () => {
            this.#app.select({ flight: null })
          },
        },
        '← back to the node',
      ),
    ]
  }

  #renderProperty(property: SafetyProperty, { view, source: { kind } }: Frame): HTMLElement[] {
    const { name, description, section, source, invariant } = property
    const { violation } = view
    const isViolated = violation !== null && (invariant === '' || violation.invariant === invariant)
    return [
      h('h2', {}, name, h('small', {}, section)),
      h('p', { class: 'description' }, description),
      h(
        'p',
        {},
        isViolated
          ? `✗ Violated at ${formatTime(violation.at)}: ${violation.message} (${violation.invariant}). The run ends here.`
          : kind === 'live'
            ? '– Not checked in live mode.'
            : '✓ No violation so far.',
      ),
      invariant === ''
        ? h('span', {})
        : h(
            'p',
            {},
            h(
              'a',
              { href: paperUrl, target: '_blank', rel: 'noreferrer' },
              `The paper: figure 3, and ${section}`,
            ),
          ),
      h('p', { class: 'note' }, 'In the source: ', h('code', {}, source)),
      h(
        'button',
        {
          class: 'plain',
          onclick: () => {
            this.#app.select({ property: null })
          },
        },
        '← back to the node',
      ),
    ]
  }

  /** Lists the node's queued messages, then its in-flight messages by arrival time. */
  #renderIncoming({ id, inbox }: NodeView, { view }: Frame): HTMLElement {
    const incoming = view.flights.filter(({ to }) => to === id).sort((a, b) => a.arrival - b.arrival)
    const all = [
      ...inbox.map((flight) => ({ flight, isQueued: true })),
      ...incoming.map((flight) => ({ flight, isQueued: false })),
    ]
    const shown = all.slice(0, 12)
    const cacheKey = [
      all.length,
      ...shown.map(({ flight, isQueued }) => [flight.id, flight.arrival, isQueued]),
    ]
    return this.#section('queue', cacheKey, () => [
      h('h3', {}, 'Incoming messages', h('small', {}, String(all.length))),
      all.length === 0
        ? h('p', { class: 'empty' }, 'None.')
        : h(
            'div',
            { class: 'rows' },
            ...shown.map(({ flight, isQueued }) => this.#renderMessageRow(flight, isQueued)),
          ),
    ])
  }

  #renderMessageRow({ id, message, arrival }: FlightView, isQueued: boolean): HTMLElement {
    return h(
      'button',
      {
        class: 'row',
        onclick: () => {
          this.#app.select({ flight: id })
        },
      },
      h('span', { class: 'message-dot', style: `background: var(${styleOf(message).colorVar})` }),
      `${styleOf(message).name} from ${nodeName(message.from)}`,
      h('small', {}, isQueued ? 'queued' : `arrives ${formatTime(arrival)}`),
    )
  }
}

/** Carries the expanded state over to a rebuilt form. Field values carry over only for the same node. */
function copyFormState(before: HTMLElement, after: HTMLElement, isSameNode: boolean): void {
  if (before.querySelector('details')?.open === true) after.querySelector('details')?.setAttribute('open', '')
  if (!isSameNode) return
  const fields = 'input, select'
  const old = [...before.querySelectorAll<HTMLInputElement | HTMLSelectElement>(fields)]
  const current = [...after.querySelectorAll<HTMLInputElement | HTMLSelectElement>(fields)]
  for (const [index, field] of current.entries()) field.value = old[index]?.value ?? field.value
}

/** Focuses the control with the same label as `previous`, or else the first control. */
function restoreFocus(previous: Element, parent: HTMLElement): void {
  const nameOf = (element: Element): string => element.getAttribute('aria-label') ?? element.textContent
  const all = [...parent.querySelectorAll<HTMLElement>('button, input, select, summary')]
  ;(all.find((item) => nameOf(item) === nameOf(previous)) ?? all[0])?.focus()
}

/** A JSON replacer that ignores the election timer, so that ticks do not cause a redraw. */
function omitTimer(name: string, value: unknown): unknown {
  return name === 'electionElapsed' ? 0 : value
}

function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1)
}

const maxListedKeys = 8

/** Lists the node's values, each with the log entry that set it. */
function renderState({ state, isUp }: NodeView, stale: boolean): HTMLElement[] {
  if (!isUp) return []
  const values = valuesOf(state)
  const rows = values
    .slice(0, maxListedKeys)
    .map(({ key, value, index }) => [`${key}=${value}`, `set by entry ${index}`] as const)
  return [
    h(
      'h3',
      {},
      'State machine',
      h('small', {}, stale ? 'stale: behind another node' : 'the result of the applied entries'),
    ),
    rows.length === 0 ? h('p', { class: 'empty' }, 'No data yet.') : table(rows, 'fields values'),
    ...(values.length > rows.length
      ? [h('p', { class: 'note' }, `${values.length - rows.length} more keys`)]
      : []),
  ]
}

/** A node's pending work as text. An empty string means that the step has no work. */
interface ReadySummary {
  readonly persist: string
  readonly send: string
  readonly apply: string
  readonly note: string
}

function summarizeReady({ pendingIo, isUp, durable, log }: NodeView): ReadySummary | null {
  if (!isUp) return null
  const entries = pendingIo.writes.flatMap((write) => write.entries)
  const latestHardState = pendingIo.writes.findLast(({ hardState }) => hardState !== null)?.hardState ?? null
  const snapshot = pendingIo.writes.find((write) => write.snapshot !== null)?.snapshot ?? null
  const persist = [
    entries.length > 0 ? formatEntries(entries) : '',
    latestHardState === null
      ? ''
      : `term ${latestHardState.term}, vote ${latestHardState.vote === null ? '–' : nodeName(latestHardState.vote)}`,
    snapshot === null ? '' : `snapshot ${snapshot.index}`,
  ].filter((text) => text !== '')
  return {
    persist: persist.join('; '),
    send: pendingIo.held.map((message) => `${styleOf(message).name} to ${nodeName(message.to)}`).join(', '),
    apply: pendingIo.toApply.length === 0 ? '' : formatEntriesToApply(pendingIo.toApply),
    note:
      log.last > durable
        ? `${log.last === durable + 1 ? `Entry ${log.last}` : `Entries ${durable + 1}–${log.last}`} would not survive a power cut.`
        : 'The entire log is durable.',
  }
}

function renderReady(summary: ReadySummary | null): HTMLElement[] {
  if (summary === null) return []
  const { persist, send, apply, note } = summary
  return [
    h('h3', {}, 'Pending work', h('small', {}, 'the library’s Ready')),
    h(
      'ol',
      { class: 'ready' },
      readyStep('Write to disk', persist, 'Must be durable before dependent messages are sent (figure 2).'),
      readyStep('Send after write', send, 'These messages wait for the pending write.'),
      readyStep('Apply', apply, 'Committed entries for the state machine, in order.'),
    ),
    h('p', { class: 'note' }, note),
  ]
}

function readyStep(name: string, text: string, tooltip: string): HTMLElement {
  return h(
    'li',
    { class: text === '' ? 'idle' : 'busy', title: tooltip },
    h('b', {}, name),
    h('span', {}, text === '' ? 'nothing' : text),
  )
}

function formatEntriesToApply(entries: readonly Entry[]): string {
  return (
    entries
      .slice(0, 4)
      .map((entry) => `entry ${entry.index} (${slotOf(entry).text})`)
      .join(', ') + (entries.length > 4 ? ', …' : '')
  )
}

function renderProgress(progress: readonly ProgressStatus[]): HTMLElement[] {
  if (progress.length === 0) return []
  const head = ['node', 'has up to', 'send next', 'mode', 'in flight']
  return [
    h('h3', {}, 'Progress', h('small', {}, 'the leader’s view of each node')),
    h(
      'table',
      { class: 'progress' },
      h('thead', {}, h('tr', {}, ...head.map((name) => h('th', { scope: 'col' }, name)))),
      h('tbody', {}, ...progress.map(progressRow)),
    ),
  ]
}

const progressModes = {
  StateProbe: ['probe', 'The leader is searching for the last entry that matches its own log'],
  StateReplicate: ['replicate', 'The logs match, so the leader sends new entries without waiting'],
  StateSnapshot: ['snapshot', 'The leader is sending a snapshot'],
} as const

function progressRow({
  id,
  match,
  next,
  state,
  inflight,
  isLearner,
  recentActive,
}: ProgressStatus): HTMLElement {
  const [mode, title] = progressModes[state]
  return h(
    'tr',
    { class: recentActive ? '' : 'inactive' },
    h('th', { scope: 'row' }, `${nodeName(id)}${isLearner ? ' (learner)' : ''}`),
    h('td', {}, match === 0 ? 'unknown' : String(match)),
    h('td', {}, String(next)),
    h('td', { title }, mode),
    h('td', {}, String(inflight.count)),
  )
}

function renderStatus({ applied, durable }: NodeView, status: Status): HTMLElement {
  const { confState } = status
  const list = (ids: readonly number[]): string =>
    ids.length === 0 ? '–' : ids.map((id) => nodeName(id)).join(' ')
  return table([
    ['role', status.role],
    ['term', String(status.term)],
    ['voted for', status.vote === null ? '–' : nodeName(status.vote)],
    ['leader', status.leader === null ? '–' : nodeName(status.leader)],
    ['committed up to', String(status.commit)],
    ['applied up to', String(applied)],
    [
      'log',
      status.lastIndex < status.firstIndex
        ? `compacted up to ${status.lastIndex}`
        : `${status.firstIndex}–${status.lastIndex}, on disk up to ${durable}`,
    ],
    ['election timeout', `${status.randomizedElectionTimeout} ticks`],
    ['voters', list(confState.voters)],
    ...(confState.votersOutgoing.length > 0 ? [['old voters', list(confState.votersOutgoing)] as const] : []),
    ['learners', list(confState.learners)],
    ...(status.transferee === null ? [] : [['transferring to', nodeName(status.transferee)] as const]),
  ])
}

function table(rows: readonly (readonly [string, string])[], className = 'fields'): HTMLElement {
  return h(
    'table',
    { class: className },
    h(
      'tbody',
      {},
      ...rows.map(([name, value]) => h('tr', {}, h('th', { scope: 'row' }, name), h('td', {}, value))),
    ),
  )
}
