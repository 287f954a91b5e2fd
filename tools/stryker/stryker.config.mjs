// Mutation testing of src/core. Stryker is not part of the root install:
//
//   npm ci --prefix tools/stryker
//   npm start --prefix tools/stryker -- --mutate 'src/core/quorum/*.ts'
export default {
  testRunner: 'vitest',
  vitest: { configFile: 'tools/stryker/vitest.config.ts' },
  // Weakening an invariant check cannot make a test of correct code fail.
  mutate: ['src/core/**/*.ts', '!src/core/raft/invariants.ts'],
  // Most string literals are error messages, whose wording is not part of the contract.
  mutator: { excludedMutations: ['StringLiteral'] },
  ignoreStatic: true,
  incremental: true,
  ignorePatterns: ['/dist*', '/docs', '/coverage', '/examples', '/bench', '/.*/'],
  thresholds: { break: 85 },
  reporters: ['progress-append-only', 'clear-text', 'html'],
  clearTextReporter: { reportTests: false, logTests: false },
}
