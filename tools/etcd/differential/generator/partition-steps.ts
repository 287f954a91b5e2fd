/** Generates network partitions. */

import { command, type Step } from '../script.ts'
import { allIds, pickLikelyLeader, type ClusterModel, recordCampaign } from './model.ts'
import type { Rng } from './rng.ts'
import { compact, propose, stabilizeAll, tickOnce } from './traffic-steps.ts'

/** Isolates some nodes while the others make progress, sometimes enough to require a snapshot. */
export function isolate(rng: Rng, model: ClusterModel): readonly Step[] {
  if (model.nodes < 2) return propose(rng, model)
  const isolated = rng.sample(allIds(model), rng.int(1, Math.ceil((model.nodes - 1) / 2)))
  const connected = allIds(model).filter((id) => !isolated.includes(id))
  const steps: Step[] = []
  for (let i = rng.int(1, 3); i > 0; i--) {
    steps.push(...propose(rng, model))
    for (let round = rng.int(1, 2); round > 0; round--)
      steps.push(stabilizeOnly(connected), dropMessagesTo(isolated))
  }
  if (rng.chance(30)) steps.push(...timeOutFollowers(rng, model, isolated, connected))
  if (rng.chance(40)) steps.push(...compactMissedEntries(rng, model, isolated))
  return rng.chance(60) ? [...steps, ...heal(rng, model, [])] : steps
}

/** Lets election timeouts pass on the leader, so that it considers the isolated nodes inactive. */
function timeOutFollowers(
  rng: Rng,
  model: ClusterModel,
  isolated: readonly number[],
  connected: readonly number[],
): readonly Step[] {
  const leader = pickLikelyLeader(rng, model)
  const steps: Step[] = []
  for (let i = rng.int(1, 2); i > 0; i--)
    steps.push(
      tickOnce('tick-election', leader, rng.int(3, 6)),
      stabilizeOnly(connected),
      dropMessagesTo(isolated),
    )
  if (rng.chance(60)) steps.push(...isolated.map((id) => command(`report-unreachable ${leader} ${id}`)))
  return [
    ...steps,
    ...compactMissedEntries(rng, model, isolated),
    ...propose(rng, model),
    stabilizeOnly(connected),
  ]
}

/** Compacts entries that the isolated nodes lack, so that they need a snapshot. */
function compactMissedEntries(rng: Rng, model: ClusterModel, isolated: readonly number[]): readonly Step[] {
  const { leader, elected, voters, committed, uncommitted } = model
  const connectedVoters = voters.filter((id) => id <= model.nodes && !isolated.includes(id))
  const hasQuorum =
    leader !== null &&
    elected &&
    connectedVoters.includes(leader) &&
    connectedVoters.length * 2 > voters.length
  if (!hasQuorum || uncommitted === 0) return compact(rng, model)
  return [command(`compact ${leader} ${committed + rng.int(1, uncommitted)}`)]
}

/**
 * Splits the cluster in two, starts an election on the side without the leader, and lets the logs diverge.
 */
export function split(rng: Rng, model: ClusterModel): readonly Step[] {
  const { leader: oldLeader } = model
  const sideA = rng.sample(allIds(model), rng.int(1, model.nodes - 1))
  const sideB = allIds(model).filter((id) => !sideA.includes(id))
  if (sideB.length === 0 || oldLeader === null) return propose(rng, model)
  const [leaderSide, otherSide] = sideA.includes(oldLeader) ? [sideA, sideB] : [sideB, sideA]
  const steps: Step[] = []
  const runBothSides = (): void => {
    steps.push(
      dropMessagesTo(otherSide),
      stabilizeOnly(leaderSide),
      dropMessagesTo(leaderSide),
      stabilizeOnly(otherSide),
      dropMessagesTo(leaderSide),
    )
  }
  // These entries are overwritten if the other side elects a leader.
  for (let i = rng.int(0, 3); i > 0; i--) steps.push(command(`propose ${oldLeader} old${i}`))
  const newLeader = rng.pickOr(otherSide, oldLeader)
  steps.push(
    dropMessagesTo(otherSide),
    stabilizeOnly(leaderSide),
    dropMessagesTo(leaderSide),
    command(`campaign ${newLeader}`),
  )
  runBothSides()
  recordCampaign(model, newLeader)
  for (let i = rng.int(0, 3); i > 0; i--) steps.push(command(`propose ${newLeader} new${i}`))
  if (rng.chance(40)) steps.push(command(`propose ${oldLeader} older`))
  runBothSides()
  return rng.chance(80) ? [...steps, ...heal(rng, model, [oldLeader])] : steps
}

/** Ends a partition with heartbeats from the current and former leaders. */
function heal(rng: Rng, model: ClusterModel, formerLeaders: readonly number[]): readonly Step[] {
  const ids = rng.shuffled([pickLikelyLeader(rng, model), ...formerLeaders])
  return [...ids.map((id) => tickOnce('tick-heartbeat', id, rng.int(3, 6))), stabilizeAll(model)]
}

function stabilizeOnly(ids: readonly number[]): Step {
  return command(`stabilize ${ids.join(' ')}`)
}

function dropMessagesTo(ids: readonly number[]): Step {
  return command(`deliver-msgs drop=(${ids.join(',')})`)
}
