/** Runs the property test of examples/raw-service in edited copies of the example. */

import { cpSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { repository } from '../../tools/support/repository.ts'
import { spawnSync } from '../../tools/support/sync-processes.ts'
import type { Edit } from './service-variants.ts'

const testFile = 'simulation/service.test.ts'
const editable = [
  'ready-loop.ts',
  'replica.ts',
  'storage.ts',
  'requests.ts',
  'machine.ts',
  'simulation/actions.ts',
  'simulation/scenario.ts',
  testFile,
]

type Variables = { SEED?: string; RUNS?: string }

export function runVariant(project: string, edits: Edit[], variables: Variables = {}) {
  const directory = mkdtempSync(join(project, 'variant-'))
  cpSync(join(repository, 'examples/raw-service'), directory, { recursive: true })

  const files = editable.map((name) => ({ name, text: readFileSync(join(directory, name), 'utf8') }))
  for (const [code, replacement] of edits) {
    const file = files.find(({ text }) => text.replace(code, replacement) !== text)
    if (file === undefined) throw new Error(`The example does not contain ${String(code)}`)
    file.text = file.text.replace(code, replacement)
  }
  for (const { name, text } of files) writeFileSync(join(directory, name), text)

  return spawnSync(process.execPath, ['--test-reporter=tap', join(directory, testFile)], {
    encoding: 'utf8',
    env: { ...process.env, SEED: '1', RUNS: undefined, ...variables },
    timeout: 550_000,
  })
}

export function expectFailure(project: string, edits: Edit[]): void {
  const skipShrinking: Edit = ['await shrink(failure)', 'failure']
  const { status, stdout } = runVariant(project, [...edits, skipShrinking])
  expect(stdout).toContain('Symptom: ')
  // These errors would mean that the edit itself is broken.
  expect(stdout).not.toMatch(/ReferenceError|TypeError/)
  expect(status).toBe(1)
}

export function expectPass(project: string, edits: Edit[], variables: Variables = {}): void {
  const { status, stdout } = runVariant(project, edits, variables)
  expect(stdout).toMatch(/^# pass 1\n# fail 0$/m)
  expect(status).toBe(0)
}
