/**
 * The snapshot format: a sequence of big-endian records, `revision:f64 length:u32 command`.
 * Applying each command at its revision to an empty store rebuilds the state.
 */

import { type Command, commandCodec } from './command.ts'

export interface SnapshotRecord {
  readonly revision: number
  readonly command: Command
}

const headerBytes = 12
const chunkBytes = 256 * 1024

/** Encodes records lazily, in chunks of about 256 KiB. */
export function* encodeSnapshot(records: Iterable<SnapshotRecord>): Generator<Uint8Array> {
  let parts: Uint8Array[] = []
  let length = 0
  for (const { revision, command } of records) {
    const body = commandCodec.encode(command)
    const header = Buffer.alloc(headerBytes)
    header.writeDoubleBE(revision, 0)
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
export async function decodeSnapshot(
  chunks: AsyncIterable<Uint8Array>,
  onRecord: (record: SnapshotRecord) => void,
): Promise<void> {
  let buffer = Buffer.alloc(0)
  for await (const chunk of chunks) {
    buffer = Buffer.concat([buffer, chunk])
    while (buffer.length >= headerBytes) {
      const end = headerBytes + buffer.readUInt32BE(8)
      if (buffer.length < end) break
      onRecord({
        revision: buffer.readDoubleBE(0),
        command: commandCodec.decode(buffer.subarray(headerBytes, end)),
      })
      buffer = buffer.subarray(end)
    }
  }
  if (buffer.length > 0) throw new RangeError('Cannot decode snapshot: the last record is truncated')
}
