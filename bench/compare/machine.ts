/** The state machine that every peer applies to, in whatever language: it looks at each command as little as any does. */

/** How many commands, and how long they are together. Each says which one it is, in its first four bytes, the lowest first. */
export class Machine {
  applied = 0
  payloadBytes = 0

  /** @throws Error if it is not the next one */
  apply(data: Uint8Array): void {
    const sequence = at(data, 0) | (at(data, 1) << 8) | (at(data, 2) << 16) | (at(data, 3) << 24)
    this.take(sequence, data.length)
  }

  take(sequence: number, length: number): void {
    if (sequence !== (this.applied | 0))
      throw new Error(`applied command ${sequence} in the place of ${this.applied}`)
    this.applied++
    this.payloadBytes += length
  }
}

function at(data: Uint8Array, index: number): number {
  return data[index] as number
}

/** A new one for each entry, as a service would make it. Node makes small ones out of larger pieces, which is its fastest way. */
export function newPayload(size: number, sequence: number): Uint8Array {
  const data = Buffer.allocUnsafe(size)
  data[0] = sequence
  data[1] = sequence >> 8
  data[2] = sequence >> 16
  data[3] = sequence >> 24
  return data
}
