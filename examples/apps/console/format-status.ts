/** The output of the `status` command. */

import type { Entry, NodeId } from 'quorate-raft'
import type { Cluster } from '../../scenarios/cluster.ts'
import { formatCommand } from '../../scenarios/command.ts'
import { formatNodes, formatTable } from '../../scenarios/format.ts'
import type { DemoNode } from '../../scenarios/node.ts'
import { formatEntry } from '../../scenarios/trace-events.ts'
import type { Session } from './session.ts'

const maxEntries = 4
const maxEntryLength = 24

const headings = ['node', 'role', 'term', 'vote', 'commit', 'applied', 'log']

export function formatStatus({ cluster }: Session, ids: readonly NodeId[]): readonly string[] {
  const rows = [headings, ...ids.map((id) => nodeRow(cluster, id))]
  return [...formatTable(rows, '  '), ...formatStates(cluster.nodes.filter(({ id }) => ids.includes(id)))]
}

function nodeRow(cluster: Cluster, id: NodeId): readonly string[] {
  const status = cluster.nodes.find((node) => node.id === id)?.status()
  // A crashed node has only what it stored.
  const { term = 0, vote = null } = status ?? cluster.storage(id).hardState() ?? {}
  const role = status?.confState.learners.includes(id) === true ? 'learner' : (status?.role ?? 'down')
  const cells = [id, role, term, vote, status?.commit, status?.applied, formatLog(cluster, id)]
  return cells.map((cell) => String(cell ?? '-'))
}

/** Lists each distinct state once, under the nodes that have it. */
function formatStates(nodes: readonly DemoNode[]): readonly string[] {
  const idsByState = new Map<string, NodeId[]>()
  for (const { id, store } of nodes.toSorted((a, b) => a.id - b.id)) {
    const pairs = store.pairs().map(([key, value]) => `${key}=${value}`)
    const texts = store.texts().map((text) => formatCommand({ op: 'append', text }))
    const state = [...pairs, ...texts].map((item) => `\n    ${item}`).join('') || ' empty'
    idsByState.set(state, [...(idsByState.get(state) ?? []), id])
  }
  return [...idsByState].flatMap(([state, ids]) => `  state of ${formatNodes(ids)}:${state}`.split('\n'))
}

/** Formats the last entries with their terms: `3-4: [2] "DROP TABLE users", [2] put y=1`. */
function formatLog(cluster: Cluster, id: NodeId): string {
  const storage = cluster.storage(id)
  const [first, last] = [storage.firstIndex(), storage.lastIndex()]
  if (last < first) return 'empty'
  const firstShown = Math.max(first, last - maxEntries + 1)
  const entries = storage.entries(firstShown, last + 1, Infinity)
  if (typeof entries === 'string') return entries
  return `${firstShown > first ? '…' : ''}${firstShown}-${last}: ${entries.map(formatLogEntry).join(', ')}`
}

function formatLogEntry(entry: Entry): string {
  const text = formatEntry(entry) ?? '(empty)'
  const characters = Array.from(new Intl.Segmenter().segment(text), ({ segment }) => segment)
  return `[${entry.term}] ${characters.length > maxEntryLength ? `${characters.slice(0, maxEntryLength - 1).join('')}…` : text}`
}
