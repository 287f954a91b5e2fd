/**
 * The frame format of mixed clusters: a big-endian uint32 length, a kind byte and the body. The length covers the kind and the
 * body. go/transport.go and rust/src/transport.rs implement the same format.
 */

export const frameKinds = {
  /** The first frame on a connection: the sender's node id as a uint64. */
  hello: 1,
  /** A raftpb.Message. */
  message: 2,
  /** A uint32 request id and the payload of `Transport.request`. */
  request: 3,
  /** The request id and the response payload. */
  response: 4,
  /** The id of a request whose handler failed. */
  requestFailed: 5,
} as const

export interface Frame {
  readonly kind: number
  readonly body: Uint8Array
}

export const maxBodyBytes = 64 * 2 ** 20

const headerLength = 5

/** Encodes a frame whose body is the concatenation of `parts`. */
export function encodeFrame(kind: number, ...parts: readonly Uint8Array[]): Uint8Array {
  const length = parts.reduce((sum, part) => sum + part.length, 0)
  const bytes = new Uint8Array(headerLength + length)
  new DataView(bytes.buffer).setUint32(0, 1 + length)
  bytes[4] = kind
  let offset = headerLength
  for (const part of parts) {
    bytes.set(part, offset)
    offset += part.length
  }
  return bytes
}

/** Reassembles frames from a byte stream. */
export class FrameReader {
  #chunks: Uint8Array[] = []
  #length = 0

  /** Returns the frames that `chunk` completes. Throws RangeError on an invalid frame length. */
  push(chunk: Uint8Array): Frame[] {
    this.#chunks.push(chunk)
    this.#length += chunk.length
    const frames: Frame[] = []
    for (let frame = this.#next(); frame !== null; frame = this.#next()) frames.push(frame)
    return frames
  }

  #next(): Frame | null {
    if (this.#length < headerLength) return null
    const header = this.#peek(headerLength)
    const length = new DataView(header.buffer, header.byteOffset).getUint32(0)
    if (length < 1 || length > maxBodyBytes + 1) throw new RangeError(`Invalid frame length ${length}`)
    if (this.#length < 4 + length) return null
    const frame = this.#peek(4 + length)
    this.#length -= 4 + length
    const rest = (this.#chunks[0] as Uint8Array).subarray(4 + length)
    this.#chunks = rest.length === 0 ? this.#chunks.slice(1) : [rest, ...this.#chunks.slice(1)]
    // Copy the body, because decoded messages keep views into it. `Buffer#slice` would not copy.
    return { kind: frame[4] as number, body: new Uint8Array(frame.subarray(headerLength)) }
  }

  /** Returns the first `count` buffered bytes, merging the chunks if the first one is too short. */
  #peek(count: number): Uint8Array {
    let [first = new Uint8Array(0), ...rest] = this.#chunks
    if (first.length < count) {
      first = Buffer.concat(this.#chunks)
      rest = []
    }
    this.#chunks = [first, ...rest]
    return first.subarray(0, count)
  }
}
