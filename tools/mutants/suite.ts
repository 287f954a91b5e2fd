/** Runs the suites of one part with a bug in it, and says which of their tests has noticed. */

import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { PatternError } from './plant.ts'
import type { SuiteMutant } from './table.ts'

const root = fileURLToPath(new URL('../..', import.meta.url))

/** What vitest writes of a run, as far as it is needed here. */
interface Report {
  readonly testResults: readonly {
    readonly name: string
    readonly message: string
    readonly assertionResults: readonly { readonly status: string; readonly fullName: string }[]
  }[]
}

/** The test that fails first; null if all pass. `folder` is for the report. */
export async function runSuites({ id, suites }: SuiteMutant, folder: string): Promise<string | null> {
  const file = join(folder, `${id}.json`)
  const vitest = join(root, 'node_modules/vitest/vitest.mjs')
  const options = [
    'run',
    '--config',
    'tools/mutants/vitest.config.ts',
    '--reporter=json',
    `--outputFile=${file}`,
  ]
  const child = spawn(process.execPath, [vitest, ...options, ...suites], {
    cwd: root,
    env: { ...process.env, QUORATE_MUTANT: id },
    stdio: 'ignore',
  })
  await new Promise((resolve, reject) => {
    child.on('error', reject)
    child.on('close', resolve)
  })
  const { testResults } = JSON.parse(readFileSync(file, 'utf8')) as Report
  const tests = testResults.flatMap(({ assertionResults }) => assertionResults)
  const failed = tests.find(({ status }) => status === 'failed')
  if (failed !== undefined) return failed.fullName
  // Who cannot be loaded has noticed nothing.
  if (!tests.some(({ status }) => status === 'passed'))
    throw new PatternError(`${id}: no test was run: ${testResults[0]?.message ?? 'there is none'}`)
  return null
}
