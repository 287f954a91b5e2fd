// Mutation testing of src/core: `npm run mutation`, which runs it folder by folder (tools/mutation.mjs).
export default {
  // Not Stryker's own runner for vitest, which starts a worker and loads every test file for each mutation.
  testRunner: 'in-process',
  plugins: ['./tools/mutation/in-process-runner.mjs'],
  coverageAnalysis: 'perTest',
  // Words are for people: that a message reads otherwise is not a bug.
  mutator: { excludedMutations: ['StringLiteral'] },
  // What runs once, when a file is loaded, cannot be switched on and off between tests.
  ignoreStatic: true,
  incremental: true,
  tempDirName: '.stryker-tmp',
  ignorePatterns: ['/dist', '/docs', '/coverage', '/reports', '/examples', '/bench', '/api'],
  // Of the clock, and only for what the runner's own limit, in time of its process, cannot end: a busy machine is no finding.
  timeoutMS: 1_200_000,
  testRunnerNodeArgs: ['--max-old-space-size=1024'],
  concurrency: 2,
  reporters: ['progress-append-only', 'json'],
}
