/**
 * Maps messages to raftpb.Message, with these extensions: `cluster` and `fingerprint` identify the sender's
 * cluster, `incarnation` its process, and `session` a response from before a follower was re-added.
 * `priority` ranks candidates, `committed` is the sender's last committed entry, and `requireQuorum` rules
 * out a lease read.
 */

import { isRaftError, OptionsError } from '../base/errors.ts'
import { isUint } from '../base/validate.ts'
import type {
  HeartbeatContext,
  MsgAppResp,
  PeerMessage,
  ProposedEntry,
  TransportMessage,
} from '../core/messages.ts'
import type { Entry, EntryId } from '../core/types.ts'
import { ByteWriter, encodeText } from './bytes.ts'
import { decodeError, encodeError } from './codec-error.ts'
import { maxEntries } from './entry.ts'
import { newSnapshot } from './snapshot.ts'
import { entryParts, hasLargePayload, putWire, readWire, WireMessage, wireSize } from './wire-message.ts'

/** Options of {@link MessageCodec}. */
export interface MessageCodecOptions {
  /**
   * A non-empty cluster name to write into each message. `decode` rejects a message that names another
   * cluster, and accepts one without a name, because etcd/raft sends none. Omit it if the transport's
   * handshake checks the cluster.
   */
  readonly cluster?: string
}

/** The size of a slab: a buffer that many small encoded messages share. */
const slabSize = 64 * 1024
/** Larger messages get their own buffer, so that little of a slab is wasted. */
const maxPooledSize = 8 * 1024

/**
 * Encodes and decodes messages as raftpb.Message. Each message is self-contained; framing is up to the
 * transport.
 *
 * @example
 * ```ts
 * import { MessageCodec } from 'quorate-raft/codec'
 *
 * const codec = new MessageCodec({ cluster: 'orders' })
 * const decoded = codec.decode(codec.encode({ type: 'MsgTimeoutNow', from: 1, to: 2, term: 3 }))
 * ```
 */
export class MessageCodec {
  /** The cluster name in UTF-8, or `null` to neither send nor check it. */
  readonly #cluster: Uint8Array | null
  /** The current slab. Allocating a buffer for each small message would cost more than encoding it. */
  readonly #slab: ByteWriter = new ByteWriter(0)

  /** @throws OptionsError if an option is invalid */
  constructor(options: MessageCodecOptions = {}) {
    const { cluster } = options
    if (cluster !== undefined && (typeof cluster !== 'string' || cluster === ''))
      throw new OptionsError('cluster', 'a non-empty string', cluster)
    this.#cluster = cluster === undefined ? null : encodeText(cluster)
  }

  /**
   * Encodes `message`. The codec never overwrites the result. Small results share an `ArrayBuffer`, like
   * Node's pooled Buffers, so copy one before transferring it to another thread.
   * @throws CodecError if it is not a valid peer message
   */
  encode(message: TransportMessage): Uint8Array {
    return this.#wrapErrors(message, () => {
      const wire = toWire(message)
      const size = wireSize(wire, this.#cluster)
      const writer = size > maxPooledSize ? new ByteWriter(size) : this.#slabFor(size)
      const start = writer.length
      writer.append(size, wire, this.#put)
      return writer.view(start)
    })
  }

  /**
   * Encodes `message` as parts for a vectored write, without copying large payloads. `decode` accepts their
   * concatenation, which may order the fields differently from {@link MessageCodec.encode}.
   * @throws CodecError if it is not a valid peer message
   */
  encodeParts(message: TransportMessage): readonly Uint8Array[] {
    // Protobuf allows fields in any order, so the entries can follow the rest of the message.
    return this.#wrapErrors(message, () =>
      message.type === 'MsgApp' && message.entries.some(hasLargePayload)
        ? [this.encode({ ...message, entries: [] }), ...entryParts(checkEntryCount(message.entries))]
        : [this.encode(message)],
    )
  }

  /**
   * Decodes one message. Payloads are views of `bytes` and keep them in memory. To reuse or modify the
   * buffer, pass a copy: `new Uint8Array(bytes)`. Pass only complete messages, because one that is cut
   * between two fields may go undetected.
   * @throws CodecError, with an `offset`, if the input is malformed or names another cluster
   *
   * @remarks
   * Only the encoding is checked. `RawNode.step` validates the contents. Neither detects every message that
   * is cut between two fields.
   *
   * Time and memory are linear in the input size, whatever lengths it declares, and nesting depth is fixed.
   * Unknown fields are skipped. This input is malformed:
   *
   * - input that ends within a field, or a length that exceeds the enclosing message
   * - a varint above 64 bits, or a number above 2^53 - 1
   * - a known field with the wrong wire type, a group, or an undefined wire type
   * - an unknown message, entry or change type, or a local message such as MsgHup
   * - a MsgReadIndex or MsgReadIndexResp without exactly one normal entry
   * - more than 2^20 entries, or more than 2^20 configuration changes, in one message
   * - more than 2^16 node ids in one list of a `ConfState`
   *
   * The encoder enforces the limit on entries too. A MsgApp cannot reach it while `maxSizePerMsg` is at most
   * 4 MiB (the default is 1 MiB).
   */
  decode(bytes: Uint8Array): TransportMessage {
    const wire = readWire(bytes, this.#cluster)
    const message: PeerMessage & { fingerprint?: number; incarnation?: number } = fromWire(wire)
    if (wire.fingerprint !== null) message.fingerprint = wire.fingerprint
    if (wire.incarnation !== null) message.incarnation = wire.incarnation
    return message
  }

  #slabFor(size: number): ByteWriter {
    // `take` switches to a new buffer, so the messages that were encoded into the old buffer stay intact.
    if (this.#slab.length + size > this.#slab.capacity) this.#slab.take(slabSize)
    return this.#slab
  }

  readonly #put = (bytes: Uint8Array, offset: number, m: WireMessage): number =>
    putWire(bytes, offset, m, this.#cluster)

  /** Converts errors caused by an ill-typed message to `CodecError`. */
  #wrapErrors<T>(message: TransportMessage, work: () => T): T {
    try {
      return work()
    } catch (error) {
      if (isRaftError(error)) throw error
      throw encodeError('a message with valid field types', message, error)
    }
  }
}

const defaultCodec = new MessageCodec()

/**
 * Encodes a message with the default options. See {@link MessageCodec.encode}.
 * @throws CodecError if it is not a valid peer message
 * @example
 * ```ts
 * import { encodeMessage } from 'quorate-raft/codec'
 *
 * const bytes = encodeMessage({ type: 'MsgTimeoutNow', from: 1, to: 2, term: 3 })
 * ```
 */
export function encodeMessage(message: TransportMessage): Uint8Array {
  return defaultCodec.encode(message)
}

/**
 * Decodes a message with the default options. Payloads are views of `bytes`; see {@link MessageCodec.decode}.
 * @throws CodecError if the input is malformed
 * @example
 * ```ts
 * import { decodeMessage, encodeMessage } from 'quorate-raft/codec'
 *
 * const bytes = encodeMessage({ type: 'MsgTimeoutNow', from: 1, to: 2, term: 3 })
 * const message = decodeMessage(bytes)
 * ```
 */
export function decodeMessage(bytes: Uint8Array): TransportMessage {
  return defaultCodec.decode(bytes)
}

/** raftpb.MessageType, without the local messages. */
const typeNumbers: Readonly<Record<PeerMessage['type'], number>> = {
  MsgProp: 2,
  MsgApp: 3,
  MsgAppResp: 4,
  MsgVote: 5,
  MsgVoteResp: 6,
  MsgSnap: 7,
  MsgHeartbeat: 8,
  MsgHeartbeatResp: 9,
  MsgTransferLeader: 13,
  MsgTimeoutNow: 14,
  MsgReadIndex: 15,
  MsgReadIndexResp: 16,
  MsgPreVote: 17,
  MsgPreVoteResp: 18,
}
const typeNames: ReadonlyMap<number, string> = new Map(
  Object.entries(typeNumbers).map(([name, number]) => [number, name]),
)
/** The types that never leave a node. They are listed only to name them in an error. */
const localTypeNames: ReadonlyMap<number, string> = new Map([
  [0, 'MsgHup'],
  [1, 'MsgBeat'],
  [10, 'MsgUnreachable'],
  [11, 'MsgSnapStatus'],
  [12, 'MsgCheckQuorum'],
  [19, 'MsgStorageAppend'],
  [20, 'MsgStorageAppendResp'],
  [21, 'MsgStorageApply'],
  [22, 'MsgStorageApplyResp'],
  [23, 'MsgForgetLeader'],
])

/** The context that marks a vote request as part of a leadership transfer. */
const campaignTransfer = Uint8Array.from('CampaignTransfer', (char) => char.charCodeAt(0))

/** Zero values are present or absent exactly as in etcd. */
function toWire(m: TransportMessage): WireMessage {
  // An untyped caller may pass any `type`, including an inherited property name such as `toString`.
  const number: unknown = typeNumbers[m.type]
  if (typeof number !== 'number') throw encodeError('a peer message type', m.type)

  const wire = new WireMessage(number, m.from, m.to)
  wire.fingerprint = m.fingerprint ?? null
  wire.incarnation = m.incarnation ?? null
  // Forwarded proposals and reads carry no term.
  if (m.type !== 'MsgProp' && m.type !== 'MsgReadIndex') wire.term = m.term

  switch (m.type) {
    case 'MsgProp':
      wire.proposals = checkEntryCount(m.entries)
      break
    case 'MsgApp':
      wire.session = m.session
      wire.index = m.prevLogIndex
      wire.logTerm = m.prevLogTerm
      wire.entries = checkEntryCount(m.entries)
      wire.commit = m.commit
      break
    case 'MsgAppResp':
      wire.session = m.session
      wire.reject = m.reject
      if (m.reject) {
        wire.index = m.rejected
        wire.rejectHint = m.hint.index
        wire.logTerm = m.hint.term
      } else wire.index = m.match
      break
    case 'MsgVote':
    case 'MsgPreVote':
      wire.index = m.lastLogIndex
      wire.logTerm = m.lastLogTerm
      wire.priority = m.priority
      if (m.transfer) wire.context = campaignTransfer
      setCommitted(wire, m.committed)
      break
    case 'MsgVoteResp':
    case 'MsgPreVoteResp':
      wire.reject = m.reject
      setCommitted(wire, m.committed)
      break
    case 'MsgHeartbeat':
      wire.commit = m.commit
      wire.context = encodeHeartbeatContext(m.context)
      break
    case 'MsgHeartbeatResp':
      wire.context = encodeHeartbeatContext(m.context)
      break
    case 'MsgSnap':
      wire.session = m.session
      wire.snapshot = m.snapshot
      break
    case 'MsgReadIndex':
      wire.proposals = contextEntry(m.context)
      wire.requireQuorum = m.requireQuorum === true
      break
    case 'MsgReadIndexResp':
      wire.index = m.index
      wire.proposals = contextEntry(m.context)
      break
    case 'MsgTransferLeader':
    case 'MsgTimeoutNow':
  }
  return wire
}

/**
 * Fails on the sender if the receiver would reject this many entries. Otherwise the receiver would drop the
 * message, the leader would send the same one again, and replication would stall without an error on the
 * leader.
 */
function checkEntryCount<List extends readonly ProposedEntry[]>(entries: List): List {
  if (entries.length > maxEntries)
    throw encodeError(`a message of at most ${maxEntries} entries`, entries.length)
  return entries
}

function setCommitted(wire: WireMessage, committed: EntryId | null): void {
  if (committed === null) return
  wire.committedIndex = committed.index
  wire.committedTerm = committed.term
}

/** raftpb carries a read context in an entry. */
function contextEntry(context: Uint8Array): readonly ProposedEntry[] {
  return [{ type: 'EntryNormal', data: context }]
}

/** Throws for a local or unknown message type. */
function fromWire(wire: WireMessage): PeerMessage {
  const type = typeNames.get(wire.type) as PeerMessage['type'] | undefined
  if (type === undefined) throw messageTypeError(wire.type)

  const { from, to, session } = wire
  const term = wire.term ?? 0
  switch (type) {
    case 'MsgProp':
      return { type, from, to, entries: wire.entries.map(toProposedEntry) }
    case 'MsgApp': {
      const { entries } = wire
      const [prevLogIndex, prevLogTerm, commit] = [wire.index ?? 0, wire.logTerm ?? 0, wire.commit ?? 0]
      return { type, from, to, term, session, prevLogIndex, prevLogTerm, entries, commit }
    }
    case 'MsgAppResp':
      return decodeAppendResponse(wire)
    case 'MsgVote':
    case 'MsgPreVote':
      return decodeVoteRequest(type, wire)
    case 'MsgVoteResp':
    case 'MsgPreVoteResp':
      return { type, from, to, term, reject: wire.reject, committed: decodeCommitted(wire) }
    case 'MsgHeartbeat':
      return { type, from, to, term, commit: wire.commit ?? 0, context: decodeHeartbeatContext(wire.context) }
    case 'MsgHeartbeatResp':
      return { type, from, to, term, context: decodeHeartbeatContext(wire.context) }
    case 'MsgSnap':
      return { type, from, to, term, session, snapshot: wire.snapshot ?? newSnapshot() }
    case 'MsgTransferLeader':
    case 'MsgTimeoutNow':
      return { type, from, to, term }
    case 'MsgReadIndex':
      return {
        type,
        from,
        to,
        context: decodeReadContext(type, wire.entries),
        ...(wire.requireQuorum && { requireQuorum: true }),
      }
    case 'MsgReadIndexResp':
      return { type, from, to, term, index: wire.index ?? 0, context: decodeReadContext(type, wire.entries) }
  }
}

/** The position of a field is unknown after `readWire`, so errors in the mapping report offset 0. */
function messageTypeError(number: number): Error {
  const local = localTypeNames.get(number)
  if (local === undefined) return decodeError('a known message type', 0, number)
  return decodeError(`a peer message (${local} is local)`, 0, number)
}

function decodeAppendResponse(wire: WireMessage): MsgAppResp {
  const { from, to, session } = wire
  const type = 'MsgAppResp'
  const term = wire.term ?? 0
  const index = wire.index ?? 0
  if (!wire.reject) return { type, from, to, term, session, reject: false, match: index }
  const hint = { term: wire.logTerm ?? 0, index: wire.rejectHint ?? 0 }
  return { type, from, to, term, session, reject: true, rejected: index, hint }
}

function decodeVoteRequest(type: 'MsgVote' | 'MsgPreVote', wire: WireMessage): PeerMessage {
  const { from, to, context, priority } = wire
  return {
    type,
    from,
    to,
    term: wire.term ?? 0,
    lastLogIndex: wire.index ?? 0,
    lastLogTerm: wire.logTerm ?? 0,
    transfer:
      context?.length === campaignTransfer.length &&
      context.every((byte, offset) => byte === campaignTransfer[offset]),
    priority,
    committed: decodeCommitted(wire),
  }
}

function decodeCommitted({ committedIndex: index, committedTerm: term }: WireMessage): EntryId | null {
  if (index === null && term === null) return null
  return { term: term ?? 0, index: index ?? 0 }
}

function toProposedEntry(entry: Entry): ProposedEntry {
  if (entry.type === 'EntryNormal') return { type: entry.type, data: entry.data }
  // The two returns are separate so that TypeScript pairs each entry type with its version of the change.
  if (entry.type === 'EntryConfChange') return { type: entry.type, change: entry.change }
  return { type: entry.type, change: entry.change }
}

function decodeReadContext(type: string, entries: readonly Entry[]): Uint8Array {
  const [entry] = entries
  if (entry?.type !== 'EntryNormal' || entries.length !== 1)
    throw decodeError(`exactly one context entry in ${type}`, 0, entries)
  return entry.data ?? new Uint8Array(0)
}

/**
 * Encodes a heartbeat context. A quorate leader numbers the rounds of heartbeats that confirm reads, and the
 * number becomes eight big-endian bytes. The opaque bytes of another implementation are kept.
 */
function encodeHeartbeatContext(context: HeartbeatContext): Uint8Array | null {
  if (typeof context !== 'number') return context
  if (!isUint(context)) throw encodeError('the heartbeat context to be a safe integer >= 0', context)
  const bytes = new Uint8Array(8)
  let rest = context
  for (let offset = 7; rest > 0; offset--) {
    bytes[offset] = rest % 0x100
    rest = Math.floor(rest / 0x100)
  }
  return bytes
}

/**
 * Decodes a heartbeat context as a round number if possible, and otherwise keeps the bytes. Both forms encode
 * to the original bytes, so an etcd/raft leader gets its context back unchanged.
 */
function decodeHeartbeatContext(bytes: Uint8Array | null): HeartbeatContext {
  if (bytes === null || bytes.length === 0) return null
  if (bytes.length !== 8) return bytes
  let value = 0
  for (const byte of bytes) value = value * 0x100 + byte
  return value <= Number.MAX_SAFE_INTEGER ? value : bytes
}
