/**
 * Encoding of raftpb.Message. Hex literals are field tags; see `wireType` in bytes.ts. Zero-valued fields are
 * written wherever etcd writes them, and an absent field decodes as 0 or `null`.
 *
 * | Field | Name         | Used by                                                                          |
 * |-------|--------------|----------------------------------------------------------------------------------|
 * | 1     | `type`       | All; the numbers are etcd's                                                      |
 * | 2, 3  | `to`, `from` | All                                                                              |
 * | 4     | `term`       | All except MsgProp and MsgReadIndex                                              |
 * | 5     | `logTerm`    | MsgApp `prevLogTerm`; MsgVote, MsgPreVote `lastLogTerm`; MsgAppResp `hint.term`  |
 * | 6     | `index`      | MsgApp `prevLogIndex`; MsgVote, MsgPreVote `lastLogIndex`; MsgAppResp `match` or |
 * |       |              | `rejected`; MsgReadIndexResp `index`                                             |
 * | 7     | `entries`    | MsgApp; MsgProp, without term and index; MsgReadIndex, MsgReadIndexResp: one     |
 * |       |              | entry whose data is `context`                                                    |
 * | 8     | `commit`     | MsgApp, MsgHeartbeat                                                             |
 * | 9     | `snapshot`   | MsgSnap                                                                          |
 * | 10    | `reject`     | MsgAppResp, MsgVoteResp, MsgPreVoteResp; only written if it is set               |
 * | 11    | `rejectHint` | MsgAppResp `hint.index`                                                          |
 * | 12    | `context`    | MsgHeartbeat, MsgHeartbeatResp; MsgVote, MsgPreVote with `transfer`              |
 *
 * Fields 13 and 14 (`vote`, `responses`) belong to etcd's local storage messages, and are skipped. Field
 * numbers above 1000 are quorate extensions; see {@link tags}.
 */

import { bytesSize, contentSize, entrySize, varintSize } from '../core/entry-size.ts'
import type { ProposedEntry, ReplicationSessionId } from '../core/messages.ts'
import type { ByteCount, Entry, LogIndex, NodeId, Snapshot, Term } from '../core/types.ts'
import { ByteReader, ByteWriter, intSize, putBytes, putFixed64, putInt, putVarint } from './bytes.ts'
import { decodeError } from './codec-error.ts'
import { maxEntries, putEntry, putProposal, readEntry } from './entry.ts'
import { newSnapshot, putSnapshot, readSnapshot, type MutableSnapshot, snapshotSize } from './snapshot.ts'

/** A raftpb.Message, with the field names of raft.proto. An absent field is `null`. */
export class WireMessage {
  /** Field 1, raftpb.MessageType. */
  type: number
  /** Field 2. */
  to: NodeId
  /** Field 3. */
  from: NodeId
  /** Field 4. */
  term: Term | null = null
  /** Field 5. */
  logTerm: Term | null = null
  /** Field 6. */
  index: LogIndex | null = null
  /** Field 7. The decoder also puts proposed entries here. */
  entries: readonly Entry[] = []
  /** Field 7, for encoding entries that have no term or index yet. */
  proposals: readonly ProposedEntry[] = []
  /** Field 8. */
  commit: LogIndex | null = null
  /** Field 9. */
  snapshot: Snapshot | null = null
  /** Field 10. */
  reject = false
  /** Field 11. */
  rejectHint: LogIndex | null = null
  /** Field 12. */
  context: Uint8Array | null = null
  /** Field 1002. See {@link tags} for the fields above 1000. */
  priority = 0
  /** Field 1001. */
  session: ReplicationSessionId = null
  /** Field 1003. */
  committedIndex: LogIndex | null = null
  /** Field 1004. */
  committedTerm: Term | null = null
  /** Field 1006. */
  requireQuorum = false
  /** Field 1007. */
  fingerprint: number | null = null
  /** Field 1008. */
  incarnation: number | null = null

  constructor(type: number, from: NodeId, to: NodeId) {
    this.type = type
    this.from = from
    this.to = to
  }
}

/**
 * The tags (`fieldNumber * 8 + wireType`) of quorate's extensions, which etcd skips as unknown fields. The
 * encoder omits `null` values, a `priority` of 0 and a false `requireQuorum`.
 *
 * | Field      | Type    | Used by                                                                    |
 * |------------|---------|----------------------------------------------------------------------------|
 * | 1001       | uint64  | MsgApp, MsgAppResp, MsgSnap: lets the leader ignore stale responses        |
 * | 1002       | int64   | MsgVote, MsgPreVote: the candidate's election priority                     |
 * | 1003, 1004 | uint64  | MsgVote, MsgPreVote and their responses: the sender's last committed entry |
 * | 1005       | bytes   | All, if the codec has the `cluster` option: that name in UTF-8             |
 * | 1006       | bool    | MsgReadIndex: confirm with a quorum even if the leader holds a lease       |
 * | 1007       | fixed64 | All: identifies the cluster of the sending `RaftNode`                      |
 * | 1008       | fixed64 | All: identifies the sending process                                        |
 */
const tags = {
  session: 1001 * 8,
  priority: 1002 * 8,
  committedIndex: 1003 * 8,
  committedTerm: 1004 * 8,
  cluster: 1005 * 8 + 2,
  requireQuorum: 1006 * 8,
  fingerprint: 1007 * 8 + 1,
  incarnation: 1008 * 8 + 1,
} as const

/**
 * Returns the encoded size of a message. A tag takes one byte for a field of etcd, and two bytes for an
 * extension. A boolean takes one byte, and a fixed64 eight. `bytesSize` includes a one-byte tag.
 */
export function wireSize(m: WireMessage, cluster: Uint8Array | null): ByteCount {
  let size = 3 + varintSize(m.type) + varintSize(m.to) + varintSize(m.from)
  if (m.term !== null) size += 1 + varintSize(m.term)
  if (m.logTerm !== null) size += 1 + varintSize(m.logTerm)
  if (m.index !== null) size += 1 + varintSize(m.index)
  for (const entry of m.entries) size += bytesSize(entrySize(entry))
  for (const entry of m.proposals) size += bytesSize(contentSize(entry))
  if (m.commit !== null) size += 1 + varintSize(m.commit)
  if (m.snapshot !== null) size += bytesSize(snapshotSize(m.snapshot))
  if (m.reject) size += 2
  if (m.rejectHint !== null) size += 1 + varintSize(m.rejectHint)
  if (m.context !== null) size += bytesSize(m.context.length)
  if (m.priority !== 0) size += 2 + intSize(m.priority)
  if (m.session !== null) size += 2 + varintSize(m.session)
  if (m.requireQuorum) size += 3
  if (m.committedIndex !== null) size += 2 + varintSize(m.committedIndex)
  if (m.committedTerm !== null) size += 2 + varintSize(m.committedTerm)
  if (m.fingerprint !== null) size += 10
  if (m.incarnation !== null) size += 10
  return cluster === null ? size : size + 1 + bytesSize(cluster.length)
}

/** Encodes a message in `wireSize` bytes, in field number order. */
export function putWire(
  bytes: Uint8Array,
  start: number,
  m: WireMessage,
  cluster: Uint8Array | null,
): number {
  let offset = putField(bytes, start, 0x08, m.type)
  offset = putField(bytes, offset, 0x10, m.to)
  offset = putField(bytes, offset, 0x18, m.from)
  if (m.term !== null) offset = putField(bytes, offset, 0x20, m.term)
  if (m.logTerm !== null) offset = putField(bytes, offset, 0x28, m.logTerm)
  if (m.index !== null) offset = putField(bytes, offset, 0x30, m.index)

  for (const entry of m.entries) {
    offset = putEntry(bytes, putField(bytes, offset, 0x3a, entrySize(entry)), entry)
  }
  for (const entry of m.proposals) {
    offset = putProposal(bytes, putField(bytes, offset, 0x3a, contentSize(entry)), entry)
  }

  if (m.commit !== null) offset = putField(bytes, offset, 0x40, m.commit)
  if (m.snapshot !== null)
    offset = putSnapshot(bytes, putField(bytes, offset, 0x4a, snapshotSize(m.snapshot)), m.snapshot)
  if (m.reject) offset = putField(bytes, offset, 0x50, 1)
  if (m.rejectHint !== null) offset = putField(bytes, offset, 0x58, m.rejectHint)
  if (m.context !== null) {
    bytes[offset] = 0x62
    offset = putBytes(bytes, offset + 1, m.context)
  }

  if (m.session !== null) offset = putField(bytes, offset, tags.session, m.session)
  if (m.priority !== 0) offset = putInt(bytes, putVarint(bytes, offset, tags.priority), m.priority)
  if (m.committedIndex !== null) offset = putField(bytes, offset, tags.committedIndex, m.committedIndex)
  if (m.committedTerm !== null) offset = putField(bytes, offset, tags.committedTerm, m.committedTerm)
  if (cluster !== null) offset = putBytes(bytes, putVarint(bytes, offset, tags.cluster), cluster)
  if (m.requireQuorum) offset = putField(bytes, offset, tags.requireQuorum, 1)
  if (m.fingerprint !== null)
    offset = putFixed64(bytes, putVarint(bytes, offset, tags.fingerprint), m.fingerprint)
  if (m.incarnation === null) return offset
  return putFixed64(bytes, putVarint(bytes, offset, tags.incarnation), m.incarnation)
}

/** Below this size, copying a payload costs less than writing it separately. */
const minSharedPayloadSize = 4096

export function hasLargePayload(entry: Entry): entry is Entry & { type: 'EntryNormal'; data: Uint8Array } {
  return entry.type === 'EntryNormal' && entry.data !== null && entry.data.length >= minSharedPayloadSize
}

/**
 * Encodes entries as field 7 of a message. The parts include the large payloads themselves rather than
 * copies.
 */
export function entryParts(entries: readonly Entry[]): Uint8Array[] {
  // The initial capacity is only an estimate. The writer grows as needed.
  const writer = new ByteWriter(32 * entries.length)
  const parts: Uint8Array[] = []
  let start = 0
  for (const entry of entries) {
    const size = entrySize(entry)
    writer.byte(0x3a).uvarint(size)
    if (hasLargePayload(entry)) {
      // Writes the same fields as `putEntry`, but stops before the payload.
      writer
        .byte(0x10)
        .uvarint(entry.term)
        .byte(0x18)
        .uvarint(entry.index)
        .byte(0x22)
        .uvarint(entry.data.length)
      // The view stays valid, because this function only appends to the writer.
      parts.push(writer.view(start), entry.data)
      start = writer.length
    } else writer.append(size, entry, putEntry)
  }
  if (writer.length > start) parts.push(writer.view(start))
  return parts
}

/** Encodes a tag and a varint, which is the field's value or the length of a nested message. */
function putField(bytes: Uint8Array, start: number, tag: number, value: number): number {
  return putVarint(bytes, putVarint(bytes, start, tag), value)
}

/**
 * Decodes a message. Fields may come in any order; the last occurrence of a scalar field wins.
 * @throws CodecError if the input is malformed or names another cluster
 */
export function readWire(bytes: Uint8Array, cluster: Uint8Array | null): WireMessage {
  const reader = new ByteReader(bytes)
  const m = new WireMessage(0, 0, 0)
  const entries: Entry[] = []
  let snapshot: MutableSnapshot | null = null

  while (!reader.isAtEnd) {
    const tag = reader.tag()
    switch (tag) {
      case 0x08:
        m.type = reader.uvarint()
        break
      case 0x10:
        m.to = reader.uvarint()
        break
      case 0x18:
        m.from = reader.uvarint()
        break
      case 0x20:
        m.term = reader.uvarint()
        break
      case 0x28:
        m.logTerm = reader.uvarint()
        break
      case 0x30:
        m.index = reader.uvarint()
        break
      case 0x3a: {
        const isDecoded = decodeEntriesFast(reader, entries)
        if (!isDecoded) entries.push(readNestedEntry(reader, entries.length))
        break
      }
      case 0x40:
        m.commit = reader.uvarint()
        break
      case 0x4a: {
        snapshot ??= newSnapshot()
        const outerEnd = reader.enter()
        readSnapshot(reader, snapshot)
        reader.leave(outerEnd)
        break
      }
      case 0x50:
        m.reject = reader.bool()
        break
      case 0x58:
        m.rejectHint = reader.uvarint()
        break
      case 0x62:
        m.context = reader.bytes()
        break
      case tags.session:
        m.session = reader.uvarint()
        break
      case tags.cluster:
        checkCluster(reader, cluster)
        break
      case tags.requireQuorum:
        m.requireQuorum = reader.bool()
        break
      case tags.fingerprint:
        m.fingerprint = reader.fixed64()
        break
      case tags.incarnation:
        m.incarnation = reader.fixed64()
        break
      case tags.priority:
        m.priority = reader.int()
        break
      case tags.committedIndex:
        m.committedIndex = reader.uvarint()
        break
      case tags.committedTerm:
        m.committedTerm = reader.uvarint()
        break
      default:
        reader.skip(tag, messageFields)
    }
  }

  m.entries = entries
  m.snapshot = snapshot
  return m
}

function readNestedEntry(reader: ByteReader, entryCount: number): Entry {
  if (entryCount >= maxEntries) throw decodeError(`at most ${maxEntries} entries`, reader.offset)
  const outerEnd = reader.enter()
  const entry = readEntry(reader)
  reader.leave(outerEnd)
  return entry
}

/** Validates the cluster name. The field is optional, because etcd/raft does not send it. */
function checkCluster(reader: ByteReader, cluster: Uint8Array | null): void {
  const start = reader.offset
  const name = reader.bytes()
  if (cluster === null) return
  const isSame = name.length === cluster.length && name.every((byte, i) => byte === cluster[i])
  if (!isSame) throw decodeError('a message from the same cluster', start, new TextDecoder().decode(name))
}

// Fields 13 and 14 belong to etcd/raft's local storage messages, and are skipped as unknown.
const messageFields: ReadonlySet<number> = new Set([
  1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 1001, 1002, 1003, 1004, 1005, 1006, 1007, 1008,
])

/**
 * Decodes a run of normal entries under 16 KiB whose fields are term, index and data, in that order.
 * This fast path halves the time to decode a typical MsgApp. The caller has consumed the first entry's tag.
 * @returns false if the next entry needs the general decoder; the reader is then just past that entry's tag
 */
function decodeEntriesFast(reader: ByteReader, entries: Entry[]): boolean {
  const { source: bytes, buffer, byteOffset, end: limit } = reader
  let start = reader.offset
  while (entries.length < maxEntries) {
    let offset = start
    // Varints of up to two bytes are decoded inline. Each `break` hands the entry to the general decoder.
    // A read past the end of `bytes` gives `undefined`, so `!(highByte < 0x80)` also catches truncated input.
    let size = bytes[offset++] as number
    if (size > 0x7f) {
      const highByte = bytes[offset++] as number
      if (!(highByte < 0x80)) break
      size = (size & 0x7f) | (highByte << 7)
    }
    const end = offset + size

    if (bytes[offset] !== 0x10) break
    offset++
    let term = bytes[offset++] as number
    if (term > 0x7f) {
      const highByte = bytes[offset++] as number
      if (!(highByte < 0x80)) break
      term = (term & 0x7f) | (highByte << 7)
    }

    if (bytes[offset] !== 0x18) break
    offset++
    const index = decodeShortVarint(bytes, offset)
    if (index < 0) break
    offset += shortVarintSize(index)

    if (bytes[offset] !== 0x22) break
    offset++
    let length = bytes[offset++] as number
    if (length > 0x7f) {
      const highByte = bytes[offset++] as number
      if (!(highByte < 0x80)) break
      length = (length & 0x7f) | (highByte << 7)
    }

    // The reads above may have run past this entry or the message. Offsets only increase, so in that case the
    // payload does not end where the entry does, or the entry ends beyond the limit. The general decoder then
    // reports the error.
    if (offset + length !== end || end > limit) break
    const data = new Uint8Array(buffer, byteOffset + offset, length)
    entries.push({ type: 'EntryNormal', term, index, data })
    start = end + 1 // Skips the next entry's tag, which is checked below.
    if (end === limit || bytes[end] !== entryTag) {
      reader.offset = end
      return true
    }
  }
  reader.offset = start
  return false
}

/** The tag of field 7, `entries`. */
const entryTag = 0x3a

/** Decodes a varint of up to five bytes. Returns -1 for a longer one. */
function decodeShortVarint(bytes: Uint8Array, offset: number): number {
  let byte = bytes[offset] as number
  if (byte < 0x80) return byte
  let value = byte & 0x7f
  byte = bytes[offset + 1] as number
  if (byte < 0x80) return value | (byte << 7)
  value |= (byte & 0x7f) << 7
  byte = bytes[offset + 2] as number
  if (byte < 0x80) return value | (byte << 14)
  value |= (byte & 0x7f) << 14
  byte = bytes[offset + 3] as number
  if (byte < 0x80) return value | (byte << 21)
  value |= (byte & 0x7f) << 21
  byte = bytes[offset + 4] as number
  return byte < 0x80 ? value + byte * 0x1000_0000 : -1
}

/**
 * Returns the size of the shortest varint for `value`. If the input has a longer encoding, the caller finds
 * padding (0x80 or 0) where it expects the next tag, and falls back to the general decoder.
 */
function shortVarintSize(value: number): number {
  if (value < 0x80) return 1
  if (value < 0x4000) return 2
  if (value < 0x20_0000) return 3
  return value < 0x1000_0000 ? 4 : 5
}
