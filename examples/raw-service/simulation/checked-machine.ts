import assert from 'node:assert/strict'
import { inspect, isDeepStrictEqual } from 'node:util'
import { Machine } from '../machine.ts'

/**
 * Checks that a request has the same result on every node, and after every restart. This covers any command
 * whose result depends on the state. A client could not see that a `set` was applied twice in a row, but the
 * same mistake would corrupt a counter.
 */
export class CheckedMachine extends Machine {
  readonly #firstResults: Map<string, unknown>

  /** All machines of a cluster share `firstResults`. */
  constructor(firstResults: Map<string, unknown>) {
    super()
    this.#firstResults = firstResults
  }

  override apply(...args: Parameters<Machine['apply']>): ReturnType<Machine['apply']> {
    const [command] = args
    // Without a request ID, two equal commands cannot be told from one that is applied twice.
    if (!('id' in command)) return super.apply(...args)

    const request = JSON.stringify(command)
    const outcome = super.apply(...args)
    // Keep a copy, because the result may be a part of the state that a later command changes.
    const result = outcome instanceof Error ? String(outcome) : structuredClone(outcome)
    if (!this.#firstResults.has(request)) this.#firstResults.set(request, result)

    const first = this.#firstResults.get(request)
    if (!isDeepStrictEqual(result, first)) {
      assert.fail(
        `${JSON.stringify({ ...command, id: undefined })} returned ${inspect(first)}, and later ` +
          `${inspect(result)}. It was applied twice or to different states, or is not deterministic. ` +
          'The states differ, for example, if `snapshot` or `restore` omits a field',
      )
    }
    return outcome
  }
}
