/**
 * Raises the version of the application and quorate's own format level through the log
 * (ADR 0019).
 *
 * A new cluster first activates the version that its initial members share. After that, the leader activates
 * a version once every member has confirmed that it runs that version. The leader reverts a version of
 * machines whose confirmation no longer holds, unless its migration has completed.
 *
 * Only an operator raises the format level of an existing cluster. A new version of quorate can arrive
 * unnoticed with any release of the application, and activating its format level would prevent the rollback
 * of that release.
 */

import { packageVersion } from '../../base/package-version.ts'
import { promiseTry } from '../../common/async.ts'
import { RefusedError } from '../../common/errors.ts'
import type { RequestContext } from '../../common/waiters.ts'
import { memberIds } from '../../core/conf-state.ts'
import type { LogIndex, NodeId, Term } from '../../core/types.ts'
import {
  type ClusterVersion,
  describeUpgrade,
  exceeds,
  firstClusterVersion,
  nextActivation,
  supportedFormatLevel,
} from '../api/cluster-version.ts'
import type { Liveness } from '../peers/health/liveness.ts'
import type { Reports } from '../peers/health/reports.ts'
import type { Identity } from '../peers/identity/identity.ts'
import type { Peers } from '../peers/identity/peers.ts'
import type { Config } from '../runtime/config.ts'
import type { CoreHandle } from '../runtime/core-handle.ts'
import type { Lifecycle } from '../runtime/lifecycle.ts'
import type { Tasks } from '../runtime/tasks.ts'
import type { Applier } from '../state/applier.ts'
import type { Operation } from '../state/envelope.ts'
import type { Proposals } from './proposals.ts'

type Options = Config<'id' | 'clock' | 'log' | 'version' | 'holdVersion' | 'electionTimeoutMs'>

interface Parts {
  readonly lifecycle: Lifecycle
  readonly tasks: Tasks
  readonly core: Pick<CoreHandle, 'leader' | 'leaderTerm'>
  readonly applier: Applier
  readonly identity: Pick<Identity, 'version' | 'formatLevel'>
  readonly peers: Pick<Peers, 'nameOf'>
  readonly liveness: Liveness
  readonly reports: Reports
  readonly proposals: Pick<Proposals, 'propose' | 'appendAsLeader'>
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
const roundTimeouts = 2
/**
 * The time for which a process waits for a rejoining member, which may never return, in election timeouts.
 */
const rejoinTimeouts = 60

export class Versions {
  readonly #options: Options
  readonly #parts: Parts
  /** The version in effect at the latest update. */
  #current = firstClusterVersion
  #round: Round | null = null
  /** The latest entry that this node has appended as the leader. */
  #appended: { readonly term: Term; readonly index: LogIndex } | null = null
  /** Whether an activation has been sent to the leader. */
  #isProposing = false
  /**
   * The end of the wait for each rejoining member. The key is the member's old id, so a later rejoin has its
   * own deadline.
   */
  readonly #rejoinDeadlines = new Map<NodeId, number>()

  constructor(options: Options, parts: Parts) {
    this.#options = options
    this.#parts = parts
    parts.reports.provide('version', () => options.version)
    parts.reports.provide('allowedVersion', () => Math.min(options.version, options.holdVersion))
    parts.reports.provide('formatLevel', () => supportedFormatLevel)
    parts.reports.provide('packageVersion', () => packageVersion)
    parts.reports.onReceived((peer, report, sentAt) => {
      const round = this.#round
      if (round === null || (sentAt ?? -Infinity) < round.startedAt) return
      // A leader that is being stopped for a rollback still responds to its successor.
      if (report.departure === 'stopping') return
      if (report.allowedVersion >= round.version) round.unconfirmed.delete(peer)
    })
  }

  /** What {@link Versions.activate} would put into effect. */
  get newest(): ClusterVersion {
    const { applier, reports } = this.#parts
    const members = memberIds(applier.membership.confState)
    return nextActivation(
      applier,
      members.map((id) => reports.latest(id) ?? firstClusterVersion),
    )
  }

  /**
   * Returns the names of the members that prevent the activation of the newest version, because they are
   * older, down or rejoining.
   * @param maxSilenceMs - a member whose latest report is older counts as down
   */
  blockedBy(maxSilenceMs?: number): readonly string[] {
    const { applier, peers, reports, liveness } = this.#parts
    const { newest } = this
    if (!exceeds(newest, applier)) return []
    const isDown = (id: NodeId): boolean => liveness.isDown(id, maxSilenceMs)
    const members = memberIds(applier.membership.confState)
      .filter((id) => isDown(id) || exceeds(newest, reports.latest(id) ?? firstClusterVersion))
      .map((id) => peers.nameOf(id))
    // A joint configuration still has the old id of a rejoining member.
    return [...new Set([...members, ...this.#rejoining()])]
  }

  /** Activates the newest version regardless of `holdVersion`. See {@link RaftNode.activateVersion}. */
  async activate(context: RequestContext): Promise<number> {
    const { tasks, applier, reports, proposals } = this.#parts
    const { clock } = this.#options
    const startedAt = clock.now()
    // Only reports from after the call count, because a member may just have been killed in order to be
    // rolled back.
    const blockedBy = (): readonly string[] => this.blockedBy(clock.now() - startedAt)
    reports.refresh()
    while (exceeds(this.newest, applier)) {
      await tasks.waitAsRequest(
        () => blockedBy().length === 0,
        context,
        ({ reason, message, cause }) =>
          new RefusedError(
            reason === 'timeout' ? 'version-blocked' : reason,
            `Cannot activate ${describeUpgrade(this.newest, applier)} while these members are down, are rejoining or run an earlier version: ${blockedBy().join(', ')} (${message})`,
            { cause },
          ),
      )
      const { confIndex } = applier.membership
      const { newest } = this
      await proposals.propose({ type: 'activateVersion', ...newest, confIndex }, context)
      // The applier skips the activation if the membership has changed meanwhile. The loop then tries again.
      if (!exceeds(newest, applier)) break
    }
    return applier.version
  }

  /**
   * Reports a new version in effect, and appends an activation or a reversion if either is due. Follows each
   * applied batch.
   */
  update(): void {
    const { id, log } = this.#options
    const { lifecycle, core, applier } = this.#parts
    if (!lifecycle.hasCore || lifecycle.hasStopped()) return
    this.#trackRejoins()
    if (exceeds(applier, this.#current) || exceeds(this.#current, applier)) {
      const { version, formatLevel } = applier
      if (version !== this.#current.version)
        log('info', `version ${version} of the application is in effect`, { version })
      if (formatLevel > this.#current.formatLevel)
        log('info', `format level ${formatLevel} is in effect`, { formatLevel })
      this.#current = { version, formatLevel }
      this.#round = null
    }
    if (core.leader !== id) return
    this.#activateInitial()
    this.#revertUnconfirmed()
    // A lone member has nobody to wait for. Until its timer fires, the member would run the new release's
    // commands on the old data.
    if (this.#supportsLater() && memberIds(applier.membership.confState).length === 1) this.#confirm()
  }

  onTimer(): void {
    const { id } = this.#options
    const { core, applier } = this.#parts
    this.update()
    if (!this.#supportsLater() || core.leader === null) return
    if (core.leader === id) this.#confirm()
    // Initial members that bootstrapped with different majorities may have agreed on a later version than the
    // leader.
    else if (!applier.isInitialized && applier.term >= core.leaderTerm) this.#activateInitial()
  }

  /** Returns whether this member supports a later version or format level than the one in effect. */
  #supportsLater(): boolean {
    return exceeds({ version: this.#options.version, formatLevel: supportedFormatLevel }, this.#parts.applier)
  }

  #trackRejoins(): void {
    const { clock, electionTimeoutMs } = this.#options
    const { rejoining } = this.#parts.applier.membership
    const deadlines = this.#rejoinDeadlines
    for (const id of deadlines.keys()) if (!rejoining.has(id)) deadlines.delete(id)
    for (const id of rejoining.keys())
      if (!deadlines.has(id)) deadlines.set(id, clock.now() + rejoinTimeouts * electionTimeoutMs)
  }

  /**
   * Returns the names of the members that still count between the removal of their old id and the addition of
   * their new id.
   *
   * Suppose that the last member on version 1 loses its disk. Once its old id is removed, the whole
   * configuration runs version 2. An activation would lock that member out, and prevent a rollback.
   */
  #rejoining(): readonly string[] {
    const now = this.#options.clock.now()
    return [...this.#parts.applier.membership.rejoining]
      .filter(([id]) => now < (this.#rejoinDeadlines.get(id) ?? Infinity))
      .map(([, name]) => name)
  }

  /**
   * Activates a version once every member has answered a request that was sent after all members had reported
   * that version.
   *
   * The reports alone are not enough. Suppose that node 1 is upgraded, reports version 2, and is then stopped
   * to be rolled back. If the other nodes are upgraded meanwhile, all latest reports say 2, and node 1 could
   * not start again.
   */
  #confirm(): void {
    const { id: self, clock, electionTimeoutMs } = this.#options
    const { core, applier, reports } = this.#parts
    const { confState, confIndex } = applier.membership
    const members = memberIds(confState)
    const version = Math.min(...members.map((id) => reports.latest(id)?.allowedVersion ?? 1))
    const now = clock.now()
    const round = this.#round
    if (version <= applier.version || this.#rejoining().length > 0) this.#round = null
    else if (
      round?.version !== version ||
      round.term !== core.leaderTerm ||
      round.confIndex !== confIndex ||
      now > round.startedAt + roundTimeouts * electionTimeoutMs
    ) {
      const unconfirmed = new Set(members.filter((id) => id !== self))
      this.#round = { version, term: core.leaderTerm, confIndex, startedAt: now, unconfirmed }
      reports.refresh()
    }
    if (this.#round?.unconfirmed.size === 0)
      this.#append({ type: 'activateVersion', version, formatLevel: applier.formatLevel, confIndex })
  }

  /**
   * Reverts a version that a member no longer runs, or whose migration an earlier leader has left pending.
   * The next attempt then needs another activation.
   *
   * Suppose that a migration has failed for a transient reason, and that the leader is stopped to be rolled
   * back. If its successor simply tried again and succeeded, the rollback would end on data that the earlier
   * release cannot read.
   */
  #revertUnconfirmed(): void {
    const { core, applier, reports } = this.#parts
    const { upgrade, requiredVersion } = applier
    if (upgrade === undefined || applier.version <= requiredVersion) return
    const reported = memberIds(applier.membership.confState).flatMap(
      (id) => reports.latest(id)?.version ?? [],
    )
    const version = Math.min(upgrade.confirmedVersion(core.leaderTerm), ...reported)
    if (version < applier.version) this.#append({ type: 'revertVersion', version })
  }

  /** Activates the version that the initial members share, which needs no confirmation. */
  #activateInitial(): void {
    const { id, electionTimeoutMs } = this.#options
    const { tasks, core, applier, identity, proposals } = this.#parts
    if (!exceeds(identity, applier)) return
    const { version, formatLevel } = identity
    const activation = { type: 'activateVersion', version, formatLevel, confIndex: null } as const
    if (core.leader === id) return this.#append(activation)
    if (this.#isProposing) return
    this.#isProposing = true
    promiseTry(() => proposals.propose(activation, tasks.backgroundContext(4 * electionTimeoutMs)))
      .catch(() => {})
      .finally(() => (this.#isProposing = false))
  }

  #canAppend(): boolean {
    const { lifecycle, core, applier } = this.#parts
    const isPending = this.#appended?.term === core.leaderTerm && this.#appended.index > applier.index
    return !isPending && applier.term >= core.leaderTerm && lifecycle.isServing
  }

  /**
   * Appends an entry unless an earlier entry is pending. A refusal needs no handling, because the timer
   * repeats the attempt.
   */
  #append(operation: Operation): void {
    const { core, proposals } = this.#parts
    const index = this.#canAppend() ? proposals.appendAsLeader(operation) : null
    if (index !== null) this.#appended = { term: core.leaderTerm, index }
  }
}
