/**
 * Installs Bun and Deno, and runs the projects `bun` and `deno` of vitest.config.ts on them:
 *
 *   npm run test:runtimes
 *
 * Exits with 1 if a test fails, and with 2 if a runtime cannot be installed.
 */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { CannotRunError, installOtherRuntime, repository } from '../check-package/project.ts'

/** Returns the exit code. */
async function runTests(name: 'bun' | 'deno'): Promise<number> {
  try {
    const { path, args } = await installOtherRuntime(name)
    const vitest = ['node_modules/vitest/vitest.mjs', 'run', '--project', name]
    const child = spawn(path, [...args, ...vitest], { cwd: repository, stdio: 'inherit' })
    const [code] = (await once(child, 'exit')) as [number | null]
    return code === 0 ? 0 : 1
  } catch (error) {
    if (!(error instanceof CannotRunError)) throw error
    console.error(error.message)
    return 2
  }
}

const codes = [await runTests('bun'), await runTests('deno')]
process.exitCode = codes.includes(1) ? 1 : Math.max(...codes)
