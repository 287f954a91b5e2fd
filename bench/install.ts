/** Installs the third-party packages and builds the Go programs that only the benchmarks use. */

import { cpSync, existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { compile, exe, goToolchain } from '../test/support/compile.ts'

/** Build cache. It is outside node_modules so that it survives `npm ci`. */
export const buildCache: string = join(process.cwd(), '.peers')

/**
 * Installs the dependencies of the package in `source`, unless they are cached, and returns their folder.
 * @throws UnavailableError if npm is missing or the download fails
 */
export async function installPackages(
  name: string,
  source: string,
  progress: (line: string) => void,
): Promise<string> {
  const folder = join(buildCache, name)
  const lock = 'package-lock.json'
  const installMarker = join(folder, 'node_modules', '.package-lock.json')
  const lockUnchanged = (): boolean =>
    readFileSync(join(folder, lock), 'utf8') === readFileSync(join(source, lock), 'utf8')
  if (existsSync(installMarker) && lockUnchanged()) return folder
  for (const file of ['package.json', lock, '.npmrc']) cpSync(join(source, file), join(folder, file))
  await compile(
    {
      source: folder,
      folder,
      probe: ['npm', '--version'],
      needs: 'npm on the PATH',
      fetch: ['npm', 'ci', '--no-audit', '--no-fund', '--loglevel=error'],
      command: null,
    },
    progress,
  )
  return folder
}

/**
 * Builds the Go module in `source` and returns the path of the program.
 * @throws UnavailableError if Go is missing or the download fails
 */
export async function buildGoProgram(
  name: string,
  source: string,
  progress: (line: string) => void,
): Promise<string> {
  const folder = join(buildCache, 'go')
  const program = join(folder, `${name}${exe}`)
  await compile(
    {
      source,
      folder,
      ...goToolchain,
      command: ['go', 'build', '-mod=readonly', '-o', program, '.'],
    },
    progress,
  )
  return program
}
