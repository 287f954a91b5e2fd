/** Finds data with a given CRC-32. */

import { crc32 } from 'node:zlib'

/**
 * Returns the bits with which `encode` has the CRC-32 of `target`. A CRC is linear, so that takes only a
 * Gaussian elimination.
 * @param encode - each of the `bitCount` bits must flip fixed bits of the result, and keep its length
 */
export function collidingBits(
  target: Uint8Array,
  bitCount: number,
  encode: (bits: bigint) => Uint8Array,
): bigint {
  const base = crc32(encode(0n))
  const rows: (readonly [difference: number, bits: bigint])[] = []
  function reduce(crc: number, initialBits: bigint): readonly [difference: number, bits: bigint] {
    let difference = (crc ^ base) >>> 0
    let bits = initialBits
    for (const [rowDifference, rowBits] of rows) {
      const reduced = (difference ^ rowDifference) >>> 0
      if (reduced >= difference) continue
      difference = reduced
      bits ^= rowBits
    }
    return [difference, bits]
  }

  for (let bit = 1n; bit < 1n << BigInt(bitCount); bit <<= 1n) rows.push(reduce(crc32(encode(bit)), bit))
  const [difference, bits] = reduce(crc32(target), 0n)
  if (difference !== 0) throw new Error(`No choice of ${bitCount} bits gives the CRC-32 of the target`)
  return bits
}

/** Returns 40 letters with which `encode` has the CRC-32 of `target`. */
export function collidingText(target: Uint8Array, encode: (text: string) => Uint8Array): string {
  const length = 40
  const textOf = (bits: bigint): string =>
    bits.toString(2).padStart(length, '0').replaceAll('0', 'a').replaceAll('1', 'c')
  return textOf(collidingBits(target, length, (bits) => encode(textOf(bits))))
}
