/**
 * The table that follows the payload in the records of a shared WAL. It lists the log and the checksum of each operation,
 * and is read only if the record is damaged, to find the logs that the damage affects.
 */

import { crc32 } from 'node:zlib'
import { ByteReader, type ByteWriter } from '../../codec/bytes.ts'
import { isEntryRun, opcodes, type PlacedOperation, readOperations, type WalOperation } from './operations.ts'

/** What a damaged payload still holds. */
export interface Salvaged {
  readonly operations: readonly PlacedOperation[]
  /** The log of each other operation. The name is empty unless that operation was a state. */
  readonly lost: readonly { readonly log: number; readonly name: string }[]
}

/** @param seed - the checksum of the previous record, so that the table of another record is not accepted */
export function writeTable(
  table: ByteWriter,
  payload: Uint8Array,
  placed: readonly PlacedOperation[],
  seed: number,
): void {
  for (const { log, operation, offset, length, checksum } of placed) {
    table.byte(opcodes[operation.type]).uvarint(log).uvarint(length)
    table.uvarint(isEntryRun(operation) ? checksum : crc32(payload.subarray(offset, offset + length)))
    // A log may have only one state. If its name were lost, the host would find no log for that replica, and would
    // create an empty one that has forgotten its votes.
    if (operation.type === 'state') table.text(operation.name)
    else if (operation.type === 'drop') table.uvarint(operation.sequence)
  }
  const checksum = crc32(table.view(), seed)
  for (let shift = 0; shift < 32; shift += 8) table.byte((checksum >>> shift) & 0xff)
}

/** Verifies each operation of a damaged payload. Returns `null` if the table is absent or damaged too. */
export function salvageOperations(payload: Uint8Array, table: Uint8Array, seed: number): Salvaged | null {
  if (table.length < 4) return null
  const rows = table.subarray(0, -4)
  if (crc32(rows, seed) !== new DataView(table.buffer, table.byteOffset).getUint32(rows.length, true))
    return null
  const operations: PlacedOperation[] = []
  const lost: Salvaged['lost'][number][] = []
  for (let reader = new ByteReader(rows), offset = 0; !reader.isAtEnd;) {
    const [code, log, length, checksum] = [
      reader.byte(),
      reader.uvarint(),
      reader.uvarint(),
      reader.uvarint(),
    ]
    const name = code === opcodes.state ? reader.text() : ''
    const bytes = payload.subarray(offset, offset + length)
    // The table has all the fields of these two operations.
    if (code === opcodes.drop || code === opcodes.delete) {
      const operation: WalOperation =
        code === opcodes.drop ? { type: 'drop', sequence: reader.uvarint() } : { type: 'delete' }
      operations.push({ log, operation, offset, length, checksum: 0 })
    } else if (crc32(bytes) === checksum)
      operations.push({ ...(readOperations(bytes)[0] as PlacedOperation), offset })
    else lost.push({ log, name })
    offset += length
  }
  return { operations, lost }
}
