/** Converts the core's trace events to cluster events. */

import type { Entry, Trace, TraceEvent } from 'quorate-raft'
import { formatData } from './command.ts'
import type { ClusterEvent, EventFeed } from './events.ts'

/** Returns a `RaftOptions.trace` callback that publishes each trace event and the events derived from it. */
export function tracePublisher(feed: EventFeed, now: () => number): Trace {
  return (event) => {
    feed.publishTrace(event, now())
    for (const derived of toClusterEvents(event, now())) feed.publish(derived)
  }
}

function toClusterEvents(trace: TraceEvent, tick: number): readonly ClusterEvent[] {
  const { type, node, term } = trace
  const base = { tick, node, term }
  if (type === 'roleChanged') return [{ type: 'stateChange', ...base, from: trace.from, to: trace.to }]
  if (type === 'electionStarted')
    return [{ type: 'electionStarted', ...base, reason: trace.reason, preVote: trace.preVote }]
  if (type === 'leaderElected') return [{ type: 'leaderElected', ...base }]
  if (type === 'snapshotRestored')
    return [{ type: 'logCommitted', ...base, index: trace.index, by: 'snapshot' }]
  if (type === 'voteGranted') {
    const { candidate, voteTerm, preVote } = trace
    return [{ type: 'voteGranted', ...base, candidate, voteTerm, preVote }]
  }
  const events: ClusterEvent[] = []
  if (type === 'entriesAppended') {
    const replaces = trace.truncatedFrom !== null
    for (const entry of trace.entries) {
      const { index, term: entryTerm } = entry
      events.push({ type: 'logAppended', ...base, index, entryTerm, command: formatEntry(entry), replaces })
    }
  } else if (type === 'committed') {
    for (let index = trace.from + 1; index <= trace.to; index++)
      events.push({ type: 'logCommitted', ...base, index, by: 'entries' })
  }
  return events
}

/** Formats an entry's payload. Returns `null` for an empty entry. */
export function formatEntry(entry: Entry): string | null {
  if (entry.type === 'EntryNormal') return entry.data === null ? null : formatData(entry.data)
  if (entry.change === null) return 'leave joint configuration'
  if (entry.change.version === 1) return `${entry.change.type} ${entry.change.nodeId}`
  return entry.change.changes.map(({ type, nodeId }) => `${type} ${nodeId}`).join(', ')
}
