import { resolve } from 'node:path'
import { expect } from 'vitest'

/**
 * Matches any spelling of a path. On Windows, errors report paths with a drive letter and with both kinds of
 * separator.
 */
export function samePath(expected: string): unknown {
  return expect.toSatisfy((actual: string) => resolve(actual) === resolve(expected), expected)
}
