/** What the page shows. A lesson starts with the nodes alone, and reveals the other parts one at a time. */

const parts = [
  'values',
  'client',
  'roles',
  'terms',
  'timers',
  'votes',
  'heartbeats',
  'logs',
  /** The indexes of the logs, and the entries that are not commands. */
  'indexes',
  /** Whether entries are on disk. */
  'disks',
  'safety',
  'controls',
] as const

export type Part = (typeof parts)[number]

export interface Scope {
  readonly parts: ReadonlySet<Part>
  /** The elements to highlight, by their `data-subject`. */
  readonly subjects: ReadonlySet<string>
  /** The least number of log columns. */
  readonly columns: number
}

export const fullScope: Scope = { parts: new Set(parts), subjects: new Set(), columns: 4 }
