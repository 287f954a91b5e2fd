/** Ordered reads of the keys with a prefix. */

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

/** Returns the first page of a range. Scans all keys, because the store has no ordered index. */
export function readRange<Item extends { readonly base64: string }>(
  items: ReadonlyMap<string, Item>,
  { prefix, after, limit, maxBytes }: Range,
): Page<Item> {
  // Keep only the smallest keys during the scan. Sorting all of them would delay heartbeats in a large store.
  let keys: string[] = []
  let excludedFrom: string | undefined
  let count = 0
  for (const key of items.keys()) {
    if (!key.startsWith(prefix) || key <= after) continue
    count++
    if (excludedFrom !== undefined && key > excludedFrom) continue
    if (keys.push(key) <= 2 * limit) continue
    excludedFrom = keys.sort()[limit]
    keys = keys.slice(0, limit)
  }

  const entries: [string, Item][] = []
  let bytes = 0
  for (const key of keys.sort().slice(0, limit)) {
    const item = items.get(key) as Item
    entries.push([key, item])
    bytes += Buffer.byteLength(item.base64, 'base64')
    if (bytes >= maxBytes) break
  }
  return { entries, more: count > entries.length }
}
