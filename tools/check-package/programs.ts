/** Runs TypeScript programs of the package's pages and examples with `node`, as their readers do. */

import assert from 'node:assert/strict'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { checkCustomStorage } from './custom-storage.ts'
import { type Project, run } from './project.ts'

/** A block that names its file, and the output that follows it before the next block of code. */
const programWithOutput = /^```ts\n(\/\/ (\S+\.m?ts)\n(?:(?!```).)*)```\n(?:(?!```).)*```text\n(.*?)^```$/ms

export async function checkPrograms({ folder }: Project): Promise<void> {
  const installed = join(folder, 'node_modules/quorate-raft')
  const cwd = join(folder, 'programs')
  mkdirSync(cwd)
  writeFileSync(join(cwd, 'package.json'), JSON.stringify({ type: 'module' }))
  const node = (...args: string[]): Promise<string> => run(process.execPath, args, cwd)

  const readme = readFileSync(join(installed, 'README.md'), 'utf8')
  const [, code = '', file = '', output = ''] = programWithOutput.exec(readme) ?? assert.fail('no program')
  writeFileSync(join(cwd, file), code)
  assert.equal(await node(file), output)

  // Node.js runs no TypeScript inside node_modules, so readers copy the examples.
  cpSync(join(installed, 'examples'), cwd, { recursive: true })
  assert.match(await node('many-groups/main.ts'), /^\d+ messages in \d+ batches$/m)
  assert.notEqual(await node('raw-node/follower-read.ts'), '')
  assert.match(await node('--test-reporter=tap', 'raft-node/seats.test.ts'), /^# fail 0$/m)
  await checkCustomStorage((line) => run('sh', ['-c', line], cwd))
  assert.match(await node('custom-storage/offline.ts', 'inspect', 'a'), /^last entry: term [1-9]/)
  await run('sh', ['tls/make-certificates.sh', 'orders', 'member:a'], cwd)
}
