/**
 * The table `meta` of a store (one machine's rows), which has the library's JSON records about the data. A
 * field is a top-level property of the machine's state, and a release is the code that a member runs.
 */

import type { Store, Write } from './store.ts'

type RecordName =
  /** The version up to which the data needs no migration. Missing without data (releases/migrations.ts). */
  | 'version'
  /** The name of the migration that has run for this version (releases/migrations.ts). */
  | `migration/${number}`
  /** In the copy that a migration converts: the attempt, and how far it has come (releases/migrations.ts). */
  | 'progress'
  /** The latest attempt of the next migration, and why it has failed (releases/migrations.ts). */
  | 'failure'
  /** The structure that this field had at its initialization (releases/declarations.ts). */
  | `field/${string}`
  /** The version of the migration that has deleted this field (releases/declarations.ts). */
  | `deleted/${string}`
  /** The latest compatible release's fields, which reveal renames in the next one (releases/edits.ts). */
  | 'declaration'
  /** The time that the cluster's `elapsed` omits, such as outages, which timers may count (expiry.ts). */
  | 'downtime'

export function metaText(store: Store, name: RecordName): string | undefined {
  return store.rows('meta').get(name)
}

export function readMeta(store: Store, name: RecordName): unknown {
  const text = metaText(store, name)
  return text === undefined ? undefined : JSON.parse(text)
}

/** Returns the write of a record, which deletes the record if `value` is `undefined`. */
export function metaWrite(name: RecordName, value: unknown): Write {
  return ['meta', name, value === undefined ? null : JSON.stringify(value)]
}

export function isMetaWrite([table]: Write): boolean {
  return table === 'meta'
}

export function migratedVersions(store: Store): number[] {
  // The argument of `entries` is only the first key, so the result also has the later records.
  const names = Array.from(store.rows('meta').entries('migration/'), ([name]) => name)
  return names
    .filter((name) => name.startsWith('migration/'))
    .map((name) => Number(name.slice('migration/'.length)))
}
