/**
 * A job of a `scheduler`, according to this node's replicated state. A slot is a time at which the job is
 * due. The counts cover the whole cluster, since the job was created.
 */
export interface JobMetrics {
  /** The name of the scheduler in the `machines` option. */
  readonly machine: string
  readonly name: string
  /** Counter: the slots that have completed. */
  readonly completed: number
  /**
   * The slots that have failed after their last attempt. The count decreases if an attempt reports its
   * success afterwards.
   */
  readonly failed: number
  /**
   * `failed` if the last slot that ended has failed. Otherwise `overdue` if a run should have started more
   * than 30 seconds ago, for example because an earlier slot is still running, or no process has scheduled
   * the job. Always `null` for a paused job. Neither problem affects the health of the node, so a failing job
   * never takes a service out of its load balancer.
   *
   * A run that hangs is reported only once another slot is overdue. Without a `timeoutMs`, a weekly job can
   * therefore hang unnoticed for a week, and a job without a further slot forever.
   */
  readonly problem: 'failed' | 'overdue' | null
  /** The error of the last slot that ended, if that slot has failed. */
  readonly error: string | null
}
