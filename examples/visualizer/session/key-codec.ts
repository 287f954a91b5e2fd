/** Maps short alphanumeric keys and values to the integers that the simulator's state machine stores. */

const alphabet = 'abcdefghijklmnopqrstuvwxyz0123456789'
const base = alphabet.length + 1

export const maxKeyLength = 5
export const maxValueLength = 6

/** Encodes a key. Returns `null` unless it has 1 to 5 letters or digits. */
export function encodeKey(word: string): number | null {
  // Multiples of 4 are always registers in the simulator; other keys can be lists.
  const number = encode(word, maxKeyLength)
  return number === null ? null : 4 * number
}

/** Encodes a value. Returns `null` unless it has 1 to 6 letters or digits. */
export function encodeValue(word: string): number | null {
  return encode(word, maxValueLength)
}

export function decodeKey(key: number): string {
  return key % 4 === 0 ? decode(key / 4) : `#${key}`
}

export function decodeValue(value: number): string {
  return decode(value)
}

function encode(word: string, max: number): number | null {
  if (word.length === 0 || word.length > max) return null
  let number = 0
  for (const letter of word.toLowerCase()) {
    const digit = alphabet.indexOf(letter)
    if (digit < 0) return null
    number = number * base + digit + 1
  }
  return number
}

function decode(number: number): string {
  let word = ''
  for (let rest = number; rest > 0; rest = Math.floor(rest / base)) {
    const letter = alphabet[(rest % base) - 1]
    // The number did not come from `encode`.
    if (letter === undefined) return `#${number}`
    word = letter + word
  }
  return word === '' ? '–' : word
}
