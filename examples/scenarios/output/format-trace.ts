/** Formats trace events for the verbose log. */

import type { ConfChangeRefusal, RoleName, TraceEvent } from 'quorate-raft'
import { formatEntry } from '../trace-events.ts'

type EventOf<Type extends TraceEvent['type']> = Extract<TraceEvent, { readonly type: Type }>

export const electionReasons = {
  timeout: 'election timeout',
  campaign: 'campaign requested',
  transfer: 'leadership transfer',
} as const

/** The reasons for which the leader drops only membership changes. */
const changeRefusals: ReadonlySet<string> = new Set<ConfChangeRefusal>([
  'conf-change-in-progress',
  'already-joint',
  'not-joint',
  'invalid-conf-change',
])

/**
 * Returns the log line for an event, or `null` if another event's line covers it.
 * @param role - The node's role before the event.
 */
export function formatTrace(event: TraceEvent, role: RoleName): string | null {
  switch (event.type) {
    case 'termChanged':
      return null // Every line shows the term.
    case 'roleChanged':
      // electionStarted and leaderElected log the other role changes, with their cause.
      return event.to === 'follower' ? 'becoming follower' : null
    case 'leaderChanged':
      return formatLeader(event)
    case 'electionStarted':
      return formatElection(event, role)
    case 'electionSkipped':
      return `cannot start an election: ${event.reason}`
    case 'voteGranted':
    case 'voteRejected':
    case 'voteIgnored':
    case 'voteCounted':
      return formatVote(event)
    case 'electionLost':
      return event.preVote ? 'lost the pre-vote' : 'lost the election'
    case 'leaderElected':
      return `elected leader of term ${event.term}, becoming leader`
    case 'steppedDown':
      return event.reason === 'removed'
        ? 'removed from the voters, stepping down'
        : 'lost quorum, stepping down'
    case 'messageIgnored':
      return `ignored ${event.message} from node ${event.from}: ${event.reason}`
    case 'entriesAppended':
      return formatAppend(event)
    case 'appendRejected':
      return `rejected an append: no matching entry at index ${event.prevLogIndex}`
    case 'committed':
      return `committed index ${event.to}`
    case 'proposalDropped':
    case 'confChangeRefused':
      return changeRefusals.has(event.reason)
        ? `rejected a membership change: ${event.reason}`
        : `dropped a proposal: ${event.reason}`
    case 'configChanged':
      return formatConfig(event)
    case 'snapshotSent':
      return `sent node ${event.to} a snapshot at index ${event.index}`
    case 'snapshotWithheld':
      return `cannot send the snapshot at index ${event.index}: its configuration excludes node ${event.to}`
    case 'snapshotRestored':
      return `installed a snapshot at index ${event.index}`
    case 'snapshotIgnored':
      return `ignored a snapshot at index ${event.index}: ${event.reason}`
    case 'readDropped':
      return `dropped a read: ${event.reason}`
    case 'transferStarted':
      return `transferring leadership to node ${event.target}`
    case 'transferAborted':
      return `aborted the leadership transfer to node ${event.target}: ${event.reason}`
    default:
      return event satisfies never
  }
}

function formatElection({ reason, preVote }: EventOf<'electionStarted'>, role: RoleName): string {
  if (preVote) return `${electionReasons[reason]}, becoming pre-candidate`
  return `${role === 'pre-candidate' ? 'won the pre-vote' : electionReasons[reason]}, becoming candidate`
}

function formatLeader({ node, leader }: EventOf<'leaderChanged'>): string | null {
  if (leader === node) return null
  return leader === null ? 'has no leader' : `following node ${leader}`
}

function formatVote(event: EventOf<'voteGranted' | 'voteRejected' | 'voteIgnored' | 'voteCounted'>): string {
  const vote = event.preVote ? 'pre-vote' : 'vote'
  if (event.type === 'voteCounted')
    return `${vote} ${event.granted ? 'granted' : 'rejected'} by node ${event.voter}`
  const subject = `${vote} for node ${event.candidate} in term ${event.voteTerm}`
  if (event.type === 'voteGranted') return `granted ${subject}`
  return event.type === 'voteRejected'
    ? `rejected ${subject}: ${event.reason}`
    : `ignored a request to ${subject}`
}

function formatAppend({ entries, truncatedFrom }: EventOf<'entriesAppended'>): string {
  const description = entries.map((entry) => `${entry.index} (${formatEntry(entry) ?? 'empty'})`).join(', ')
  return `appended ${description}${truncatedFrom === null ? '' : `, overwriting from index ${truncatedFrom}`}`
}

function formatConfig({ confState: { voters, votersOutgoing, learners } }: EventOf<'configChanged'>): string {
  const parts = [`voters ${voters.join(', ')}`]
  if (votersOutgoing.length > 0) parts.push(`outgoing voters ${votersOutgoing.join(', ')}`)
  if (learners.length > 0) parts.push(`learners ${learners.join(', ')}`)
  return `configuration: ${parts.join('; ')}`
}
