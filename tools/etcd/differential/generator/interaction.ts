/**
 * Generates `interaction` scripts. Each script randomizes the action weights and omits some actions (swarm
 * testing).
 */

import { command, type Step } from '../script.ts'
import { changeMembership } from './membership-steps.ts'
import {
  allIds,
  pickNode,
  emptyModel,
  pickLikelyLeader,
  pickLikelyVoter,
  type ClusterModel,
  recordCampaign,
} from './model.ts'
import { isolate, split } from './partition-steps.ts'
import type { Rng } from './rng.ts'
import { addNode, setUp } from './setup-steps.ts'
import * as traffic from './traffic-steps.ts'

type Action = (rng: Rng, model: ClusterModel) => readonly Step[]

/** The actions and their base weights. */
const actions: readonly (readonly [weight: number, action: Action])[] = [
  [14, elect],
  [22, traffic.propose],
  [20, changeMembership],
  [16, traffic.stabilize],
  [14, traffic.processReady],
  [16, traffic.deliver],
  [9, traffic.tick],
  [4, isolate],
  [4, split],
  [6, traffic.compact],
  [6, transfer],
  [4, traffic.sendSnapshot],
  [3, forgetLeader],
  [4, traffic.reportUnreachable],
  [4, traffic.reportSnapshot],
  [5, traffic.printState],
  [2, traffic.setLogLevel],
  [1, withOutputSuppressed],
  [0.8, addNode],
  [0.7, invalidCommand],
]

/** Generates the steps of one script. */
export function interactionSteps(rng: Rng): readonly Step[] {
  const model = emptyModel()
  const steps: Step[] = []
  if (rng.chance(30)) steps.push(...traffic.setLogLevel(rng))
  // Retry, because `add-nodes` is sometimes deliberately invalid.
  while (model.nodes === 0) steps.push(...setUp(rng, model))
  const weights = randomWeights(rng, model)
  const stabilizePercent = rng.pick([5, 25, 50, 80])
  if (rng.chance(95)) steps.push(...elect(rng, model), ...maybeStabilize(rng, model, 90))
  const length = rng.int(8, 90)
  while (steps.length < length) {
    steps.push(...rng.weighted(weights)(rng, model))
    steps.push(...maybeStabilize(rng, model, stabilizePercent))
  }
  return rng.chance(70) ? [...steps, ...finalSteps(model)] : steps
}

function randomWeights(
  rng: Rng,
  model: ClusterModel,
): readonly [readonly [number, Action], ...[number, Action][]] {
  const scaled = actions.map(([weight, action]): [number, Action] => [
    weight *
      rng.weighted([
        [15, 0],
        [25, 0.4],
        [40, 1],
        [20, 3],
      ]),
    action,
  ])
  const threadWeight = model.async ? 30 : 1
  return [[threadWeight, traffic.processThread], ...scaled]
}

function maybeStabilize(rng: Rng, model: ClusterModel, stabilizePercent: number): readonly Step[] {
  return rng.chance(stabilizePercent) ? [traffic.stabilizeAll(model)] : []
}

/** Starts an election, explicitly or by timeout. */
function elect(rng: Rng, model: ClusterModel): readonly Step[] {
  const id = pickLikelyVoter(rng, model)
  recordCampaign(model, id)
  return rng.chance(70)
    ? [command(`campaign ${id}`)]
    : [traffic.tickOnce('tick-election', id, rng.pick([1, 2, 3, 3]))]
}

function transfer(rng: Rng, model: ClusterModel): readonly Step[] {
  const from = pickLikelyLeader(rng, model)
  const to = Math.min(rng.chance(70) ? pickLikelyVoter(rng, model) : pickNode(rng, model), model.nodes)
  if (from === model.leader) recordCampaign(model, to)
  return [command(`transfer-leadership from=${from} to=${to}`)]
}

function forgetLeader(rng: Rng, model: ClusterModel): readonly Step[] {
  return [command(`forget-leader ${pickNode(rng, model)}`)]
}

/** Runs a few commands with output suppressed. */
function withOutputSuppressed(rng: Rng, model: ClusterModel): readonly Step[] {
  const steps = [command('log-level none'), ...traffic.propose(rng, model), ...traffic.stabilize(rng, model)]
  return [...steps, ...traffic.printState(rng, model), command(`log-level ${rng.pick(['info', 'debug'])}`)]
}

/** Generates an invalid command, to compare error messages. */
function invalidCommand(rng: Rng, model: ClusterModel): readonly Step[] {
  const id = pickNode(rng, model)
  return [
    rng.pick([
      command('no-such-command'),
      command('log-level loud'),
      command(`compact ${id} 0`),
      command(`compact ${id} ${model.bootstrapIndex}`),
      command(`propose-conf-change ${id}`, 'x1'),
      command(`propose-conf-change ${id}`, 'v'),
      command(`propose-conf-change ${id} v1=true`, 'v1 v2'),
      command(`propose-conf-change ${id} v1=perhaps`, 'v1'),
      command(`propose-conf-change ${id} sort=other`, 'v1'),
      command('add-nodes 1 voters=(1)'),
      command(`deliver-msgs drop=(${model.nodes + 1})`),
    ]),
  ]
}

/** Stabilizes the cluster and prints the state of every node. */
function finalSteps(model: ClusterModel): readonly Step[] {
  return [
    command('log-level debug'),
    traffic.stabilizeAll(model),
    command('raft-state'),
    ...allIds(model).map((id) => command(`status ${id}`)),
    ...allIds(model).map((id) => command(`raft-log ${id}`)),
  ]
}
