/**
 * The framed socket that nodes of all implementations share: the length of what follows in four bytes (the most significant first),
 * a kind in one, and what it holds. go/link.go and rust/src/link.rs are the same.
 */

/** What a frame may be. */
export const frameKinds = {
  /** The first on each connection: who has connected, in eight bytes. */
  hello: 1,
  /** A raftpb.Message. */
  message: 2,
  /** A number in four bytes, and what a quorate node asks another on behalf of its callers. */
  question: 3,
  /** The number of the question, and the answer. */
  answer: 4,
  /** The number of a question that gets no answer. */
  noAnswer: 5,
} as const

/** A frame as it came. */
export interface Frame {
  readonly kind: number
  readonly body: Uint8Array
}

/** The longest body that is read: memory is taken for what is claimed only up to here. */
export const longestFrame = 64 * 2 ** 20

const headLength = 5

/** A frame as bytes. */
export function encodeFrame(kind: number, ...parts: readonly Uint8Array[]): Uint8Array {
  const length = parts.reduce((sum, part) => sum + part.length, 0)
  const bytes = new Uint8Array(headLength + length)
  new DataView(bytes.buffer).setUint32(0, 1 + length)
  bytes[4] = kind
  let at = headLength
  for (const part of parts) {
    bytes.set(part, at)
    at += part.length
  }
  return bytes
}

/** Puts frames together again, wherever the socket has cut them. */
export class FrameReader {
  #chunks: Uint8Array[] = []
  #length = 0

  /** The frames that are whole with this chunk. Throws RangeError if one cannot be a frame. */
  push(chunk: Uint8Array): Frame[] {
    this.#chunks.push(chunk)
    this.#length += chunk.length
    const frames: Frame[] = []
    for (let frame = this.#next(); frame !== null; frame = this.#next()) frames.push(frame)
    return frames
  }

  #next(): Frame | null {
    if (this.#length < headLength) return null
    const head = this.#peek(headLength)
    const length = new DataView(head.buffer, head.byteOffset).getUint32(0)
    if (length < 1 || length > longestFrame + 1)
      throw new RangeError(`a frame says that it is ${length} bytes long`)
    if (this.#length < 4 + length) return null
    const whole = this.#peek(4 + length)
    this.#length -= 4 + length
    const rest = (this.#chunks[0] as Uint8Array).subarray(4 + length)
    this.#chunks = rest.length === 0 ? this.#chunks.slice(1) : [rest, ...this.#chunks.slice(1)]
    // A copy: messages keep views of what they were read from. (`slice` of a Buffer would be a view.)
    return { kind: whole[4] as number, body: new Uint8Array(whole.subarray(headLength)) }
  }

  /** The first bytes in one piece, which is the first chunk from now on. */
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
