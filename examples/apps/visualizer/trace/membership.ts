/** Which nodes belong to the cluster, and which have left it. */

import type { ConfState } from 'quorate-raft'
import type { ClusterView, NodeView } from './view.ts'

/** Returns the newest configuration that one of `nodes` has applied. */
export function newestConfig(nodes: readonly NodeView[]): ConfState | undefined {
  return nodes
    .flatMap(({ status }) => (status !== null && status.confState.voters.length > 0 ? [status] : []))
    .sort((a, b) => b.confIndex - a.confIndex)[0]?.confState
}

/** Returns whether a configuration omits a node. A node that has no configuration yet omits nobody. */
export function omits(config: ConfState | undefined, id: number): boolean {
  if (config === undefined || config.voters.length === 0) return false
  return ![config.voters, config.votersOutgoing, config.learners].some((ids) => ids.includes(id))
}

/**
 * Returns the nodes that are not members and can no longer affect the cluster. A running node that has not
 * learned of its removal is not among them, because it still starts elections (thesis §4.2.3).
 */
export function departedNodes({ nodes }: ClusterView): readonly NodeView[] {
  const config = newestConfig(nodes)
  return nodes.filter((node) => {
    const hasWithdrawn = omits(newestConfig([node]), node.id) && node.status?.role === 'follower'
    // A new node replays configurations from before its time, but then the newest one lists it.
    return omits(config, node.id) && (!node.isUp || hasWithdrawn)
  })
}

/** The stage compares views by identity. */
const reducedViews = new WeakMap<ClusterView, ClusterView>()

export function withoutDepartedNodes(view: ClusterView): ClusterView {
  const known = reducedViews.get(view)
  if (known !== undefined) return known

  const departed = departedNodes(view)
  const reduced = { ...view, nodes: view.nodes.filter((node) => !departed.includes(node)) }
  reducedViews.set(view, reduced)
  return reduced
}
