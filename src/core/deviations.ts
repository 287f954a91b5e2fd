/**
 * The deliberate deviations from etcd/raft that change the output of a comparison script (ADR 0009).
 *
 * Applications always run with all of them enabled. Only tests disable them, mainly through
 * {@link etcdCompat}, so that the remaining behavior can be compared with etcd/raft message by message.
 * Nothing here is exported from the package.
 *
 * Each deviation names the test of its behavior, relative to test/core. It also has a script in
 * test/datadriven/etcd/interaction/deviations that shows what etcd/raft does instead, except for
 * `readerCompletesQuorum`, because the scripts have no command that reads.
 *
 * The following differences have no switch. The compared scripts have no commands for reads, restarts or
 * `maxUncommittedSize`, and random scripts are very unlikely to reach the first two.
 *
 * - A quorum grants votes before the candidate's own vote is durable. etcd/raft: elected. quorate: elected
 *   once it is durable. Test: raft/candidate.test.ts
 * - A pre-vote grant for an earlier term. etcd/raft: counted. quorate: ignored. Test: raft/election.test.ts
 * - A snapshot with a higher term than the node's. etcd/raft: term unchanged. quorate: term raised. Test:
 *   raft/install-snapshot.test.ts
 * - A read on a single voter before it commits in its term. etcd/raft: confirmed. quorate: waits for the
 *   commit. Test: features/read-index-safe.test.ts
 * - A read on a removed leader with one voter left. etcd/raft: confirmed. quorate: waits for that voter.
 *   Test: raft/read-index.test.ts
 * - A read in a joint configuration with one voter. etcd/raft: waits for a learner. quorate: confirmed. Test:
 *   raft/read-index.test.ts
 * - A read response from a leader outside the node's configuration. etcd/raft: rejected. quorate: accepted.
 *   Test: features/read-index-safe.test.ts
 * - The recipients of a heartbeat round for reads. etcd/raft: all peers. quorate: those that acknowledged the
 *   last confirmed round. Test: features/read-index-safe.test.ts
 * - The basis of a read lease (ADR 0006). etcd/raft: quorum activity. quorate: acknowledged heartbeat rounds.
 *   Test: features/read-index-lease.test.ts
 * - Reads that wait for the first commit when the leader steps down. etcd/raft: kept for a later term.
 *   quorate: reported as dropped. Test: features/read-index-safe.test.ts
 * - A configuration change dropped by `maxUncommittedSize`. etcd/raft: can block the next change. quorate: no
 *   effect. Test: features/uncommitted-limit.test.ts
 *
 * Validation is stricter than in etcd/raft, and has no switch either:
 *
 * - A malformed message or argument. etcd/raft: often panics. quorate: a typed error, and the node is
 *   unchanged.
 * - A second leader in one term, a request in term 0, or a snapshot without voters. etcd/raft: accepted.
 *   quorate: `ERR_INVALID_MESSAGE`.
 * - A heartbeat that commits beyond the log. etcd/raft: panics. quorate: `ERR_LOG_LOST`.
 * - Inconsistent storage, such as a gap between snapshot and log. etcd/raft: panics or goes undetected.
 *   quorate: `ERR_STORAGE`.
 * - A write that is reported complete but is not in storage. etcd/raft: accepted. quorate:
 *   `ERR_READY_MISUSE`.
 * - A configuration change that cannot be applied. etcd/raft: panics when applied. quorate: refused when
 *   proposed.
 *
 * tools/etcd/conformance/script-node.ts lists the differences in results that the script runner translates.
 */

/** The default: every deviation is enabled. */
export const allDeviations = {
  /**
   * Safety. A leader ignores responses that a follower sent before it was removed and added again (ADR 0005).
   *
   * Test: features/replication-sessions.test.ts
   */
  replicationSessions: true,
  /**
   * Safety. A follower that extends the leader's lease persists its term first and grants no vote until the
   * lease expires (ADR 0006).
   *
   * Test: features/read-index-lease.test.ts
   */
  followerLease: true,
  /**
   * Safety. With asynchronous writes, a candidate requests votes only once its term and log are durable (ADR
   * 0008).
   *
   * Test: features/async-storage.test.ts
   */
  durableVoteRequests: true,
  /**
   * Safety. A Ready with a snapshot has `mustSync`, because the follower acknowledges the snapshot after the
   * write. In etcd/raft, the application must know to sync it regardless.
   *
   * Test: ready.test.ts
   */
  durableSnapshot: true,
  /**
   * Liveness. The commit index is synced before a configuration change is applied, so a restart cannot bring
   * back a removed voter (ADR 0004).
   *
   * Test: features/durable-membership.test.ts
   */
  durableConfChange: true,
  /**
   * Liveness. A removed leader keeps replicating, and steps down only after the remaining voters know of its
   * removal (ADR 0004). etcd/raft steps down immediately.
   *
   * Test: features/step-down-on-removal.test.ts
   */
  deferredStepDown: true,
  /**
   * Liveness. Vote requests and responses carry the sender's last committed entry, as in raft-rs (ADR 0004).
   *
   * Test: features/commit-by-vote.test.ts
   */
  commitByVote: true,
  /**
   * Liveness. A higher term alone does not reset the election timer (figure 2).
   *
   * Test: paper/figure-2-rules.test.ts
   */
  keepElectionTimer: true,
  /**
   * Liveness. A voter whose campaign is refused at its election timeout forgets its leader (ADR 0004).
   * etcd/raft only restarts the timer, so the voter ignores vote requests as if the leader were active.
   *
   * Test: features/voter-that-cannot-campaign.test.ts
   */
  forgetLeaderOnTimeout: true,
  /**
   * Liveness. Appends, heartbeats and vote requests with a stale term receive a response with the current
   * term (figure 2). etcd/raft ignores MsgVote, and also the others unless `preVote` or `checkQuorum` is set.
   *
   * Test: raft/step.test.ts
   */
  respondToStaleTerm: true,
  /**
   * Liveness. A dropped proposal to leave a joint configuration is retried every election timeout. etcd/raft
   * retries only when another entry is applied.
   *
   * Test: raft/tick.test.ts
   */
  retryAutoLeave: true,
  /**
   * Liveness. A leadership transfer has its own timer, so repeated transfers cannot postpone the quorum
   * check.
   *
   * Test: raft/transfer.test.ts
   */
  separateTransferTimer: true,
  /**
   * Liveness. The leader repeats MsgTimeoutNow whenever the target of a transfer responds to a heartbeat, and
   * the target repeats its vote requests every heartbeat interval. etcd/raft sends each once, so if one is
   * lost or the target cannot campaign yet, the cluster drops proposals for an election timeout. With
   * `commitByVote`, the target also waits until the configuration changes in its log are committed.
   *
   * A leader that removes or demotes itself steps down without waiting for its transfer. If the target has
   * not campaigned by then, an ordinary election follows.
   *
   * Test: features/transfer.test.ts
   */
  repeatTransferMessages: true,
  /**
   * Liveness. A probe that is repeated after a heartbeat response has no entries. etcd/raft sends them again
   * each time, which is faster than a slow link can carry them.
   *
   * Test: raft/replication.test.ts
   */
  emptyRepeatedProbe: true,
  /**
   * Performance. An asynchronous write that only advances the commit index needs no fsync, even if it has
   * responses for peers.
   *
   * Test: ready.test.ts
   */
  lazyCommitWrite: true,
  /**
   * Performance. A leader sends all proposals made between two Readys in one MsgApp per follower (ADR 0007).
   *
   * Test: features/coalesced-appends.test.ts
   */
  coalesceAppends: true,
  /**
   * Performance. A follower's read needs no heartbeat round if it and the leader are a quorum (ADR 0006).
   *
   * Test: features/follower-reads.test.ts
   */
  readerCompletesQuorum: true,
}

/** Whether each deviation is enabled. */
export type Deviations = Readonly<typeof allDeviations>

// A symbol keeps the setting out of the public options.
const optionKey = Symbol('deviations')

/** Returns an object to spread into `RaftOptions` that enables only the listed deviations. */
export function onlyDeviations(enabled: readonly string[]): object {
  const entries = Object.keys(allDeviations).map((name) => [name, enabled.includes(name)])
  return { [optionKey]: Object.fromEntries(entries) as Deviations }
}

/**
 * Returns an object to spread into `RaftOptions` that has the deviations of the options `base`, except for
 * `changes`.
 */
export function withDeviations(changes: Partial<Deviations>, base: object = {}): object {
  return { [optionKey]: { ...deviationsOf(base), ...changes } }
}

/** Spread into `RaftOptions` to disable every deviation. */
export const etcdCompat: object = /* @__PURE__ */ onlyDeviations([])

/** Returns the deviations that `options` enable. */
export function deviationsOf(options: object): Deviations {
  return (options as { readonly [optionKey]?: Deviations })[optionKey] ?? allDeviations
}
