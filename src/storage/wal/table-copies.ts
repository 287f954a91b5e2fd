/**
 * A damaged sector can destroy several records together with their tables. The header and the table of each record in a
 * shared WAL are therefore repeated in a later block: after the table of a later record, or in the manifest if the segment
 * ends first. Until a block is full, a copy in a later sector protects against smaller damage.
 */

import type { ByteCount } from '../../core/types.ts'
import { blockSize, readRecordHeader, type RecordHeader, recordHeaderSize, sectorSize } from './format.ts'
import { isIntactTable, tableAt } from './operation-table.ts'

/** The parts of a record that are repeated. */
export interface RecordOutline {
  readonly header: RecordHeader
  readonly headerBytes: Uint8Array
  /** Starts with the table. */
  readonly trailer: Uint8Array
}

/** The copies that a segment does not hold in a later block yet, oldest first. */
export class PendingCopies {
  readonly #copies: { readonly recordEnd: number; readonly bytes: Uint8Array }[] = []
  /** The number of leading copies that the segment holds in a later sector. */
  #inSector = 0

  add(recordEnd: number, { headerBytes, trailer }: Omit<RecordOutline, 'header'>): void {
    this.#copies.push({ recordEnd, bytes: Buffer.concat([headerBytes, tableAt(trailer)]) })
  }

  /** Returns the copies for a trailer at `offset`. */
  due(offset: number): readonly Uint8Array[] {
    const inBlock = this.#countBefore(offset, blockSize)
    const earlier = this.#copies.slice(0, this.#countBefore(offset, sectorSize))
    return earlier.filter((_, i) => i < inBlock || i >= this.#inSector).map(({ bytes }) => bytes)
  }

  /** Records that the trailer at `offset` is durable. */
  markWritten(offset: number): void {
    this.#copies.splice(0, this.#countBefore(offset, blockSize))
    this.#inSector = this.#countBefore(offset, sectorSize)
  }

  all(): Uint8Array {
    return Buffer.concat(this.#copies.map(({ bytes }) => bytes))
  }

  /** Counts the records that end before the sector or block that contains `offset`. */
  #countBefore(offset: number, unit: ByteCount): number {
    return this.#copies.findLastIndex(({ recordEnd }) => recordEnd <= offset - (offset % unit)) + 1
  }
}

/**
 * Searches `bytes` for an intact copy of a record's header and table. Copies are not masked, so they are found even if the
 * record that holds them cannot be located.
 * @param seed - the checksum of the segment header
 */
export function findCopy(
  bytes: Uint8Array,
  offset: number,
  prevChecksum: number,
  seed: number,
): RecordOutline | null {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  // These are bytes 16 to 23 of the header.
  const key = Buffer.alloc(8)
  key.writeUInt32LE(offset, 0)
  key.writeUInt32LE(prevChecksum, 4)
  for (let match = buffer.indexOf(key, 16); match >= 0; match = buffer.indexOf(key, match + 1)) {
    const start = match - 16
    const header = readRecordHeader(view, start, offset, seed)
    const trailer = bytes.subarray(start + recordHeaderSize)
    if (header !== null && isIntactTable(trailer, prevChecksum))
      return { header, headerBytes: bytes.subarray(start, start + recordHeaderSize), trailer }
  }
  return null
}
