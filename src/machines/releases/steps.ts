/**
 * Runs the code of a migration in steps, so that a migration of any size stays within the limits of a
 * command. A step returns writes and changes no store. Its writes include a cursor, from which the next step
 * continues. The leader makes an effect of each step (leader/upgrade-step.ts).
 */

import { describeValue } from '../../base/errors.ts'
import { encodeRow, parseValue } from '../../common/codecs.ts'
import type { Encoded } from '../../common/encoded.ts'
import { withoutFix } from '../../common/errors.ts'
import type { RowConverters, StepContext, VersionedMigration } from '../api/migration.ts'
import { refusePromise } from '../api/synchronous.ts'
import type { Store, Write } from '../data/store.ts'
import { clearTimer, setTimer, type TimerEntry } from '../data/timers.ts'
import { isTable, Transaction } from '../data/transaction.ts'
import { deletionWrites } from './declarations.ts'
import { metaWrite, progressOf, versionWrites } from './migrations.ts'
import { callRowFunction } from './row-function.ts'

/** The result of one step of a migration. */
export interface Step {
  /** The writes include the cursor for the following step. */
  readonly writes: Write[]
  /** The fields that the step has read or written. */
  readonly usedFields: ReadonlySet<string>
  readonly isDone: boolean
}

export interface StepLimits {
  /** Throws once the step has taken too long. */
  readonly onAccess: () => void
  /** Returns whether a step whose rows have this many characters should end. */
  readonly isFull: (characters: number) => boolean
}

/** The limits of {@link tryMigration}. */
const maxSteps = 1000
const maxAccesses = 1_000_000

/**
 * Runs the next step of a migration.
 * @throws whatever the migration throws
 */
export function runStep(
  name: string,
  store: Store,
  [version, migration]: VersionedMigration,
  entry: TimerEntry & { readonly term: number },
  limits: StepLimits,
): Step {
  const cursor = progressOf(store)?.cursor
  const label = `${name}.migrations[${version}]`
  const usedFields = new Set('rows' in migration ? Object.keys(migration.rows) : [])
  let writes: Write[] = []
  let nextCursor: unknown

  if ('rows' in migration) {
    nextCursor = convertRows(store, migration.rows, cursor as RowCursor | undefined, limits, writes)
  } else {
    const onField = (field: string): void => void usedFields.add(field)
    const transaction = new Transaction(store, { onAccess: limits.onAccess, onField })
    try {
      const context = stepContext(transaction, entry)
      nextCursor = refusePromise(migration.step(context, cursor as string | undefined), `${label}.step()`)
      writes = transaction.writes()
      writes.push(...deletionWrites(writes, version))
    } finally {
      transaction.close()
    }
    // A repeated cursor would make the machine unavailable forever, and a returned state would be ignored.
    if (nextCursor !== undefined && (typeof nextCursor !== 'string' || nextCursor === cursor)) {
      throw new TypeError(
        `${label}.step() must change \`state\` in place, and return nothing or a new cursor, but it returned ${describeValue(nextCursor)}`,
      )
    }
  }

  const isDone = nextCursor === undefined
  const progress = isDone
    ? undefined
    : { version, name: migration.name, term: entry.term, cursor: nextCursor }
  writes.push(metaWrite('progress', progress))
  if (isDone) writes.push(metaWrite(`migration/${version}`, migration.name), ...versionWrites(version))
  return { writes, usedFields, isDone }
}

/**
 * Returns the first argument of a `step` function. Its `setTimer` needs no `onTimer`, because a later release
 * may drop that handler but must keep the migration.
 */
function stepContext(transaction: Transaction, entry: TimerEntry): StepContext {
  // The table is opened now, so that the table closes with the transaction and a late call throws.
  transaction.table('timers')
  return {
    state: transaction.state,
    setTimer: (key, when) => setTimer(transaction, key, when, entry),
    clearTimer: (key) => clearTimer(transaction, key),
  }
}

type RowCursor = readonly [field: string, key: string]

/** Adds converted rows to `writes`, and returns the position of the next row if there is one. */
function convertRows(
  store: Store,
  converters: RowConverters,
  [firstField, firstKey]: RowCursor | undefined = ['', ''],
  { isFull }: StepLimits,
  writes: Write[],
): RowCursor | undefined {
  let characters = 0
  for (const [field, convert] of Object.entries(converters).sort(([a], [b]) => (a < b ? -1 : 1))) {
    if (!isTable(store, field)) throw new TypeError(`the state has no table ${field}`)
    if (field < firstField) continue
    const table = `state.${field}`
    for (const [key, text] of store.rows(table).entries(field === firstField ? firstKey : '')) {
      if (writes.length > 0 && isFull(characters + key.length + text.length)) return [field, key]
      let converted: Encoded
      try {
        converted = encodeRow(callRowFunction(convert, parseValue(text), key))
      } catch (cause) {
        const location = `in the row ${JSON.stringify(key.slice(0, 100))} of ${table}`
        throw new Error(`${withoutFix(cause).slice(0, 300)} (${location})`, { cause })
      }
      writes.push([table, key, converted])
      characters += table.length + key.length + converted.length
    }
  }
  return undefined
}

/**
 * Runs a migration to its end on `store`, which it changes, and returns the steps. This function is for
 * initial values only. Returns `null` if the migration throws, or has too many steps or accesses: a migration
 * that never ends would block the event loop. The leader then runs the migration again like any other, so
 * that its progress or its failure shows in the status.
 */
export function tryMigration(
  name: string,
  store: Store,
  migration: VersionedMigration,
  entry: TimerEntry,
): Step[] | null {
  const steps: Step[] = []
  let accesses = 0
  const onAccess = (): void => {
    if (++accesses > maxAccesses) throw new RangeError('the migration does not end')
  }
  try {
    while (steps.length < maxSteps) {
      const step = runStep(name, store, migration, { ...entry, term: 0 }, { onAccess, isFull: () => false })
      store.apply(step.writes)
      steps.push(step)
      if (step.isDone) return steps
    }
    return null
  } catch {
    return null
  }
}
