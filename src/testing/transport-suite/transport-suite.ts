import { assertInteger, assertKnownOptions } from '../../base/validate.ts'
import { checkFunction, parseSkips, registerSuite, type TestFunction } from '../runner.ts'
import { deliveryCases } from './delivery.ts'
import { discoveryCases } from './discovery.ts'
import { failureCases } from './failures.ts'
import { TransportFixture, type TransportCase, type TransportHooks } from './fixture.ts'
import { requestCases } from './requests.ts'

/** Options of {@link transportSuite}. */
export interface TransportSuiteOptions extends TransportHooks {
  /** Your test runner's `test` or `it` function. */
  readonly test: TestFunction
  /**
   * Reasons for skipping tests, keyed by test name. The tests of absent optional members are skipped without
   * an entry.
   */
  readonly skip?: Readonly<Record<string, string>> | undefined
  /**
   * How long to wait for an expected event. Keep it below your test runner's timeout.
   * @defaultValue 2000
   */
  readonly timeoutMs?: number | undefined
  /**
   * How long to wait before concluding that an unwanted event does not occur.
   * @defaultValue 50
   */
  readonly quietMs?: number | undefined
  /**
   * Bytes to send to a peer that is down, to verify that the queue is bounded. Must exceed the queue's limit.
   * @defaultValue 256 MiB
   */
  readonly overloadBytes?: number | undefined
}

const cases: readonly TransportCase[] = [
  ...deliveryCases,
  ...failureCases,
  ...requestCases,
  ...discoveryCases,
]

/**
 * Registers tests of the `Transport` and `ClusterTransport` contracts. The tests tolerate lost,
 * duplicated and reordered messages, and fail on any that are altered or misrouted. Snapshots and requests
 * between running nodes must arrive. A transport that can repeat a MsgProp skips the test
 * `delivers a MsgProp at most once`; see `Transport` for what its users must do.
 *
 * The tests do not check that peers are authenticated, or that only complete messages are delivered, and do
 * not cover the experimental methods. They cannot see a retry after a timeout or a broken connection between
 * running nodes, or an unbounded queue for a slow peer.
 *
 * @example
 * ```ts
 * import { test } from 'node:test'
 * import { setTimeout } from 'node:timers/promises'
 * import { type TransportNetwork, transportSuite } from 'quorate-raft/testing'
 *
 * declare function createMyNetwork(ids: readonly number[]): TransportNetwork
 *
 * transportSuite({ test, create: createMyNetwork, wait: setTimeout })
 * ```
 *
 * @throws OptionsError if an option is invalid
 */
export function transportSuite(options: TransportSuiteOptions): void {
  assertKnownOptions('options', options, [
    'test',
    'create',
    'wait',
    'skip',
    'timeoutMs',
    'quietMs',
    'overloadBytes',
  ])
  checkFunction(options, 'test', false, 'Pass the `test` function of your test runner')
  checkFunction(options, 'create', false, 'Pass a function that creates a network for the given node ids')
  checkFunction(
    options,
    'wait',
    false,
    "Pass `setTimeout` from 'node:timers/promises', or `(ms) => new Promise((resolve) => setTimeout(resolve, ms))`",
  )

  const { timeoutMs = 2000, quietMs = 50, overloadBytes = 256 * 2 ** 20 } = options
  for (const [name, value] of Object.entries({ timeoutMs, quietMs, overloadBytes }))
    assertInteger(name, value, 1)

  registerSuite({
    test: options.test,
    cases,
    reasonToSkip: parseSkips(options.skip, cases, []),
    setUp: () => new TransportFixture(options, { timeoutMs, quietMs }, overloadBytes),
    tearDown: (fixture) => fixture.tearDown(),
  })
}
