/** Runs the visualizer's browser tests. Exits with 2 if Chromium is not available. */

// oxlint-disable-next-line no-restricted-imports -- This runs Vitest itself, whose tests have timeouts.
import { spawnSync } from 'node:child_process'
import { chromiumPath } from '../../../../tools/support/browser/chromium.ts'

try {
  if (chromiumPath() === null) throw new Error('Chromium was not found. Install it or set CHROMIUM_PATH')
} catch (error) {
  console.error(`Cannot run the visualizer tests: ${(error as Error).message}`)
  process.exit(2)
}
const args = ['run', '--project', 'visualizer', ...process.argv.slice(2)]
const { status } = spawnSync(process.execPath, ['node_modules/vitest/vitest.mjs', ...args], {
  stdio: 'inherit',
})
process.exit(status ?? 1)
