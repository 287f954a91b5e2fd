/** What stands in the log: a command, or what has to do with client sessions, told apart by the first byte (thesis §6.3). */

import { assertInteger } from '../core/validate.ts'
import type { NodeId } from '../core/types.ts'
import { ByteReader, ByteWriter } from '../codec/bytes.ts'

/** Identifies a client session. It is the log index of the entry that opened the session. */
export type SessionId = number

/** Identifies a command within a client session, so that retries are deduplicated (thesis §6.3). */
export interface RequestId {
  readonly session: SessionId
  /** Sequence number within the session, starting at 1. A retry uses the same number. */
  readonly sequence: number
  /** The client has received all results up to this sequence number, so the cluster may discard them. */
  readonly acknowledged: number
}

/** What an entry's data says. */
export type Envelope =
  | { readonly type: 'command'; readonly requestId: RequestId | null; readonly command: Uint8Array }
  | { readonly type: 'openSession' }
  | { readonly type: 'closeSession'; readonly session: SessionId }
  /** Of the driver itself: these members have taken part. */
  | { readonly type: 'present'; readonly nodes: readonly NodeId[] }

const plain = 0
const marked = 1
const open = 2
const close = 3
const present = 4

/** A command, with the mark of its session if it belongs to one. */
export function sealCommand(command: Uint8Array, requestId: RequestId | null): Uint8Array {
  if (requestId === null) {
    const bytes = allocate(command.length + 1)
    bytes.set(command, 1)
    return bytes
  }
  const { session, sequence, acknowledged } = requestId
  assertInteger('session', session, 0)
  assertInteger('acknowledged', acknowledged, 0)
  // Else it would never be applied, and its client not know.
  assertInteger('sequence', sequence, acknowledged + 1)
  return new ByteWriter()
    .uvarint(marked)
    .uvarint(session)
    .uvarint(sequence)
    .uvarint(acknowledged)
    .raw(command)
    .view()
}

/** "Open a session." */
export function sealOpen(): Uint8Array {
  return Uint8Array.of(open)
}

/** "Forget this session." */
export function sealClose(session: SessionId): Uint8Array {
  assertInteger('session', session, 0)
  return new ByteWriter().uvarint(close).uvarint(session).view()
}

/** "These members have taken part." */
export function sealPresent(nodes: readonly NodeId[]): Uint8Array {
  const writer = new ByteWriter().uvarint(present)
  for (const id of nodes) writer.uvarint(id)
  return writer.view()
}

/** Throws RangeError if it is none, or one of a later version. */
export function unseal(data: Uint8Array): Envelope {
  const reader = new ByteReader(data, RangeError)
  const kind = reader.uvarint()
  switch (kind) {
    case plain:
      return { type: 'command', requestId: null, command: reader.rest() }
    case marked: {
      const [session, sequence, acknowledged] = [reader.uvarint(), reader.uvarint(), reader.uvarint()]
      return { type: 'command', requestId: { session, sequence, acknowledged }, command: reader.rest() }
    }
    case open:
      return { type: 'openSession' }
    case close:
      return { type: 'closeSession', session: reader.uvarint() }
    case present: {
      const nodes: NodeId[] = []
      while (!reader.isAtEnd) nodes.push(reader.uvarint())
      return { type: 'present', nodes }
    }
    default:
      throw new RangeError(`unknown type ${kind}`)
  }
}

/** The size of Node's Buffer pool. */
const slabSize = 8192
let slab = new Uint8Array()
let slabOffset = 0

/** Returns zeroed bytes. Small arrays share a slab, because allocating each one costs more than proposing it. */
function allocate(length: number): Uint8Array {
  if (length > slabSize / 4) return new Uint8Array(length)
  // A slab that was transferred to another thread has length 0, so it is replaced too.
  if (slabOffset + length >= slab.length) {
    slab = new Uint8Array(slabSize)
    slabOffset = 0
  }
  slabOffset += length
  return slab.subarray(slabOffset - length, slabOffset)
}
