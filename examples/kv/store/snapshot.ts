/**
 * The snapshot format: a sequence of big-endian records, `index:f64 length:u32 command`.
 * Applying each command at its index to an empty store rebuilds the state.
 */

import { type Command, commandCodec, maxCommandBytes } from './command.ts'

export interface SnapshotRecord {
  readonly index: number
  readonly command: Command
}

const headerBytes = 12
const chunkBytes = 256 * 1024

/** Encodes records lazily, in chunks of about 256 KiB. */
export function* encodeSnapshot(records: Iterable<SnapshotRecord>): Generator<Uint8Array> {
  let parts: Uint8Array[] = []
  let length = 0
  for (const { index, command } of records) {
    const body = commandCodec.encode(command)
    const header = Buffer.alloc(headerBytes)
    header.writeDoubleBE(index, 0)
    header.writeUInt32BE(body.length, 8)
    parts.push(header, body)
    length += headerBytes + body.length
    if (length >= chunkBytes) {
      yield Buffer.concat(parts)
      parts = []
      length = 0
    }
  }
  if (length > 0) yield Buffer.concat(parts)
}

/** Decodes a snapshot from chunks that may be split at any byte. */
export class SnapshotDecoder {
  readonly #onRecord: (record: SnapshotRecord) => void
  #pending = Buffer.alloc(0)

  constructor(onRecord: (record: SnapshotRecord) => void) {
    this.#onRecord = onRecord
  }

  write(chunk: Uint8Array): void {
    let buffer = Buffer.concat([this.#pending, chunk])
    while (buffer.length >= headerBytes) {
      const length = buffer.readUInt32BE(8)
      if (length > maxCommandBytes)
        throw new RangeError(`Cannot decode snapshot: record of ${length} bytes is too large`)
      const end = headerBytes + length
      if (buffer.length < end) break
      this.#onRecord({
        index: buffer.readDoubleBE(0),
        command: commandCodec.decode(buffer.subarray(headerBytes, end)),
      })
      buffer = buffer.subarray(end)
    }
    this.#pending = buffer
  }

  end(): void {
    if (this.#pending.length > 0) throw new RangeError('Cannot decode snapshot: the last record is truncated')
  }
}
