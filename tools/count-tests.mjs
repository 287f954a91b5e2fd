#!/usr/bin/env node
/**
 * Prints the last line of .ci/run: `N passed, N failed`. Takes the path of a vitest JSON report and the exit code of
 * the run. A failed step counts as one failure if no test failed.
 */

import { existsSync, readFileSync } from 'node:fs'

const path = process.argv[2]
const report = path !== undefined && existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : undefined
const passed = report?.numPassedTests ?? 0
// A file that fails to load reports no failed tests, so count it as one failure.
const broken = (report?.testResults ?? []).filter(
  (file) => file.status === 'failed' && !file.assertionResults.some((result) => result.status === 'failed'),
)
const failed = (report?.numFailedTests ?? 0) + broken.length
const stepFailed = failed === 0 && Number(process.argv[3] ?? 0) !== 0 ? 1 : 0
console.log(`${passed} passed, ${failed + stepFailed} failed`)
