/** Command-line support for the examples, the tools and the benchmarks. */

import { Command, InvalidArgumentError } from 'commander'

/** Creates a program that exits with 2 if its arguments are invalid. */
export function createProgram(name: string): Command {
  return new Command(name).exitOverride(({ code, exitCode }) => {
    const isUsageError = exitCode !== 0 && code !== 'commander.executeSubCommandAsync'
    process.exit(isUsageError ? 2 : exitCode)
  })
}

/** Returns a parser for an option that takes a decimal integer. */
export function integerArg(min: number, max: number = Number.MAX_SAFE_INTEGER): (text: string) => number {
  return (text) => {
    const value = Number(text)
    if (/^\d+$/.test(text) && value >= min && value <= max) return value
    throw new InvalidArgumentError(`Expected an integer from ${min} to ${max}.`)
  }
}

export const seedArg = integerArg(0, 2 ** 32 - 1)

/** Makes the process exit quietly when the reader of stdout closes the pipe, as `head` does. */
export function exitOnClosedPipe(): void {
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE') throw error
    process.exit()
  })
}
