/** Reacts to a new membership, whether it comes from the start, an entry or a snapshot. */

import { isJoint } from '../../core/conf-state.ts'
import type { EventQueue } from '../api/events.ts'
import type { Config } from '../runtime/config.ts'
import type { Lifecycle } from '../runtime/lifecycle.ts'
import type { Tasks } from '../runtime/tasks.ts'
import type { Applier } from '../state/applier.ts'
import { membersOf } from '../state/membership.ts'
import type { Monitor } from './health/monitor.ts'
import type { Peers } from './identity/peers.ts'

interface Parts {
  readonly lifecycle: Lifecycle
  readonly events: EventQueue
  readonly tasks: Tasks
  readonly applier: Pick<Applier, 'index' | 'membership'>
  readonly peers: Pick<Peers, 'update'>
  readonly monitor: Pick<Monitor, 'membershipChanged'>
}

/** Puts the applier's membership into effect outside the core. */
export function adoptMembership(options: Config<'id'>, parts: Parts): void {
  const { lifecycle, events, tasks, applier, peers, monitor } = parts
  const { index, membership } = applier
  const { confState, confIndex, evicted, removed } = membership
  const before = peers.update(membership)
  // The membership with which a node starts is not a change, and most snapshots contain no change.
  const isChange = confIndex !== before.confIndex || isJoint(confState) !== isJoint(before.confState)
  if (isChange && lifecycle.hasCore) {
    monitor.membershipChanged(before, membership, index)
    events.enqueue('membershipChanged', {
      confState,
      index,
      members: membersOf(membership),
      evicted: Array.from(evicted, ([id, name]) => ({ id, name })),
    })
  }
  if (!removed.has(options.id)) return
  if (lifecycle.hasCore) lifecycle.markRemoved()
  // Without a core, the node is still starting, and the application cannot listen for `removed` yet.
  else void tasks.nextPass().then(() => lifecycle.markRemoved())
}
