/** Searches for a test that fails with a mutant and passes without it. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, rmSync } from 'node:fs'
import { join, relative } from 'node:path'
import type { JsonTestResults } from 'vitest/node'
import type { SuiteMutant } from './catalog.ts'
import type { Test } from './detections.ts'
import { assertNoUndefinedName, InvalidMutantError, root } from './inject.ts'

/** Vitest cannot time out a test that is in an endless loop. */
const timeoutMs = 300_000

/** Returns the first test that detects the mutant, or null. The recorded test runs first. */
export async function findFailingTest(
  mutant: SuiteMutant,
  recorded: Test | undefined,
  tempDir: string,
): Promise<Test | null> {
  const reportFile = join(tempDir, `${mutant.id}.json`)
  const run = (injected: SuiteMutant | null, filters: readonly string[]) =>
    runVitest(injected, filters, reportFile)
  // `npm run test:all` shows that the recorded test passes without the mutant.
  if (recorded !== undefined && (await run(mutant, filtersFor(recorded)))?.failed) return recorded
  const result = await run(mutant, mutant.suites)
  if (result === null) return null
  const { failed, hasPassed, loadError } = result
  if (failed === null && !hasPassed) throw new InvalidMutantError(`${mutant.id}: no test ran: ${loadError}`)
  if (failed !== null && !(await run(null, filtersFor(failed)))?.hasPassed)
    throw new InvalidMutantError(`${mutant.id}: "${failed.title}" does not pass without the mutant either`)
  return failed
}

function filtersFor({ file, title }: Test): string[] {
  return [file, `--testNamePattern=^${title.replaceAll(/[$()*+.?[\\\]^{|}]/g, '\\$&')}$`]
}

/** Runs tests until one fails. Returns null if they do not finish in time. */
async function runVitest(mutant: SuiteMutant | null, filters: readonly string[], reportFile: string) {
  const vitest = join(root, 'node_modules/vitest/vitest.mjs')
  const flags = [
    '--config=tools/sim/mutants/vitest.config.ts',
    '--reporter=json',
    `--outputFile=${reportFile}`,
  ]
  const child = spawn(process.execPath, [vitest, 'run', ...flags, ...filters], {
    cwd: root,
    env: { ...process.env, QUORATE_MUTANT: mutant?.id },
    stdio: 'ignore',
    timeout: timeoutMs,
    killSignal: 'SIGKILL',
  })
  await once(child, 'exit')
  if (child.killed) return null
  const { testResults } = JSON.parse(readFileSync(reportFile, 'utf8')) as JsonTestResults
  rmSync(reportFile)
  const tests = testResults.flatMap(({ name, assertionResults }) =>
    assertionResults.map((result) => ({ ...result, file: relative(root, name) })),
  )
  const failed = tests.find(({ status }) => status === 'failed')
  if (mutant !== null) assertNoUndefinedName(mutant, failed?.failureMessages?.join('\n') ?? '')
  return {
    failed: failed === undefined ? null : { file: failed.file, title: failed.fullName },
    hasPassed: tests.some(({ status }) => status === 'passed'),
    loadError: testResults[0]?.message ?? 'no test files found',
  }
}
