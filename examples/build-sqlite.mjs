// Builds the native part of better-sqlite3 on first use. If no binary can be downloaded, that takes minutes, which
// `npm ci` should not cost for one example. Exits 2 if the build fails.

import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'

const cwd = fileURLToPath(new URL('../node_modules/better-sqlite3', import.meta.url))
const isBuilt = () =>
  spawnSync(process.execPath, ['-e', "new (require('.'))(':memory:')"], { cwd }).status === 0

if (!isBuilt()) {
  console.error('Building better-sqlite3, which may take a few minutes')
  const { stderr } = spawnSync('npm run install', { cwd, shell: true, encoding: 'utf8', maxBuffer: 2 ** 26 })
  if (!isBuilt()) {
    console.error(`${stderr}\nCannot build better-sqlite3. It needs Python, make and a C++ compiler.`)
    process.exit(2)
  }
}
