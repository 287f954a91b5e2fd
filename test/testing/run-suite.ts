/** A minimal test runner for suites that are expected to fail. */

import type { TestFunction } from 'quorate-raft/testing'

export interface Outcome {
  readonly name: string
  /** `null` if the test passed or was skipped. */
  readonly error: Error | null
  readonly isSkipped: boolean
}

/** Runs the registered tests in order, or just the one named `only`. */
export async function runSuite(
  register: (test: TestFunction) => void,
  only?: string,
): Promise<readonly Outcome[]> {
  const tests: { readonly name: string; readonly body: () => Promise<void>; readonly isSkipped: boolean }[] =
    []
  const test = (name: string, body: () => Promise<void>): void => {
    tests.push({ name, body, isSkipped: false })
  }
  const skip = (name: string, body: () => Promise<void>): void => {
    tests.push({ name, body, isSkipped: true })
  }
  register(Object.assign(test, { skip }))
  const outcomes: Outcome[] = []
  for (const { name, body, isSkipped } of tests) {
    if (only !== undefined && name !== only) continue
    const error = isSkipped
      ? null
      : await body().then(
          () => null,
          (thrown: unknown) => thrown as Error,
        )
    outcomes.push({ name, error, isSkipped })
  }
  return outcomes
}
