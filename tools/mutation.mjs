#!/usr/bin/env node
/**
 * `npm run mutation [-- FOLDER...]`: mutates src/core and counts what the tests notice. Every folder must reach the score
 * below. What has not changed since the last run is not run again (reports/mutation; a test counts as changed if its file is,
 * so delete that folder when only something in test/support has changed).
 */

import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const reports = join(root, 'reports', 'mutation')
const needed = 85

/** Each folder, and its path. @type {Record<string, string>} */
const folders = {
  quorum: 'src/core/quorum',
  confchange: 'src/core/confchange',
  tracker: 'src/core/tracker',
  log: 'src/core/log',
  raft: 'src/core/raft',
  core: 'src/core',
}

const wanted = process.argv.slice(2)
const unknown = wanted.filter((name) => !Object.hasOwn(folders, name))
if (unknown.length > 0) {
  console.error(`no such folder: ${unknown.join(', ')}; there are ${Object.keys(folders).join(', ')}`)
  process.exit(2)
}

const chosen = Object.entries(folders).filter(([name]) => wanted.length === 0 || wanted.includes(name))
const { files } = mutate(chosen.map(([, path]) => path))
const scores = chosen.map(([name, path]) => {
  const own = Object.entries(files).filter(([file]) => dirname(file) === path)
  return tell(
    name,
    own.flatMap(([file, { mutants }]) => mutants.map((mutant) => ({ file, ...mutant }))),
  )
})
process.exitCode = scores.every((score) => score >= needed) ? 0 : 1

/** @param {string[]} paths @returns {any} Stryker's report */
function mutate(paths) {
  const report = join(reports, 'mutation.json')
  mkdirSync(reports, { recursive: true })
  rmSync(report, { force: true })
  const { status } = spawnSync(
    process.execPath,
    [
      join(root, 'node_modules/@stryker-mutator/core/bin/stryker.js'),
      'run',
      '--mutate',
      // The invariants hold in every test: to break one shows nothing.
      [...paths.map((path) => `${path}/*.ts`), '!src/core/raft/invariants.ts'].join(','),
      '--incrementalFile',
      join(reports, 'incremental.json'),
    ],
    { cwd: root, stdio: ['ignore', 'inherit', 'inherit'] },
  )
  if (status !== 0 || !existsSync(report)) {
    console.error('Stryker could not run')
    process.exit(2)
  }
  return JSON.parse(readFileSync(report, 'utf8'))
}

/** @param {string} name @param {any[]} mutants @returns {number} percent */
function tell(name, mutants) {
  const count = (/** @type {string[]} */ ...of) => mutants.filter(({ status }) => of.includes(status)).length
  const survivors = mutants.filter(({ status }) => status === 'Survived' || status === 'NoCoverage')
  for (const { file, location, mutatorName, replacement } of survivors)
    console.log(
      `  ${file}:${location.start.line}  ${mutatorName}: ${replacement.replaceAll(/\s+/g, ' ').slice(0, 100)}`,
    )
  const killed = count('Killed', 'Timeout')
  const all = killed + survivors.length
  const score = all === 0 ? 0 : (100 * killed) / all
  console.log(
    `${name}: ${score.toFixed(1)} % of ${all} mutants killed (at least ${needed} %), ${count('Ignored')} left out`,
  )
  return score
}
