/** Random identifiers for logs and files, from an injectable generator. */

import { randomInt } from 'node:crypto'
import type { Random } from '../../core/random.ts'

export const secureRandom: Random = () => randomInt(2 ** 32) / 2 ** 32

/** Returns `byteCount` random bytes in hex. `byteCount` is a multiple of 4. */
export function randomHex(random: Random, byteCount: number): string {
  let hex = ''
  while (hex.length < 2 * byteCount) hex += ((random() * 2 ** 32) >>> 0).toString(16).padStart(8, '0')
  return hex
}
