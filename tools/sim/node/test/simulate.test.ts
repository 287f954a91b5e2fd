import type { ApplyContext } from 'quorate/cluster'
import {
  type RunOptions,
  simulateStateMachine,
  SimulationError,
  type StateMachineOptions,
} from '../simulate.ts'
import { describe, expect, test } from 'vitest'

const encode = (value: unknown): Uint8Array => Buffer.from(JSON.stringify(value))
const decode = (bytes: Uint8Array): number => Number(Buffer.from(bytes).toString())

class Counter {
  total = 0
  apply(amount: number): number {
    this.total += amount
    return this.total
  }
  query(): number {
    return this.total
  }
  snapshot(): Uint8Array | { serialize(): Uint8Array } {
    return encode(this.total)
  }
  restore(bytes: Uint8Array): void {
    this.total = decode(bytes)
  }
}

type AllOptions = RunOptions & StateMachineOptions<Counter, number, number, null, number>
type Options = Partial<AllOptions>

const base: AllOptions = {
  voters: 3,
  clients: 2,
  durationMs: 1_500,
  faults: [],
  stateMachine: () => new Counter(),
  async workload({ propose, read }) {
    await propose(1)
    await read(null)
  },
}

/** Returns the options for a counter with some members replaced. */
function counterWith(members: () => ThisType<Counter> & Partial<Counter> & Record<string, unknown>): Options {
  return { stateMachine: () => Object.assign(new Counter(), members()) }
}

async function failureOf(options: Options): Promise<SimulationError> {
  const error = await simulateStateMachine({ ...base, ...options }).catch((thrown: unknown) => thrown)
  expect(error).toBeInstanceOf(SimulationError)
  return error as SimulationError
}

test('reports the calls and faults of a correct state machine, and a hash that depends on the seed', async () => {
  const options: AllOptions = { ...base, faults: ['skew'], model: () => new Counter() }
  const summary = await simulateStateMachine(options)
  expect(summary.calls.succeeded).toBeGreaterThan(5)
  expect(Object.keys(summary.faults)).toEqual(['skew'])
  expect((await simulateStateMachine({ ...options, seed: 2 })).hash).not.toBe(summary.hash)
})

describe('an upgrade', () => {
  /** Version 2 counts in tenths, and adds negative amounts. */
  const tenths = (members: object = {}): Options => ({
    ...counterWith(() => ({
      version: 2,
      commandVersion: (amount: number) => (amount < 0 ? 2 : 1),
      migrate() {
        this.total *= 10
      },
      apply(amount: number, context?: ApplyContext) {
        return (this.total += context?.version === 2 ? 10 * amount : amount)
      },
      ...members,
    })),
    upgradeFrom: counterWith(() => ({
      apply(amount: number) {
        if (amount < 0) throw new RangeError('unknown command')
        return (this.total += amount)
      },
    })).stateMachine as () => Counter,
    workload: ({ propose, random }) => propose(random.between(-3, 3)),
    durationMs: 4_000,
  })

  test('of a correct application passes with rollbacks', async () => {
    const lines: string[] = []
    await simulateStateMachine({
      ...base,
      ...tenths(),
      faults: ['rollback'],
      log: (line) => lines.push(line),
    })
    expect(lines.join()).toMatch(/is upgraded.*version 2 of the application is in effect/)
  })

  test.each<[string, object, RegExp]>([
    ['a new command that declares no version', { commandVersion: undefined }, /unknown command/],
    ['new behavior before the activation', { apply: () => -1 }, /different result/],
    ['a migration that fails', { migrate: () => Promise.reject(new Error('no')) }, /migrate\(\) threw/],
  ])('fails with %s', async (_, members, message) => {
    expect((await failureOf({ ...tenths(members), runs: 5 })).message).toMatch(message)
  })
})

describe('a faulty application', () => {
  let calls = 0
  test.each<[string, Options, string, RegExp]>([
    [
      'a result that differs between replicas',
      counterWith(() => ({ apply: () => calls++ })),
      'DeterministicApply',
      /different results for the command at index \d+, 1\n {2}node \d: \d+\n {2}node \d: \d+\n/,
    ],
    [
      'an initial state that differs between replicas',
      counterWith(() => ({ total: calls++ })),
      'DeterministicApply',
      /different states before the first command/,
    ],
    [
      'a restore that does nothing',
      counterWith(() => ({ restore() {} })),
      'CompleteSnapshot',
      /at snapshot\(\): +\{ total: [1-9]\d* \}\n {2}after restore\(\) on node \d: \{ total: 0 \}/,
    ],
    [
      'hidden state that the snapshot lacks',
      counterWith(() => {
        let applied = 0
        return { apply: () => ++applied, query: () => applied }
      }),
      'CompleteSnapshot',
      /restored from a snapshot.*snapshot is incomplete/s,
    ],
    [
      'a snapshot view that reads the live state',
      {
        ...counterWith(() => ({
          snapshot() {
            return { serialize: () => encode(this.total) }
          },
        })),
        runs: 20,
        clients: 8,
        faults: ['slowSnapshot', 'burst', 'backup'],
        durationMs: 3_000,
      },
      'CompleteSnapshot',
      /snapshot is incomplete/,
    ],
    [
      'a command result that contradicts the model',
      { model: () => ({ apply: () => 1 }) },
      'Linearizability',
      /model: +1\n {2}node \d: 2/,
    ],
    [
      'a query result that contradicts the model',
      { model: () => Object.assign(new Counter(), { query: () => -1 }) },
      'Linearizability',
      /the query null after the command/,
    ],
    [
      'a result codec that changes results',
      { resultCodec: { encode, decode: () => 0 } },
      'Linearizability',
      /apply\(\) returned: \d+\n {2}node \d returned: +0/,
    ],
    ['a check that returns false', { check: ({ total }) => total < 3 }, 'ApplicationCheck', /total: 3/],
    [
      'a workload that throws',
      { workload: async ({ propose }) => expect(await propose(1)).toBe(1) },
      'ApplicationCheck',
      /the workload threw: expected 2 to be 1/,
    ],
    [
      'a workload that never returns',
      { voters: 1, workload: () => new Promise(() => {}) },
      'RequestCompletion',
      /the workload did not return/,
    ],
    [
      'an exception in apply',
      counterWith(() => ({ apply: () => JSON.parse('{') as number })),
      'UnexpectedError',
      /apply\(\) threw for the command at index \d+, 1/,
    ],
  ])('fails with %s', async (_, options, invariant, message) => {
    const error = await failureOf(options)
    expect(error.message).toMatch(message)
    expect(error).toMatchObject({ invariant })
  })
})

test('the nodes raise the alarm for a difference that only `checksum` reveals', async () => {
  let instances = 0
  const options = counterWith(() => {
    const instance = instances++
    return {
      checksum() {
        return String(this.total * instance)
      },
    }
  })
  const error = await failureOf({ ...options, durationMs: 5_000, runs: 5 })
  expect(error.invariant).toBe('DeterministicApply')
  expect(error.message).toMatch(/the checksums of two replicas differ at index \d+/)
})

test('`state` excludes data that is not replicated', async () => {
  let instances = 0
  const options = counterWith(() => ({ instance: instances++ }))
  expect((await failureOf(options)).invariant).toBe('DeterministicApply')
  await simulateStateMachine({ ...base, ...options, state: ({ total }) => total })
})

test('shrinks a failure, and reports options that replay it', async () => {
  const broken: Options = { check: ({ total }) => total < 5, faults: ['drop', 'pause', 'crash'] }
  const error = await failureOf({ ...broken, durationMs: 5_000, shrink: true })
  expect(error.replay.faults).toEqual([])
  expect(error.replay.voters).toBeLessThan(3)
  expect(error.replay.durationMs).toBeLessThan(5_000)
  expect(error.message).toContain(JSON.stringify(error.replay))

  const log: string[] = []
  const replayed = await failureOf({ ...broken, ...error.replay, log: (line) => log.push(line) })
  expect(replayed.message).toBe(error.message)
  expect(log.join('\n')).toContain('node 1 leads term')
})
