/**
 * Tells all members which bulk connections keep failing (`transport/tcp/bulk-monitor.ts`). The same fault may
 * keep the `quorate-raft` command from reaching the member that sees it, so any other member must know too.
 */

import type { StartedNode } from '../../cluster/operations/start.ts'
import { isMember, memberIds } from '../../core/conf-state.ts'
import type { TcpTransport } from '../../transport/tcp/tcp-transport.ts'
import type { FailingLink } from './protocol.ts'

/** Makes this node's reports list the members to which its bulk connection keeps failing. */
export function reportFailingLinks({ reports, applier }: StartedNode, transport: TcpTransport): void {
  reports.provide('failingLinks', () => {
    const ids = transport
      .status()
      .filter(({ id, isBulkFailing }) => isBulkFailing && isMember(applier.membership.confState, id))
      .map(({ id }) => id)
    return ids.length > 0 ? ids : undefined
  })
}

/** Returns the failing links in the latest reports of the running members, including this node. */
export function listFailingLinks({ reports, applier, liveness, peers }: StartedNode): FailingLink[] {
  return memberIds(applier.membership.confState)
    .filter((id) => liveness.isAlive(id))
    .flatMap((from) => {
      const targets = reports.latest(from)?.failingLinks ?? []
      return targets.map((to) => ({ from: peers.nameOf(from), to: peers.nameOf(to) }))
    })
}
