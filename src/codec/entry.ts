/**
 * Encoding of raftpb.Entry and its configuration changes. Hex literals are field tags; see `wireType` in
 * bytes.ts.
 *
 *     Entry         1 Type (absent for EntryNormal), 2 Term, 3 Index, 4 Data
 *     ConfChange    2 type, 3 node_id, 4 context
 *     ConfChangeV2  1 transition, 2 changes (1 type, 2 node_id), 3 context
 *
 * Field 1 of a ConfChange (`id`) is skipped, and is lost if quorate forwards the change.
 *
 * Absent `Data` decodes as `null`, and empty `Data` as an empty array. The data of a configuration entry is
 * an encoded change. An EntryConfChangeV2 with absent or empty data has `change: null`, which is the request
 * to exit a joint configuration.
 */

import { confChangeSize, entrySize, varintSize } from '../core/entry-size.ts'
import type { ProposedEntry } from '../core/messages.ts'
import type {
  ConfChange,
  ConfChangeSingle,
  ConfChangeType,
  ConfChangeV1,
  ConfChangeV2,
  Entry,
} from '../core/types.ts'
import { ByteReader, encodeWith, putBytes, putVarint } from './bytes.ts'
import { decodeError } from './codec-error.ts'
import { changeTypes, entryTypes, enumNumber, transitions } from './enums.ts'

/**
 * The limit on entries per message, and on the configuration changes in them. An empty entry takes 2 bytes on
 * the wire and about 50 when decoded. Without a limit, one 64 MiB message of empty entries would take 1.6 GiB
 * of memory.
 */
export const maxEntries: number = 2 ** 20

// The known field numbers of each message, for `ByteReader.skip`.
const entryFields: ReadonlySet<number> = new Set([1, 2, 3, 4])
const changeFields: ReadonlySet<number> = new Set([2, 3, 4])
const changeV2Fields: ReadonlySet<number> = new Set([1, 2, 3])
const singleFields: ReadonlySet<number> = new Set([1, 2])

/** Encodes an entry in `entrySize` bytes. */
export function putEntry(bytes: Uint8Array, start: number, entry: Entry): number {
  let offset = entry.type === 'EntryNormal' ? start : putType(bytes, start, entry.type)
  bytes[offset++] = 0x10
  offset = putVarint(bytes, offset, entry.term)
  bytes[offset++] = 0x18
  offset = putVarint(bytes, offset, entry.index)
  return putData(bytes, offset, entry)
}

/** Encodes a proposed entry, which has no term or index, in `contentSize` bytes. */
export function putProposal(bytes: Uint8Array, start: number, entry: ProposedEntry): number {
  const offset = entry.type === 'EntryNormal' ? start : putType(bytes, start, entry.type)
  return putData(bytes, offset, entry)
}

/** Reads a raftpb.Entry. A proposed entry decodes with index and term 0. */
export function readEntry(reader: ByteReader): Entry {
  let type: Entry['type'] = 'EntryNormal'
  let term = 0
  let index = 0
  let dataOffset = -1 // Stays -1 if `Data` is absent.
  let data: Uint8Array | null = null

  while (!reader.isAtEnd) {
    const tag = reader.tag()
    if (tag === 0x10) term = reader.uvarint()
    else if (tag === 0x18) index = reader.uvarint()
    else if (tag === 0x22) {
      // The type may follow the data, so a configuration change is decoded after the loop.
      dataOffset = reader.offset
      data = reader.bytes()
    } else if (tag === 0x08) type = reader.enum(entryTypes, 'a known entry type')
    else reader.skip(tag, entryFields)
  }

  if (type === 'EntryNormal') return { type, term, index, data }
  if (type === 'EntryConfChange') {
    // Protobuf decodes missing data as a change with default fields.
    const defaultChange = { version: 1, type: 'AddNode', nodeId: 0, context: null } as const
    return {
      type,
      term,
      index,
      change: dataOffset < 0 ? defaultChange : reader.readNestedAt(dataOffset, readConfChange),
    }
  }

  // etcd/raft sends an EntryConfChangeV2 without data to exit a joint configuration.
  const readChange = (nested: ByteReader) => (nested.isAtEnd ? null : readConfChangeV2(nested))
  return { type, term, index, change: dataOffset < 0 ? null : reader.readNestedAt(dataOffset, readChange) }
}

/**
 * Encodes an entry as a raftpb.Entry.
 * @throws CodecError if the entry is invalid
 * @example
 * ```ts
 * import { encodeEntry } from 'quorate-raft/codec'
 *
 * const bytes = encodeEntry({ type: 'EntryNormal', index: 2, term: 1, data: Uint8Array.of(7) })
 * ```
 */
export function encodeEntry(entry: Entry): Uint8Array {
  return encodeWith(entrySize(entry), entry, putEntry)
}

/**
 * Decodes a raftpb.Entry. The payload is a view of `bytes`, so do not modify them afterwards.
 * @throws CodecError if the input is malformed
 * @example
 * ```ts
 * import { decodeEntry, encodeEntry } from 'quorate-raft/codec'
 *
 * const bytes = encodeEntry({ type: 'EntryNormal', index: 2, term: 1, data: Uint8Array.of(7) })
 * const entry = decodeEntry(bytes)
 * ```
 */
export function decodeEntry(bytes: Uint8Array): Entry {
  return readEntry(new ByteReader(bytes))
}

function putType(bytes: Uint8Array, start: number, type: Entry['type']): number {
  bytes[start] = 0x08
  bytes[start + 1] = enumNumber(entryTypes, type, 'the entry type')
  return start + 2
}

/** Encodes the `Data` field, if the entry has a command or a configuration change. */
function putData(bytes: Uint8Array, start: number, entry: ProposedEntry): number {
  if (entry.type === 'EntryNormal') {
    if (entry.data === null) return start
    bytes[start] = 0x22
    return putBytes(bytes, start + 1, entry.data)
  }
  if (entry.change === null) return start
  bytes[start] = 0x22
  return putConfChange(bytes, putVarint(bytes, start + 1, confChangeSize(entry.change)), entry.change)
}

/** Encodes a change in `confChangeSize` bytes. Like etcd, it writes numeric fields even when they are 0. */
function putConfChange(bytes: Uint8Array, start: number, change: ConfChange): number {
  let offset = start
  if (change.version === 1) {
    bytes[offset++] = 0x10
    bytes[offset++] = changeTypeNumber(change.type)
    bytes[offset++] = 0x18
    offset = putVarint(bytes, offset, change.nodeId)
    if (change.context === null) return offset
    bytes[offset++] = 0x22
    return putBytes(bytes, offset, change.context)
  }
  bytes[offset++] = 0x08
  bytes[offset++] = enumNumber(transitions, change.transition, 'the conf change transition')
  for (const { type, nodeId } of change.changes) {
    bytes[offset++] = 0x12
    // The length of the nested ConfChangeSingle: two tags, the type and the node id.
    bytes[offset++] = 3 + varintSize(nodeId)
    bytes[offset++] = 0x08
    bytes[offset++] = changeTypeNumber(type)
    bytes[offset++] = 0x10
    offset = putVarint(bytes, offset, nodeId)
  }
  if (change.context === null) return offset
  bytes[offset++] = 0x1a
  return putBytes(bytes, offset, change.context)
}

function readConfChange(reader: ByteReader): ConfChangeV1 {
  let type: ConfChangeType = 'AddNode'
  let nodeId = 0
  let context: Uint8Array | null = null
  while (!reader.isAtEnd) {
    const tag = reader.tag()
    if (tag === 0x10) type = readChangeType(reader)
    else if (tag === 0x18) nodeId = reader.uvarint()
    else if (tag === 0x22) context = reader.bytes()
    // Field 1 is a request id that only the etcd server uses.
    else reader.skip(tag, changeFields)
  }
  return { version: 1, type, nodeId, context }
}

function readConfChangeV2(reader: ByteReader): ConfChangeV2 {
  let transition = transitions[0] as ConfChangeV2['transition'] // An absent enum is 0.
  const changes: ConfChangeSingle[] = []
  let context: Uint8Array | null = null
  while (!reader.isAtEnd) {
    const tag = reader.tag()
    if (tag === 0x08) transition = reader.enum(transitions, 'a known conf change transition')
    else if (tag === 0x12) changes.push(readConfChangeSingle(reader))
    else if (tag === 0x1a) context = reader.bytes()
    else reader.skip(tag, changeV2Fields)
  }
  return { version: 2, transition, changes, context }
}

/**
 * Encodes a configuration change as a raftpb.ConfChange (version 1) or raftpb.ConfChangeV2 (version 2).
 * @throws CodecError if the change is invalid
 * @example
 * ```ts
 * import { encodeConfChange } from 'quorate-raft/codec'
 *
 * const bytes = encodeConfChange({ version: 1, type: 'AddNode', nodeId: 4, context: null })
 * ```
 */
export function encodeConfChange(change: ConfChange): Uint8Array {
  return encodeWith(confChangeSize(change), change, putConfChange)
}

/**
 * Decodes a raftpb.ConfChange. Only the entry type distinguishes it from a ConfChangeV2. `context` is a view
 * of `bytes`.
 * @throws CodecError if the input is malformed
 * @example
 * ```ts
 * import { decodeConfChange, encodeConfChange } from 'quorate-raft/codec'
 *
 * const bytes = encodeConfChange({ version: 1, type: 'AddNode', nodeId: 4, context: null })
 * const confChange = decodeConfChange(bytes)
 * ```
 */
export function decodeConfChange(bytes: Uint8Array): ConfChangeV1 {
  return readConfChange(new ByteReader(bytes))
}

/**
 * Decodes a raftpb.ConfChangeV2. `context` is a view of `bytes`.
 * @throws CodecError if the input is malformed
 * @example
 * ```ts
 * import { decodeConfChangeV2, encodeConfChange } from 'quorate-raft/codec'
 *
 * const changes = [{ type: 'AddNode', nodeId: 4 }] as const
 * const bytes = encodeConfChange({ version: 2, transition: 'auto', changes, context: null })
 * const confChange = decodeConfChangeV2(bytes)
 * ```
 */
export function decodeConfChangeV2(bytes: Uint8Array): ConfChangeV2 {
  return readConfChangeV2(new ByteReader(bytes))
}

function readConfChangeSingle(reader: ByteReader): ConfChangeSingle {
  let type: ConfChangeType = 'AddNode'
  let nodeId = 0
  reader.confChangeCount++
  if (reader.confChangeCount > maxEntries)
    throw decodeError(`at most ${maxEntries} conf changes`, reader.offset)
  const outerEnd = reader.enter()
  while (!reader.isAtEnd) {
    const tag = reader.tag()
    if (tag === 0x08) type = readChangeType(reader)
    else if (tag === 0x10) nodeId = reader.uvarint()
    else reader.skip(tag, singleFields)
  }
  reader.leave(outerEnd)
  return { type, nodeId }
}

function readChangeType(reader: ByteReader): ConfChangeType {
  return reader.enum(changeTypes, 'a known conf change type')
}

function changeTypeNumber(type: ConfChangeType): number {
  return enumNumber(changeTypes, type, 'the conf change type')
}
