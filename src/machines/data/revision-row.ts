/**
 * A row with a revision: `@`, the revision of the key's last write, a space and the encoded value. No encoded
 * value starts with `@`, so the rows of a backup can be read without the definition of their machine.
 */

import { decodeText } from '../../codec/bytes.ts'
import { type Encoded, prefixed } from '../../common/encoding/encoded.ts'

/**
 * The revision of a row that has only the value, as written by log entries in the older format 4. A replica
 * that replays its log knows the true revision, but must not use it: a replica that starts from a snapshot
 * does not know it, and the two would disagree.
 */
const unknownRevision = 1
const space = 0x20
const atSign = 0x40

export function toRevisionRow(revision: number, value: Encoded): Encoded {
  return prefixed(`@${revision} `, value)
}

/** The value shares its memory with the row. A row without a revision is returned as the value. */
export function splitRevisionRow(row: Encoded): { readonly revision: number; readonly value: Encoded } {
  const isText = typeof row === 'string'
  if ((isText ? row.charCodeAt(0) : row[0]) !== atSign) return { revision: unknownRevision, value: row }
  const end = isText ? row.indexOf(' ') : row.indexOf(space)
  return isText
    ? { revision: Number(row.slice(1, end)), value: row.slice(end + 1) }
    : { revision: Number(decodeText(row.subarray(1, end))), value: row.subarray(end + 1) }
}
