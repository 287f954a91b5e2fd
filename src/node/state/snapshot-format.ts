/** The encoding of snapshot data: a header with the records of the system state, then the state machine's bytes. */

import { ByteReader, ByteWriter } from '../../codec/bytes.ts'
import { StorageError } from '../../core/errors.ts'
import type { Snapshot } from '../../core/types.ts'
import type { Limits } from '../api/internals.ts'
import { type ChunkReader, encodeUint32 } from '../util/chunks.ts'
import type { StateRecord } from './records.ts'
import { SystemState } from './system-state.ts'

/** The letters `qs` and the format version. The header length follows as a big-endian uint32. */
const magic = [0x71, 0x73, 4]

export function encodeHeader(state: SystemState): Uint8Array {
  const writer = new ByteWriter().raw(Uint8Array.of(...magic, 0, 0, 0, 0))
  for (const [key, value] of state.records()) writer.text(key).bytes(value)
  const bytes = writer.view()
  bytes.set(encodeUint32(bytes.length - magic.length - 4), magic.length)
  return bytes
}

/**
 * Reads the header, and leaves `data` at the state machine's bytes.
 * @param tracksChanges - see {@link SystemState}
 * @throws StorageError if the header is malformed
 */
export async function readHeader(
  { index, term, confState }: Omit<Snapshot, 'data'>,
  data: ChunkReader,
  tracksChanges: boolean,
  limits?: Limits,
): Promise<SystemState> {
  const problem = `The snapshot at index ${index} was not written by this version of RaftNode, or is in a snapshot store that is not in use`
  const prefix = await data.read(magic.length)
  const length = magic.every((byte, i) => prefix?.[i] === byte) ? await data.readUint32() : null
  const header = length === null ? null : await data.read(length)
  if (header === null) throw new StorageError(problem, index)
  let state: SystemState
  try {
    const reader = new ByteReader(header, RangeError)
    const records: StateRecord[] = []
    while (!reader.isAtEnd) records.push([reader.text(), reader.bytes()])
    state = new SystemState(records, tracksChanges, limits)
  } catch (cause) {
    throw new StorageError(problem, index, cause)
  }
  // Other implementations write an empty header.
  if (header.length === 0) state.membership = { ...state.membership, confState, confIndex: index }
  // A restore or a recovery stores the state under a later index than the one at which it was captured.
  if (index !== state.index) state.skipTo(index)
  state.term = term
  return state
}
