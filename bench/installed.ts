/** Packages that are measured and are no part of the project: each group of them has a package.json and a lock file of its own. */

import { cpSync, existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { compile } from '../test/support/compile.ts'

/** Kept, so that what has been compiled once is not compiled again; not in node_modules, which `npm ci` removes. */
export const builds: string = join(process.cwd(), '.peers')

/**
 * Installs what a package.json and its lock file name, unless that was done before; answers where.
 * @throws NotRun if npm is not there, or they are not to be had
 */
export async function installed(
  name: string,
  source: string,
  progress: (line: string) => void,
): Promise<string> {
  const folder = join(builds, name)
  const lock = 'package-lock.json'
  const done = join(folder, 'node_modules', '.package-lock.json')
  const isSame = (): boolean =>
    readFileSync(join(folder, lock), 'utf8') === readFileSync(join(source, lock), 'utf8')
  if (existsSync(done) && isSame()) return folder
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
