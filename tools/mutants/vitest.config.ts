/** Runs tests with the mutant named by the environment variable `QUORATE_MUTANT` injected. */

import { readFileSync } from 'node:fs'
import { relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { defineConfig } from 'vitest/config'
import { suiteMutants } from './catalog.ts'
import { mutate } from './inject.ts'

const root = fileURLToPath(new URL('../..', import.meta.url))
const id = process.env['QUORATE_MUTANT']
const mutant = suiteMutants.find((candidate) => candidate.id === id)
if (mutant === undefined)
  throw new Error(`Expected QUORATE_MUTANT to be the id of a suite mutant, got '${id}'`)

export default defineConfig({
  root,
  resolve: { tsconfigPaths: true },
  plugins: [
    {
      name: 'mutant',
      enforce: 'pre',
      load(path) {
        if (relative(root, path.split('?', 1)[0] ?? '') !== mutant.file) return null
        return mutate(readFileSync(`${root}${mutant.file}`, 'utf8'), mutant)
      },
    },
  ],
  test: {
    include: ['test/**/*.test.ts'],
    pool: 'forks',
    maxWorkers: 1,
    bail: 1,
    testTimeout: 60_000,
    hookTimeout: 60_000,
  },
})
