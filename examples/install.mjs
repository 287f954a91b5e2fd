/**
 * Installs the native modules of the named examples, unless they already load:
 *
 *   node examples/install.mjs sqlite custom-storage
 *
 * A native module may download a binary or need a compiler, so the root `npm ci` leaves them out. Exits with
 * 2 if an example cannot be installed.
 */

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'

/** For each example, a program that fails unless its module was built for this version of Node.js. */
const probes = new Map([
  ['sqlite', "new (require('better-sqlite3'))(':memory:')"],
  ['custom-storage', "require('classic-level')"],
])

for (const name of process.argv.slice(2)) {
  const probe = probes.get(name)
  if (probe === undefined) fail(`Expected one of ${[...probes.keys()].join(', ')}, got '${name}'`)
  const cwd = join(import.meta.dirname, name)
  const load = () => spawnSync(process.execPath, ['-e', probe], { cwd, encoding: 'utf8' })
  if (load().status === 0) continue

  console.error(`Installing the dependencies of examples/${name}, which may take a few minutes`)
  const install = spawnSync('npm ci --prefix . --no-audit --no-fund --loglevel=error', {
    cwd,
    shell: true,
    stdio: ['ignore', 'ignore', 'inherit'],
  })
  if (install.status !== 0) {
    fail(
      `Cannot install examples/${name}. Without a prebuilt binary, it needs Python, make and a C++ compiler.`,
    )
  }
  const { status, stderr } = load()
  if (status !== 0) fail(`${stderr}\nInstalled examples/${name}, but its native module does not load`)
}

function fail(message) {
  console.error(message)
  process.exit(2)
}
