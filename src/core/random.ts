/**
 * The default generator for election timeouts (§5.2). It uses only 32-bit integer arithmetic, so a seed
 * produces the same sequence in every JavaScript engine.
 */

import { unexpectedArgumentError } from '../base/errors.ts'

/** A function that returns a number in `[0, 1)`, like `Math.random`. */
export type Random = () => number

/**
 * Returns a deterministic random number generator.
 * @param seed - any safe integer; adjacent seeds produce unrelated sequences
 * @throws UsageError (`ERR_INVALID_ARGUMENT`) if `seed` is not a safe integer
 * @example
 * ```ts
 * import { MemStorage, RawNode, seededRandom } from 'quorate-raft'
 *
 * const raw = new RawNode({ id: 1, storage: new MemStorage(), random: seededRandom(42) })
 * ```
 */
export function seededRandom(seed: number): Random {
  if (!Number.isSafeInteger(seed))
    throw unexpectedArgumentError('seed', 'a safe integer', 'Pass an integer', seed)
  // splitmix32
  let state = (Math.imul(seed | 0, 0x85ebca6b) ^ Math.imul(Math.floor(seed / 0x1_0000_0000), 0xc2b2ae35)) | 0
  return () => {
    state = (state + 0x9e3779b9) | 0
    let bits = Math.imul(state ^ (state >>> 16), 0x21f0aaad)
    bits = Math.imul(bits ^ (bits >>> 15), 0x735a2d97)
    return ((bits ^ (bits >>> 15)) >>> 0) / 0x1_0000_0000
  }
}
