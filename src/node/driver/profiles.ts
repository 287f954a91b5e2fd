/**
 * The differences between a node that watches its peers itself and a replica, whose host does that once for all of its
 * groups. `createParts` applies a profile, so no part has to check which one it has.
 */

import { noReports, ReportExchange } from '../cluster/reports.ts'
import { Strangers } from '../cluster/strangers.ts'
import type { Profile } from './parts.ts'

/** A standalone node, or the node of a host's catalog. */
export const memberProfile: Profile = {
  createWatchers(config, { lifecycle, core, applier, revocations, peers, rpc }) {
    lifecycle.onActive(() => revocations.load())
    const reports = new ReportExchange(config, { lifecycle, core, applier, rpc })
    return { reports, strangers: new Strangers(config, { lifecycle, core, applier, peers, reports }) }
  },
  periodic: (parts) => [
    parts.peers,
    parts.reports,
    { onTimer: () => parts.health.watchLeader() },
    parts.health,
    parts.incarnations,
    { onTimer: () => parts.monitor.reportBlockedLoop() },
    parts.monitor,
    { onTimer: () => parts.monitor.reportLostPeers() },
    parts.checksums,
    parts.versions,
    parts.succession,
    parts.proposals,
    parts.formation,
  ],
  open: ({ incarnations }) => incarnations.begin(),
}

/**
 * A replica of a group. Its host reports lost hosts, delivers only the input of hosts that are members, and stops a replica
 * that has been removed. The incarnation of the catalog's node covers all logs of the host, so a replica has none.
 */
export const replicaProfile: Profile = {
  createWatchers: () => ({ reports: noReports, strangers: { accepts: () => true } }),
  periodic: (parts) => [
    parts.peers,
    parts.health,
    parts.monitor,
    parts.checksums,
    parts.versions,
    parts.succession,
    parts.proposals,
  ],
  open: () => Promise.resolve(),
}
