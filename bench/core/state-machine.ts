/** The benchmark's state machine and commands. The Go and Rust workers implement the same logic. */

/** Counts commands and verifies their order. Each starts with a 32-bit little-endian sequence number. */
export class StateMachine {
  applied = 0
  payloadBytes = 0

  /** @throws Error if the command is out of order */
  apply(data: Uint8Array): void {
    const sequence =
      byteAt(data, 0) | (byteAt(data, 1) << 8) | (byteAt(data, 2) << 16) | (byteAt(data, 3) << 24)
    if (sequence !== (this.applied | 0)) throw new Error(`expected command ${this.applied}, got ${sequence}`)
    this.applied++
    this.payloadBytes += data.length
  }
}

function byteAt(data: Uint8Array, index: number): number {
  return data[index] as number
}

/** Allocates a command from the Buffer pool, the fastest source of small buffers in Node.js. */
export function newPayload(size: number, sequence: number): Uint8Array {
  const data = Buffer.allocUnsafe(size)
  data[0] = sequence
  data[1] = sequence >> 8
  data[2] = sequence >> 16
  data[3] = sequence >> 24
  return data
}
