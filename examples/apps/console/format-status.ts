/** The output of the `status` command. */

import type { NodeId } from 'quorate-raft'
import type { Cluster } from '../../scenarios/cluster.ts'
import { formatCommand } from '../../scenarios/command.ts'
import { formatNodes, formatTable } from '../../scenarios/format.ts'
import type { DemoNode } from '../../scenarios/node.ts'
import { formatEntry } from '../../scenarios/trace-events.ts'
import type { Session } from './session.ts'
import { wrap, wrapTable } from './wrap.ts'

const maxEntries = 4

const headings = ['node', 'role', 'term', 'vote', 'commit', 'applied']

export function formatStatus({ cluster }: Session, ids: readonly NodeId[]): readonly string[] {
  const rows = [headings, ...ids.map((id) => nodeRow(cluster, id))]
  const running = ids.flatMap((id) => cluster.nodes.find((node) => node.id === id) ?? [])
  return [
    ...formatTable(rows, '  '),
    ...formatLists(
      'log',
      ids.map((id) => [id, formatLog(cluster, id)]),
    ),
    ...formatLists(
      'state',
      running.map((node) => [node.id, formatState(node)]),
    ),
  ]
}

function nodeRow(cluster: Cluster, id: NodeId): readonly string[] {
  const status = cluster.nodes.find((node) => node.id === id)?.status()
  // A crashed node has only what it stored.
  const { term = 0, vote = null } = status ?? cluster.storage(id).hardState() ?? {}
  const role = status?.confState.learners.includes(id) === true ? 'learner' : (status?.role ?? 'down')
  const cells = [id, role, term, vote, status?.commit, status?.applied]
  return cells.map((cell) => String(cell ?? '-'))
}

/** Prints each distinct list once, under the nodes that have it. */
function formatLists(
  name: string,
  lists: readonly (readonly [NodeId, readonly string[]])[],
): readonly string[] {
  const idsByText = new Map<string, NodeId[]>()
  for (const [id, lines] of lists) {
    const text = lines.join('\n')
    idsByText.set(text, [...(idsByText.get(text) ?? []), id])
  }

  return [...idsByText].flatMap(([text, ids]) => {
    const heading = `${name} of ${formatNodes(ids)}:`
    return text === '' ? wrap('  ', `${heading} empty`) : wrap('  ', heading).concat(text.split('\n'))
  })
}

function formatState({ store }: DemoNode): readonly string[] {
  const pairs = store.pairs().map(([key, value]) => `${key}=${value}`)
  const texts = store.texts().map((text) => formatCommand({ op: 'append', text }))
  return [...pairs, ...texts].flatMap((item) => wrap('    ', item, 6))
}

/** Formats the last entries, each on lines of its own: `3  term 2  "DROP TABLE users"`. */
function formatLog(cluster: Cluster, id: NodeId): readonly string[] {
  const storage = cluster.storage(id)
  const [first, last] = [storage.firstIndex(), storage.lastIndex()]
  if (last < first) return []

  const firstShown = Math.max(first, last - maxEntries + 1)
  const entries = storage.entries(firstShown, last + 1, Infinity)
  if (typeof entries === 'string') return [`    ${entries}`]

  const lines = wrapTable(
    entries.map((entry) => [
      `${String(entry.index).padStart(String(last).length)}  term ${entry.term}`,
      formatEntry(entry) ?? '(empty)',
    ]),
    '    ',
  )
  return firstShown > first ? [`    … (the log starts at index ${first})`, ...lines] : lines
}
