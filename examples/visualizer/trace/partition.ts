/** The sides of a network partition, and whether each can form a quorum. */

import type { ConfState } from 'quorate'
import type { ClusterView, NodeView } from './view.ts'

/** A set of nodes that has no link to any other node. */
export interface Side {
  readonly ids: readonly number[]
  /** The running voters that can work together. A joint configuration has two counts: old, then new. */
  readonly counts: readonly { readonly available: number; readonly total: number }[]
  readonly hasMajority: boolean
}

/** Returns the sides in order of their lowest ID. A cluster without a partition has one side. */
export function sidesOf(view: ClusterView): readonly Side[] {
  const cuts = new Set(view.links.filter(({ isCut }) => isCut).map(({ from, to }) => `${from} ${to}`))
  const canSend = (from: NodeView, to: NodeView): boolean => !cuts.has(`${from.id} ${to.id}`)
  const remaining = new Set(view.nodes)
  const sides: Side[] = []
  for (const first of remaining) {
    // Iterating a Set visits the members that are added during the loop.
    const members = new Set([first])
    for (const member of members) {
      remaining.delete(member)
      for (const other of remaining) if (canSend(member, other) || canSend(other, member)) members.add(other)
    }
    const nodes = view.nodes.filter((node) => members.has(node))
    sides.push(assess(nodes, newestConfig(nodes) ?? view.config, canSend))
  }
  return sides
}

/** A side acts on the configuration that it knows, which can be older than that of another side. */
function newestConfig(nodes: readonly NodeView[]): ConfState | undefined {
  return nodes
    .flatMap(({ status }) => (status !== null && status.confState.voters.length > 0 ? [status] : []))
    .sort((a, b) => b.confIndex - a.confIndex)[0]?.confState
}

/** A quorum needs one voter that exchanges messages with a majority of each voter set (§6). */
function assess(
  nodes: readonly NodeView[],
  { voters, votersOutgoing }: ConfState,
  canSend: (from: NodeView, to: NodeView) => boolean,
): Side {
  const voterSets = [votersOutgoing, voters].filter((set) => set.length > 0)
  const running = nodes.filter(
    ({ id, isUp, condition }) => isUp && !condition.paused && voterSets.some((set) => set.includes(id)),
  )
  const reachable = running
    .map((node) => running.filter((peer) => canSend(node, peer) && canSend(peer, node)))
    .sort((a, b) => b.length - a.length)
  const count = (peers: readonly NodeView[]): Side['counts'] =>
    voterSets.map((set) => ({
      available: peers.filter(({ id }) => set.includes(id)).length,
      total: set.length,
    }))
  const quorum = reachable.find((peers) =>
    count(peers).every(({ available, total }) => 2 * available > total),
  )
  const counts = count(quorum ?? reachable[0] ?? [])
  return { ids: nodes.map(({ id }) => id), counts, hasMajority: quorum !== undefined }
}

/** Formats the counts of a side, such as `3 of 5 voters` or `2 of 3 old, 1 of 3 new voters`. */
export function formatCounts({ counts }: Side): string {
  const [first, second] = counts.map(({ available, total }) => `${available} of ${total}`)
  return second === undefined ? `${first ?? 'no'} voters` : `${first} old, ${second} new voters`
}
