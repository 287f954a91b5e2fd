/**
 * Builds the documentation site into docs/api: the guides, the API reference and the visualizer.
 *
 *   npm run docs                      builds it, and checks its layout in Chromium
 *   npm run docs -- --serve           builds it, and serves it on 127.0.0.1
 *   npm run docs -- --base /quorate/  builds it for that path of a web server
 *
 * Exits with 1 after a warning or a failed check, and with 2 for an unknown option or if its dependencies
 * cannot be installed.
 */

import { spawnSync } from 'node:child_process'
import { existsSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'

function cannotRun(message: string): never {
  console.error(message)
  process.exit(2)
}

function parseOptions(): { serve?: boolean; base: string } {
  try {
    return parseArgs({ options: { serve: { type: 'boolean' }, base: { type: 'string', default: '/' } } })
      .values
  } catch (error) {
    return cannotRun((error as Error).message)
  }
}

const values = parseOptions()
const cwd = import.meta.dirname
const run = (command: string): boolean =>
  spawnSync(command, { cwd, shell: true, stdio: 'inherit' }).status === 0
const modifiedAt = (file: string): number =>
  existsSync(join(cwd, file)) ? statSync(join(cwd, file)).mtimeMs : 0

const isInstalled = modifiedAt('node_modules/.package-lock.json') >= modifiedAt('package-lock.json')
if (!isInstalled) {
  console.log('Installing the dependencies of the site')
  if (!run('npm ci --ignore-scripts --no-audit --no-fund --loglevel=error'))
    cannotRun('Cannot install the dependencies of the site in tools/docs')
}

// `npm run check` cannot check the types of this folder, because it may run before that installation.
console.log('Checking the types of tools/docs')
if (!run('node ../../node_modules/ts7/bin/tsc')) process.exit(1)

const { buildSite, outDir } = await import('./site.ts')
const problems = await buildSite(values.base)
// Those who only want to read the site need no Chromium.
if (problems.length === 0 && values.serve !== true) {
  console.log('Checking the layout on a narrow screen')
  const { findWidePages } = await import('./narrow-screen.ts')
  problems.push(...(await findWidePages(outDir, values.base)))
}
for (const problem of problems) console.error(problem)
if (problems.length > 0) process.exit(1)

if (values.serve === true) {
  const { serveSite } = await import('./serve.ts')
  const { resolvedUrls } = await serveSite(outDir, values.base)
  console.log(`The site is ready at ${resolvedUrls?.local[0]} (Ctrl-C stops the server)`)
} else {
  console.log('The site is in docs/api. It needs a web server, so view it with: npm run docs -- --serve')
}
