import { defineConfig } from 'vitest/config'

// Long campaigns. Files run one at a time because some start whole clusters of processes.
export default defineConfig({
  resolve: { tsconfigPaths: true },
  test: {
    include: ['{test,tools,examples,bench}/**/*.slow.ts'],
    pool: 'threads',
    fileParallelism: false,
    testTimeout: 600_000,
  },
})
