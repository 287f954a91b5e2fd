#!/usr/bin/env node
/**
 * The visualizer in a real browser: `npm run visualizer:test`. Builds the page, then drives it.
 * Exit code 0 if all is well, 1 if something is not, 2 if it cannot run because there is no Chromium.
 */

import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const told = process.env.CHROMIUM_PATH
// The same places as in test/support/chromium.ts.
const usual = [
  '/usr/bin/chromium',
  '/usr/bin/chromium-browser',
  '/usr/bin/google-chrome',
  '/Applications/Google Chrome.app/Contents/MacOS/Google Chrome',
]

if (told === undefined ? !usual.some((path) => existsSync(path)) : !existsSync(told)) {
  console.error(
    `visualizer:test skipped: ${told === undefined ? 'no Chromium is installed, and CHROMIUM_PATH names none' : `CHROMIUM_PATH is ${told}, which does not exist`}`,
  )
  process.exit(2)
}
run('vite/bin/vite.js', ['build', '--logLevel', 'warn'])
run('vitest/vitest.mjs', ['run', '--config', 'vitest.visualizer.config.ts', ...process.argv.slice(2)])

/** @param {string} tool @param {string[]} args */
function run(tool, args) {
  const { status } = spawnSync(process.execPath, [join(root, 'node_modules', tool), ...args], {
    cwd: root,
    stdio: 'inherit',
  })
  if (status !== 0) process.exit(1)
}
