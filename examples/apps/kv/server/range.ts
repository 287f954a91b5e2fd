/** Ordered reads of the keys with a prefix. */

import type { ReadonlyTable } from 'quorate-raft/machines'

export interface Range {
  readonly prefix: string
  /** Only keys greater than this one are returned. */
  readonly after: string
  /** A page ends after `limit` keys, or with the value that brings its size to `maxBytes`. */
  readonly limit: number
  readonly maxBytes: number
}

interface Page<Item> {
  readonly entries: readonly (readonly [key: string, item: Item])[]
  /** Whether the range has further keys. */
  readonly more: boolean
}

/** Returns the first page of a range. */
export function readRange<Item extends { readonly base64: string }>(
  items: ReadonlyTable<Item>,
  { prefix, after, limit, maxBytes }: Range,
): Page<Item> {
  const entries: [string, Item][] = []
  let bytes = 0
  for (const key of items.keys({ prefix, after })) {
    if (entries.length === limit || bytes >= maxBytes) return { entries, more: true }
    const item = items.get(key) as Item
    entries.push([key, item])
    bytes += Buffer.byteLength(item.base64, 'base64')
  }
  return { entries, more: false }
}
