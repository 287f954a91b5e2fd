#!/usr/bin/env node
/**
 * Runs the static checks and prints one line per step:
 *
 *   node tools/check.mjs              all steps
 *   node tools/check.mjs lint knip    these steps
 *
 * A failing step prints its output, the others still run, and the exit code is 1.
 */

import { execFile } from 'node:child_process'
import { delimiter, dirname, join } from 'node:path'

const root = dirname(import.meta.dirname)
const windows = process.platform === 'win32'

// TypeScript 6, which tsup and typedoc need, also installs a `tsc` binary, so version 7 is called by path.
const tsc = 'node node_modules/ts7/bin/tsc --pretty false -p'

/** Each step has a name and a list of commands. @type {[string, string[]][]} */
const steps = [
  ['format', ['oxfmt --check']],
  ['lint', ['oxlint --type-aware']],
  ['layers', ['depcruise --config tools/layers.config.mjs src tools test examples bench']],
  [
    'types',
    [
      'tsconfig.json',
      'src/tsconfig.json',
      'src/tsconfig.web.json',
      'src/tsconfig.core.json',
      'tools/support/browser/tsconfig.json',
      'examples/browser-counter/tsconfig.json',
      'examples/custom-storage/tsconfig.json',
      'examples/apps/visualizer/tsconfig.json',
    ].map((config) => `${tsc} ${config}`),
  ],
  ['mutants', ['tsx tools/sim/mutants/main.ts --check']],
  ['knip', ['knip --config tools/knip.json']],
]

const selected = process.argv.slice(2)
const unknown = selected.filter((name) => !steps.some(([step]) => step === name))
if (unknown.length > 0) {
  console.error(
    `Unknown step: ${unknown.join(', ')}. Available steps: ${steps.map(([name]) => name).join(', ')}`,
  )
  process.exit(2)
}

const failed = []
for (const [name, commands] of steps) {
  if ((selected.length === 0 || selected.includes(name)) && !(await runStep(name, commands)))
    failed.push(name)
}
console.log(failed.length === 0 ? 'check: all steps passed' : `check: failed: ${failed.join(', ')}`)
process.exitCode = failed.length === 0 ? 0 : 1

/**
 * Runs the commands of a step in parallel.
 * @param {string} name @param {string[]} commands @returns {Promise<boolean>} whether all of them succeeded
 */
async function runStep(name, commands) {
  const start = performance.now()
  const outputs = (await Promise.all(commands.map(run))).filter((output) => output !== undefined)
  const seconds = ((performance.now() - start) / 1000).toFixed(1)
  console.log(`${outputs.length === 0 ? 'ok    ' : 'FAILED'}  ${name.padEnd(9)} ${seconds.padStart(6)} s`)
  for (const output of outputs) console.log(output)
  return outputs.length === 0
}

/** @param {string} command @returns {Promise<string | undefined>} the output if the command failed */
function run(command) {
  const [program, ...args] = command.split(' ')
  const path = `${join(root, 'node_modules', '.bin')}${delimiter}${process.env.PATH ?? ''}`
  const options = {
    cwd: root,
    env: { ...process.env, PATH: path },
    maxBuffer: 64 * 1024 * 1024,
    shell: windows && program !== 'node',
  }
  return new Promise((resolve) => {
    execFile(program === 'node' ? process.execPath : program, args, options, (error, stdout, stderr) => {
      // A program that failed to start has no output, so report the spawn error.
      const printed = `${stdout}${stderr}` || error?.message
      resolve(error === null ? undefined : `$ ${command}\n${printed}`.trimEnd())
    }).stdin?.end()
  })
}
