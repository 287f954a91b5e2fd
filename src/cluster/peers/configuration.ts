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

/** Passes the applied membership to `peers`, reports any change, and detects this node's removal. */
export function adoptMembership(options: Config<'id'>, parts: Parts): void {
  const { lifecycle, events, tasks, applier, peers, monitor } = parts
  const { index, membership } = applier
  const { confState, confIndex, evicted, removed } = membership
  const before = peers.update(membership)
  // Most snapshots contain no change. `confIndex` identifies the last requested change, and stays the same
  // when a joint configuration is left automatically.
  const isChange = confIndex !== before.confIndex || isJoint(confState) !== isJoint(before.confState)
  // A node without a core is still starting, and its first membership is not a change.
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
  // During the start, the application cannot listen for `removed` yet, so the event is deferred.
  else void tasks.nextPass().then(() => lifecycle.markRemoved())
}
