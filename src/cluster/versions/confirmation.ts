/**
 * Decides when the leader may activate a later version of the application. Each member periodically reports
 * the highest version that it allows: that of its code, limited by its `holdVersion` option. Once all members
 * allow a later version, the leader starts a round, in which it asks each for a new report. The version is
 * confirmed if all new reports allow it too.
 *
 * Old reports are not enough. Suppose that node 1 is upgraded, reports version 2, and is then stopped
 * to be rolled back. If the other nodes are upgraded meanwhile, all latest reports say 2. Activating
 * version 2 would keep node 1 from starting again.
 *
 * With the round, a rollback can fail only if all members were running the new code just before.
 */

import { memberIds } from '../../core/conf-state.ts'
import type { LogIndex, NodeId, Term } from '../../core/types.ts'
import type { Reports } from '../peers/health/reports.ts'
import type { Config } from '../runtime/config.ts'
import type { CoreHandle } from '../runtime/core-handle.ts'
import type { Applier } from '../state/applier.ts'
import type { Rejoins } from './rejoins.ts'

type Options = Config<'id' | 'clock' | 'electionTimeoutMs'>

interface Parts {
  readonly core: Pick<CoreHandle, 'leaderTerm'>
  readonly applier: Applier
  readonly reports: Reports
  readonly rejoins: Rejoins
}

/** The leader's request that all members confirm a version. */
interface Round {
  readonly version: number
  readonly term: Term
  readonly confIndex: LogIndex
  readonly startedAt: number
  readonly unconfirmed: Set<NodeId>
}

/** The time within which all members must confirm, in election timeouts. */
const electionTimeoutsPerRound = 2

export class Confirmation {
  readonly #options: Options
  readonly #parts: Parts
  #round: Round | null = null

  constructor(options: Options, parts: Parts) {
    this.#options = options
    this.#parts = parts
    parts.reports.onReceived((peer, report, sentAt) => {
      const round = this.#round
      // Only a response to a request of this round counts. An unsolicited report has no `sentAt`.
      if (round === null || (sentAt ?? -Infinity) < round.startedAt) return
      // A stopping member still responds, but may be about to be rolled back.
      if (report.departure === 'stopping') return
      if (report.allowedVersion >= round.version) round.unconfirmed.delete(peer)
    })
  }

  /** Starts a round on the leader if one is due. Returns the version once all members have confirmed it. */
  advance(): number | null {
    const { id: self, clock, electionTimeoutMs } = this.#options
    const { core, applier, reports, rejoins } = this.#parts
    const { confState, confIndex } = applier.membership
    const members = memberIds(confState)
    const version = Math.min(...members.map((id) => reports.latest(id)?.allowedVersion ?? 1))
    // A member that is rejoining after losing its disk is not in `members`, but may run the old version.
    if (version <= applier.version || rejoins.awaited().length > 0) {
      this.cancel()
      return null
    }

    const now = clock.now()
    const round = this.#round
    const isRoundCurrent =
      round?.version === version && round.term === core.leaderTerm && round.confIndex === confIndex
    if (!isRoundCurrent || now > round.startedAt + electionTimeoutsPerRound * electionTimeoutMs) {
      const unconfirmed = new Set(members.filter((id) => id !== self))
      this.#round = { version, term: core.leaderTerm, confIndex, startedAt: now, unconfirmed }
      reports.refresh()
    }
    return this.#round?.unconfirmed.size === 0 ? version : null
  }

  cancel(): void {
    this.#round = null
  }
}
