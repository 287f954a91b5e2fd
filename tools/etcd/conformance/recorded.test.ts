import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, it } from 'vitest'
import { temporaryDirectory } from '../../support/temporary.ts'
import { recordedScripts, noScriptsMessage } from './recorded.ts'

let dir: string
beforeEach(() => void (dir = temporaryDirectory()))

function write(folder: string, name: string, ...lines: readonly string[]): void {
  mkdirSync(join(dir, folder), { recursive: true })
  writeFileSync(join(dir, folder, name), lines.join('\n'))
}

it('runs each script with a fresh handler for its folder', () => {
  write('interaction', 'b.txt', 'raft-state', '----', 'ok')
  write('interaction', 'a.txt', 'add-nodes 1', '----', 'ok', '', 'raft-log 1', '----', 'ok')
  write('quorum', 'a.txt', 'vote cfg=(1) votes=(y)', '----', 'VoteWon')
  write('confchange', 'a.txt', 'simple', '----', 'removed all voters')
  write('confchange', 'notes.md', 'not a script')
  mkdirSync(join(dir, 'confchange', 'folder.txt'))
  write('elsewhere', 'a.txt', 'not a script')
  const results = recordedScripts(dir).map(({ name, run }) => [name, run().failure?.line ?? null])
  expect(results).toEqual([
    ['confchange/a.txt', null],
    ['interaction/a.txt', 5],
    ['interaction/b.txt', null],
    ['quorum/a.txt', null],
  ])
})

it('explains that the directory is empty or missing', () => {
  expect(recordedScripts(dir)).toEqual([])
  expect(noScriptsMessage(dir)).toMatch(/contains no scripts: set CONFORMANCE_DIR/)
  expect(recordedScripts(join(dir, 'none'))).toEqual([])
  expect(noScriptsMessage(join(dir, 'none'))).toMatch(/does not exist: set CONFORMANCE_DIR/)
})
