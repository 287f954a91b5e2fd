/**
 * Suspends this member's work for the application while the cluster is split.
 *
 * Restoring a backup, or recovering from a lost quorum, creates a new cluster that replaces an old one. The
 * cluster is **split** if the old members start again and elect their own leader. Both clusters would then
 * acknowledge writes, grant the same locks and run the same jobs. Only the restored or recovered member looks
 * for that leader, in `operations/watch-peers.ts`. The members that have joined the new cluster learn the
 * result from that member's periodic reports (`reports.ts`).
 */

import { memberIds } from '../../../core/conf-state.ts'
import type { Member } from '../../api/members.ts'
import type { Config } from '../../runtime/config.ts'
import type { Applier } from '../../state/applier.ts'
import { type Cluster, originOf } from '../identity/cluster-record.ts'
import type { Peers } from '../identity/peers.ts'
import type { Liveness } from './liveness.ts'
import type { Reports } from './reports.ts'
import type { Suspension } from './suspension.ts'

type Options = Config<'id' | 'log' | 'listedAddresses'>

interface Parts {
  readonly suspension: Suspension
  readonly applier: Pick<Applier, 'membership'>
  readonly peers: Pick<Peers, 'nameOf'>
  readonly reports: Reports
  readonly liveness: Pick<Liveness, 'isAlive'>
}

export class Split {
  readonly #options: Options
  readonly #parts: Parts
  /** Whether this member has itself found another cluster with a leader. */
  #isFound = false
  /** Whether the log last showed a split. It lags while `log` suppresses a message as a repetition. */
  #isLoggedAsSplit = false

  constructor(options: Options, parts: Parts) {
    this.#options = options
    this.#parts = parts
    parts.reports.provide('hasFoundSplit', () => this.#isFound || undefined)
    parts.reports.onReceived(() => this.#update())
  }

  /**
   * Returns whether `theirs`, with these `members`, may be the old cluster that `ours` replaces. That is so
   * if they have the same origin (the cluster in which their data began), or if at least two of the addresses
   * in this node's options belong to `members`.
   *
   * The origins alone are not enough, because a backup may have been restored over an empty cluster that was
   * created by accident. A single shared address is no evidence, because an unrelated cluster can be given
   * the address of a member that is down.
   *
   * Addresses that all belong to members of this cluster are no evidence either, because no old member is
   * left to return at them. A cluster deployed from the same Kubernetes manifests in another namespace has
   * the same host names, and one stale DNS answer would otherwise let that cluster suspend this one.
   */
  isOldCluster(ours: Cluster, theirs: Cluster, members: readonly Member[]): boolean {
    if (originOf(ours) === originOf(theirs)) return true

    const recorded = new Set(members.map(({ address }) => address))
    const shared = this.#options.listedAddresses.filter((address) => recorded.has(address))
    const own = new Set(this.#parts.applier.membership.addresses.values())
    return shared.length >= 2 && shared.some((address) => !own.has(address))
  }

  /** Records the result of this member's own search, and tells the other members of a change. */
  record(isFound: boolean): void {
    if (isFound === this.#isFound) return
    this.#isFound = isFound
    this.#update()
    this.#parts.reports.refresh()
  }

  /**
   * Checks whether a split has ended. The member that has reported the split may be gone for good, and would
   * then never report the end.
   */
  onTimer(): void {
    if (this.#parts.suspension.has('split') || this.#isLoggedAsSplit) this.#update()
  }

  /** Suspends this member while it or any live member has found a split, and resumes it otherwise. */
  #update(): void {
    const { id: self, log } = this.#options
    const { suspension, applier, peers, reports, liveness } = this.#parts
    const finder = memberIds(applier.membership.confState).find((id) =>
      id === self ? this.#isFound : liveness.isAlive(id) && reports.latest(id)?.hasFoundSplit === true,
    )
    if (finder === undefined) {
      if (suspension.has('split')) suspension.end('split')
      if (this.#isLoggedAsSplit && log('info', 'this node is no longer split')) this.#isLoggedAsSplit = false
      return
    }
    const message = `the cluster is split, because a peer of the restored or recovered node ${peers.nameOf(finder)} belongs to another cluster that has a leader`
    this.#isLoggedAsSplit ||= log('error', `refusing all calls, locks and jobs: ${message}`)
    if (!suspension.has('split')) suspension.begin({ reason: 'split', message })
  }
}
