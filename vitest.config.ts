import { availableParallelism } from 'node:os'
import { defineConfig } from 'vitest/config'
import { compiledSources } from './test/support/vitest/compiled-sources.ts'
import { LongestFirst } from './test/support/vitest/longest-first.ts'

export default defineConfig({
  // Tests import the package by its name: `paths` of tsconfig.json.
  resolve: { tsconfigPaths: true },
  plugins: [compiledSources()],
  test: {
    include: ['test/**/*.test.ts'],
    environment: 'node',
    pool: 'threads',
    // No test leaves anything behind in a module, so what is loaded once serves all files of a worker.
    isolate: false,
    // One more than there are cores: some tests wait, for a disk, a timer or a process, while others compute.
    maxWorkers: availableParallelism() + 1,
    sequence: { sequencer: LongestFirst },
    // Only there to end what hangs: some tests start processes, on machines that have other things to do.
    testTimeout: 120_000,
    hookTimeout: 180_000, // test/package builds the package, which takes a busy machine a while
    coverage: {
      provider: 'v8',
      include: ['src/**/*.ts'],
      reporter: ['text-summary', 'html'],
    },
  },
})
