/** The `--verbose` output: the default output, interleaved with every trace and message event. */

import type { NodeId, RoleName, Term } from 'quorate-raft'
import type { Events } from '../events.ts'
import type { Output } from '../scenario.ts'
import { formatTrace } from './format-trace.ts'
import { type Colorize, textOutput, type Write } from './text.ts'

/** Logs lines such as `[node 2][term 3][follower] election timeout, becoming candidate`. */
export function verboseOutput(write: Write, colorize: Colorize): Output {
  return { ...textOutput(write, colorize), listen: (events) => logEvents(events, write) }
}

function logEvents(events: Events, write: Write): void {
  const roles = new Map<NodeId, RoleName>()
  // roleChanged precedes the event that explains it. That event's line should still show the old role.
  const rolesBefore = new Map<NodeId, RoleName>()
  const roleOf = (node: NodeId): RoleName => rolesBefore.get(node) ?? roles.get(node) ?? 'follower'
  const log = ({ node, term }: { readonly node: NodeId; readonly term: Term }, text: string): void =>
    write(`[node ${node}][term ${term}][${roleOf(node)}] ${text}`)

  events.on('trace', (event) => {
    const { node } = event
    if (event.type === 'roleChanged') {
      roles.set(node, event.to)
      rolesBefore.set(node, event.from)
    }
    const text = formatTrace(event, roleOf(node))
    if (text === null) return
    log(event, text)
    if (event.type !== 'leaderChanged') rolesBefore.delete(node)
  })
  events.on('messageSent', (event) =>
    log(event, `sent ${event.message} to node ${event.to}: ${event.detail}`),
  )
  events.on('messageReceived', (event) =>
    log(event, `received ${event.message} from node ${event.from}: ${event.detail}`),
  )
  events.on('messageLost', (event) =>
    log(event, `${event.message} to node ${event.to} was lost: ${event.reason}`),
  )
}
