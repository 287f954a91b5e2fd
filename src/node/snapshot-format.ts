/** The encoding of snapshot data: a header with the driver's replicated state, then the state machine's bytes. */

import { ByteReader, ByteWriter } from '../codec/bytes.ts'
import { StorageError } from '../core/errors.ts'
import type { NodeId, Snapshot } from '../core/types.ts'
import { emptyMembership, type Membership } from './membership.ts'
import { Sessions } from './sessions.ts'

/** The replicated state besides the state machine. */
export interface SystemState {
  readonly membership: Membership
  readonly sessions: Sessions
}

/** The letters `qs` and the format version. The header length follows as a big-endian uint32. */
const magic = [0x71, 0x73, 2]
const prefixLength = magic.length + 4

export function encodeHeader({ membership, sessions }: SystemState): Uint8Array {
  const { confIndex, addresses, storageIds, removed } = membership
  const writer = new ByteWriter().raw(Uint8Array.of(...magic, 0, 0, 0, 0)).uvarint(confIndex)
  writer.uvarint(addresses.size)
  for (const [id, address] of addresses) writer.uvarint(id).text(address)
  writer.uvarint(storageIds.size)
  for (const [id, storageId] of storageIds) writer.uvarint(id).uvarint(storageId)
  writer.uvarint(removed.size)
  for (const id of removed) writer.uvarint(id)
  sessions.write(writer)
  const bytes = writer.view()
  new DataView(bytes.buffer, bytes.byteOffset).setUint32(magic.length, bytes.length - prefixLength)
  return bytes
}

/**
 * Reads the header from the first chunks of a snapshot's data.
 * @returns the system state, and the state machine's bytes that were read along with the header
 */
export async function readHeader(
  snapshot: Snapshot,
  chunks: AsyncIterator<Uint8Array>,
): Promise<{ readonly state: SystemState; readonly rest: Uint8Array }> {
  const buffer = new ByteWriter()
  let rest: Uint8Array = new Uint8Array()
  const readUpTo = async (length: number): Promise<Uint8Array> => {
    while (buffer.length < length) {
      if (rest.length === 0) {
        const next = await chunks.next()
        if (next.done === true) throw formatError(snapshot)
        rest = next.value
      }
      const missing = length - buffer.length
      buffer.raw(rest.subarray(0, missing))
      rest = rest.subarray(missing)
    }
    return buffer.view()
  }
  const prefix = await readUpTo(prefixLength)
  if (magic.some((byte, i) => prefix[i] !== byte)) throw formatError(snapshot)
  const length = new DataView(prefix.buffer, prefix.byteOffset).getUint32(magic.length)
  const header = (await readUpTo(prefixLength + length)).subarray(prefixLength)
  try {
    return { state: decodeHeader(snapshot, header), rest }
  } catch (cause) {
    throw formatError(snapshot, cause)
  }
}

function decodeHeader({ index, confState }: Snapshot, header: Uint8Array): SystemState {
  // Other implementations write an empty header.
  if (header.length === 0)
    return { membership: { ...emptyMembership, confState, confIndex: index }, sessions: new Sessions() }
  const reader = new ByteReader(header, RangeError)
  const list = <T>(read: () => T): T[] => {
    const items: T[] = []
    for (let count = reader.uvarint(); count > 0; count--) items.push(read())
    return items
  }
  const membership = {
    confState,
    confIndex: reader.uvarint(),
    addresses: new Map<NodeId, string>(list(() => [reader.uvarint(), reader.text()])),
    storageIds: new Map<NodeId, number>(list(() => [reader.uvarint(), reader.uvarint()])),
    removed: new Set<NodeId>(list(() => reader.uvarint())),
  }
  return { membership, sessions: Sessions.read(reader) }
}

function formatError({ index }: Snapshot, cause?: unknown): StorageError {
  const problem = `The snapshot at index ${index} was not written by this version of RaftNode, or is in a snapshot store that is not in use`
  return new StorageError(problem, index, cause)
}

/** Copies chunks into one array. Each chunk is copied before the next is read, so the source may reuse its buffer. */
export async function concatChunks(
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): Promise<Uint8Array> {
  const writer = new ByteWriter()
  for await (const chunk of chunks) writer.raw(chunk)
  return writer.view().slice()
}
