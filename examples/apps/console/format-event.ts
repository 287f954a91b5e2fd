/** Formats cluster events for the `events` command. */

import { type ClusterEvent, eventTypes } from '../../scenarios/events.ts'
import { electionReasons } from '../../scenarios/output/format-trace.ts'

export const printableTypes = [...eventTypes, 'messageLost'] as const

export type PrintableType = (typeof printableTypes)[number]

export function formatEvent(event: ClusterEvent): string {
  const { node, term } = event
  switch (event.type) {
    case 'stateChange':
      return `node ${node} changes from ${event.from} to ${event.to} in term ${term}`
    case 'electionStarted':
      return event.preVote
        ? `node ${node} starts a pre-vote (${electionReasons[event.reason]})`
        : `node ${node} starts an election for term ${term} (${electionReasons[event.reason]})`
    case 'voteGranted':
      return `node ${node} grants node ${event.candidate} its ${event.preVote ? 'pre-vote' : 'vote'} for term ${event.voteTerm}`
    case 'leaderElected':
      return `node ${node} leads term ${term}`
    case 'logAppended':
      return (
        `node ${node} appends entry ${event.index} of term ${event.entryTerm}: ${event.command ?? '(empty)'}` +
        (event.replaces ? ', after truncating its log' : '')
      )
    case 'logCommitted':
      return event.by === 'snapshot'
        ? `node ${node} installs a snapshot up to ${event.index}`
        : `node ${node} commits entry ${event.index}`
    case 'messageSent':
      return `node ${node} sends ${event.message} to node ${event.to}: ${event.detail}`
    case 'messageReceived':
      return `node ${node} receives ${event.message} from node ${event.from}: ${event.detail}`
    case 'messageLost':
      return `${event.message} from node ${node} to node ${event.to} is lost: ${event.reason}`
    default:
      return event satisfies never
  }
}
