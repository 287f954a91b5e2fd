/** Parses command arguments. Invalid input throws InputError. */

import type { NodeId } from 'quorate-raft'
import type { DemoNode } from '../../scenarios/node.ts'
import { InputError, sanitize } from './command.ts'
import type { Session } from './session.ts'

export function parseInteger(name: string, text: string, min: number, max: number): number {
  const number = Number(text)
  if (/^\d+$/.test(text) && number >= min && number <= max) return number
  throw new InputError(`${name} must be an integer from ${min} to ${max}, got '${sanitize(text)}'`)
}

/** Resolves an ID, `leader` or `follower` (the first running node other than the leader). */
export function parseNodeId(session: Session, arg: string): NodeId {
  const { cluster } = session
  if (arg === 'leader') return requireLeader(session).id
  if (arg === 'follower') {
    const leader = cluster.leader()
    const follower = cluster.nodes.find((node) => node !== leader)
    if (follower === undefined) throw new InputError('no follower is running')
    return follower.id
  }
  // Also accept `n1`, the visualizer's notation.
  const [, digits = ''] = /^n?(\d{1,9})$/i.exec(arg) ?? []
  if (digits !== '' && session.ids.includes(Number(digits))) return Number(digits)
  throw new InputError(`unknown node '${sanitize(arg)}'; choose from ${targetNames(session).join(', ')}`)
}

export function runningNode(session: Session, arg: string): DemoNode {
  const id = parseNodeId(session, arg)
  const node = session.cluster.nodes.find((item) => item.id === id)
  if (node === undefined) throw new InputError(`node ${id} is down; 'restart ${id}' brings it back`)
  return node
}

export function requireLeader(session: Session): DemoNode {
  const leader = session.cluster.leader()
  if (leader === null)
    throw new InputError("no leader; check the nodes with 'status', or advance time with 'tick'")
  return leader
}

/** Returns the valid values of a NODE argument. */
export function targetNames(session: Session): readonly string[] {
  return ['leader', 'follower', ...session.ids.map(String)]
}

export function checkArgCount(args: readonly string[], min: number, max: number, usage: string): void {
  if (args.length < min || args.length > max) throw new InputError(`usage: ${usage}`)
}
