/** Skips single tests in `npm run test:runtimes`. These functions have no effect on Node.js. */

import { TestRunner } from 'vitest'

/** Skips the rest of the current test on `runtime`. */
export function skipOn(runtime: 'Bun' | 'Deno', reason: string): void {
  if (runtime.toLowerCase() in process.versions) TestRunner.getCurrentTest()!.context.skip(reason)
}

/** Skips the rest of the current test on Bun if any of these options of a transport has a `secret`. */
export function skipSecretOnBun(...options: readonly object[]): void {
  if (options.some((one) => 'secret' in one)) skipOn('Bun', 'Bun refuses `secret`')
}
