/** A state machine whose state is a number. Each command adds to it. */

import type { Entry, Snapshot } from 'quorate-raft'

export const encode = (value: number): Uint8Array => new TextEncoder().encode(String(value))
export const decode = (data: Uint8Array): number => Number(new TextDecoder().decode(data))

export class Counter {
  total = 0

  apply(entry: Entry): void {
    if (entry.type === 'EntryNormal' && entry.data !== null) this.total += decode(entry.data)
  }

  snapshot(): Uint8Array {
    return encode(this.total)
  }

  restore(snapshot: Snapshot): void {
    this.total = decode(snapshot.data) // Empty data is 0.
  }
}
