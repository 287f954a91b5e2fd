/** Checks the options of the commands for maps. */

import type { Invocation, Values } from '../command.ts'
import { usageError } from '../errors.ts'

export type ValueType = 'json' | 'text' | 'bytes'

export function valueTypeOption({ as: type }: Values): ValueType | undefined {
  if (type === undefined || type === 'json' || type === 'text' || type === 'bytes') return type
  throw usageError('Expected json, text or bytes in --as')
}

export function integerOption(
  values: Values,
  name: 'ttl-ms' | 'expected-revision' | 'limit',
  min: number,
): number | undefined {
  const text = values[name]
  if (text === undefined) return undefined
  if (/^\d+$/.test(text) && Number.isSafeInteger(Number(text)) && Number(text) >= min) return Number(text)
  throw usageError(`Expected an integer of at least ${min} in --${name}, got "${text}"`)
}

/** Returns the key or the prefix that `[KEY]` and `--prefix` select. */
export function keySelection({ args, values }: Invocation): [text: string, selects: 'key' | 'prefix'] {
  const key = args.at(1)
  if (key === undefined) return [values.prefix ?? '', 'prefix']
  if (values.prefix !== undefined) throw usageError('Pass either KEY or --prefix')
  return [key, 'key']
}
