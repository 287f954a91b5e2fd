import { defineConfig } from 'vitest/config'

// The tests that Stryker runs. The randomized cluster model is too slow to run for every mutant.
export default defineConfig({
  resolve: { tsconfigPaths: true },
  test: {
    include: ['test/core/**/*.test.ts'],
    exclude: ['test/core/model/**'],
    setupFiles: ['test/support/vitest/seed.ts'],
    isolate: false,
    testTimeout: 60_000,
    hookTimeout: 60_000,
  },
})
