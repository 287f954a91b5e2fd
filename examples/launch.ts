/**
 * Runs the members `a`, `b` and `c` of an example as processes, or only the named ones. They serve HTTP on
 * the three ports after the base port, and Raft on ports that are 10 higher.
 *
 * Usage: launch.ts <script> <base port> [name...]
 */

import { spawn } from 'node:child_process'
import { basename, dirname, join } from 'node:path'
import { createInterface } from 'node:readline'

const names = ['a', 'b', 'c']
const [script = '', basePort, ...selected] = process.argv.slice(2)
if (selected.some((name) => !names.includes(name)))
  throw new Error(`Expected members among ${names.join(', ')}, got ${selected.join(', ')}`)
const portOf = (name: string): number => Number(basePort) + 1 + names.indexOf(name)
const members = Object.fromEntries(names.map((name) => [name, `127.0.0.1:${portOf(name) + 10}`]))

for (const name of selected.length > 0 ? selected : names) {
  const env = {
    ...process.env,
    NAME: name,
    PORT: String(portOf(name)),
    DIRECTORY: join('.data', basename(dirname(script)), name),
    MEMBERS: JSON.stringify(members),
  }
  // In a process group of its own, a member receives Ctrl-C only from the launcher, and not from the terminal
  // too.
  const child = spawn(process.execPath, [...process.execArgv, script], { env, detached: true })
  const print = (line: string): void => console.log(`[${name}] ${line}`)
  print(`pid ${child.pid}, http://127.0.0.1:${env.PORT}, data in ${env.DIRECTORY}`)
  for (const input of [child.stdout, child.stderr]) createInterface({ input }).on('line', print)
  child.on('close', (code, signal) => {
    print(`exited with ${signal ?? `code ${code}`}`)
    if (code !== null && code !== 0) process.exitCode = 1
  })
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => child.kill('SIGTERM'))
}
