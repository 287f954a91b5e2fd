import { createHash } from 'node:crypto'
import type { StateMachine } from 'quorate'

/** Each shard is a Raft group. Their number is fixed, because it determines the shard of every key. */
export const shards = Array.from({ length: 64 }, (_, i) => `shard-${i}`)

export function shardOf(key: string): string {
  return `shard-${createHash('sha256').update(key).digest().readUInt32BE() % shards.length}`
}

/** With `expected`, the write applies only if the key has that value. `null` stands for a missing key. */
export type Put = { key: string; value: string; expected?: string | null }

export class Shard implements StateMachine<Put, boolean, string, string | null> {
  #values = new Map<string, string>()

  apply({ key, value, expected }: Put): boolean {
    if (expected !== undefined && expected !== this.query(key)) return false
    this.#values.set(key, value)
    return true
  }

  query(key: string): string | null {
    return this.#values.get(key) ?? null
  }

  snapshot(): Uint8Array {
    return Buffer.from(JSON.stringify([...this.#values]))
  }

  restore(snapshot: Uint8Array): void {
    this.#values = new Map(JSON.parse(Buffer.from(snapshot).toString()) as [string, string][])
  }
}
