/** Starts the slowest test files first, so that all workers finish at about the same time. */

import { BaseSequencer, type TestSpecification } from 'vitest/node'

/** Slowest first. Measure with `npx vitest run --reporter=json`. */
const slowPaths = [
  'test/core/model/',
  'test/storage/crash/',
  'test/sim/',
  'test/testing/',
  'test/examples/',
  'test/node/',
  'test/sim/browser/',
  'test/sim/',
  'test/conformance/',
  'test/storage/',
  'test/codec/',
  'test/core/paper/figure-3-properties.test.ts',
  'test/core/validate-message.test.ts',
]

/** Vitest's default order relies on cached durations, which a fresh clone lacks. */
export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification): number => {
      const index = slowPaths.findIndex((path) => moduleId.includes(path))
      return index === -1 ? slowPaths.length : index
    }
    return (await super.sort(files)).toSorted((a, b) => rank(a) - rank(b))
  }
}
