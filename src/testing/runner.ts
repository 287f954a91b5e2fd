/** Registers the tests of a contract suite with the user's test runner. */

import { OptionsError } from '../base/errors.ts'

/** Registers a test. Compatible with `test` from Vitest, Jest and `node:test`, and with `it` from Mocha. */
export interface TestFunction {
  (name: string, body: () => Promise<void>): unknown
  /** Registers a skipped test. If absent, a skipped test passes and has the reason in its name. */
  readonly skip?: ((name: string, body: () => Promise<void>) => unknown) | undefined
}

export interface TestCase<Fixture> {
  /** Part of the public API, because users skip tests by name. */
  readonly name: string
  /** The name of an optional hook that the test requires. */
  readonly needs?: string | undefined
  readonly run: (fixture: Fixture) => Promise<void>
}

/**
 * Thrown to skip the running test when the implementation lacks an optional part. The test cannot be skipped
 * at registration, because no instance of the implementation exists yet.
 */
export class AbsentPartError extends Error {}

/** What Vitest and `node:test` pass to a test. */
interface TestContext {
  readonly skip?: (reason: string) => void
}

interface Suite<Fixture> {
  readonly test: TestFunction
  readonly cases: readonly TestCase<Fixture>[]
  readonly reasonToSkip: (testCase: TestCase<Fixture>) => string | null
  readonly setUp: () => Fixture
  readonly tearDown: (fixture: Fixture) => Promise<void>
}

/** A function option of a suite, such as `crash`, that may be omitted. */
export interface OptionalHook {
  readonly name: string
  readonly isProvided: boolean
  /** A hook listed earlier. If both hooks are omitted, its skip reason also serves for this one. */
  readonly coveredBy?: string | undefined
}

export function registerSuite<Fixture>({ test, cases, reasonToSkip, setUp, tearDown }: Suite<Fixture>): void {
  for (const testCase of cases) {
    const reason = reasonToSkip(testCase)
    if (reason === null) {
      // A rest parameter, because Jest would take a plain one for its `done` callback.
      test(testCase.name, (...args: (TestContext | undefined)[]) => run(testCase, args[0]))
      continue
    }
    const name = `${testCase.name} (skipped: ${reason})`
    if (typeof test.skip === 'function') test.skip(name, () => Promise.resolve())
    else test(name, () => Promise.resolve())
  }

  async function run(testCase: TestCase<Fixture>, context: TestContext | undefined): Promise<void> {
    const fixture = setUp()
    try {
      await testCase.run(fixture)
    } catch (error) {
      if (!(error instanceof AbsentPartError)) throw error
      if (typeof context?.skip === 'function') context.skip(error.message)
      // oxlint-disable-next-line no-console -- the runner has no way to report the skip
      else console.warn(`${testCase.name} (skipped: ${error.message})`)
    } finally {
      await tearDown(fixture)
    }
  }
}

/** Validates the `skip` option and returns a lookup of skip reasons. Every omitted hook needs a reason. */
export function parseSkips<Fixture>(
  skip: unknown,
  cases: readonly TestCase<Fixture>[],
  hooks: readonly OptionalHook[],
): (testCase: TestCase<Fixture>) => string | null {
  const reasons = parseReasons(skip, cases, hooks)
  const reasonsOfOmittedHooks = new Map<string, string>()

  for (const { name, isProvided, coveredBy } of hooks) {
    const reason = reasons.get(name)
    if (isProvided && reason !== undefined) {
      throw new OptionsError(
        'skip',
        `an object without \`${name}\`, because that hook is provided`,
        skip,
        'Remove the hook or the skip',
      )
    }
    if (isProvided) continue
    const effectiveReason = reason ?? reasonsOfOmittedHooks.get(coveredBy ?? '')
    if (effectiveReason === undefined) {
      throw new OptionsError(
        name,
        'a function',
        undefined,
        `Pass \`${name}\`, or give a reason to skip its tests: \`skip: { ${name}: 'reason' }\``,
      )
    }
    reasonsOfOmittedHooks.set(name, effectiveReason)
  }

  return ({ name, needs = '' }) => reasons.get(name) ?? reasonsOfOmittedHooks.get(needs) ?? null
}

function parseReasons<Fixture>(
  skip: unknown,
  cases: readonly TestCase<Fixture>[],
  hooks: readonly OptionalHook[],
): ReadonlyMap<string, string> {
  if (skip === undefined) return new Map()
  if (typeof skip !== 'object' || skip === null || Array.isArray(skip))
    throw new OptionsError('skip', 'an object of reasons', skip, "Pass `{ 'name of a test': 'reason' }`")
  const names = new Set([...cases, ...hooks].map(({ name }) => name))
  const reasons = new Map(Object.entries(skip as Record<string, unknown>))
  for (const [name, reason] of reasons) {
    if (!names.has(name))
      throw new OptionsError('skip', 'keyed by test or hook name', name, 'Copy the name from the test report')
    if (typeof reason !== 'string' || reason.trim() === '')
      throw new OptionsError('skip', `a reason for \`${name}\``, reason, 'Pass a non-empty string')
  }
  return reasons as ReadonlyMap<string, string>
}

export function checkFunction(options: object, name: string, isOptional: boolean, fix: string): void {
  const value = (options as Record<string, unknown>)[name]
  if (typeof value === 'function' || (isOptional && value === undefined)) return
  throw new OptionsError(name, 'a function', value, fix)
}
