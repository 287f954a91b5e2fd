/** The vocabulary for scripting a lesson: actions to perform and events to wait for. */

import type { PeerMessage, TraceEvent } from 'quorate-raft'
import type { Action, Target } from '../../../../tools/sim/core/index.ts'
import type { TraceRecord } from '../trace/record.ts'

export type EventFilter = (record: TraceRecord) => boolean

/** An action to perform, a number of milliseconds to wait, or an event to wait for. */
export type Cue = Action | number | EventFilter

/** Every lesson reads and writes the single key `x`. */
export function write(value: number, node: Target = 'leader'): Action {
  return { kind: 'submit', node, key: 'x', value: String(value) }
}

export function read(node: Target): Action {
  return { kind: 'read', node, key: 'x' }
}

export function crash(node: number): Action {
  return { kind: 'crash', node }
}

export function restart(node: number): Action {
  return { kind: 'restart', node }
}

export function campaign(node: number): Action {
  return { kind: 'campaign', node }
}

/** Separates the given nodes from all others. */
export function separate(...nodes: number[]): Action {
  return { kind: 'partition', nodes }
}

export const heal = separate()

/** Matches a record of the given type, optionally on one node. */
export function recorded(type: TraceRecord['type'], node?: number): EventFilter {
  return (record) =>
    record.type === type && (node === undefined || ('node' in record && record.node === node))
}

/** Matches a core trace event, optionally on one node. */
export function traced(type: TraceEvent['type'], node?: number): EventFilter {
  return (record) =>
    record.type === 'traced' && record.event.type === type && (node === undefined || record.node === node)
}

/** Matches the sending of a message, optionally by one node. */
export const sent = messageFilter('sent')
/** Matches the loss of a message, optionally from one node. */
export const lost = messageFilter('lost')
/** Matches the handling of a message, optionally by one node. */
export const received = messageFilter('received')

function messageFilter(
  stage: 'sent' | 'lost' | 'received',
): (type: PeerMessage['type'], node?: number) => EventFilter {
  return (type, node) => (record) =>
    recorded(stage, node)(record) && 'message' in record && (record.message as PeerMessage).type === type
}

/** Matches a leader's receipt of the acknowledgement that `node` stores the entries up to `index`. */
export function acknowledged(node: number, index: number): EventFilter {
  return (record) =>
    record.type === 'received' &&
    record.message.type === 'MsgAppResp' &&
    record.message.from === node &&
    !record.message.reject &&
    record.message.match === index
}
