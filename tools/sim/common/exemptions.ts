/**
 * The cases in which a simulator skips a check, or accepts what would otherwise be a violation. Each one can
 * hide a bug, so its comment gives the assumption that justifies it. Pages are relative to docs/.
 */

export const nodeExemptions = [
  // A failure of the disk or of the state machine is fatal (`RaftErrorCode`). It must have been injected
  // into that process.
  'fault: node stopped',
  'fault: snapshot or backup failed',
  // A node cannot interrupt a call to its disk or its state machine.
  'fault: stop() timed out',
  // Faults may delay a join for any time, and its name may be in use. The healing checks which nodes have
  // joined.
  'fault: join not completed',
  // A node without a name, or whose peers have no quorum, cannot repair itself
  // (guide/failures.md#corrupt-data).
  'fault: corrupt files restored by the operator',

  // The mistakes are `wipe`, `wrongBootstrap`, `recovery`, a change of address before the initial members
  // have a cluster, and an orchestrator that deletes a quorum. They can create a second cluster or end a
  // quorum, which Raft needs (§5.6).
  'mistake: join refused',
  'mistake: cluster mismatch reported',
  'mistake: node without a name stopped after a wipe',
  'mistake: corrupt files restored by the operator',
  'mistake: initial members or contacts corrected',
  'mistake: no progress without a recovery',
  // No node has a log from which to recover, so the run ends without the checks of a healed cluster.
  'mistake: no cluster left',
  // A recovered cluster does no work while another one has a leader
  // (guide/backup-and-recovery.md#split-clusters).
  'mistake: split ended by the operator',

  // The autopilot may be off, and does not remove a voter for which it has no replacement.
  'membership: lost member removed by the operator',
  // The members do not talk to a revoked name, so its node need not join, or learn of a removal or a
  // mismatch.
  'membership: revoked node not checked',
  // Such a node has nobody to ask, so it need not learn of its removal, or rejoin without a restart.
  'membership: former member knows no current one',
  // A leader with a lowered `maxCachedSenders` may forget a request that it has executed
  // (guide/requests.md#when-a-write-fails).
  'membership: removal took effect, but rejected',

  // See the assumptions at the top of tools/sim/node/orchestrator.ts.
  'orchestrator: quorum not checked',
  'orchestrator: voter could not leave',
  'orchestrator: restarting replicas counted as running',
  'orchestrator: grace period extended',

  // The timestamp follows a majority of clocks that agree within a second (`ClusterTime`).
  'clocks: timestamp not checked without a correct majority',
  'clocks: current time and jobs not checked with skew',
  // Elapsed time is measured by the leader's clock.
  'clocks: elapsed time lost during a slowdown',
  // The node runs the query again (src/machines/replica/log-time.ts).
  'clocks: query waited for the time in the log',
  // Leases need clocks that run at about the same rate (guide/locks.md#leases).
  'clocks: lock or job outlasted its lease',

  // A job waits out a backward step of up to a minute, and continues from the present after a larger one
  // (see the doc comment of `scheduler`).
  'jobs: waited out a backward step',
  'jobs: slots not checked after a large backward step',
  // Unless `missed` is `latest`, a job runs the slots that are up to a minute late.
  'jobs: late slot of a backlog',
  // The checker cannot tell under which schedule the slot was claimed, or whether it was triggered.
  'jobs: slot of an unknown schedule not checked',

  // A release refuses to run once a later version is active, or with machines, once its migration has
  // completed (`ERR_APP_VERSION`).
  'releases: previous release stopped',
  // The model has only the queries of the next release.
  'releases: query of the previous release not compared',
  // See `migrating`, `version-not-active` and `incompatible-data` in `RefusalReason`.
  'releases: query refused without initial values',
  'releases: query refused by a paused machine',
  // A new cluster has stored a machine that only the next release has, but not yet one of both releases. To
  // the previous release, that is the same data as after a rename (src/machines/releases/edits.ts).
  'releases: query refused by a machine that looks renamed',
  // Until the leader has stored a machine's initial values, they are part of each command's effect
  // (src/machines/leader/handler.ts).
  'releases: command too large with the initial values',
  // The node that verifies a backup holds version 1, because an activation would add to the commands of the
  // cluster.
  'releases: holdVersion not checked for a backup',
  // See src/cluster/versions/rejoins.ts.
  'releases: activation waited for an abandoned rejoin',

  // A copy may have a corrupt snapshot, and the simulator does not copy the database of the application.
  'copies: copy failed instead of being shut out',
  // Only a member that has heard of the original can recognize a copy
  // (guide/failures.md#undetectable-copies).
  'copies: no other member is left',
  'copies: node could not have recognized the copy of a sole voter',

  // A transport does not report which message was lost (see `TransportHandler.unreachable`).
  'load: backlog resent after a reported loss',
  // A membership change waits twice for the commands before it (guide/requests.md#overload).
  'load: revoke() retried behind a backlog',
] as const

export const rawNodeExemptions = [
  // A transport must deliver a MsgProp at most once, unless the application deduplicates its commands, as the
  // simulated one does (see `Transport`).
  'proposal duplicated by the network',
  // The search has exhausted its budget for a key.
  'linearizability check inconclusive',
  // Draining a backlog over a narrow link is slow.
  'time limit extended while the logs advance',
  // Without PreVote, a candidate that cannot win may keep a higher term than one that can.
  'time limit extended after a partial configuration change',
] as const

export type Exemption = (typeof nodeExemptions | typeof rawNodeExemptions)[number]
