/** Checks one key: prunes irrelevant operations, tries the zone algorithm, and falls back to search. */

import type { Operation } from './history.ts'
import { compileRegister, registerOrderExists, relevantOperations } from './register.ts'
import { search, type SearchResult } from './search.ts'

export interface KeyResult {
  readonly outcome: 'found' | 'none' | 'exhausted'
  readonly placements: number
  /** The linearization, if the search found one. The zone algorithm does not produce it. */
  readonly order: readonly Operation[] | null
}

/** `search` disables the zone algorithm, to obtain an order or to compare the two methods. */
export type Method = 'quick' | 'search'

/**
 * Decides whether the operations on one key have a linearization.
 * @param budget - Maximum number of placements that the search may try.
 */
export function checkKey(
  operations: readonly Operation[],
  budget: number,
  method: Method = 'quick',
): KeyResult {
  const pruned = relevantOperations(operations, false)
  const { steps, initial, impossible } = compileRegister(pruned)
  if (impossible) return withoutSearch(false)
  if (method === 'quick') {
    const exists = registerOrderExists(steps, initial)
    // The zone algorithm ignores mismatched cas operations. They only add constraints, so a negative result
    // is final, but a positive one is not.
    if (exists === false || (exists === true && !steps.some(({ kind }) => kind === 'mismatch')))
      return withoutSearch(exists)
  }
  const result = resultOf(search(steps, initial, budget))
  if (result.outcome !== 'none') return result
  // Retry with the unobserved pending writes, which can explain a cas mismatch.
  const all = relevantOperations(operations, true)
  if (all.length === pruned.length) return result
  const { placements } = result
  const unpruned = compileRegister(all)
  const second = resultOf(search(unpruned.steps, unpruned.initial, budget - placements))
  return { ...second, placements: placements + second.placements }
}

function withoutSearch(exists: boolean): KeyResult {
  return { outcome: exists ? 'found' : 'none', placements: 0, order: null }
}

function resultOf(result: SearchResult): KeyResult {
  const { outcome, placements } = result
  const order = outcome === 'found' ? result.order.map(({ operation }) => operation) : null
  return { outcome, placements, order }
}
