/**
 * Applies the log entries that activate or revert a version of the application. An activation puts a version
 * into effect. `cluster/versions/` decides when such entries are appended, and `common/api/version-range.ts`
 * defines the kinds of version.
 *
 * A node also stores a version with its identity, outside the log, so that earlier code is refused at a start
 * or a join without replaying the log. The node normally raises this stored version before it applies an
 * activation. If the log holds effects, the state changes that the leader has computed from commands, an
 * activation can be reverted until a migration has converted the data, so the node raises the stored version
 * only then.
 *
 * The format level is a separate number, which describes quorate's own entries and snapshots. It also has a
 * value in effect, a stored value and a supported value, but it is never reverted.
 */

import { callStateMachine } from '../../common/api/errors.ts'
import type { AnyStateMachine } from '../../common/api/state-machine.ts'
import type { Term } from '../../core/types.ts'
import { assertSupported, type ClusterVersion, exceeds, highestOf } from '../api/cluster-version.ts'
import type { Upgrade } from '../api/effects.ts'
import type { Config } from '../runtime/config.ts'
import type { Activation } from './envelope.ts'
import type { SystemState } from './system-state.ts'

/** The part of a node's identity that holds its stored version and format level. */
export interface StoredVersion extends ClusterVersion {
  setVersion(version: ClusterVersion): Promise<void>
}

export class VersionChanges {
  readonly initialVersion: number
  readonly supportedVersion: number
  readonly #machine: AnyStateMachine
  readonly #identity: StoredVersion
  /** `undefined` unless the state machine has effects. */
  readonly #upgrade: Upgrade | undefined

  constructor(config: Config<'stateMachine' | 'integration' | 'version'>, identity: StoredVersion) {
    this.initialVersion = config.stateMachine.initialVersion ?? 1
    this.supportedVersion = config.version
    this.#machine = config.stateMachine
    this.#identity = identity
    this.#upgrade = config.integration.effects?.upgrade
  }

  /**
   * Checks that this release can run in a cluster with the given version and format level. Call this method
   * before the member reports its own version to that cluster.
   * @throws the errors of {@link assertSupported} and {@link Upgrade.start}
   */
  checkRelease(cluster: Parameters<typeof assertSupported>[0]): void {
    assertSupported(cluster, this.supportedVersion)
    this.#upgrade?.start(cluster.version ?? 1)
  }

  /**
   * Returns the highest version that may stay in effect in `term` before the members have confirmed again
   * that they support it, because a member may have returned to earlier code.
   */
  confirmedVersion(term: Term): number {
    return this.#upgrade?.confirmedVersion(term) ?? Infinity
  }

  /** Returns the earliest version whose code can run on the state. No revert goes below it. */
  requiredVersion(state: SystemState): number {
    return this.#upgrade?.requiredVersion ?? state.version
  }

  /**
   * Applies an `activateVersion` operation. Returns `undefined` if the activation is skipped: the membership
   * has changed since the members confirmed the version, and a new member may not support that version.
   */
  activate(state: SystemState, activation: Activation): Promise<void> | undefined {
    const isOutdated = activation.confIndex !== null && activation.confIndex < state.membership.confIndex
    return isOutdated ? undefined : this.#raise(state, activation)
  }

  /**
   * Raises the format level and the version in effect to `target`, passing through each version in between.
   */
  async #raise(state: SystemState, target: Activation): Promise<void> {
    await this.storeAndCheck(target)
    state.formatLevel = Math.max(state.formatLevel, target.formatLevel)
    while (state.version < target.version) await this.#enter(state, state.version + 1)
    // Only the activation of the version with which the cluster starts has no `confIndex`. Making that
    // version required prevents its revert.
    if (target.confIndex === null) this.#upgrade?.require(target.version)
  }

  /** Lowers the version in effect toward `target`. Returns `undefined` if the version does not change. */
  revert(state: SystemState, target: number): Promise<void> | undefined {
    // A migration may have completed, and raised the required version, since the leader appended this entry.
    const version = Math.max(target, this.requiredVersion(state))
    return version < state.version ? this.#enter(state, version) : undefined
  }

  /**
   * Makes `version` the version in effect, and calls `migrate`. Like a command, the change increments the
   * revision.
   */
  async #enter(state: SystemState, version: number): Promise<void> {
    const { term, timestamp, elapsed } = state
    const revision = ++state.revision
    state.version = version
    await callStateMachine('migrate', () =>
      this.#machine.migrate?.({ revision, term, timestamp, elapsed, version }),
    )
  }

  /**
   * Raises the stored version and format level to the given values, and then checks that this release
   * supports them. Call it before the state reaches those values. With effects, it covers only the format
   * level, and `storeAfterMigration` raises the stored version.
   * @throws the errors of {@link assertSupported}
   */
  async storeAndCheck({ version, formatLevel }: ClusterVersion): Promise<void> {
    // Every release supports version 1, so that value neither raises the stored version nor fails the check.
    const required = { version: this.#upgrade === undefined ? version : 1, formatLevel }
    const identity = this.#identity
    if (exceeds(required, identity)) await identity.setVersion(highestOf(required, identity))
    assertSupported(required, this.supportedVersion)
  }

  /**
   * With effects, raises the stored version to the required version. Returns `undefined` if there is nothing
   * to store.
   *
   * A member whose release lacks the completed migration is refused at its next start. Until then it keeps
   * running, because applying effects needs none of the application's code.
   */
  storeAfterMigration(): Promise<void> | undefined {
    const identity = this.#identity
    const version = this.#upgrade?.requiredVersion ?? 1
    if (version <= identity.version) return undefined
    return identity.setVersion({ version, formatLevel: identity.formatLevel })
  }
}
