/** Whether a member can serve requests. */

/**
 * The result of {@link RaftNode.health}. Every value except `ready` is a reason why the member cannot serve
 * requests. The event `healthChanged` reports each change.
 *
 * A leader whose disk or state machine has stalled for ten election timeouts transfers its leadership, if
 * another voter is ready. A follower that applies commands too slowly falls behind. If the quorum depends on
 * that follower, the cluster slows down to its speed.
 */
export type Health =
  /**
   * The member has caught up, and is in contact with a leader. It may still refuse requests with
   * `overloaded`.
   */
  | 'ready'
  /**
   * The member is bootstrapping or joining its cluster, or is catching up after a start or from a snapshot.
   */
  | 'starting'
  /** The member has lost its leader. Requests wait for the next one. */
  | 'electing'
  /**
   * The member has had no leader for five election timeouts: a majority of the voters is down, or it is cut
   * off.
   */
  | 'no-quorum'
  /** A write to the log has been in flight for five election timeouts. */
  | 'disk-stalled'
  /** Committed entries are waiting, and the state machine has applied none for five election timeouts. */
  | 'apply-stalled'
  /**
   * The member receives the leader's heartbeats, but has had no response from it for five election timeouts.
   */
  | 'network-stalled'
  /** The member has yet to apply entries that another member applied five election timeouts ago. */
  | 'lagging'
  /**
   * The cluster was restored or recovered, and a peer belongs to an old cluster that has a leader. Until that
   * ends:
   *
   * - Writes and reads are refused with the reason `split`, also those of connected clients. Clients that are
   *   not connected wait. A write in flight has an unknown outcome.
   * - The signals of held locks, running jobs and `whileLeader` tasks are aborted. Requests for locks wait,
   *   and no job starts.
   * - Replication, timers, migrations, running watchers, status, backups and membership commands continue.
   */
  | 'split'
  /**
   * A majority of the voters has reported another checksum of the state. The member keeps its data and its
   * vote, but refuses the application's calls until a later comparison agrees.
   */
  | 'diverged'
  /** The member was removed from the cluster. It refuses all requests except local backups. */
  | 'removed'
  /** The member's data was cloned or rolled back. See {@link ShutOutError}. */
  | 'shut-out'
  /** The member was stopped or has failed. */
  | 'stopped'

/**
 * Returns whether a running member has diverged, or may have missed the commands of five election timeouts
 * or more.
 */
export function isStale(health: Health): boolean {
  return (
    health === 'no-quorum' || health === 'lagging' || health === 'diverged' || health.endsWith('-stalled')
  )
}
