/**
 * Entry point of `npm run sim`. Bundles `cli.ts` and its worker, and runs that. A bundle loads and runs
 * faster than the output of tsx, and does not change if the sources are edited during a long batch.
 */

import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { bundle } from '../support/bundle.ts'

const folder = mkdtempSync(join(tmpdir(), 'quorate-sim-'))
try {
  await Promise.all(
    ['cli', 'worker'].map((name) => bundle(`tools/sim/${name}.ts`, join(folder, `${name}.mjs`))),
  )
  // Ctrl-C also reaches the child. This process must outlive it to remove the bundle.
  process.on('SIGINT', () => {})
  // A run creates many short-lived objects. The workers inherit the flag.
  const args = ['--max-semi-space-size=64', join(folder, 'cli.mjs'), ...process.argv.slice(2)]
  process.exitCode = spawnSync(process.execPath, args, { stdio: 'inherit' }).status ?? 1
} finally {
  rmSync(folder, { recursive: true })
}
