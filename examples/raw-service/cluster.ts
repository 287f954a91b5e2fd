/** Runs the nodes 1, 2 and 3 as processes on this host. */

import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { initStorage } from './storage.ts'

const ids = [1, 2, 3]
const root = '.data/raw-service'
const addresses = ids.map((id) => `127.0.0.1:${7200 + id}`)
if (!existsSync(root)) for (const id of ids) await initStorage(id, `${root}/${id}`, addresses)

const main = join(import.meta.dirname, 'main.ts')
for (const id of ids) {
  const child = spawn(process.execPath, [...process.execArgv, main, 'start', `${id}`], { stdio: 'inherit' })
  child.on('exit', (code) => {
    if (code) process.exitCode = 1
  })
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => child.kill())
}
