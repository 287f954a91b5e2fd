import { readFileSync } from 'node:fs'

/** Reads a JSON Lines fixture. See golden/README.md. */
export function goldenLines<T>(name: string): T[] {
  return readFileSync(new URL(`golden/${name}`, import.meta.url), 'utf8')
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as T)
}

/** Encodes a uint64 independently of the code under test. */
export function varint(value: bigint | number): number[] {
  const out: number[] = []
  let rest = BigInt(value)
  for (; rest > 0x7fn; rest >>= 7n) out.push(Number(rest & 0x7fn) | 0x80)
  return [...out, Number(rest)]
}

/** Lengthens a varint by `extraBytes` without changing its value. */
export function padVarint(digits: number[], extraBytes: number): number[] {
  if (extraBytes === 0) return digits
  const last = digits.length - 1
  const zeros = Array.from({ length: extraBytes }, (_, i) => (i < extraBytes - 1 ? 0x80 : 0))
  return digits.map((digit, i) => (i === last ? digit | 0x80 : digit)).concat(zeros)
}
