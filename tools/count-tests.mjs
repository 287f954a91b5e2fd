#!/usr/bin/env node
/**
 * Prints the last line of .ci/run: `N passed, N failed`. Takes the exit code of the run and the paths of
 * vitest JSON reports, which are missing if the run stopped early. A failed step counts as one failure if no
 * test failed.
 */

import { existsSync, readFileSync } from 'node:fs'

const [code, ...paths] = process.argv.slice(2)
let [passed, failed] = [0, 0]
for (const path of paths.filter((candidate) => existsSync(candidate))) {
  const report = JSON.parse(readFileSync(path, 'utf8'))
  // A file that fails to load reports no failed tests, so count it as one failure.
  const broken = report.testResults.filter(
    (file) => file.status === 'failed' && !file.assertionResults.some((result) => result.status === 'failed'),
  )
  passed += report.numPassedTests
  failed += report.numFailedTests + broken.length
}
if (failed === 0 && code !== '0') failed = 1
console.log(`${passed} passed, ${failed} failed`)
