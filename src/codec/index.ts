/**
 * Encodes messages, entries and state as etcd's raftpb protobuf, for custom transports and storages.
 * See docs/reference/formats.md.
 *
 * @example
 * ```ts
 * import { decodeMessage, encodeMessage } from 'quorate-raft/codec'
 *
 * const bytes = encodeMessage({ type: 'MsgTimeoutNow', from: 1, to: 2, term: 3 })
 * const message = decodeMessage(bytes)
 * ```
 *
 * @module quorate-raft/codec
 */

export { CodecError } from './codec-error.ts'
export { decodeConfChange, decodeConfChangeV2, decodeEntry, encodeConfChange, encodeEntry } from './entry.ts'
export { decodeMessage, encodeMessage, MessageCodec, type MessageCodecOptions } from './message-codec.ts'
export {
  decodeConfState,
  decodeHardState,
  decodeSnapshot,
  encodeConfState,
  encodeHardState,
  encodeSnapshot,
} from './snapshot.ts'
