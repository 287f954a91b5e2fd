/**
 * A job of a `scheduler`, according to this node's replicated state. The counts cover the whole cluster,
 * since the job was created.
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
   * `failed` if the last slot that ended has failed, and `overdue` if a run should have started more than 30
   * seconds ago. A paused job has no problem. Neither problem affects the health of the node.
   */
  readonly problem: 'failed' | 'overdue' | null
  /** The error of the last slot that ended, if that slot has failed. */
  readonly error: string | null
}
