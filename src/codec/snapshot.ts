/**
 * Encoding of raftpb.HardState, ConfState and Snapshot. Hex literals are field tags; see `wireType` in
 * bytes.ts.
 *
 *     HardState  1 term, 2 vote (0 for none), 3 commit
 *     ConfState  1 voters, 2 learners, 3 voters_outgoing, 4 learners_next, 5 auto_leave
 *     Snapshot   1 data (absent if empty), 2 metadata (1 conf_state, 2 index, 3 term)
 *
 * Lists are written unpacked, with a tag before each id. The decoder also accepts packed lists, which hold
 * all ids in one length-prefixed field. In the size functions, each tag and each boolean counts one byte.
 */

import { bytesSize, varintSize } from '../core/entry-size.ts'
import type { ByteCount, ConfState, HardState, LogIndex, NodeId, Snapshot, Term } from '../core/types.ts'
import { ByteReader, encodeWith, putBytes, putVarint, wireType } from './bytes.ts'
import { decodeError } from './codec-error.ts'

/** ConfState fields 1 to 4. */
const idLists = ['voters', 'learners', 'votersOutgoing', 'learnersNext'] as const

/**
 * The limit on node ids in one list. Without it, a peer could send a long packed list of one-byte ids, each
 * of which takes eight bytes when decoded. V8 aborts the process, instead of throwing, when an array grows
 * too large.
 */
const maxIds = 2 ** 16

// The known field numbers of each message, for `ByteReader.skip`.
const hardStateFields: ReadonlySet<number> = new Set([1, 2, 3])
const confStateFields: ReadonlySet<number> = new Set([1, 2, 3, 4, 5])
const snapshotFields: ReadonlySet<number> = new Set([1, 2])
const metadataFields: ReadonlySet<number> = new Set([1, 2, 3])

function hardStateSize(state: HardState): ByteCount {
  return 3 + varintSize(state.term) + varintSize(state.vote ?? 0) + varintSize(state.commit)
}

/** Encodes all fields, even those that are 0, as etcd does. */
function putHardState(bytes: Uint8Array, start: number, state: HardState): number {
  bytes[start] = 0x08
  let offset = putVarint(bytes, start + 1, state.term)
  bytes[offset] = 0x10
  offset = putVarint(bytes, offset + 1, state.vote ?? 0)
  bytes[offset] = 0x18
  return putVarint(bytes, offset + 1, state.commit)
}

/**
 * Encodes a raftpb.HardState. A `null` vote is encoded as 0.
 * @throws CodecError if the state is invalid
 * @example
 * ```ts
 * import { encodeHardState } from 'quorate-raft/codec'
 *
 * const bytes = encodeHardState({ term: 3, vote: 1, commit: 12 })
 * ```
 */
export function encodeHardState(state: HardState): Uint8Array {
  return encodeWith(hardStateSize(state), state, putHardState)
}

/**
 * Decodes a raftpb.HardState.
 * @throws CodecError if the input is malformed
 * @example
 * ```ts
 * import { decodeHardState, encodeHardState } from 'quorate-raft/codec'
 *
 * const bytes = encodeHardState({ term: 3, vote: 1, commit: 12 })
 * const hardState = decodeHardState(bytes)
 * ```
 */
export function decodeHardState(bytes: Uint8Array): HardState {
  const reader = new ByteReader(bytes)
  let term = 0
  let vote = 0
  let commit = 0
  while (!reader.isAtEnd) {
    const tag = reader.tag()
    if (tag === 0x08) term = reader.uvarint()
    else if (tag === 0x10) vote = reader.uvarint()
    else if (tag === 0x18) commit = reader.uvarint()
    else reader.skip(tag, hardStateFields)
  }
  return { term, vote: vote === 0 ? null : vote, commit }
}

function confStateSize(state: ConfState): ByteCount {
  let size = 2 // The tag and value of `auto_leave`.
  for (const list of idLists) for (const id of state[list]) size += 1 + varintSize(id)
  return size
}

/** Encodes the lists unpacked, because raftpb is proto2. */
function putConfState(bytes: Uint8Array, start: number, state: ConfState): number {
  let offset = start
  for (const [i, list] of idLists.entries()) {
    for (const id of state[list]) {
      bytes[offset] = (i + 1) << 3 // The tag of varint field `i + 1`.
      offset = putVarint(bytes, offset + 1, id)
    }
  }
  bytes[offset] = 0x28
  bytes[offset + 1] = state.autoLeave ? 1 : 0
  return offset + 2
}

/** Accumulates a ConfState: protobuf merges repeated occurrences of a nested message. */
interface MutableConfState {
  readonly voters: NodeId[]
  readonly votersOutgoing: NodeId[]
  readonly learners: NodeId[]
  readonly learnersNext: NodeId[]
  autoLeave: boolean
}

function newConfState(): MutableConfState {
  return { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
}

function readConfState(reader: ByteReader, state: MutableConfState): void {
  while (!reader.isAtEnd) {
    const tag = reader.tag()
    // The low three bits of a tag are the wire type, and the rest is the field number.
    const list = idLists[(tag >>> 3) - 1]
    if (list !== undefined && (tag & 7) === wireType.varint) readId(reader, state[list])
    else if (list !== undefined && (tag & 7) === wireType.bytes) readPacked(reader, state[list])
    else if (tag === 0x28) state.autoLeave = reader.bool()
    else reader.skip(tag, confStateFields)
  }
}

/**
 * Encodes a raftpb.ConfState.
 * @throws CodecError if the state is invalid
 * @example
 * ```ts
 * import { bootstrapBatch } from 'quorate-raft'
 * import { encodeConfState } from 'quorate-raft/codec'
 *
 * const { snapshot: initial } = bootstrapBatch({ voters: [1, 2, 3] })
 * const bytes = encodeConfState(initial.confState)
 * ```
 */
export function encodeConfState(state: ConfState): Uint8Array {
  return encodeWith(confStateSize(state), state, putConfState)
}

/**
 * Decodes a raftpb.ConfState. The lists are neither sorted nor validated.
 * @throws CodecError if the input is malformed
 * @example
 * ```ts
 * import { bootstrapBatch } from 'quorate-raft'
 * import { decodeConfState, encodeConfState } from 'quorate-raft/codec'
 *
 * const { snapshot: initial } = bootstrapBatch({ voters: [1, 2, 3] })
 * const bytes = encodeConfState(initial.confState)
 * const confState = decodeConfState(bytes)
 * ```
 */
export function decodeConfState(bytes: Uint8Array): ConfState {
  const state = newConfState()
  readConfState(new ByteReader(bytes), state)
  return state
}

function readId(reader: ByteReader, ids: NodeId[]): void {
  if (ids.length >= maxIds) throw decodeError(`at most ${maxIds} node ids`, reader.offset)
  ids.push(reader.uvarint())
}

function readPacked(reader: ByteReader, ids: NodeId[]): void {
  const outerEnd = reader.enter()
  while (!reader.isAtEnd) readId(reader, ids)
  reader.leave(outerEnd)
}

export function snapshotSize(snapshot: Snapshot): ByteCount {
  const { length } = snapshot.data
  return (length === 0 ? 0 : bytesSize(length)) + bytesSize(metadataSize(snapshot))
}

/** Encodes a snapshot in `snapshotSize` bytes. */
export function putSnapshot(bytes: Uint8Array, start: number, snapshot: Snapshot): number {
  const { data, confState, index, term } = snapshot
  let offset = start
  if (data.length > 0) {
    bytes[offset] = 0x0a
    offset = putBytes(bytes, offset + 1, data)
  }
  bytes[offset] = 0x12
  offset = putVarint(bytes, offset + 1, metadataSize(snapshot))
  bytes[offset] = 0x0a
  offset = putVarint(bytes, offset + 1, confStateSize(confState))
  offset = putConfState(bytes, offset, confState)
  bytes[offset] = 0x10
  offset = putVarint(bytes, offset + 1, index)
  bytes[offset] = 0x18
  return putVarint(bytes, offset + 1, term)
}

/** Accumulates a snapshot during decoding. */
export interface MutableSnapshot {
  index: LogIndex
  term: Term
  readonly confState: MutableConfState
  data: Uint8Array
}

export function newSnapshot(): MutableSnapshot {
  return { index: 0, term: 0, confState: newConfState(), data: new Uint8Array(0) }
}

/** Reads a raftpb.Snapshot and merges it into `snapshot`. */
export function readSnapshot(reader: ByteReader, snapshot: MutableSnapshot): void {
  while (!reader.isAtEnd) {
    const tag = reader.tag()
    if (tag === 0x0a) snapshot.data = reader.bytes()
    else if (tag === 0x12) {
      const outerEnd = reader.enter()
      readMetadata(reader, snapshot)
      reader.leave(outerEnd)
    } else reader.skip(tag, snapshotFields)
  }
}

/**
 * Encodes a raftpb.Snapshot.
 * @throws CodecError if the snapshot is invalid
 * @example
 * ```ts
 * import { bootstrapBatch } from 'quorate-raft'
 * import { encodeSnapshot } from 'quorate-raft/codec'
 *
 * const { snapshot: initial } = bootstrapBatch({ voters: [1, 2, 3] })
 * const bytes = encodeSnapshot(initial)
 * ```
 */
export function encodeSnapshot(snapshot: Snapshot): Uint8Array {
  return encodeWith(snapshotSize(snapshot), snapshot, putSnapshot)
}

/**
 * Decodes a raftpb.Snapshot. `data` is a view of `bytes`, so do not modify them afterwards.
 * @throws CodecError if the input is malformed
 * @example
 * ```ts
 * import { bootstrapBatch } from 'quorate-raft'
 * import { decodeSnapshot, encodeSnapshot } from 'quorate-raft/codec'
 *
 * const { snapshot: initial } = bootstrapBatch({ voters: [1, 2, 3] })
 * const bytes = encodeSnapshot(initial)
 * const snapshot = decodeSnapshot(bytes)
 * ```
 */
export function decodeSnapshot(bytes: Uint8Array): Snapshot {
  const snapshot = newSnapshot()
  readSnapshot(new ByteReader(bytes), snapshot)
  return snapshot
}

function metadataSize({ confState, index, term }: Snapshot): ByteCount {
  return bytesSize(confStateSize(confState)) + 2 + varintSize(index) + varintSize(term)
}

function readMetadata(reader: ByteReader, snapshot: MutableSnapshot): void {
  while (!reader.isAtEnd) {
    const tag = reader.tag()
    if (tag === 0x0a) {
      const outerEnd = reader.enter()
      readConfState(reader, snapshot.confState)
      reader.leave(outerEnd)
    } else if (tag === 0x10) snapshot.index = reader.uvarint()
    else if (tag === 0x18) snapshot.term = reader.uvarint()
    else reader.skip(tag, metadataFields)
  }
}
