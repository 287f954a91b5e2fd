/**
 * The log decides which version of the application is in effect: one kind of entry activates a version, and
 * another reverts it (`state/version-changes.ts`). This file appends those that need no operator:
 *
 * - A new cluster activates the version and format level (the version of quorate's own formats) that its
 *   initial members share. That needs no confirmation.
 * - The leader activates a later version once every member has confirmed that it runs it (`confirmation.ts`).
 * - The leader reverts a version that a member no longer runs, or that an earlier leader left unmigrated.
 *   That is possible only with the `machines` option, and only until the version's data migration has
 *   completed.
 */

import { packageVersion } from '../../base/package-version.ts'
import { promiseTry } from '../../common/time/async.ts'
import { memberIds } from '../../core/conf-state.ts'
import type { LogIndex, Term } from '../../core/types.ts'
import { exceeds, lowestClusterVersion, supportedFormatLevel } from '../api/cluster-version.ts'
import type { Reports } from '../peers/health/reports.ts'
import type { Identity } from '../peers/identity/identity.ts'
import type { Proposals } from '../requests/proposals.ts'
import type { Config } from '../runtime/config.ts'
import type { CoreHandle } from '../runtime/core-handle.ts'
import type { Lifecycle } from '../runtime/lifecycle.ts'
import type { Tasks } from '../runtime/tasks.ts'
import type { Applier } from '../state/applier.ts'
import type { Operation } from '../state/envelope.ts'
import { Confirmation } from './confirmation.ts'
import type { Rejoins } from './rejoins.ts'

type Options = Config<'id' | 'clock' | 'log' | 'version' | 'holdVersion' | 'electionTimeoutMs'>

interface Parts {
  readonly lifecycle: Lifecycle
  readonly tasks: Tasks
  readonly core: Pick<CoreHandle, 'leader' | 'leaderTerm'>
  readonly applier: Applier
  readonly identity: Pick<Identity, 'version' | 'formatLevel'>
  readonly reports: Reports
  readonly proposals: Pick<Proposals, 'propose' | 'appendAsLeader'>
  readonly rejoins: Rejoins
}

const electionTimeoutsPerProposal = 4

export class Versions {
  readonly #options: Options
  readonly #parts: Parts
  readonly #confirmation: Confirmation
  /** The version in effect at the latest update. */
  #lastInEffect = lowestClusterVersion
  /** The latest entry that this node has appended as the leader. */
  #lastAppended: { readonly term: Term; readonly index: LogIndex } | null = null
  /** Whether this follower's proposal of the first version is in flight. */
  #isProposing = false

  constructor(options: Options, parts: Parts) {
    this.#options = options
    this.#parts = parts
    this.#confirmation = new Confirmation(options, parts)
    parts.reports.provide('version', () => options.version)
    parts.reports.provide('allowedVersion', () => Math.min(options.version, options.holdVersion))
    parts.reports.provide('formatLevel', () => supportedFormatLevel)
    parts.reports.provide('packageVersion', () => packageVersion)
  }

  /** Appends an activation or a reversion if either is due. Called after each applied batch. */
  update(): void {
    const { lifecycle, core, applier, rejoins } = this.#parts
    if (!lifecycle.hasCore || lifecycle.hasStopped()) return
    rejoins.update()
    this.#noteVersionInEffect()
    if (core.leader !== this.#options.id) return
    const first = this.#firstActivation()
    if (first !== null) this.#append(first)
    this.#revertUnconfirmed()
    // A lone member needs no confirmation from others, so it activates at once. If it waited for its timer,
    // it would run the new release's commands on the old data meanwhile.
    if (this.#supportsUpgrade() && memberIds(applier.membership.confState).length === 1)
      this.#activateConfirmed()
  }

  /** Retries `update`, and attempts the activations that involve other members. */
  onTimer(): void {
    const { core } = this.#parts
    this.update()
    if (!this.#supportsUpgrade() || core.leader === null) return
    if (core.leader === this.#options.id) this.#activateConfirmed()
    else this.#proposeFirstAsFollower()
  }

  /** Logs a change of the version in effect, which also makes a confirmation in progress obsolete. */
  #noteVersionInEffect(): void {
    const { log } = this.#options
    const { version, formatLevel } = this.#parts.applier
    if (version === this.#lastInEffect.version && formatLevel === this.#lastInEffect.formatLevel) return
    if (version !== this.#lastInEffect.version)
      log('info', `version ${version} of the application is in effect`, { version })
    if (formatLevel > this.#lastInEffect.formatLevel)
      log('info', `format level ${formatLevel} is in effect`, { formatLevel })
    this.#lastInEffect = { version, formatLevel }
    this.#confirmation.cancel()
  }

  #supportsUpgrade(): boolean {
    return exceeds({ version: this.#options.version, formatLevel: supportedFormatLevel }, this.#parts.applier)
  }

  /** Advances the confirmation of a later version, and activates that version once it is confirmed. */
  #activateConfirmed(): void {
    const { formatLevel, membership } = this.#parts.applier
    const { confIndex } = membership
    const version = this.#confirmation.advance()
    if (version !== null) this.#append({ type: 'activateVersion', version, formatLevel, confIndex })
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
    // Once its migration has completed, a version becomes `requiredVersion` and cannot be reverted.
    if (applier.version <= applier.requiredVersion) return
    const reported = memberIds(applier.membership.confState).flatMap(
      (id) => reports.latest(id)?.version ?? [],
    )
    // `confirmedVersion` is lower than the version in effect if an earlier leader left the migration pending.
    const version = Math.min(applier.versions.confirmedVersion(core.leaderTerm), ...reported)
    if (version < applier.version) this.#append({ type: 'revertVersion', version })
  }

  /**
   * Returns the activation of the cluster's first version, unless it is in effect. `identity` stores that
   * version outside the log.
   */
  #firstActivation(): Operation | null {
    const { identity, applier } = this.#parts
    if (!exceeds(identity, applier)) return null
    // To raise only the format level, name version 1: an activation never lowers the version. Naming a later
    // version would give the entry a timestamp, and a single wrong clock could then set the replicated time
    // (`hasTime` in `state/envelope.ts`).
    const version = identity.version > applier.version ? identity.version : 1
    return { type: 'activateVersion', version, formatLevel: identity.formatLevel, confIndex: null }
  }

  /**
   * Each initial member derives the first version from its handshakes with the others, so a follower may
   * have stored a later one than the leader. The follower then proposes the activation itself. The timer
   * retries a failed proposal.
   */
  #proposeFirstAsFollower(): void {
    const { electionTimeoutMs } = this.#options
    const { tasks, core, applier, proposals } = this.#parts
    if (this.#isProposing || applier.isInitialized || applier.term < core.leaderTerm) return
    const activation = this.#firstActivation()
    if (activation === null) return
    this.#isProposing = true
    promiseTry(() =>
      proposals.propose(activation, tasks.backgroundContext(electionTimeoutsPerProposal * electionTimeoutMs)),
    )
      .catch(() => {})
      .finally(() => (this.#isProposing = false))
  }

  /**
   * Appends an entry unless an earlier entry is pending. A refusal needs no handling, because the timer
   * repeats the attempt.
   */
  #append(operation: Operation): void {
    const { lifecycle, core, applier, proposals } = this.#parts
    const isPending = this.#lastAppended?.term === core.leaderTerm && this.#lastAppended.index > applier.index
    // A new leader must first apply an entry of its own term, or the version that it knows may be outdated.
    if (isPending || applier.term < core.leaderTerm || !lifecycle.isServing) return
    const index = proposals.appendAsLeader(operation)
    if (index !== null) this.#lastAppended = { term: core.leaderTerm, index }
  }
}
