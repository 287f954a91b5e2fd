import { checkKey } from './check-key.ts'
import { explainViolation, type Violation } from './counterexample.ts'
import { checkHistory, groupBy, type Operation } from './history.ts'

/** Options of {@link checkLinearizability}. */
interface CheckOptions {
  /**
   * Maximum number of placements per key, an integer >= 0. A placement is one attempt to put an operation
   * next in the order. A key that exhausts the budget, or about 300 MB of memory, gets the verdict `unknown`.
   *
   * A key whose written values are unique usually needs no placements, or about one per operation if a cas
   * returned `false`.
   * @defaultValue 5,000,000
   */
  readonly budget?: number | undefined
}

/** The result of {@link checkLinearizability}. */
export interface Verdict {
  /**
   * - `linearizable`: every key is linearizable.
   * - `violated`: at least one key is definitely not.
   * - `unknown`: no violation was found, but some keys exhausted the budget. This is not a pass.
   */
  readonly verdict: 'linearizable' | 'violated' | 'unknown'
  /** One counterexample per violating key, in the order the keys first appear. */
  readonly violations: readonly Violation[]
  /** The keys that exhausted the budget. */
  readonly unknownKeys: readonly string[]
  /** Number of operations checked. */
  readonly operations: number
  /** Number of distinct keys. */
  readonly keys: number
  /** Placements tried across all keys, not counting the work to shrink counterexamples. */
  readonly placements: number
}

/**
 * Checks that every operation appears to take effect atomically at some point between its invocation and its
 * response. The operations may be in any order. The result is deterministic.
 *
 * @throws Error if the history is inconsistent; see {@link checkHistory}
 */
export function checkLinearizability(
  operations: readonly Operation[],
  { budget = 5_000_000 }: CheckOptions = {},
): Verdict {
  checkHistory(operations)
  const groups = groupBy(operations, ({ key }) => key)
  const violations: Violation[] = []
  const unknownKeys: string[] = []
  let placements = 0
  for (const keyOperations of groups) {
    const result = checkKey(keyOperations, budget)
    placements += result.placements
    if (result.outcome === 'none') violations.push(explainViolation(keyOperations, result.placements))
    else if (result.outcome === 'exhausted') unknownKeys.push(keyOperations[0]?.key ?? '')
  }
  const fallback = unknownKeys.length > 0 ? 'unknown' : 'linearizable'
  const verdict = violations.length > 0 ? 'violated' : fallback
  return { verdict, violations, unknownKeys, operations: operations.length, keys: groups.length, placements }
}
