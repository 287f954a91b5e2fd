/** Command-line parsing for the scenarios, the console and the tools. */

import { parseArgs, type ParseArgsConfig } from 'node:util'

/** An invalid command line. The message is one line, for the user. */
export class ArgumentError extends Error {
  override readonly name = 'ArgumentError'
}

/** Calls `parse`, and returns an {@link ArgumentError} as a value. */
export function catchArgumentError<T>(
  parse: () => T,
): T | { readonly kind: 'error'; readonly message: string } {
  try {
    return parse()
  } catch (error) {
    if (error instanceof ArgumentError) return { kind: 'error', message: error.message }
    throw error
  }
}

/** Like `parseArgs`, but accepts negative numbers as values. @throws ArgumentError */
export function parseFlags<Flags extends NonNullable<ParseArgsConfig['options']>>(
  args: readonly string[],
  options: Flags,
  { allowPositionals = false } = {},
): ReturnType<typeof parseArgs<{ options: Flags; allowPositionals: true }>> {
  try {
    return parseArgs({ args: joinNegativeValues(args), options, allowPositionals })
  } catch (error) {
    // Keep the first sentence. The advice that `parseArgs` appends does not apply here.
    const [reason = ''] = (error as Error).message.split(/\.(?: |$)|\n/m, 1)
    const names = Object.keys(options).map((flag) => `--${flag}`)
    throw new ArgumentError(`${reason}; the options are ${names.join(', ')}`, { cause: error })
  }
}

/** @throws ArgumentError unless `text` is a decimal integer from `min` to `max` */
export function parseInteger(flag: string, text: string, min: number, max: number): number {
  const number = Number(text)
  if (/^\d+$/.test(text) && number >= min && number <= max) return number
  const range = max === Infinity ? '' : ` from ${min} to ${max}`
  throw new ArgumentError(`Expected ${flag} to be an integer${range}, got '${text}'`)
}

/** Rewrites `--seed -1` as `--seed=-1`, which `parseArgs` would otherwise reject as ambiguous. */
function joinNegativeValues(args: readonly string[]): string[] {
  const joined: string[] = []
  for (const arg of args) {
    const previous = joined.at(-1) ?? ''
    if (/^--[^=]+$/.test(previous) && /^-[\d.]/.test(arg)) joined.splice(-1, 1, `${previous}=${arg}`)
    else joined.push(arg)
  }
  return joined
}
