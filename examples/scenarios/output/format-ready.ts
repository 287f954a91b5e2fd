/** Formats the cause of a Ready and the steps that process it. */

import type { Entry, PeerMessage, Ready, Snapshot } from 'quorate-raft'
import type { ReadyStep } from '../activity.ts'
import { formatNodes } from '../format.ts'
import { formatEntries, formatMessage } from '../network-events.ts'
import { formatEntry } from '../trace-events.ts'

/** The steps have the numbers that `drainReady` and docs/guide/raw-node.md give them. */
const labels = {
  send: '1 send at once',
  store: '2 store',
  sendAfterWrite: '3 send after write',
  apply: '4 apply',
  advance: '5 advance',
} as const satisfies Record<ReadyStep['type'], string>

const labelWidth = Math.max(...Object.values(labels).map((label) => label.length))

/**
 * Returns a text such as `Ready after tick(), now candidate`.
 * @param call - The node's latest input, or `null` if the previous Ready has caused this one
 */
export function formatCause(call: string | null, softState: Ready['softState']): string {
  const cause = `Ready after ${call ?? 'advance()'}`
  if (softState === null) return cause
  const { role, leader } = softState
  return `${cause}, now ${role}${role === 'follower' && leader !== null ? ` of node ${leader}` : ''}`
}

/** Returns the lines of a step, or none if the step had no work. */
export function formatStep(step: ReadyStep): readonly string[] {
  return describeWork(step).map((work, i) =>
    `${(i === 0 ? labels[step.type] : '').padEnd(labelWidth)}  ${work}`.trimEnd(),
  )
}

function describeWork(step: ReadyStep): readonly string[] {
  switch (step.type) {
    case 'send':
    case 'sendAfterWrite':
      return describeMessages(step.messages)
    case 'store':
      return describeWrite(step.write)
    case 'apply':
      return describeLog(step.snapshot, step.entries)
    case 'advance':
      return [step.ready.readStates.map(({ index }) => `a read is confirmed at index ${index}`).join(', ')]
    default:
      return step satisfies never
  }
}

/** Messages that differ only in their recipient share a line. */
function describeMessages(messages: readonly PeerMessage[]): readonly string[] {
  const groups = Map.groupBy(messages, (message) => `${message.type} (${formatMessage(message)})`)
  return [...groups].map(([text, group]) => `${text} to ${formatNodes(group.map(({ to }) => to))}`)
}

function describeWrite(
  write: Pick<Ready, 'hardState' | 'entries' | 'snapshot' | 'mustSync'>,
): readonly string[] {
  const { hardState, entries, snapshot, mustSync } = write
  const parts = [...describeLog(snapshot, entries)]
  if (hardState !== null) {
    const { term, vote, commit } = hardState
    parts.push(`hardState (term ${term}, vote ${vote ?? 'none'}, commit ${commit})`)
  }
  return parts.length === 0 ? [] : [`${parts.join(', ')}, ${mustSync ? 'with' : 'without'} fsync`]
}

/** Returns one line for a snapshot and the entries that follow it, or none if there is neither. */
function describeLog(snapshot: Snapshot | null, entries: readonly Entry[]): readonly string[] {
  const parts = snapshot === null ? [] : [`snapshot at index ${snapshot.index}`]
  const [first] = entries
  if (first !== undefined) {
    const content = entries.length === 1 ? ` (${formatEntry(first) ?? 'empty'})` : ''
    parts.push(formatEntries(entries) + content)
  }
  return parts.length === 0 ? [] : [parts.join(', ')]
}
