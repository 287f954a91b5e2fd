/** Builds and locates the worker programs of the benchmarks. */

import { join } from 'node:path'
import { compile, exe, goToolchain } from '../tools/support/compile.ts'
import { logProgress } from './report.ts'
import type { Command } from './worker.ts'

/** Build cache. It is outside node_modules so that it survives `npm ci`. */
export const buildCache: string = join(process.cwd(), '.peers')

/**
 * Builds the Go module in `source` and returns the path of the program.
 * @throws UnavailableError if Go is missing or the download fails
 */
export async function buildGoProgram(name: string, source: string): Promise<string> {
  const folder = join(buildCache, 'go')
  const program = join(folder, `${name}${exe}`)
  await compile(
    { source, folder, ...goToolchain, command: ['go', 'build', '-mod=readonly', '-o', program, '.'] },
    logProgress,
  )
  return program
}

/** Returns the command for a script that is bundled next to this one (see tools/bench.mjs). */
export function bundledScript(
  name: string,
  nodeFlags: readonly string[] = [],
  args: readonly string[] = [],
): Command {
  return { program: process.execPath, args: [...nodeFlags, bundlePath(name), ...args] }
}

export function bundlePath(name: string): string {
  return join(import.meta.dirname, `${name}.mjs`)
}
