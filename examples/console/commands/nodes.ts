/** What is done to nodes: they crash and come back, join and go, and hand leadership on. */

import type { ConfChangeResult, ConfChangeType, LogIndex, NodeId, TransferRefusal } from 'quorate'

import type { DemoNode } from '../../scenarios/node.ts'
import { nodesText } from '../../scenarios/words.ts'
import { type Command, InputError, type Later } from '../command.ts'
import type { Session } from '../session.ts'
import { checkCount, idOf, leaderOf, runningNode, targetNames, wholeNumber } from '../targets.ts'

const maxNodes = 9

export const kill: Command = {
  name: 'kill',
  usage: 'kill NODE',
  summary: 'crash a node; what it has written stays',
  run(session, words) {
    checkCount(words, 1, 1, kill.usage)
    const id = idOf(session, words[0] ?? '')
    if (session.cluster.crashed.includes(id)) throw new InputError(`node ${id} is down already`)
    session.cluster.crash(id)
    return { lines: [`node ${id} is down`] }
  },
  complete: targetNames,
}

export const restart: Command = {
  name: 'restart',
  usage: 'restart [NODE]',
  summary: 'start a node that is down, or all that are',
  run(session, words) {
    checkCount(words, 0, 1, restart.usage)
    const { crashed } = session.cluster
    const [word] = words
    if (word === undefined && crashed.length === 0) throw new InputError('no node is down')
    const ids = word === undefined ? crashed : [idOf(session, word)]
    const running = ids.find((id) => !crashed.includes(id))
    if (running !== undefined) throw new InputError(`node ${running} runs; 'kill ${running}' first`)
    for (const id of ids) session.cluster.restart(id)
    return { lines: [`${nodesText(ids)} started again`] }
  },
  complete: ({ cluster }) => cluster.crashed.map(String),
}

const refusals: Readonly<Record<TransferRefusal, string>> = {
  'no-leader': 'it does not lead any more',
  'not-a-voter': 'only a voter can lead',
  'already-leader': 'it leads already',
  'in-progress': 'it is doing so already',
}

export const transfer: Command = {
  name: 'transfer',
  usage: 'transfer NODE',
  summary: 'hand leadership to this node',
  run(session, words) {
    checkCount(words, 1, 1, transfer.usage)
    const target = runningNode(session, words[0] ?? '')
    const leader = leaderOf(session)
    const { refused } = session.cluster.act(leader, () => leader.transferLeadership(target.id))
    if (refused !== undefined)
      throw new InputError(`node ${leader.id} does not hand over to node ${target.id}: ${refusals[refused]}`)
    return {
      lines: [`node ${leader.id} hands leadership to node ${target.id}`],
      later: {
        check: () => (session.cluster.leader()?.id === target.id ? [] : null),
        giveUp: () => [`node ${target.id} does not lead: it could not be reached, or not be elected`],
      },
    }
  },
  complete: targetNames,
}

export const add: Command = {
  name: 'add',
  usage: 'add [ID] [learner]',
  summary: 'a new node joins: first as a learner, then with a vote',
  run(session, words) {
    checkCount(words, 0, 2, add.usage)
    const stays = words.at(-1) === 'learner'
    const [word, ...more] = stays ? words.slice(0, -1) : words
    if (more.length > 0) throw new InputError(`usage: ${add.usage}`)
    if (session.ids.length >= maxNodes)
      throw new InputError(`there are ${maxNodes} nodes already, which is the most`)
    const leader = leaderOf(session)
    const id = session.freeId(word === undefined ? null : wholeNumber('an id', word, 1, 999_999_999))
    const first = change(session, leader, 'AddLearnerNode', id)
    session.join(id)
    return {
      lines: [`node ${id} starts empty; node ${leader.id} appends the change as entry ${first}`],
      later: joining(session, id, stays),
    }
  },
  complete: () => ['learner'],
}

export const remove: Command = {
  name: 'remove',
  usage: 'remove NODE',
  summary: 'take a node out of the group, and switch it off',
  run(session, words) {
    checkCount(words, 1, 1, remove.usage)
    const id = idOf(session, words[0] ?? '')
    const leader = leaderOf(session)
    const index = change(session, leader, 'RemoveNode', id)
    return {
      lines: [`node ${leader.id} appends the removal of node ${id} as entry ${index}`],
      later: leaving(session, id, index),
    }
  },
  complete: targetNames,
}

/** Asks for one change of the members. @returns its index @throws InputError if the leader does not take it */
function change(session: Session, leader: DemoNode, type: ConfChangeType, nodeId: NodeId): LogIndex {
  const { index, refused, dropped } = propose(session, leader, type, nodeId)
  if (index !== undefined && refused === undefined) return index
  const why =
    refused === 'conf-change-in-progress'
      ? 'the last change is not over yet'
      : (refused ?? dropped ?? 'it does not lead')
  throw new InputError(`node ${leader.id} does not change the members: ${why}`)
}

function propose(session: Session, leader: DemoNode, type: ConfChangeType, nodeId: NodeId): ConfChangeResult {
  return session.cluster.act(leader, () => leader.proposeMembership([{ type, nodeId }]))
}

/** Learner, caught up, voter. */
function joining(session: Session, id: NodeId, stays: boolean): Later {
  let promotion: LogIndex | undefined
  return {
    check() {
      const leader = session.cluster.leader()
      if (leader === null) return null
      const { confState, progress, lastIndex, applied } = leader.status()
      if (confState.voters.includes(id))
        return [
          `node ${id} votes: the voters are ${confState.voters.join(', ')} (tick ${session.cluster.now})`,
        ]
      const match = progress.find((each) => each.id === id)?.match ?? 0
      if (!confState.learners.includes(id) || match < lastIndex) return null
      if (stays) return [`node ${id} has caught up, and is a learner (tick ${session.cluster.now})`]
      // Asked for once, and again by the next leader if this one has lost it.
      if (promotion !== undefined && applied < promotion) return null
      const { index, refused } = propose(session, leader, 'AddNode', id)
      if (refused === undefined) promotion = index
      return null
    },
    giveUp: () => [`node ${id} is no voter yet: the change is not committed`],
  }
}

function leaving(session: Session, id: NodeId, index: LogIndex): Later {
  const { cluster } = session
  return {
    check() {
      const knows = cluster.nodes.find((node) => {
        const { applied, confState } = node.status()
        return (
          node.id !== id && applied >= index && ![...confState.voters, ...confState.learners].includes(id)
        )
      })
      if (knows === undefined) return null
      cluster.remove(id)
      const { voters } = knows.status().confState
      return [`node ${id} is out and switched off: the voters are ${voters.join(', ')} (tick ${cluster.now})`]
    },
    giveUp: () => [`node ${id} is not removed: the change is not committed`],
  }
}
