/** Runs tests with the mutant named by the environment variable `QUORATE_MUTANT` injected, or with none. */

import { relative } from 'node:path'
import { defineConfig } from 'vitest/config'
import { suiteMutants } from './catalog.ts'
import { mutate, readSource, root } from './inject.ts'

const id = process.env['QUORATE_MUTANT']
const mutant = suiteMutants.find((candidate) => candidate.id === id)
if (id !== undefined && mutant === undefined)
  throw new Error(`Expected QUORATE_MUTANT to be the id of a suite mutant, got '${id}'`)

export default defineConfig({
  root,
  resolve: { tsconfigPaths: true },
  plugins: [
    {
      name: 'mutant',
      enforce: 'pre',
      load(path) {
        if (relative(root, path.split('?', 1)[0] ?? '') !== mutant?.file) return null
        return mutate(readSource(mutant.file), mutant)
      },
    },
  ],
  test: {
    include: ['test/**/*.test.ts'],
    setupFiles: ['test/support/vitest/seed.ts'],
    // Threads end with the process, which is killed if a mutant causes an endless loop.
    pool: 'threads',
    isolate: false,
    maxWorkers: 1,
    bail: 1,
    testTimeout: 60_000,
    hookTimeout: 60_000,
  },
})
