/**
 * The Go module in differential/reference, which pins the version of etcd/raft that quorate is compared with.
 */

import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { compile, exe, goToolchain } from '../support/compile.ts'

const source = join(import.meta.dirname, 'differential/reference')
const folder = join(import.meta.dirname, '../../.differential')

/**
 * Downloads etcd/raft and returns its directory in Go's module cache. Throws the errors of {@link compile}.
 */
export async function downloadEtcdRaft(): Promise<string> {
  await compile({ ...goToolchain, source, folder, command: null }, () => {})
  const args = ['list', '-m', '-f', '{{.Dir}}', 'go.etcd.io/raft/v3']
  return execFileSync('go', args, { cwd: source, encoding: 'utf8' }).trim()
}

/**
 * Builds a program of the module and returns its path. Throws the errors of {@link compile}.
 * @param goCommand - the arguments of `go` that precede the flags
 */
export async function buildProgram(
  name: string,
  goCommand: readonly string[],
  goPackage: string,
): Promise<string> {
  const program = join(folder, `${name}${exe}`)
  const command = ['go', ...goCommand, '-mod=readonly', '-o', program, goPackage] as const
  await compile({ ...goToolchain, source, folder, command }, () => {})
  return program
}
