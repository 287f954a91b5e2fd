/**
 * Generates routine activity: proposals, Ready processing, message delivery and loss, ticks and compaction.
 */

import { command, type Step } from '../script.ts'
import {
  allIds,
  recordProposals,
  pickNode,
  pickLikelyFollower,
  pickLikelyLeader,
  recordStabilized,
  type ClusterModel,
} from './model.ts'
import type { Rng } from './rng.ts'

/** Proposes one or more commands on the same node. */
export function propose(rng: Rng, model: ClusterModel): readonly Step[] {
  const proposer = pickLikelyLeader(rng, model)
  const count = rng.weighted<number>([
    [60, 1],
    [20, 2],
    [12, 3],
    [8, 6],
  ])
  return Array.from({ length: count }, () => {
    recordProposals(model, proposer, 1)
    return command(`propose ${proposer} ${nextPayload(rng, model)}`)
  })
}

/** Returns a unique payload of varying length, occasionally with characters that need escaping. */
function nextPayload(rng: Rng, model: ClusterModel): string {
  model.proposals++
  const plain = `p${model.proposals}`
  if (rng.chance(75)) return plain
  if (rng.chance(85)) return plain + '-'.repeat(rng.int(1, 60))
  return plain + rng.pick(['"q"', 'é', '日本', '\\n', "'", '\u200b', '🙂', '#', '(1,2)'])
}

/** Stabilizes all nodes or a subset. */
export function stabilize(rng: Rng, model: ClusterModel): readonly Step[] {
  const words = ['stabilize']
  if (rng.chance(60)) recordStabilized(model)
  else words.push(...pickIds(rng, model, true))
  if (rng.chance(12))
    words.push(`log-level=${rng.pick(['none', 'NONE', 'debug', 'info', 'Warn', 'error', 'fatal'])}`)
  return [command(words.join(' '))]
}

export function stabilizeAll(model: ClusterModel): Step {
  recordStabilized(model)
  return command('stabilize')
}

export function processReady(rng: Rng, model: ClusterModel): readonly Step[] {
  return [command(['process-ready', ...pickIds(rng, model, false)].join(' '))]
}

export function processThread(rng: Rng, model: ClusterModel): readonly Step[] {
  const thread = rng.pick(['append', 'append', 'apply'])
  const ids = pickIds(rng, model, false).join(' ')
  return Array.from({ length: rng.int(1, 2) }, () => command(`process-${thread}-thread ${ids}`))
}

const types = [
  'MsgApp',
  'MsgAppResp',
  'MsgVote',
  'MsgVoteResp',
  'MsgPreVote',
  'MsgPreVoteResp',
  'MsgHeartbeat',
  'MsgHeartbeatResp',
  'MsgSnap',
  'MsgTransferLeader',
  'MsgTimeoutNow',
  'MsgProp',
  'MsgStorageAppendResp',
  'MsgStorageApplyResp',
] as const

/** Delivers messages to some nodes and drops messages to others. */
export function deliver(rng: Rng, model: ClusterModel): readonly Step[] {
  const words = ['deliver-msgs']
  const drops = rng.chance(25)
  const recipients = drops && rng.chance(60) ? [] : pickIds(rng, model, false)
  words.push(...recipients)
  if (rng.chance(20)) words.push(`type=${rng.pick(types)}`)
  if (drops) {
    const droppable = allIds(model).filter((id) => !recipients.includes(String(id)))
    // Messages to a nonexistent node can be dropped, but not delivered.
    if (rng.chance(10)) droppable.push(model.nodes + 1)
    const dropped = rng.sample(droppable, rng.int(1, 3))
    if (dropped.length > 0) words.push(`drop=(${dropped.join(',')})`)
  }
  if (words.length === 1) words.push(String(pickNode(rng, model)))
  return [command(words.join(' '))]
}

/** Advances the clock of one node. */
export function tick(rng: Rng, model: ClusterModel): readonly Step[] {
  const isHeartbeat = rng.chance(60)
  const id = isHeartbeat ? pickLikelyLeader(rng, model) : pickNode(rng, model)
  const name = isHeartbeat ? 'tick-heartbeat' : 'tick-election'
  return Array.from({ length: rng.int(1, 3) }, () => {
    const timeout = rng.weighted([
      [50, 3],
      [20, 4],
      [15, 5],
      [15, rng.int(1, 9)],
    ])
    return tickOnce(name, id, timeout)
  })
}

/** Sets the election timeout before ticking, because the two implementations use different random sources. */
export function tickOnce(name: string, id: number, timeout: number): Step {
  return [
    { text: `set-randomized-election-timeout ${id} timeout=${timeout}`, input: '' },
    { text: `${name} ${id}`, input: '' },
  ]
}

/** Compacts a prefix of the log that is probably applied. The Go harness skips the command if it is not. */
export function compact(rng: Rng, model: ClusterModel): readonly Step[] {
  const { bootstrapIndex, committed } = model
  const length = Math.floor((committed - bootstrapIndex) * (rng.chance(4) ? 1 : rng.pick([0.3, 0.4, 0.5])))
  if (length < 1) return printState(rng, model)
  const id = rng.chance(80) ? pickLikelyLeader(rng, model) : pickNode(rng, model)
  return [command(`compact ${id} ${bootstrapIndex + rng.int(1, length)}`)]
}

/**
 * Sends a snapshot on behalf of the application. The Go harness skips the command unless the sender is a
 * leader.
 */
export function sendSnapshot(rng: Rng, model: ClusterModel): readonly Step[] {
  const to = pickLikelyFollower(rng, model)
  const from = pickLikelyLeader(rng, model)
  if (from === to) return []
  const steps = [command(`send-snapshot ${from} ${to}`)]
  if (rng.chance(50)) steps.push(command(`deliver-msgs ${to} type=MsgSnap`))
  return steps
}

export function reportUnreachable(rng: Rng, model: ClusterModel): readonly Step[] {
  const [from, to] = [pickLikelyLeader(rng, model), pickLikelyFollower(rng, model)]
  if (rng.chance(1)) return [command(`report-unreachable ${from}`)]
  return [command(`report-unreachable ${from} ${to}`)]
}

/** Reports the result of a snapshot transfer, whether or not one is in progress. */
export function reportSnapshot(rng: Rng, model: ClusterModel): readonly Step[] {
  const [from, to] = [pickLikelyLeader(rng, model), pickLikelyFollower(rng, model)]
  return [command(`report-snapshot from=${from} to=${to} status=${rng.pick(['finish', 'failure'])}`)]
}

/** Prints part of the cluster's state. */
export function printState(rng: Rng, model: ClusterModel): readonly Step[] {
  return rng.weighted([
    [30, [command('raft-state')]],
    [40, [command(`status ${pickLikelyLeader(rng, model)}`)]],
    [30, [command(`raft-log ${pickNode(rng, model)}`)]],
  ])
}

export function setLogLevel(rng: Rng): readonly Step[] {
  return [command(`log-level ${rng.pick(['debug', 'info', 'INFO', 'warn', 'error', 'fatal', 'Debug'])}`)]
}

/** Picks distinct node ids, usually in ascending order. */
function pickIds(rng: Rng, model: ClusterModel, preferSeveral: boolean): readonly string[] {
  const ids = allIds(model)
  const count = preferSeveral || rng.chance(40) ? rng.int(1, ids.length) : 1
  const chosen = rng.sample(ids, count)
  return (rng.chance(85) ? chosen : rng.shuffled(chosen)).map(String)
}
