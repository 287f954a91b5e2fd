/** Record payloads. A payload is a sequence of operations that take effect atomically. */

import type { StoredConfState } from '../../core/log/log-reader.ts'
import type {
  ConfChangeSingle,
  ConfChangeTransition,
  ConfChangeType,
  ConfChangeV1,
  ConfChangeV2,
  ConfState,
  Entry,
  EntryId,
  HardState,
  LogIndex,
  NodeId,
  Snapshot,
} from '../../core/types.ts'
import { ByteReader, type ByteWriter } from '../../codec/bytes.ts'

/** Thrown for a payload that passes its checksum but cannot be decoded or replayed. Recovery adds the location. */
export class MalformedError extends Error {
  override readonly name = 'MalformedError'
}

export type Operation =
  /** The bounds of the log at the start of a segment. A record made by merging segments has one for each. */
  | { readonly type: 'base'; readonly compacted: EntryId; readonly lastIndex: LogIndex }
  | { readonly type: 'hardState'; readonly hardState: HardState }
  | { readonly type: 'entries'; readonly entries: readonly Entry[] }
  /** A snapshot from the leader, which replaces the entire log. */
  | { readonly type: 'install'; readonly snapshot: Snapshot }
  /** A local snapshot. */
  | { readonly type: 'snapshot'; readonly snapshot: Snapshot }
  | ({ readonly type: 'confState' } & StoredConfState)
  | { readonly type: 'compact'; readonly upTo: EntryId }
  | { readonly type: 'metadata'; readonly data: Uint8Array }

const opcodes = {
  base: 1,
  hardState: 2,
  entries: 3,
  install: 4,
  snapshot: 5,
  confState: 6,
  compact: 7,
  metadata: 8,
} as const

/** Returns whether this is the payload of a segment's first record. */
export function beginsWithBase(payload: Uint8Array): boolean {
  return payload[0] === opcodes.base
}

export function writeOperation(writer: ByteWriter, operation: Operation): void {
  writer.byte(opcodes[operation.type])
  switch (operation.type) {
    case 'base':
      writeEntryId(writer, operation.compacted)
      writer.uvarint(operation.lastIndex)
      return
    case 'hardState':
      writer.uvarint(operation.hardState.term)
      writer.uvarint(operation.hardState.vote ?? 0)
      writer.uvarint(operation.hardState.commit)
      return
    case 'entries':
      writeEntries(writer, operation.entries)
      return
    case 'install':
    case 'snapshot':
      writeSnapshot(writer, operation.snapshot)
      return
    case 'confState':
      writer.uvarint(operation.index)
      writeConfState(writer, operation.confState)
      return
    case 'compact':
      writeEntryId(writer, operation.upTo)
      return
    case 'metadata':
      writer.bytes(operation.data)
  }
}

/** Decodes a payload. Entry data is returned as views of it, and other data as copies. */
export function readOperations(payload: Uint8Array): Operation[] {
  const reader = new ByteReader(payload, MalformedError)
  const operations: Operation[] = []
  while (!reader.isAtEnd) operations.push(readOperation(reader))
  return operations
}

function readOperation(reader: ByteReader): Operation {
  const code = reader.byte()
  switch (code) {
    case opcodes.base:
      return { type: 'base', compacted: readEntryId(reader), lastIndex: reader.uvarint() }
    case opcodes.hardState:
      return { type: 'hardState', hardState: readHardState(reader) }
    case opcodes.entries:
      return { type: 'entries', entries: readEntries(reader) }
    case opcodes.install:
      return { type: 'install', snapshot: readSnapshot(reader) }
    case opcodes.snapshot:
      return { type: 'snapshot', snapshot: readSnapshot(reader) }
    case opcodes.confState: {
      const index = reader.uvarint()
      return { type: 'confState', confState: readConfState(reader), index }
    }
    case opcodes.compact:
      return { type: 'compact', upTo: readEntryId(reader) }
    case opcodes.metadata:
      return { type: 'metadata', data: reader.bytes().slice() }
    default:
      throw new MalformedError(`unknown operation ${code}`)
  }
}

function readHardState(reader: ByteReader): HardState {
  const [term, vote, commit] = [reader.uvarint(), reader.uvarint(), reader.uvarint()]
  return { term, vote: vote === 0 ? null : vote, commit }
}

function writeEntryId(writer: ByteWriter, { index, term }: EntryId): void {
  writer.uvarint(index)
  writer.uvarint(term)
}

function readEntryId(reader: ByteReader): EntryId {
  const index = reader.uvarint()
  return { index, term: reader.uvarint() }
}

function writeSnapshot(writer: ByteWriter, snapshot: Snapshot): void {
  writeEntryId(writer, snapshot)
  writeConfState(writer, snapshot.confState)
  writer.bytes(snapshot.data)
}

function readSnapshot(reader: ByteReader): Snapshot {
  return { ...readEntryId(reader), confState: readConfState(reader), data: reader.bytes().slice() }
}

function writeConfState(writer: ByteWriter, confState: ConfState): void {
  for (const list of [
    confState.voters,
    confState.votersOutgoing,
    confState.learners,
    confState.learnersNext,
  ]) {
    writer.uvarint(list.length)
    for (const id of list) writer.uvarint(id)
  }
  writer.byte(confState.autoLeave ? 1 : 0)
}

function readConfState(reader: ByteReader): ConfState {
  return {
    voters: readIds(reader),
    votersOutgoing: readIds(reader),
    learners: readIds(reader),
    learnersNext: readIds(reader),
    autoLeave: reader.byte() === 1,
  }
}

function readIds(reader: ByteReader): readonly NodeId[] {
  const ids: NodeId[] = []
  for (let count = reader.uvarint(); count > 0; count--) ids.push(reader.uvarint())
  return ids
}

function writeOptionalBytes(writer: ByteWriter, value: Uint8Array | null): void {
  if (value === null) writer.uvarint(0)
  else writer.uvarint(value.length + 1).raw(value)
}

function readOptionalBytes(reader: ByteReader): Uint8Array | null {
  const prefix = reader.uvarint()
  return prefix === 0 ? null : reader.raw(prefix - 1)
}

const entryKinds = { normal: 0, confChange: 1, confChangeV2: 2, leaveJoint: 3 } as const
const changeTypes: readonly ConfChangeType[] = ['AddNode', 'RemoveNode', 'UpdateNode', 'AddLearnerNode']
const transitions: readonly ConfChangeTransition[] = ['auto', 'implicit', 'explicit']

/** Writes consecutive entries. Only the first index is stored, and terms are delta-encoded. */
function writeEntries(writer: ByteWriter, entries: readonly Entry[]): void {
  writer.uvarint(entries[0]?.index ?? 0)
  writer.uvarint(entries.length)
  let term = 0
  for (const entry of entries) {
    writer.uvarint(entry.term - term)
    term = entry.term
    writeContent(writer, entry)
  }
}

function writeContent(writer: ByteWriter, entry: Entry): void {
  switch (entry.type) {
    case 'EntryNormal':
      writer.byte(entryKinds.normal)
      writeOptionalBytes(writer, entry.data)
      return
    case 'EntryConfChange':
      writer.byte(entryKinds.confChange)
      writeSingle(writer, entry.change)
      writeOptionalBytes(writer, entry.change.context)
      return
    case 'EntryConfChangeV2':
      writer.byte(entry.change === null ? entryKinds.leaveJoint : entryKinds.confChangeV2)
      if (entry.change === null) return
      writer.byte(transitions.indexOf(entry.change.transition))
      writer.uvarint(entry.change.changes.length)
      for (const single of entry.change.changes) writeSingle(writer, single)
      writeOptionalBytes(writer, entry.change.context)
  }
}

function writeSingle(writer: ByteWriter, { type, nodeId }: ConfChangeSingle): void {
  writer.byte(changeTypes.indexOf(type))
  writer.uvarint(nodeId)
}

function readEntries(reader: ByteReader): Entry[] {
  const first = reader.uvarint()
  const count = reader.uvarint()
  const entries: Entry[] = []
  let term = 0
  for (let i = 0; i < count; i++) {
    term += reader.uvarint()
    entries.push(readEntry(reader, term, first + i))
  }
  return entries
}

function readEntry(reader: ByteReader, term: number, index: number): Entry {
  const kind = reader.byte()
  switch (kind) {
    case entryKinds.normal:
      return { type: 'EntryNormal', term, index, data: readOptionalBytes(reader) }
    case entryKinds.confChange:
      return { type: 'EntryConfChange', term, index, change: readChangeV1(reader) }
    case entryKinds.confChangeV2:
      return { type: 'EntryConfChangeV2', term, index, change: readChangeV2(reader) }
    case entryKinds.leaveJoint:
      return { type: 'EntryConfChangeV2', term, index, change: null }
    default:
      throw new MalformedError(`entry ${index} has unknown kind ${kind}`)
  }
}

function readChangeV1(reader: ByteReader): ConfChangeV1 {
  return { version: 1, ...readSingle(reader), context: readOptionalBytes(reader) }
}

function readChangeV2(reader: ByteReader): ConfChangeV2 {
  const transition = reader.enum(transitions, 'a known conf change transition')
  const count = reader.uvarint()
  const changes: ConfChangeSingle[] = []
  for (let i = 0; i < count; i++) changes.push(readSingle(reader))
  return { version: 2, transition, changes, context: readOptionalBytes(reader) }
}

function readSingle(reader: ByteReader): ConfChangeSingle {
  return { type: reader.enum(changeTypes, 'a known conf change type'), nodeId: reader.uvarint() }
}

/** Everything in a log except its entries. */
export interface LogState {
  readonly hardState: HardState | null
  /** Set by `saveConfState`. */
  readonly confState: StoredConfState | null
  /** The last compacted entry. */
  readonly compacted: EntryId
  readonly lastIndex: LogIndex
  readonly snapshot: Snapshot | null
  readonly metadata: Uint8Array | null
}

export const emptyState: LogState = {
  hardState: null,
  confState: null,
  compacted: { index: 0, term: 0 },
  lastIndex: 0,
  snapshot: null,
  metadata: null,
}

/** Returns the entries from `firstIndex` on. A delayed write may include entries that were compacted since. */
export function liveEntries(entries: readonly Entry[], firstIndex: LogIndex): readonly Entry[] {
  const skipped = firstIndex - (entries[0]?.index ?? 0)
  return skipped > 0 ? entries.slice(skipped) : entries
}

export function stateAfter(state: LogState, operation: Operation): LogState {
  switch (operation.type) {
    case 'hardState':
      return { ...state, hardState: operation.hardState }
    case 'entries': {
      // A delayed write may contain only entries that were compacted since.
      const lastIndex = operation.entries.at(-1)?.index ?? 0
      return { ...state, lastIndex: lastIndex > state.compacted.index ? lastIndex : state.lastIndex }
    }
    case 'base':
      return { ...state, compacted: operation.compacted, lastIndex: operation.lastIndex }
    case 'install': {
      const { index, term } = operation.snapshot
      return {
        ...state,
        snapshot: operation.snapshot,
        confState: null,
        compacted: { index, term },
        lastIndex: index,
      }
    }
    case 'snapshot':
      return { ...state, snapshot: operation.snapshot }
    case 'confState':
      return { ...state, confState: { confState: operation.confState, index: operation.index } }
    case 'compact':
      // An installed snapshot may have overtaken this compaction.
      return operation.upTo.index > state.compacted.index ? { ...state, compacted: operation.upTo } : state
    case 'metadata':
      return { ...state, metadata: operation.data }
  }
}

/**
 * Returns the operations that start a segment, so that earlier segments can be deleted. They omit the snapshot, which may
 * be larger than a segment. The segment that holds it is kept instead.
 */
export function operationsFor(state: LogState): Operation[] {
  const operations: Operation[] = [{ type: 'base', compacted: state.compacted, lastIndex: state.lastIndex }]
  if (state.metadata !== null) operations.push({ type: 'metadata', data: state.metadata })
  if (state.confState !== null) operations.push({ type: 'confState', ...state.confState })
  if (state.hardState !== null) operations.push({ type: 'hardState', hardState: state.hardState })
  return operations
}
