/**
 * The encoding of snapshot data: a header, then the state machine's bytes. The header holds the system state
 * (quorate's own replicated state, such as the membership and the client sessions) as key-value records.
 *
 *     header = "qs" version:u8 frame* end
 *     frame  = length:u32 (key value)*
 *
 * `end` is a frame of length 0. The length of a frame is big-endian. A key and a value are each preceded by
 * their length as a varint (`records.ts` lists the keys). Format version 4 has no `outcomes` records, one of
 * the two tables of idempotency keys.
 */

import { isUnsupportedFormat } from '../../base/errors.ts'
import { ByteReader, ByteWriter } from '../../codec/bytes.ts'
import type { ChunkReader } from '../../common/encoding/chunks.ts'
import { assertFormatVersion } from '../../common/encoding/format-version.ts'
import type { Pause } from '../../common/time/time-slice.ts'
import { StorageError } from '../../core/errors.ts'
import type { Snapshot } from '../../core/types.ts'
import { defaultLimits, type Limits } from '../api/internals.ts'
import type { StateRecord } from './records.ts'
import { SystemState } from './system-state.ts'

/** The letters `qs`. The next byte is the format version. */
const magic = [0x71, 0x73]
const versions = { oldest: 4, current: 5 }
/**
 * The records are divided into frames of about this size, so that no step of writing or reading them takes
 * long.
 */
const frameBytes = 64 * 1024
/** The size of the `length` field of a frame. */
const lengthBytes = 4

/**
 * Returns the chunks of a header. The header holds the state as of this call, even if the chunks are
 * read later.
 */
export function encodeHeader(state: SystemState): Iterable<Uint8Array> {
  return encodeFrames([...state.records()])
}

function* encodeFrames(records: readonly StateRecord[]): Generator<Uint8Array> {
  const writer = new ByteWriter().raw(Uint8Array.of(...magic, versions.current))
  // The length of a frame is filled in once the frame is complete. The last length stays 0, and is `end`.
  let start = writer.reserve(lengthBytes)
  for (const [i, [key, value]] of records.entries()) {
    writer.text(key).bytes(value)
    const isFull = writer.length >= frameBytes
    if (!isFull && i < records.length - 1) continue
    writer.setUint32(start, writer.length - start - lengthBytes)
    // The next buffer has room for the record that exceeds `frameBytes`.
    if (isFull) yield writer.take(2 * frameBytes)
    start = writer.reserve(lengthBytes)
  }
  yield writer.view()
}

/**
 * Reads the header, and leaves `data` at the state machine's bytes.
 * @param tracksChanges - enables {@link SystemState.takeChanges} on the returned state
 * @param pause - lets other work run during a long read
 * @throws StorageError if the header is malformed
 * @throws RaftError (`ERR_UNSUPPORTED_FORMAT`) if the header has another format version or an unknown record
 */
export async function readHeader(
  { index, term, confState }: Omit<Snapshot, 'data'>,
  data: ChunkReader,
  tracksChanges: boolean,
  limits: Limits = defaultLimits,
  pause: Pause = () => undefined,
): Promise<SystemState> {
  const problem = `The snapshot at index ${index} was not written by RaftNode, or is in a snapshot store that is not in use`
  const prefix = await data.read(magic.length + 1)
  if (!magic.every((byte, i) => prefix?.[i] === byte)) throw new StorageError(problem, index)
  assertFormatVersion(`the snapshot at index ${index}`, prefix?.at(-1) as number, versions)

  const frames: Uint8Array[] = []
  for (;;) {
    const length = await data.readUint32()
    if (length === 0) break
    const frame = length === null ? null : await data.read(length)
    if (frame === null) throw new StorageError(problem, index)
    frames.push(frame)
    await pause()
  }

  let state: SystemState
  try {
    const records: StateRecord[] = []
    for (const reader of frames.map((frame) => new ByteReader(frame, RangeError)))
      while (!reader.isAtEnd) records.push([reader.text(), reader.bytes()])
    state = await SystemState.load(records, { tracksChanges, limits }, pause)
  } catch (cause) {
    throw isUnsupportedFormat(cause) ? cause : new StorageError(problem, index, cause)
  }

  // Another implementation of this format may write no records. The snapshot's metadata then supplies the
  // membership.
  if (frames.length === 0) state.membership = { ...state.membership, confState, confIndex: index }
  // Restoring a backup or recovering a cluster gives the snapshot a later index than its records hold.
  if (index !== state.index) state.skipTo(index)
  state.term = term
  return state
}
