/** The tests of the suites of `bugs-in-parts.ts`, with the bug that `QUORATE_MUTANT` names in what they load. */

import { readFileSync } from 'node:fs'
import { relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { defineConfig } from 'vitest/config'
import { bugsInParts } from './bugs-in-parts.ts'
import { mutate } from './plant.ts'

const root = fileURLToPath(new URL('../..', import.meta.url))
const id = process.env['QUORATE_MUTANT']
const mutant = bugsInParts.find((one) => one.id === id)
if (mutant === undefined) throw new Error(`QUORATE_MUTANT is '${id}', which is no bug in a part`)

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
