/** The order in which the requests of several processes receive one lock. */

import * as fc from 'fast-check'
import { RefusedError } from 'quorate-raft/cluster'
import { type Lock, type LockMode, locks } from 'quorate-raft/machines'
import { describe, expect, test } from 'vitest'
import { outcomeOf, range } from '../../../cluster/helpers.ts'
import { NodeCluster } from '../../../support/node-cluster.ts'
import { type Caller, type CallerKind, startCallers } from '../../callers.ts'
import { accessOf, timeout } from '../../cluster.ts'
import { ScriptedLocks } from './scripted-locks.ts'

const machines = { locks: locks() }

/** Most steps concern the first process, so that it has several requests at once. */
const processIndex = fc.constantFrom(0, 0, 0, 0, 1, 2)

const requestStep = fc.record({
  type: fc.constant('request'),
  process: processIndex,
  mode: fc.constantFrom<LockMode>('exclusive', 'exclusive', 'shared'),
  ttlMs: fc.constantFrom(10_000, 10_000, 2000),
  ifAvailable: fc.constantFrom(false, false, false, true),
  abortAfterMs: fc.constantFrom(null, null, null, null, 0, 30, 150, 3000),
  holdMs: fc.constantFrom(0, 20, 500),
})

const healthyStep = fc.oneof(
  { weight: 3, arbitrary: requestStep },
  fc.record({ type: fc.constant('wait'), ms: fc.constantFrom(1, 30, 130, 1100) }),
)

const step = fc.oneof(
  { weight: 16, arbitrary: healthyStep },
  { weight: 2, arbitrary: fc.record({ type: fc.constant('refuse a command'), process: processIndex }) },
  fc.record({ type: fc.constant('cut'), process: processIndex, ms: fc.constantFrom(300, 3000, 12_000) }),
  fc.record({ type: fc.constant('lose the quorum'), ms: fc.constantFrom(3000, 12_000) }),
)

type ValueOf<Arbitrary> = Arbitrary extends fc.Arbitrary<infer Value> ? Value : never
type RequestStep = ValueOf<typeof requestStep>

/** The commands take these delays in turn, so they reach the leader in another order. */
const delays = fc.array(fc.constantFrom(0, 0, 3, 10, 40), { minLength: 1, maxLength: 7 })

function conflicts(a: { readonly mode: LockMode }, b: { readonly mode: LockMode }): boolean {
  return a.mode === 'exclusive' || b.mode === 'exclusive'
}

/** Performs the steps, and records each violation at the grant that causes it. */
class Scenario {
  readonly violations: string[] = []
  /** The requests that have not settled. */
  unsettled = 0
  /** The most log entries that the settled requests may have caused. */
  maxEntries = 0
  #faults = 0
  readonly #cluster: NodeCluster
  readonly #callers: readonly Caller<typeof machines>[]
  readonly #grants: { readonly call: number; readonly process: number; readonly lock: Lock }[] = []
  #nextCall = 0
  readonly #commandsToRefuse = new Map<number, number>()

  constructor(cluster: NodeCluster, callers: readonly Caller<typeof machines>[], delaysMs: number[]) {
    let commands = 0
    this.#cluster = cluster
    this.#callers = callers

    for (const host of cluster.ids) {
      const { node } = accessOf(cluster, host)
      const propose = node.propose.bind(node)
      node.propose = async (...call) => {
        const delayMs = delaysMs[commands++ % delaysMs.length]!
        if (delayMs > 0) await cluster.sleep(delayMs)
        const count = this.#commandsToRefuse.get(host) ?? 0
        if (count === 0) return propose(...call)
        this.#commandsToRefuse.set(host, count - 1)
        throw new RefusedError('overloaded', 'Refused')
      }
    }
  }

  /** Only `wait` takes time, so the following steps happen during a fault. */
  async perform(next: ValueOf<typeof step>): Promise<void> {
    const cluster = this.#cluster
    if (next.type === 'cut' || next.type === 'lose the quorum') this.#faults++
    switch (next.type) {
      case 'request':
        return void this.#request(next)
      case 'wait':
        return cluster.sleep(next.ms)
      case 'refuse a command': {
        const { host } = this.#callers[next.process]!
        return void this.#commandsToRefuse.set(host, (this.#commandsToRefuse.get(host) ?? 0) + 1)
      }
      case 'cut': {
        const caller = this.#callers[next.process]!
        caller.isolate()
        return void cluster.sleep(next.ms).then(() => caller.heal())
      }
      case 'lose the quorum':
        cluster.partition([1], [2, 3])
        cluster.partition([2], [3])
        return void cluster.sleep(next.ms).then(() => cluster.network.heal())
    }
  }

  async #request({ process, mode, ttlMs, ifAvailable, abortAfterMs, holdMs }: RequestStep): Promise<void> {
    const call = this.#nextCall++
    const signal = abortAfterMs === null ? undefined : timeout(this.#cluster, abortAfterMs)
    const { machines: client } = this.#callers[process]!
    const hold = async (lock: Lock): Promise<void> => {
      if (lock.mode !== mode) this.violations.push(`call ${call} has received the mode ${lock.mode}`)
      this.#checkGrant(call, process, lock)
      await this.#cluster.sleep(holdMs)
    }

    const calledAt = this.#cluster.time.now
    this.unsettled++
    const outcome = await client.locks.request('a', { mode, ttlMs, ifAvailable, signal }, hold).catch(String)
    this.unsettled--

    // A request joins the queue, claims its turn and is released. Each outage may make it do so again.
    const renewals = Math.floor((this.#cluster.time.now - calledAt) / (ttlMs / 4))
    this.maxEntries += 4 * (1 + this.#faults) + renewals

    const isGranted = this.#grants.some((grant) => grant.call === call)
    const isAborted = signal?.aborted === true && outcome === signal.reason
    if (!isGranted && !isAborted && !ifAvailable)
      this.violations.push(`call ${call} has ended with ${String(outcome)}`)
  }

  #checkGrant(call: number, process: number, lock: Lock): void {
    for (const earlier of this.#grants.filter((grant) => conflicts(grant.lock, lock))) {
      const problem = `call ${call} was granted after call ${earlier.call}`
      if (earlier.process === process && earlier.call > call) this.violations.push(problem)
      if (!earlier.lock.signal.aborted) this.violations.push(`${problem}, which still holds the lock`)
      if (earlier.lock.token >= lock.token) this.violations.push(`${problem}, without a higher token`)
    }
    this.#grants.push({ call, process, lock })
  }
}

function check(kind: CallerKind, steps: readonly ValueOf<typeof step>[], delaysMs: number[]): Promise<void> {
  return new NodeCluster().run(async (cluster) => {
    const callers = await startCallers(cluster, kind)(machines)
    await callers[1].machines.locks.request('a', () => {})
    const entries = () => Math.max(...cluster.ids.map((id) => cluster.node(id).status().lastIndex))
    const entriesBefore = entries()
    const scenario = new Scenario(cluster, callers, delaysMs)
    for (const next of steps) await scenario.perform(next)

    await cluster.until(() => scenario.unsettled === 0, 120_000)
    expect(scenario.violations).toEqual([])
    // Elections and the cluster's clock need a few entries of their own.
    expect(entries() - entriesBefore).toBeLessThanOrEqual(scenario.maxEntries + 10)

    // A claim that belonged to no call would be renewed, and would block the lock forever.
    await callers[1].machines.locks.request('a', { signal: timeout(cluster, 60_000) }, () => {})
  })
}

describe.each(['leader', 'follower', 'client'] as const)('on a network that reorders (%s)', (kind) => {
  test('conflicting requests are granted one at a time, in the order of their calls, with few log entries', async () => {
    const steps = fc.oneof(
      { weight: 3, arbitrary: fc.array(step, { maxLength: 60, size: 'max' }) },
      fc.array(healthyStep, { maxLength: 60, size: 'max' }),
    )
    await fc.assert(
      fc.property(steps, delays, (list, delaysMs) => check(kind, list, delaysMs)),
      { numRuns: 40 },
    )
  })

  test('so is a burst of readers and writers', async () => {
    const request = {
      type: 'request',
      process: 0,
      ttlMs: 10_000,
      ifAvailable: false,
      abortAfterMs: null,
      holdMs: 0,
    } as const
    const [writer, reader] = [
      { ...request, mode: 'exclusive' },
      { ...request, mode: 'shared' },
    ] as const
    const burst = range(100).map((i) => (i % 4 === 0 ? writer : reader))
    await check(kind, burst, [10, 0, 3, 0, 40])
  })
})

test('a claim waits for the answers to earlier claims of another kind, unless it has ifAvailable', async () => {
  const table = new ScriptedLocks()
  const order = table.createOrder()
  const options = { ttlMs: 10_000, wait: true, signal: undefined }
  for (const mode of ['exclusive', 'exclusive', 'shared', 'shared', 'exclusive'] as const)
    void order.acquire({ ...options, mode })
  void order.acquire({ ...options, mode: 'shared', wait: false })
  await table.run(100)
  expect(table.commands.map((command) => Number(command.split(' ')[0]))).toEqual([0, 0, 0, 10, 10, 20])
})

test('the calls that wait to send a claim count towards the limit of a lock', async () => {
  const table = new ScriptedLocks()
  const order = table.createOrder()
  const request = (i: number) =>
    order.acquire({
      mode: i % 2 === 0 ? 'exclusive' : 'shared',
      ttlMs: 10_000,
      wait: true,
      signal: undefined,
    })
  for (const i of range(10_000)) void request(i)
  table.onClaim = () => table.respond(null, 1000)
  const outcome = request(0).catch((error: unknown) => error)
  await table.run(200)
  expect(await outcome).toMatchObject({ reason: 'too-many-waiters' })
})

test('a grant reaches its caller or is released, in whichever microtask the call is aborted', async () => {
  for (let microtasks = 0; microtasks < 20; microtasks++) {
    const table = new ScriptedLocks()
    const controller = new AbortController()
    const grant = table.respond(7)
    table.onClaim = () => grant
    const options = { mode: 'exclusive', ttlMs: 1000, wait: true, signal: controller.signal } as const
    const outcome = table.createOrder().acquire(options).catch(String)

    const abortLater = async (): Promise<void> => {
      for (let i = 0; i < microtasks; i++) await Promise.resolve()
      controller.abort('gave up')
    }
    await Promise.all([grant.then(abortLater), table.run(100)])
    const isReleased = table.commands.some((command) => command.includes('release'))
    expect(isReleased).toBe((await outcome) === 'gave up')
  }
})

describe('calls that queue again, because a shared call has overtaken an exclusive call,', () => {
  /** The claim `a` has lost its place, so `b` is granted. The release of the claim `c` takes 500 ms. */
  function overtake() {
    const table = new ScriptedLocks()
    table.onClaim = (earlier) => table.respond(earlier === 1 ? 7 : null, earlier === 1 ? 10 : 5)
    table.onRelease = (earlier) => table.respond(null, earlier === 1 ? 500 : 10)
    const order = table.createOrder()
    const outcomes = (['exclusive', 'shared', 'exclusive'] as const).map((mode) =>
      outcomeOf(order.acquire({ mode, ttlMs: 10_000, wait: true, signal: undefined })),
    )
    return { table, outcomes }
  }

  test('release their claims without delaying a renewal, and never count twice towards the limit', async () => {
    const { table } = overtake()
    await table.run(1000)
    expect(table.commands.slice(3)).toEqual([
      '15 release b high',
      '20 release c normal',
      '520 claim d normal',
      '525 claim e normal',
    ])
  })

  test('wait until the cluster has answered the overtaken call', async () => {
    const table = new ScriptedLocks()
    // The first renewal of `a` is delayed, and `b` is granted at its own first renewal.
    table.onClaim = (earlier) => table.respond(earlier === 3 ? 7 : null, earlier === 2 ? 2000 : 5)
    const order = table.createOrder()
    for (const mode of ['exclusive', 'shared'] as const)
      void order.acquire({ mode, ttlMs: 10_000, wait: true, signal: undefined })
    await table.run(5000)
    expect(table.commands.slice(4)).toEqual(['2515 release b high', '4505 claim c normal'])
  })

  test('reject at a stop without waiting for those releases', async () => {
    const { table, outcomes } = overtake()
    await table.run(50)
    const first = await Promise.race([Promise.all(outcomes), table.stopGracefully()])
    expect(first).toEqual(['stopped', 'stopped', 'stopped'])
  })
})
