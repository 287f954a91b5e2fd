/** A codec that keeps transport tests independent of raftpb. Not safe for untrusted input. */

import { deserialize, serialize } from 'node:v8'
import type { PeerMessage } from 'quorate-raft'
import type { TcpCodec } from 'quorate-raft/tcp'

export const testCodec: TcpCodec = {
  encode: (message) => serialize(message),
  decode: (bytes) => toPlainBytes(deserialize(bytes)) as PeerMessage,
}

/** Copies the views that `deserialize` returns into standalone Uint8Arrays, so that they compare equal. */
function toPlainBytes(value: unknown): unknown {
  if (value instanceof Uint8Array) return new Uint8Array(value)
  if (Array.isArray(value)) return value.map(toPlainBytes)
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(Object.entries(value).map(([key, part]) => [key, toPlainBytes(part)]))
}
