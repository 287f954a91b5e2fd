/** Node commands: `kill`, `restart`, `transfer`, `add` and `remove`. */

import type { ConfChangeResult, ConfChangeType, LogIndex, NodeId } from 'quorate-raft'
import { formatNodes } from '../../../scenarios/format.ts'
import type { DemoNode } from '../../../scenarios/node.ts'
import { reasons } from '../../reasons.ts'
import {
  checkArgCount,
  parseNodeId,
  requireLeader,
  runningNode,
  targetNames,
  parseInteger,
} from '../arguments.ts'
import { type Command, InputError } from '../command.ts'
import type { PendingOperation, Session } from '../session.ts'

const maxNodes = 9

export const kill: Command = {
  name: 'kill',
  usage: 'kill NODE',
  summary: 'crash a node, keeping its storage',
  run(session, args) {
    checkArgCount(args, 1, 1, kill.usage)
    const id = parseNodeId(session, args[0] ?? '')
    if (session.cluster.crashed.includes(id)) throw new InputError(`node ${id} is already down`)
    session.cluster.crash(id)
    return { lines: [`node ${id} is down`] }
  },
  complete: targetNames,
}

export const restart: Command = {
  name: 'restart',
  usage: 'restart [NODE]',
  summary: 'restart a crashed node (default: all crashed nodes)',
  run(session, args) {
    checkArgCount(args, 0, 1, restart.usage)
    const { crashed } = session.cluster
    const [arg] = args
    if (arg === undefined && crashed.length === 0) throw new InputError('no node is down')
    const ids = arg === undefined ? crashed : [parseNodeId(session, arg)]
    const running = ids.find((id) => !crashed.includes(id))
    if (running !== undefined) throw new InputError(`node ${running} is running; 'kill ${running}' first`)
    for (const id of ids) session.cluster.restart(id)
    return { lines: [`${formatNodes(ids)} restarted`] }
  },
  complete: ({ cluster }) => cluster.crashed.map(String),
}

export const transfer: Command = {
  name: 'transfer',
  usage: 'transfer NODE',
  summary: 'transfer leadership to a node',
  run(session, args) {
    checkArgCount(args, 1, 1, transfer.usage)
    const target = runningNode(session, args[0] ?? '')
    const leader = requireLeader(session)

    // The core refuses a transfer to the leader too, but first aborts a transfer that is in progress.
    const refused =
      target === leader
        ? 'already-leader'
        : session.cluster.act(leader, () => leader.transferLeadership(target.id)).refused
    if (refused !== undefined) {
      throw new InputError(
        `node ${leader.id} cannot transfer leadership to node ${target.id}: ${reasons[refused]}`,
      )
    }
    return {
      lines: [`node ${leader.id} transfers leadership to node ${target.id}`],
      pending: {
        poll: () => (session.cluster.leader()?.id === target.id ? [] : null),
        onTimeout: () => [`the leadership transfer to node ${target.id} timed out`],
      },
    }
  },
  complete: targetNames,
}

export const add: Command = {
  name: 'add',
  usage: 'add [ID] [learner]',
  summary: 'add a node as a learner, then promote it to voter',
  run(session, args) {
    checkArgCount(args, 0, 2, add.usage)
    const learnerOnly = args.at(-1) === 'learner'
    const [arg, ...extra] = learnerOnly ? args.slice(0, -1) : args
    if (extra.length > 0) throw new InputError(`usage: ${add.usage}`)
    if (session.ids.length >= maxNodes)
      throw new InputError(`there are ${maxNodes} nodes, which is the maximum`)
    const leader = requireLeader(session)
    const { nextId } = session
    const id = arg === undefined ? nextId : parseInteger('ID', arg, 1, 999_999_999)
    if (id < nextId) throw new InputError(`ID ${id} is unavailable; use ${nextId} or higher`)
    const index = proposeOrThrow(session, leader, 'AddLearnerNode', id)
    session.join(id)
    return {
      lines: [`node ${id} starts empty; node ${leader.id} appends the change as entry ${index}`],
      pending: waitForJoin(session, id, learnerOnly),
    }
  },
  complete: () => ['learner'],
}

export const remove: Command = {
  name: 'remove',
  usage: 'remove NODE',
  summary: 'remove a node from the cluster and stop it',
  run(session, args) {
    checkArgCount(args, 1, 1, remove.usage)
    const id = parseNodeId(session, args[0] ?? '')
    const leader = requireLeader(session)
    const index = proposeOrThrow(session, leader, 'RemoveNode', id)
    return {
      lines: [`node ${leader.id} appends the removal of node ${id} as entry ${index}`],
      pending: waitForRemoval(session, id, index),
    }
  },
  complete: targetNames,
}

/** Proposes a membership change and returns its index. @throws InputError if the leader rejects it */
function proposeOrThrow(session: Session, leader: DemoNode, type: ConfChangeType, nodeId: NodeId): LogIndex {
  const { index, dropped } = propose(session, leader, type, nodeId)
  if (index !== undefined) return index
  throw new InputError(
    `node ${leader.id} rejected the membership change: ${reasons[dropped ?? 'not-leader']}`,
  )
}

function propose(session: Session, leader: DemoNode, type: ConfChangeType, nodeId: NodeId): ConfChangeResult {
  return session.cluster.act(leader, () => leader.proposeMembership([{ type, nodeId }]))
}

/** Waits for a new learner to catch up, then promotes it unless `learnerOnly` is set. */
function waitForJoin(session: Session, id: NodeId, learnerOnly: boolean): PendingOperation {
  let promotionIndex: LogIndex | undefined
  return {
    poll() {
      const leader = session.cluster.leader()
      if (leader === null) return null
      const { confState, progress, lastIndex, applied } = leader.status()
      if (confState.voters.includes(id)) {
        return [
          `node ${id} is promoted: the voters are ${confState.voters.join(', ')} (tick ${session.cluster.now})`,
        ]
      }
      const match = progress.find((item) => item.id === id)?.match ?? 0
      if (!confState.learners.includes(id) || match < lastIndex) return null
      if (learnerOnly) return [`node ${id} has caught up as a learner (tick ${session.cluster.now})`]
      // Propose the promotion again only if a different entry was applied at its index.
      if (promotionIndex !== undefined && applied < promotionIndex) return null
      promotionIndex = propose(session, leader, 'AddNode', id).index
      return null
    },
    onTimeout: () => [`timed out waiting for node ${id} to join`],
  }
}

function waitForRemoval(session: Session, id: NodeId, index: LogIndex): PendingOperation {
  const { cluster } = session
  return {
    poll() {
      const updatedPeer = cluster.nodes.find((node) => {
        const { applied, confState } = node.status()
        return (
          node.id !== id && applied >= index && ![...confState.voters, ...confState.learners].includes(id)
        )
      })
      if (updatedPeer === undefined) return null
      cluster.remove(id)
      const { voters } = updatedPeer.status().confState
      return [`node ${id} is removed and stopped: the voters are ${voters.join(', ')} (tick ${cluster.now})`]
    },
    onTimeout: () => [`timed out waiting for the removal of node ${id} to commit`],
  }
}
