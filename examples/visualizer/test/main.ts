/** Builds the visualizer and runs its browser tests. Exits with 2 if Chromium is not available. */

import { spawnSync } from 'node:child_process'
import { chromiumPath } from '../../../test/support/browser/chromium.ts'

try {
  if (chromiumPath() === null) throw new Error('Chromium was not found. Install it or set CHROMIUM_PATH')
} catch (error) {
  console.error(`Cannot run the visualizer tests: ${(error as Error).message}`)
  process.exit(2)
}
run('vite/bin/vite.js', ['build', '--logLevel', 'warn'])
run('vitest/vitest.mjs', ['run', '--config', 'vitest.visualizer.config.ts', ...process.argv.slice(2)])

function run(tool: string, args: readonly string[]): void {
  const { status } = spawnSync(process.execPath, [`node_modules/${tool}`, ...args], { stdio: 'inherit' })
  if (status !== 0) process.exit(1)
}
