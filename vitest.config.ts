import { availableParallelism } from 'node:os'
import { defaultExclude, type ViteUserConfig } from 'vitest/config'
import type { TestUserConfig } from 'vitest/node'
import { compiledSources } from './test/support/vitest/compiled-sources.ts'

const folders = '{test,tools,examples}'
const serviceFolders = '{examples/{cron,feature-flags,kv,locks,sharded-kv,sqlite,test},test/docs}'

// Tests import the package by name, resolved through `paths` in tsconfig.json.
const resolve = { tsconfigPaths: true }

const common = {
  pool: 'threads',
  // Tests keep no module state, so each worker can load a module once for all files.
  isolate: false,
  // Generous, because it only has to catch hangs and must not trigger on a loaded machine.
  testTimeout: 120_000,
  hookTimeout: 180_000,
} as const

const test: TestUserConfig = {
  // What `npx vitest run PATH` selects from. The other projects run only with `--project`.
  project: ['unit', 'services'],
  // One extra worker keeps the cores busy while tests wait for I/O or timers.
  maxWorkers: availableParallelism() + 1,
  projects: [
    {
      resolve,
      plugins: [compiledSources()],
      test: {
        ...common,
        name: 'unit',
        include: [`${folders}/**/*.test.ts`],
        exclude: [...defaultExclude, `${serviceFolders}/**`],
      },
    },
    {
      resolve,
      plugins: [compiledSources()],
      test: {
        ...common,
        name: 'services',
        include: [`${serviceFolders}/**/*.test.ts`],
      },
    },
    {
      resolve,
      test: {
        name: 'slow',
        include: [`${folders}/**/*.slow.ts`],
        pool: 'threads',
        // Some files start clusters of processes.
        fileParallelism: false,
        testTimeout: 600_000,
      },
    },
    {
      resolve,
      test: {
        name: 'visualizer',
        include: ['examples/visualizer/test/browser/*.spec.ts'],
        // One browser at a time. Vite, Playwright and the library are loaded once.
        fileParallelism: false,
        isolate: false,
        testTimeout: 60_000,
        hookTimeout: 60_000,
        expect: { poll: { timeout: 10_000, interval: 20 } },
      },
    },
  ],
  coverage: {
    provider: 'v8',
    include: ['src/**/*.ts'],
    reporter: ['text-summary', 'html'],
  },
}

export default { test } satisfies ViteUserConfig
