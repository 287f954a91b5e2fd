/** The output of the `status` command. */

import type { Entry, NodeId } from 'quorate'

import type { Cluster } from '../scenarios/cluster.ts'
import { formatEntry } from '../scenarios/trace-events.ts'
import { formatTable } from '../scenarios/format.ts'
import type { Session } from './session.ts'

const maxEntries = 4
const maxEntryLength = 24

const headings = ['node', 'role', 'term', 'vote', 'commit', 'applied', 'data', 'log']

export function statusTable(session: Session, ids: readonly NodeId[]): readonly string[] {
  const rows = [headings, ...ids.map((id) => nodeRow(session.cluster, id))]
  return formatTable(rows, '  ')
}

function nodeRow(cluster: Cluster, id: NodeId): readonly string[] {
  const node = cluster.nodes.find((item) => item.id === id)
  const log = formatLog(cluster, id)
  if (node === undefined) {
    const hardState = cluster.storage(id).hardState()
    return [
      String(id),
      'down',
      String(hardState?.term ?? 0),
      formatVote(hardState?.vote ?? null),
      '-',
      '-',
      '-',
      log,
    ]
  }
  const { role, term, vote, commit, applied, confState } = node.status()
  const isLearner = confState.learners.includes(id)
  const data = node.store.pairs().map(([key, value]) => `${key}=${value}`)
  return [
    String(id),
    isLearner ? 'learner' : role,
    String(term),
    formatVote(vote),
    String(commit),
    String(applied),
    shorten(data.join(' '), 40) || '-',
    log,
  ]
}

function formatVote(vote: NodeId | null): string {
  return vote === null ? '-' : String(vote)
}

/** Formats the last entries with their terms: `3-4: [2] increment x by 1, [2] put y=1`. */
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
  return `[${entry.term}] ${shorten(formatEntry(entry) ?? '(empty)', maxEntryLength)}`
}

function shorten(value: string, maxLength: number): string {
  return value.length > maxLength ? `${value.slice(0, maxLength - 1)}…` : value
}
