import type { ProcessCluster } from './process-cluster.ts'

/** A running service under test. Its nodes serve `GET` and `PUT` on `/kv/:key`. */
export interface Service extends ProcessCluster {
  /** Number of keys in use at a time. By default, twice the number of clients. */
  readonly keys?: number
  /** Returns whether clients should leave a key alone for now. */
  readonly isIdle?: (key: string) => boolean
  /** How often the run has reached each condition that it must test. A count of 0 fails the run. */
  readonly coverage?: Readonly<Record<string, number>>
  /** Returns the node whose failure is the most disruptive. */
  findLeader(): Promise<number | undefined>
  /** Starts administrative operations, which overlap the faults. Called about once per second. */
  reconfigure?(): void
  /** Waits until all replicas are available and up to date. Rejects with a description of the problem on timeout. */
  waitForConvergence(): Promise<void>
}
