import { availableParallelism } from 'node:os'
import { defineConfig } from 'vitest/config'
import { compiledSources } from './test/support/vitest/compiled-sources.ts'

export default defineConfig({
  // Tests import the package by name, resolved through `paths` in tsconfig.json.
  resolve: { tsconfigPaths: true },
  plugins: [compiledSources()],
  test: {
    include: ['{test,tools,examples,bench}/**/*.test.ts'],
    environment: 'node',
    pool: 'threads',
    // Tests keep no module state, so each worker can load a module once for all files.
    isolate: false,
    // One extra worker keeps the cores busy while tests wait for I/O or timers.
    maxWorkers: availableParallelism() + 1,
    // Generous, because it only has to catch hangs and must not trigger on a loaded machine.
    testTimeout: 120_000,
    hookTimeout: 180_000,
    coverage: {
      provider: 'v8',
      include: ['src/**/*.ts'],
      reporter: ['text-summary', 'html'],
    },
  },
})
