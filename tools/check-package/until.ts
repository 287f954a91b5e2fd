import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'

/** Polls `get` for up to a minute, until its result or its error is as expected. */
export async function until(expected: RegExp | string, get: () => Promise<string>): Promise<void> {
  const deadline = performance.now() + 60_000
  for (;;) {
    const output = await get().catch(String)
    if (typeof expected === 'string' ? output === expected : expected.test(output)) return
    assert.ok(performance.now() < deadline, `expected ${String(expected)}, but received: ${output}`)
    await sleep(250)
  }
}
