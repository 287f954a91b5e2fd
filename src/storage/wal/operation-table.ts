/**
 * The table that follows the payload in the records of a shared WAL. It lists the log and the checksum of each operation,
 * and is read only if the record is damaged, to find the logs that the damage affects. Its rows are
 * preceded by their length and followed by a checksum, both u32.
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
  table.reserve(4)
  for (const { log, operation, offset, length, checksum } of placed) {
    table.byte(opcodes[operation.type]).uvarint(log).uvarint(length)
    table.uvarint(isEntryRun(operation) ? checksum : crc32(payload.subarray(offset, offset + length)))
    // A log may have only one state. If its name were lost, the host would find no log for that replica, and would
    // create an empty one that has forgotten its votes.
    if (operation.type === 'state') table.text(operation.name)
    else if (operation.type === 'drop') table.uvarint(operation.sequence)
  }
  table.reserve(4)
  const bytes = table.view()
  const end = bytes.length - 4
  viewOf(bytes).setUint32(0, end - 4, true)
  viewOf(bytes).setUint32(end, crc32(bytes.subarray(0, end), seed), true)
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
}

/** Returns the table at the start of `trailer`, without verifying it. */
export function tableAt(trailer: Uint8Array): Uint8Array {
  return trailer.length < 8 ? trailer : trailer.subarray(0, 8 + viewOf(trailer).getUint32(0, true))
}

export function isIntactTable(trailer: Uint8Array, seed: number): boolean {
  const table = tableAt(trailer)
  const end = table.length - 4
  return end >= 4 && crc32(table.subarray(0, end), seed) === viewOf(table).getUint32(end, true)
}

/** Verifies each operation of a damaged payload. `trailer` must start with an intact table. */
export function salvageOperations(payload: Uint8Array, trailer: Uint8Array): Salvaged {
  const rows = tableAt(trailer).subarray(4, -4)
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
