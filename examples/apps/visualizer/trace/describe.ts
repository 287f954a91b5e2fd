/** Describes trace records and actions in one sentence, for the caption and the event list. */

import type { ConfChangeRefusal, TraceEvent } from 'quorate-raft'
import type { Action } from '../../../../tools/sim/core/index.ts'
import { reasons } from '../../reasons.ts'
import { formatEntries, formatMessage } from '../stage/format-message.ts'
import { messageName, styleOf } from '../stage/message-style.ts'
import { formatRequest, isRead } from './client.ts'
import { nodeName } from './names.ts'
import type { TraceRecord } from './record.ts'
import { ruleLabels } from './rules.ts'

/** A filter category of the event list. */
export type Topic = 'election' | 'log' | 'message' | 'node' | 'member' | 'action' | 'other'

export interface Description {
  readonly topic: Topic
  readonly node: number | null
  readonly text: string
  /** Whether to show the text in the caption. */
  readonly isNotable: boolean
}

function notable(topic: Topic, node: number | null, text: string): Description {
  return { topic, node, text, isNotable: true }
}

function routine(topic: Topic, node: number | null, text: string): Description {
  return { topic, node, text, isNotable: false }
}

/** Formats a configuration, such as `voters n1 n2 n3`. */
function formatConfig(config: {
  readonly voters: readonly number[]
  readonly votersOutgoing: readonly number[]
  readonly learners: readonly number[]
}): string {
  const { voters, votersOutgoing, learners } = config
  const list = (ids: readonly number[]): string => ids.map((id) => nodeName(id)).join(' ')
  const voterText =
    votersOutgoing.length > 0
      ? `old voters ${list(votersOutgoing)}, new voters ${list(voters)}`
      : `voters ${list(voters)}`
  return learners.length > 0 ? `${voterText}, learners ${list(learners)}` : voterText
}

type RecordFormatters = {
  readonly [Type in TraceRecord['type']]: (
    record: Extract<TraceRecord, { readonly type: Type }>,
  ) => Description | null
}

const recordFormatters: RecordFormatters = {
  traced: (record) => describeTraceEvent(record.event),
  started: (record) => notable('node', record.node, formatStart(record)),
  stopped: (record) => notable('node', record.node, `${nodeName(record.node)} is down`),
  sent: ({ node, message }) =>
    routine(
      'message',
      node,
      `${nodeName(node)} → ${nodeName(message.to)} ${styleOf(message).name}, ${formatMessage(message)}`,
    ),
  lost: ({ node, message }) =>
    routine(
      'message',
      node,
      `The ${styleOf(message).name} from ${nodeName(node)} to ${nodeName(message.to)} is lost`,
    ),
  refused: (record) =>
    routine(
      'message',
      record.node,
      `${nodeName(record.node)} rejects the ${styleOf(record.message).name} as invalid (${record.code})`,
    ),
  synced: (record) =>
    routine(
      'log',
      record.node,
      `${nodeName(record.node)} has synced: its log is durable up to ${record.lastIndex}`,
    ),
  applied: (record) => routine('log', record.node, `${nodeName(record.node)} applies entry ${record.index}`),
  configured: (record) =>
    notable(
      'member',
      record.node,
      `${nodeName(record.node)} applies the configuration at index ${record.index}: ${formatConfig(record.confState)}`,
    ),
  snapshotted: (record) =>
    notable(
      'log',
      record.node,
      `${nodeName(record.node)} takes a snapshot at index ${record.index} and compacts its log (§7)`,
    ),
  restored: (record) =>
    notable(
      'log',
      record.node,
      `${nodeName(record.node)} installs the snapshot at index ${record.index} (§7)`,
    ),
  action: ({ action, refused }) => {
    const text = formatAction(action)
    return text === null || refused !== null ? null : notable('action', null, text)
  },
  requested: (record) =>
    notable('action', record.node, `The client asks ${nodeName(record.node)} to ${formatRequest(record)}`),
  responded: (record) => notable('action', record.node, formatResponse(record)),
  failed: (record) => notable('other', null, `✗ ${record.invariant}: ${record.message}`),
  raw: ({ node, text }) => notable('other', node, text),
  arrived: () => null,
  received: () => null,
  status: () => null,
  stored: () => null,
}

/** Describes a record. Returns `null` for records that only update the view. */
export function describeRecord(record: TraceRecord): Description | null {
  return (recordFormatters[record.type] as (record: TraceRecord) => Description | null)(record)
}

function formatStart({ at, node, log, isLive }: Extract<TraceRecord, { type: 'started' }>): string {
  const name = nodeName(node)
  if (isLive) return `The page has connected to ${name}`
  if (at === 0) return `${name} starts for the first time`
  return log.snapshot === null && log.entries.length === 0
    ? `${name} starts with an empty disk, and waits for the leader to send it the log`
    : `${name} restarts with the log on its disk. It has to learn again from the leader how much of it is committed.`
}

const outcomes = {
  done: 'has succeeded',
  lost: 'has failed',
  unknown: 'may or may not take effect',
} as const

function formatResponse({
  node,
  request,
  status,
  reason,
}: Extract<TraceRecord, { type: 'responded' }>): string {
  const outcome = status === 'unknown' && isRead(request) ? 'has no response' : outcomes[status]
  const text = `The request to ${formatRequest(request)} at ${nodeName(node)} ${outcome}`
  return reason === undefined ? text : `${text}: ${reason}`
}

type EventFormatters = {
  readonly [Type in TraceEvent['type']]: (event: Extract<TraceEvent, { readonly type: Type }>) => Description
}

const voteRejections = {
  'stale-term': 'the candidate’s term is stale',
  'already-voted': 'it has already voted in this term (§5.2)',
  'leader-known': 'it already has a leader (thesis §4.2.3)',
  'stale-log': 'its own log is more up to date (§5.4.1)',
  'lower-priority': 'its own priority is higher',
} as const

const transferFailures = {
  timeout: 'it timed out (thesis §3.10)',
  replaced: 'another transfer replaced it',
  removed: 'the target is no longer a voter',
} as const

const ignoredMessageReasons = {
  'stale-term': 'it is from an earlier term (§5.1)',
  'not-a-member': 'the sender is not a member',
} as const

const ignoredSnapshotReasons = {
  stale: 'it has already committed that index',
  'not-a-member': 'the snapshot does not list it as a member',
  matches: 'its log already has that entry',
} as const

const eventFormatters: EventFormatters = {
  electionStarted: ({ node, term, preVote, reason }) => {
    const cause = {
      timeout: 'after a timeout',
      campaign: 'on request',
      transfer: 'for a leadership transfer',
    }[reason]
    const text = preVote ? `a pre-vote ${cause} (thesis §9.6)` : `an election in term ${term} ${cause} (§5.2)`
    return notable('election', node, `${nodeName(node)} starts ${text}`)
  },
  electionSkipped: (event) =>
    notable(
      'election',
      event.node,
      `${nodeName(event.node)} cannot start an election: ${formatReason(event.reason)}`,
    ),
  voteGranted: (event) =>
    notable(
      'election',
      event.node,
      `${nodeName(event.node)} grants ${nodeName(event.candidate)} its ${event.preVote ? 'pre-vote' : 'vote'} for term ${event.voteTerm} (§5.2)`,
    ),
  voteRejected: (event) =>
    notable(
      'election',
      event.node,
      `${nodeName(event.node)} rejects the ${event.preVote ? 'pre-vote' : 'vote'} request from ${nodeName(event.candidate)}: ${voteRejections[event.reason]}`,
    ),
  voteIgnored: (event) =>
    notable(
      'election',
      event.node,
      `${nodeName(event.node)} has an active leader and ignores the vote request from ${nodeName(event.candidate)} (thesis §4.2.3)`,
    ),
  voteCounted: (event) =>
    routine(
      'election',
      event.node,
      `${nodeName(event.node)} counts a ${event.granted ? 'vote' : 'rejection'} from ${nodeName(event.voter)}`,
    ),
  electionLost: (event) => notable('election', event.node, `${nodeName(event.node)} loses the election`),
  leaderElected: (event) =>
    notable(
      'election',
      event.node,
      `${nodeName(event.node)} has a majority and leads term ${event.term} (§5.2)`,
    ),
  steppedDown: (event) =>
    notable(
      'election',
      event.node,
      event.reason === 'removed'
        ? `${nodeName(event.node)} steps down: it is no longer a voter`
        : `${nodeName(event.node)} steps down: it has lost contact with a majority (thesis §6.2)`,
    ),
  roleChanged: (event) =>
    routine('election', event.node, `${nodeName(event.node)}: ${event.from} → ${event.to}`),
  termChanged: (event) =>
    routine('election', event.node, `${nodeName(event.node)} enters term ${event.term}`),
  leaderChanged: (event) =>
    routine(
      'election',
      event.node,
      event.leader === null
        ? `${nodeName(event.node)} has no leader`
        : `${nodeName(event.node)} follows ${nodeName(event.leader)}`,
    ),
  entriesAppended: (event) =>
    event.truncatedFrom === null
      ? routine('log', event.node, `${nodeName(event.node)} appends ${formatEntries(event.entries)}`)
      : notable(
          'log',
          event.node,
          `${nodeName(event.node)} discards conflicting entries from index ${event.truncatedFrom} and appends ${formatEntries(event.entries)} (§5.3)`,
        ),
  appendRejected: (event) =>
    notable(
      'log',
      event.node,
      `${nodeName(event.node)} rejects an append: no matching entry at index ${event.prevLogIndex} (§5.3)`,
    ),
  committed: (event) =>
    notable('log', event.node, `${nodeName(event.node)} advances its commit index to ${event.to} (§5.4.2)`),
  configChanged: (event) =>
    routine('member', event.node, `${nodeName(event.node)}: ${formatConfig(event.confState)}`),
  confChangeRefused: describeDroppedProposal,
  snapshotSent: (event) =>
    notable(
      'log',
      event.node,
      `${nodeName(event.node)} sends ${nodeName(event.to)} the snapshot at index ${event.index}: the missing entries are compacted (§7)`,
    ),
  transferStarted: (event) =>
    notable(
      'election',
      event.node,
      `${nodeName(event.node)} transfers leadership to ${nodeName(event.target)} (thesis §3.10)`,
    ),
  transferAborted: (event) =>
    notable(
      'election',
      event.node,
      `${nodeName(event.node)} aborts the transfer to ${nodeName(event.target)}: ${transferFailures[event.reason]}`,
    ),
  proposalDropped: describeDroppedProposal,
  readDropped: ({ node, reason }) =>
    routine('log', node, `${nodeName(node)} drops a read: ${reasons[reason]}`),
  messageIgnored: ({ node, from, message, reason }) =>
    routine(
      reason === 'stale-term' ? 'election' : 'member',
      node,
      `${nodeName(node)} ignores the ${messageName(message)} from ${nodeName(from)}: ${ignoredMessageReasons[reason]}`,
    ),
  snapshotIgnored: ({ node, index, reason }) =>
    routine(
      'log',
      node,
      `${nodeName(node)} ignores the snapshot at index ${index}: ${ignoredSnapshotReasons[reason]}`,
    ),
  snapshotRestored: ({ node, index }) =>
    routine('log', node, `${nodeName(node)} replaces its log with the snapshot at index ${index}`),
  snapshotWithheld: ({ node, to, index }) =>
    routine(
      'log',
      node,
      `${nodeName(node)} does not send the snapshot at index ${index}: it does not list ${nodeName(to)} as a member`,
    ),
}

/** The reasons for which the leader drops only membership changes. */
const changeRefusals: ReadonlySet<string> = new Set<ConfChangeRefusal>([
  'conf-change-in-progress',
  'already-joint',
  'not-joint',
  'invalid-conf-change',
])

function describeDroppedProposal({ node, reason }: { node: number; reason: string }): Description {
  return changeRefusals.has(reason)
    ? notable('member', node, `${nodeName(node)} rejects the membership change: ${formatReason(reason)}`)
    : notable('log', node, `${nodeName(node)} drops a proposal: ${formatReason(reason)}`)
}

function describeTraceEvent(event: TraceEvent): Description {
  return (eventFormatters[event.type] as (event: TraceEvent) => Description)(event)
}

/** Returns `null` for an action whose effect has a record of its own. */
function formatAction(action: Action): string | null {
  switch (action.kind) {
    case 'submit':
    case 'read':
    case 'crash':
    case 'restart':
      return null
    case 'pause':
    case 'resume':
      return `${formatTarget(action.node)} ${action.kind}s`
    case 'campaign':
      return `${formatTarget(action.node)} is asked to start an election`
    case 'transfer':
      return `Transfer leadership to ${nodeName(action.to)}`
    case 'change':
      return action.changes.length === 0
        ? 'Leave the joint configuration'
        : `Membership: ${action.changes.map(({ type, nodeId }) => `${changeLabels[type]} ${nodeName(nodeId)}`).join(', ')}`
    case 'partition':
      return action.nodes.length === 0
        ? 'The network is repaired'
        : `A partition cuts off ${action.nodes.map((id) => nodeName(id)).join(', ')}`
    case 'delay':
      return `Messages are delayed by ${action.delay / 1000} ms`
    case 'rule':
      return `The rule “${ruleLabels[action.rule]}” is ${action.isEnabled ? 'on' : 'off'} from now on`
  }
}

const changeLabels = {
  AddNode: 'voter',
  RemoveNode: 'remove',
  AddLearnerNode: 'learner',
  UpdateNode: 'update',
} as const

function formatTarget(target: number | 'leader'): string {
  return target === 'leader' ? 'the leader' : nodeName(target)
}

/** Explains a reason code of the core. The reasons of the sources are already words, and stay unchanged. */
export function formatReason(reason: string): string {
  return (reasons as Readonly<Record<string, string>>)[reason] ?? reason
}
