/** What `quorate status` reports about a machine. */

import type { Instance } from './instance.ts'
import { failureOf, nextMigration, progressOf, storedVersion } from './migrations.ts'
import { type FailingTimers, failingTimers } from './timers.ts'

/** The state of one machine, as far as a member has applied it. */
export interface MachineStatus {
  readonly name: string
  /** The migration that is due, is running or has failed. */
  readonly migration: MigrationStatus | null
  readonly failingTimers: FailingTimers | null
}

export interface MigrationStatus {
  readonly version: number
  readonly name: string
  /** Describes the failure, unless the migration is due or running. */
  readonly failure: string | null
}

/** @param version - the version in effect */
export function statusOf(instance: Instance, version: number): MachineStatus {
  return {
    name: instance.name,
    migration: migrationOf(instance, version),
    failingTimers: failingTimers(instance.store),
  }
}

function migrationOf({ machine, rows }: Instance, version: number): MigrationStatus | null {
  const progress = rows.staged === null ? undefined : progressOf(rows.staged)
  if (progress !== undefined) return { version: progress.version, name: progress.name, failure: null }
  const failure = failureOf(rows.store)
  if (failure !== undefined) return { version: failure.version, name: failure.name, failure: failure.message }
  const next = storedVersion(rows.store) > 0 ? nextMigration(machine, rows.store, version) : null
  return next === null ? null : { version: next[0], name: next[1].name, failure: null }
}
