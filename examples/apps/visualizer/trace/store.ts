/** A page of the store of a live node, as that node has reported it. */

import { formatCount, formatPairs } from './text.ts'

/** Selects the keys that start with `prefix` and are greater than `after`. */
export interface StoreQuery {
  readonly prefix: string
  readonly after: string
}

export interface StoredItem {
  readonly key: string
  /** The displayed form of the value. */
  readonly value: string
  readonly version: number
  /** The full size of a shortened value in bytes, or `null` if the value is complete. */
  readonly fullLength: number | null
}

export interface StoreView {
  readonly query: StoreQuery
  /** The node had applied the entries up to this index. */
  readonly applied: number
  /** The number of keys in the whole store. */
  readonly keys: number
  readonly items: readonly StoredItem[]
  /** Whether further keys match the query. */
  readonly more: boolean
}

/** Returns whether two nodes have responded differently to the same query. */
export function storesDiffer(a: StoreView, b: StoreView): boolean {
  if (a.query !== b.query) return false
  // Versions are never reused.
  const versions = ({ items }: StoreView): string => items.map(({ version }) => version).join()
  return a.keys !== b.keys || versions(a) !== versions(b)
}

/**
 * Formats the keys that the user has searched for. Without a search, counts the keys unless all of them fit.
 */
export function formatStore({ query, keys, items, more }: StoreView, maxLength: number): string {
  const text = formatPairs(items, maxLength, more)
  if (query.prefix !== '') return text || 'no match'
  const isComplete = keys === items.length && text === formatPairs(items, Infinity)
  return text !== '' && (keys === 1 || isComplete) ? text : formatCount(keys, 'key')
}
