/** What happens in the cluster, one line for each event. */

import { type ClusterEvent, eventKinds } from '../scenarios/events.ts'

/** The kinds that can be shown. */
export const shownKinds = [...eventKinds, 'messageLost'] as const

/** One of them. */
export type ShownKind = (typeof shownKinds)[number]

const reasons = {
  timeout: 'election timeout',
  campaign: 'told to',
  transfer: 'told to by the leader',
} as const

/** An event in words. */
export function eventText(event: ClusterEvent): string {
  const { node, term } = event
  switch (event.type) {
    case 'roleChanged':
      return `node ${node}, term ${term}: ${event.from}, now ${event.to}`
    case 'electionStarted':
      return event.preVote
        ? `node ${node} asks whether it would be elected (${reasons[event.reason]})`
        : `node ${node} stands for election in term ${term} (${reasons[event.reason]})`
    case 'voteGranted':
      return `node ${node} gives node ${event.candidate} its ${event.preVote ? 'pre-vote' : 'vote'} for term ${event.voteTerm}`
    case 'leaderElected':
      return `node ${node} leads term ${term}`
    case 'logAppended':
      return (
        `node ${node} appends entry ${event.index} of term ${event.entryTerm}: ${event.command ?? '(empty)'}` +
        (event.replaces ? ', in place of another' : '')
      )
    case 'logCommitted':
      return event.by === 'snapshot'
        ? `node ${node} installs a snapshot up to ${event.index}`
        : `node ${node} knows that entry ${event.index} is committed`
    case 'messageSent':
      return `node ${node} sends node ${event.to} ${event.message}: ${event.detail}`
    case 'messageReceived':
      return `node ${node} gets from node ${event.from} ${event.message}: ${event.detail}`
    case 'messageLost':
      return `${event.message} from node ${node} to node ${event.to} is lost: ${event.why}`
    default:
      return event satisfies never
  }
}
