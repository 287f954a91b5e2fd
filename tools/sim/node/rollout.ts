/** Records which release each computer runs, and checks when a version is activated. */

import type { StateObserver } from '../../../src/cluster/api/internals.ts'
import { decodeEnvelopes, type Envelope } from '../../../src/cluster/state/envelope.ts'
import type { SystemState } from '../../../src/cluster/state/system-state.ts'
import { RefusedError } from '../../../src/common/api/errors.ts'
import { memberIds } from '../../../src/core/conf-state.ts'
import type { Entry, NodeId } from '../../../src/core/types.ts'
import { type Application, codec, type Machine } from './application.ts'
import { Database } from './database.ts'
import { MigrationChecks, migrationCoverage } from './machines/migration-checks.ts'
import { RejoinChecks } from './rejoin-checks.ts'
import type { World } from './world.ts'

/** Situations that a large batch of runs must reach. */
export const rolloutCoverage: readonly string[] = [
  ...migrationCoverage,
  'command refused before its version',
  'fatal: VersionError ERR_APP_VERSION',
  'last member of the previous release wiped',
  'rolled back before activation',
  'snapshot of another release restored',
  'version activated during faults',
]

/**
 * The time at which a computer was first upgraded, and the time at which it was rolled back, if it has been
 * since.
 */
interface Period {
  readonly from: number
  to: number
}

export class Rollout {
  readonly migrations: MigrationChecks
  readonly #world: World
  readonly #next: Application
  readonly #rejoins: RejoinChecks
  /** `null` if the run has no upgrade, or once it is finished. */
  #previous: Application | null = null
  readonly #periods = new Map<number, Period>()
  /** The computers that have run each node id. */
  readonly #computers = new Map<NodeId, Set<number>>()
  /** The activating entries that have been checked, by position. */
  readonly #activations = new Set<string>()
  /** The time at which each entry that reverts the version was first applied, by position. */
  readonly #reverts = new Map<string, number>()
  readonly #samples = new Map<Application, Machine>()

  constructor(world: World, next: Application) {
    this.#world = world
    this.#next = next
    this.#rejoins = new RejoinChecks(world)
    this.migrations = new MigrationChecks(world)
    if (world.config.faults.upgrade === 0) return
    const previous: Application = {
      ...next,
      stateMachine: next.previous,
      assertKnown: (bytes) => {
        const required = this.#sample(next).commandVersion?.(codec.decode(bytes)) ?? 1
        if (required > this.versionOf(previous))
          throw new RefusedError('version-not-active', 'The previous release does not have the command')
      },
    }
    this.#previous = previous
  }

  /** Returns the release that a computer runs at its next start. */
  releaseOf(computer: number): Application {
    return this.#periods.get(computer)?.to === Infinity ? this.#next : (this.#previous ?? this.#next)
  }

  versionOf(release: Application = this.#next): number {
    return this.#sample(release).version ?? 1
  }

  upgrade(computer: number): void {
    const period = this.#periods.get(computer)
    if (period?.to === Infinity) return
    this.#world.note(`node ${computer} is upgraded`)
    this.#periods.set(computer, { from: period?.from ?? this.#world.time.now, to: Infinity })
  }

  rollBack(computer: number): void {
    const period = this.#periods.get(computer) as Period
    this.#world.note(`node ${computer} is rolled back`)
    if (this.#activations.size === 0) this.#world.cover('rolled back before activation')
    this.migrations.rolledBack()
    period.to = this.#world.time.now
  }

  /** From now on, every process starts with the next release. */
  finish(): void {
    if (this.#previous !== null) this.#world.note('all remaining nodes are upgraded')
    this.#previous = null
  }

  identified(computer: number, id: NodeId): void {
    this.#computers.set(id, (this.#computers.get(id) ?? new Set<number>()).add(computer))
  }

  /** Adds the checks of activations to the observer of a node that is starting. */
  observe(
    release: Application,
    observer: StateObserver<SystemState, Envelope>,
  ): StateObserver<SystemState, Envelope> {
    let version = 1
    let revertedAt = 0
    const rejoins = this.#rejoins.observe()
    return {
      executed: (envelope, state) => {
        this.migrations.executed(envelope, state, this.versionOf(release))
        observer.executed(envelope, state)
      },
      loaded(state) {
        version = state.version
        rejoins.loaded(state)
        observer.loaded(state)
      },
      applied: (entry, state) => {
        if (state.version > version && this.#previous !== null)
          this.#checkActivation(entry, state, revertedAt)
        if (state.version < version) {
          const position = `${entry.index}/${entry.term}`
          revertedAt = this.#reverts.get(position) ?? this.#world.time.now
          this.#reverts.set(position, revertedAt)
        }
        version = state.version
        rejoins.applied(entry, state)
        observer.applied(entry, state)
      },
    }
  }

  /**
   * A rollback may lose the race with an activation, but only once all members have been upgraded, and any
   * earlier one is reverted.
   */
  #checkActivation(entry: Entry, { membership, version }: SystemState, revertedAt: number): void {
    const position = `${entry.index}/${entry.term}`
    if (entry.type !== 'EntryNormal' || this.#activations.has(position)) return
    this.#activations.add(position)
    const [{ operation }] = decodeEnvelopes(entry.data as Uint8Array)
    // The first version of a cluster is agreed among its initial members.
    if (operation.type !== 'activateVersion' || operation.confIndex === null) return
    this.#world.cover('version activated during faults')
    const members = memberIds(membership.confState).map((id) => {
      const periods = [...(this.#computers.get(id) ?? [])].flatMap((one) => this.#periods.get(one) ?? [])
      const to = Math.max(...periods.map((period) => period.to))
      return { id, from: Math.min(...periods.map(({ from }) => from)), to }
    })
    const completedAt = Math.max(revertedAt, ...members.map(({ from }) => from))
    const old = members.find(({ to }) => to < completedAt)
    if (old !== undefined)
      this.#world.violated(
        'Versions',
        `version ${version} was activated at index ${entry.index}, although the member with id ${old.id} had the previous release since before the confirmation could begin`,
      )
  }

  /** Returns a state machine that serves only to ask for its versions. */
  #sample(release: Application): Machine {
    let machine = this.#samples.get(release)
    if (machine !== undefined) return machine
    machine = release.stateMachine(new Database().open())
    this.#samples.set(release, machine)
    return machine
  }
}
