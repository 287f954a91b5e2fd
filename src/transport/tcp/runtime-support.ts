/** Decides which credentials can be used on the runtime of this process. */

import { OptionsError, redacted } from '../../base/errors.ts'
import { assertSupportedRuntime } from '../../common/diagnostics/runtime.ts'

/**
 * Node.js supports both `secret` and `tls`. Bun and Deno have their own implementations of `node:tls`:
 *
 * - Both ignore `pskCallback`, so every handshake with a `secret` would fail with a misleading error.
 * - Deno does not verify certificates as quorate requires.
 *
 * The error names the supported runtimes in `expected`, because the `quorate-raft` command does not print
 * `fix`.
 * @throws OptionsError if the runtime does not support the option
 */
export function checkRuntimeSupports(option: 'secret' | 'tls'): void {
  assertSupportedRuntime()
  const { bun, deno } = process.versions
  if (deno === undefined && (bun === undefined || option === 'tls')) return

  const runtime = bun === undefined ? `Deno ${deno}` : `Bun ${bun}`
  const expected =
    option === 'tls'
      ? `used on Node.js, or on Bun 1.5 or later, because ${runtime} does not verify certificates as quorate requires`
      : `used on Node.js, because ${runtime} lacks TLS with pre-shared keys`
  const fix = bun === undefined ? 'Run this program on Node.js' : 'Use `tls` instead'
  throw new OptionsError(option, expected, redacted, fix)
}
