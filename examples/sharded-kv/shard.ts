import { createHash } from 'node:crypto'

/** Each shard is a Raft group. Their number is fixed, because it determines the shard of every key. */
export const shards = Array.from({ length: 64 }, (_, i) => `shard-${i}`)

export function shardOf(key: string): string {
  return `shard-${createHash('sha256').update(key).digest().readUInt32BE() % shards.length}`
}
