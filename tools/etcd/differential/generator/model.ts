/**
 * The generator's approximate model of the cluster, which biases it toward commands that have an effect. The
 * model may be wrong; the script then exercises a failure path instead.
 */

import type { Rng } from './rng.ts'

export interface ClusterModel {
  /** The number of nodes. Ids start at 1. */
  nodes: number
  /** Whether any node uses asynchronous writes. */
  async: boolean
  /** The configuration in the bootstrap snapshot. Nodes with different ones would form separate clusters. */
  initialConfig: { readonly voters: readonly number[]; readonly learners: readonly number[] }
  voters: number[]
  learners: number[]
  leader: number | null
  /** Whether a joint configuration has to be left explicitly. */
  joint: boolean
  /** The index of the bootstrap snapshot. */
  bootstrapIndex: number
  /** Whether the cluster has stabilized since `leader` campaigned. */
  elected: boolean
  /** The number of entries appended since the cluster last stabilized. */
  uncommitted: number
  /** The commit index when the cluster last stabilized. */
  committed: number
  /** The number of proposals so far, used to make payloads unique. */
  proposals: number
}

export function emptyModel(): ClusterModel {
  return {
    nodes: 0,
    async: false,
    initialConfig: { voters: [], learners: [] },
    voters: [],
    learners: [],
    leader: null,
    joint: false,
    bootstrapIndex: 0,
    elected: false,
    uncommitted: 0,
    committed: 0,
    proposals: 0,
  }
}

export function allIds({ nodes }: ClusterModel): readonly number[] {
  return Array.from({ length: nodes }, (_, i) => i + 1)
}

export function pickNode(rng: Rng, model: ClusterModel): number {
  return rng.int(1, model.nodes)
}

/** Picks the leader, or occasionally any node. */
export function pickLikelyLeader(rng: Rng, model: ClusterModel): number {
  return model.leader !== null && rng.chance(80) ? model.leader : pickNode(rng, model)
}

/** Picks a voter, or occasionally any node. */
export function pickLikelyVoter(rng: Rng, model: ClusterModel): number {
  const existing = model.voters.filter((id) => id <= model.nodes)
  return rng.chance(96) ? rng.pickOr(existing, pickNode(rng, model)) : pickNode(rng, model)
}

/** Picks a node other than the leader, or occasionally any node. */
export function pickLikelyFollower(rng: Rng, model: ClusterModel): number {
  const others = allIds(model).filter((id) => id !== model.leader)
  return rng.chance(90) ? rng.pickOr(others, pickNode(rng, model)) : pickNode(rng, model)
}

export function recordCampaign(model: ClusterModel, id: number): void {
  if (model.elected && model.leader === id) return
  model.leader = id
  model.elected = false
  // A new leader appends an empty entry.
  model.uncommitted = 1
}

/** Counts proposals if the node that received them is the leader. */
export function recordProposals(model: ClusterModel, proposer: number, count: number): void {
  if (model.elected && model.leader === proposer) model.uncommitted += count
}

/** Marks the leader as elected and its entries as committed, provided that a quorum exists. */
export function recordStabilized(model: ClusterModel): void {
  const { leader, voters, nodes } = model
  const existing = voters.filter((id) => id <= nodes)
  if (leader === null || !voters.includes(leader) || existing.length * 2 <= voters.length) return
  model.elected = true
  model.committed += model.uncommitted
  model.uncommitted = 0
}
