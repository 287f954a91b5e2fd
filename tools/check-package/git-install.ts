/**
 * Installs the package from a git URL. npm then builds it with the script `prepare`, and not with `prepack`.
 */

import assert from 'node:assert/strict'
import { mkdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { type Packed, run } from './project.ts'

export async function checkGitInstall(root: string, { staged }: Packed): Promise<void> {
  const identity = ['-c', 'user.name=test', '-c', 'user.email=test@example.com', '-c', 'commit.gpgsign=false']
  await run('git', ['init', '--quiet'], staged)
  await run('git', ['add', '--all'], staged)
  await run('git', [...identity, 'commit', '--quiet', '--message', 'Test'], staged)

  const folder = join(root, 'from-git')
  mkdirSync(folder)
  writeFileSync(join(folder, 'package.json'), '{ "private": true }')
  const url = `git+${pathToFileURL(staged).href}`
  await run('npm', ['install', '--allow-git=root', '--no-audit', '--no-fund', url], folder)

  const program = 'typeof require("quorate-raft").RawNode'
  assert.equal(await run(process.execPath, ['--print', program], folder), 'function\n')
  assert.match(await run(join(folder, 'node_modules/.bin/quorate-raft'), ['--version'], folder), /\d\.\d/)
}

/** In a clone, npx runs `prepare` too, which must not replace the files of a running member. */
export async function checkNpxInClone(root: string, { staged }: Packed): Promise<void> {
  const builtAt = (): number => statSync(join(staged, 'dist/index.js')).mtimeMs
  const before = builtAt()
  const cache = `--cache=${join(root, 'npx-cache')}`
  assert.match(await run('npm', ['exec', cache, '--', 'quorate-raft', '--version'], staged), /\d\.\d/)
  assert.equal(builtAt(), before)
}
