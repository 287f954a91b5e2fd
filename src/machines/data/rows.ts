/**
 * Reads the stored rows of machines for the `quorate-raft` command. Reading the rows needs none of the
 * application's code.
 */

import { argumentError, OptionsError } from '../../base/errors.ts'
import { parseValue, stringifyValue } from '../../common/encoding/codecs.ts'
import { splitRevisionRow } from './revision-row.ts'
import type { Store } from './store.ts'
import { BufferedTable, type TableRange } from './table.ts'
import { fieldsOf, isTable } from './transaction.ts'

export interface TableInfo {
  readonly name: string
  readonly rows: number
}

export interface StoredRow {
  readonly key: string
  /** The value in the encoding of the default codec. */
  readonly text: string
  /** Whether `text` is only the beginning of a value that would not fit into a page. */
  readonly isTruncated: boolean
}

export interface RowPage {
  readonly rows: readonly StoredRow[]
  /** Whether the range has further rows. */
  readonly more: boolean
}

/**
 * These limits bound the time for which one request blocks the member's event loop, and the size of its
 * response.
 */
export const maxPageRows = 10_000
/** In characters of keys and values. A page ends once it has this length, and a longer value is cut off. */
const maxPageLength = 2 ** 20

export function listTables(store: Store): TableInfo[] {
  return tableNames(store).map((name) => ({ name, rows: store.rows(name).size }))
}

/** A store omits empty tables, so the fields of the machine's state supply their names. */
function tableNames(store: Store): string[] {
  const declared = fieldsOf(store).filter((field) => isTable(store, field))
  return [...new Set([...store.tables, ...declared.map((field) => `state.${field}`)])].sort()
}

/**
 * Returns one page of a table. `limit` is required: its default of 0 is invalid.
 * @throws UsageError or OptionsError if there is no such table, or the range is invalid
 */
export function readRows(store: Store, table: string, { limit = 0, ...bounds }: TableRange): RowPage {
  if (!Number.isInteger(limit) || limit < 1 || limit > maxPageRows)
    throw new OptionsError('limit', `an integer from 1 to ${maxPageRows}`, limit)
  const tables = tableNames(store)
  if (!tables.includes(table)) {
    const summary =
      tables.length === 0
        ? 'The machine has no tables, because no leader has stored its initial state yet'
        : `No table is named ${JSON.stringify(table)}. The tables are ${tables.join(', ')}`
    throw argumentError(summary, '', table)
  }
  const stored = store.rows(table)
  const rows: StoredRow[] = []
  let length = 0
  for (const key of new BufferedTable(table, stored).keys(bounds)) {
    if (rows.length === limit || length >= maxPageLength) return { rows, more: true }
    // The prefix that identifies a row's last write is omitted, and a row of bytes is shown as text.
    const row = splitRevisionRow(stored.get(key) ?? '').value
    const text = typeof row === 'string' ? row : stringifyValue(parseValue(row))
    rows.push({ key, text: text.slice(0, maxPageLength), isTruncated: text.length > maxPageLength })
    length += key.length + text.length
  }
  return { rows, more: false }
}
