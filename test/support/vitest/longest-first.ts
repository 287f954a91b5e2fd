/** The order of the files: those that take long begin first, so that no core waits for another at the end. */

import { BaseSequencer, type TestSpecification } from 'vitest/node'

/** What takes several seconds, the longest first. Who measures again: `npx vitest run --reporter=json`. */
const long = [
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

/** Vitest goes by how long they took the last time, which a fresh clone does not know. */
export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification): number => {
      const at = long.findIndex((path) => moduleId.includes(path))
      return at === -1 ? long.length : at
    }
    return (await super.sort(files)).toSorted((a, b) => rank(a) - rank(b))
  }
}
