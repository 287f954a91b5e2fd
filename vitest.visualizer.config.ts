import { defineConfig } from 'vitest/config'

// Browser tests, run by `npm run visualizer:test`.
export default defineConfig({
  resolve: { tsconfigPaths: true },
  test: {
    include: ['examples/visualizer/test/browser/*.spec.ts'],
    environment: 'node',
    // One browser at a time.
    fileParallelism: false,
    // Load Vite, Playwright and the library once.
    isolate: false,
    testTimeout: 60_000,
    hookTimeout: 60_000,
    expect: { poll: { timeout: 10_000, interval: 20 } },
  },
})
