/** Parses JSON, and refuses a number that `JSON.parse` would silently change. */

import { InputError } from './input.ts'

/**
 * @param fix - follows the message for invalid JSON
 * @throws InputError if the text is not JSON, or has an integer that would be rounded, such as a 64-bit id
 */
export function parseJson(text: string, fix = ''): unknown {
  let json: unknown
  try {
    json = JSON.parse(text)
  } catch {
    throw new InputError(
      `is not valid JSON${text.includes('\0') ? ', and has zero bytes, as UTF-16 has' : ''}${fix}`,
    )
  }
  // Once the escape sequences and then the strings are removed, all remaining digits belong to numbers.
  const withoutStrings = text.replaceAll(/\\./g, '').replaceAll(/"[^"]*"/g, '')
  if (withoutStrings.match(/-?\d[\d.e+-]*/gi)?.some(isRounded) === true)
    throw new InputError('has a number that JavaScript cannot represent exactly. Store it as a string')
  return json
}

/** An integer is accepted if its number prints as it was written, or has exactly its value. */
function isRounded(digits: string): boolean {
  const number = Number(digits)
  if (!Number.isFinite(number)) return true
  const integer = /^(-?\d+)(\.0+)?$/.exec(digits)?.[1]
  return integer !== undefined && integer !== String(number) && BigInt(integer) !== BigInt(number)
}
