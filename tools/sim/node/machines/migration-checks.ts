/**
 * Follows the attempts of migrations in the log, checks that each was confirmed, and records how rollbacks
 * meet them.
 */

import type { Envelope } from '../../../../src/cluster/state/envelope.ts'
import type { SystemState } from '../../../../src/cluster/state/system-state.ts'
import type { Term } from '../../../../src/core/types.ts'
import { decodeEffect } from '../../../../src/machines/replica/effect.ts'
import { evaluationOf } from '../observed-machine.ts'
import type { World } from '../world.ts'

/**
 * Situations that a large batch of runs must reach. A rollback that loses the race with a completion is only
 * counted, because 1,000 seeds may have none. test/machines/releases/rollback.test.ts forces it.
 */
export const migrationCoverage: readonly string[] = [
  'migration repeated after a rollback',
  'previous release served after a failed migration',
  'rolled back after a failed migration',
  'rolled back during a migration',
]

type Progress = 'activated' | 'staged' | 'published' | 'failed'

export class MigrationChecks {
  /** Called when the first replica applies an activation, or a step of a migration. */
  onProgress: (progress: Progress) => void = () => {}
  readonly #world: World
  /** The operations that a replica has applied, by position. */
  readonly #seen = new Set<string>()
  readonly #confirmedTerms = new Set<Term>()
  /** The highest version with which a cluster has started. */
  #initialVersion = 1
  #hasCompleted = false
  #hasFailed = false
  #attempt: 'none' | 'running' | 'rolling back' = 'none'
  #wasRolledBack = false

  constructor(world: World) {
    this.#world = world
  }

  /** Whether the previous release must start although a later version has been activated. */
  get allowsRollback(): boolean {
    return this.#confirmedTerms.size > 0 && this.#initialVersion === 1 && !this.#hasCompleted
  }

  /** Records the rollback of one computer. */
  rolledBack(): void {
    if (!this.allowsRollback) return
    if (this.#attempt !== 'none') {
      this.#attempt = 'rolling back'
      this.#world.cover('rolled back during a migration')
    } else if (this.#hasFailed) this.#world.cover('rolled back after a failed migration')
    else return
    this.#wasRolledBack = true
  }

  /** @param releaseVersion - that of the replica that has applied the operation */
  executed(
    { operation }: Envelope,
    { index, term, revision, head }: SystemState,
    releaseVersion: number,
  ): void {
    const world = this.#world
    if (world.config.machine !== 'machines' || world.config.faults.upgrade === 0) return
    const position = `${index}/${term}/${revision}`
    const isNew = !this.#seen.has(position)
    this.#seen.add(position)
    if (operation.type === 'activateVersion' && operation.confIndex === null)
      this.#initialVersion = Math.max(this.#initialVersion, operation.version)
    else if (operation.type === 'activateVersion' && isNew) {
      this.#confirmedTerms.add(term)
      this.onProgress('activated')
    }
    if (operation.type !== 'command' || head[0] !== term || operation.evaluation?.counter !== head[1]) return

    const { effect, machines } = evaluationOf(world, operation.command)
    const [outcome, change] = decodeEffect(effect)
    if (change?.[0] !== 'ledger') return
    const [, type] = change
    if (type === 'publish' && releaseVersion === 1)
      world.cover('previous release applied a completed migration')
    if (!isNew) return
    if (type === 'stage') this.#stepped('staged', term)
    else if (type === 'publish') this.#stepped('published', term)
    else if (outcome === '"failed"') this.#stepped('failed', term)
    else if (type === 'discard') this.#attempt = 'none'
    else if (this.#hasFailed && machines['ledger']?.resolved.version === 1)
      world.cover('previous release served after a failed migration')
  }

  #stepped(outcome: 'staged' | 'published' | 'failed', term: Term): void {
    const world = this.#world
    // The initial members have agreed on the first version of a cluster, which cannot be rolled back.
    if (!this.#confirmedTerms.has(term) && this.#initialVersion === 1)
      world.violated(
        'Versions',
        `a migration ran in term ${term}, in which the members had not confirmed its version`,
      )
    if (this.#attempt === 'none') {
      if (this.#wasRolledBack) world.cover('migration repeated after a rollback')
      this.#attempt = 'running'
    }
    if (outcome === 'published' && this.#attempt === 'rolling back')
      world.cover('migration completed during a rollback')
    if (outcome !== 'staged') this.#attempt = 'none'
    if (outcome === 'failed') this.#hasFailed = true
    if (outcome === 'published') this.#hasCompleted = true
    this.onProgress(outcome)
  }
}
