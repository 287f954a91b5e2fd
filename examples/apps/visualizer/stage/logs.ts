/** Draws the logs as a table: one row per node, aligned by index. */

import type { Frame } from '../app.ts'
import { byId, h, render } from '../panels/dom.ts'
import { type Slot, slotAt } from '../trace/log.ts'
import { nodeName } from '../trace/names.ts'
import { type ClusterView, isCommitted, leaderOf, type NodeView } from '../trace/view.ts'
import type { Scope } from './scope.ts'

/** The number of indexes that the user can scroll back through. */
const maxColumns = 40

export function drawLogs({ view, scope, source }: Frame): void {
  const isLive = source.kind === 'live'
  const element = byId('logs')
  const leader = leaderOf(view)?.id
  const inputs = view.nodes.flatMap(({ id, log, commit, durable, isUp }) => [
    nodeName(id),
    log,
    commit,
    durable,
    isUp,
  ])
  const isChanged = render(element, [scope, leader, ...inputs], () => {
    const indexes = columnsOf(view, scope)
    const head = h(
      'tr',
      {},
      h('th', { scope: 'col' }, 'Index'),
      ...indexes.map((index) =>
        h('th', { scope: 'col', style: `--change-length: ${changeLength(view, index)}` }, String(index)),
      ),
    )
    const rows = view.nodes.map((node) => renderRow(node, indexes, node.id === leader, isLive))
    const style = `--columns: ${indexes.length}; --rows: ${rows.length}`
    return [h('table', { style }, h('thead', {}, head), h('tbody', {}, ...rows))]
  })
  // Follow the end of the logs, unless the user is looking at them.
  if (isChanged && !element.matches(':hover, :focus')) element.scrollLeft = element.scrollWidth
}

function columnsOf({ nodes }: ClusterView, { columns, parts }: Scope): number[] {
  const last = Math.max(columns, ...nodes.map(({ log }) => log.last))
  const count = Math.min(last, maxColumns)
  const indexes = Array.from({ length: count }, (_, offset) => last - count + 1 + offset)
  if (parts.has('indexes')) return indexes
  return indexes.filter((index) =>
    nodes.every(({ log }) => index > log.base && slotAt(log, index)?.kind !== 'empty'),
  )
}

/** Returns the length of the longest membership change at an index, for which its column makes room. */
function changeLength({ nodes }: ClusterView, index: number): number {
  const slots = nodes.map(({ log }) => slotAt(log, index))
  return Math.max(0, ...slots.map((slot) => (slot?.kind === 'change' ? slot.text.length : 0)))
}

function renderRow(
  node: NodeView,
  indexes: readonly number[],
  isLeader: boolean,
  isLive: boolean,
): HTMLElement {
  const { id, log, isUp, commit } = node
  const note = !isUp ? 'down' : isLeader ? 'leader' : commit < node.formerCommit ? 'restarted' : ''
  const compacted = indexes.filter((index) => index <= log.base).length
  const cells = indexes.slice(compacted).map((index) => {
    const slot = slotAt(log, index)
    return h(
      'td',
      { class: index === commit ? 'commit' : null },
      slot === undefined ? null : renderEntry(node, slot),
    )
  })
  if (compacted > 0) {
    cells.unshift(
      h(
        'td',
        { colspan: compacted, class: log.base === commit ? 'commit' : null },
        renderSnapshot(node, isLive),
      ),
    )
  }
  return h('tr', { class: note }, h('th', { scope: 'row' }, nodeName(id), h('small', {}, note)), ...cells)
}

function renderSnapshot({ id, log }: NodeView, isLive: boolean): HTMLElement {
  // A simulated cluster starts from a snapshot at index 1, which contains only the configuration.
  const [text, tip] = isLive
    ? [
        'earlier',
        `The page has no entries up to index ${log.base}. The node has them in its log or its snapshot.`,
      ]
    : log.base === 1
      ? ['members', 'The initial list of members.']
      : ['snapshot', `A snapshot of the state machine replaces the entries up to index ${log.base}.`]
  const props = { class: 'entry snapshot', 'data-subject': `entry ${id} ${log.base}`, 'data-tip': tip }
  return h('div', props, h('div', {}, h('b', {}, text)))
}

function renderEntry(node: NodeView, slot: Slot): HTMLElement {
  const { index, term, kind, text } = slot
  const props = {
    class: `entry ${kind} ${isCommitted(node, index) ? 'committed' : 'uncommitted'}${index > node.durable ? ' unsynced' : ''}`,
    style: `--term: ${term}`,
    'data-subject': `entry ${node.id} ${index}`,
    'data-tip': `Entry ${index} of term ${term}: ${text}\n${explainEntry(node, index)}`,
  }
  return h('div', props, h('div', {}, h('span', {}, h('i', {}, 'term '), String(term)), h('b', {}, text)))
}

export function explainEntry(node: NodeView, index: number): string {
  const disk = index > node.durable ? ' Not on disk yet.' : ''
  if (index <= node.commit) return `Committed.${disk}`
  return isCommitted(node, index)
    ? 'Committed. The restart has reset this node’s commit index, which it learns again from the leader.'
    : `Not committed, as far as this node knows.${disk}`
}
