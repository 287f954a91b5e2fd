/** The application under test, and the built-in one. */

import { decodeText, encodeText } from '../../codec/bytes.ts'
import { jsonCodec } from '../../node/codecs.ts'
import type { Codecs } from '../../node/options.ts'
import type { StateMachine } from '../../node/state-machine.ts'

/** Seeded random choices for a workload. */
export interface WorkloadRandom {
  /** Returns an integer from `low` to `high`, inclusive. */
  between(low: number, high: number): number
  /** Returns an element of a non-empty array. */
  pick<T>(items: readonly T[]): T
}

/**
 * The argument of a workload. The simulator chooses the node for each call, and whether to use a session and retry. A
 * call may reject with `RefusedError` or `OutcomeUnknownError`, which the workload need not catch.
 */
export interface SimulatedClient<Command, Result, Query, QueryResult> {
  /** Replicates a command and resolves with its result. */
  readonly propose: (command: Command) => Promise<Result>
  /** Runs a linearizable query. */
  readonly read: (query: Query) => Promise<QueryResult>
  /** Waits for `ms` milliseconds of simulated time. */
  readonly sleep: (ms: number) => Promise<void>
  readonly random: WorkloadRandom
}

/** A specification of a state machine: a simple implementation that is never replicated or snapshotted. */
export type SequentialModel<Command, Result, Query, QueryResult> = Pick<
  StateMachine<Command, Result, Query, QueryResult>,
  'apply' | 'query'
>

export type Machine = StateMachine<unknown, unknown, unknown, unknown>

export interface Application {
  readonly stateMachine: () => Machine
  readonly workload: (client: SimulatedClient<unknown, unknown, unknown, unknown>) => unknown
  readonly check: ((machine: Machine) => unknown) | null
  readonly model: (() => SequentialModel<unknown, unknown, unknown, unknown>) | null
  readonly state: ((machine: Machine) => unknown) | null
  readonly codecs: Codecs<unknown, unknown>
}

export function builtInApplication(seed: number): Application {
  return {
    stateMachine: () => builtInMachine(seed),
    workload: builtInWorkload as Application['workload'],
    check: null,
    model: null,
    state: null,
    codecs: { command: jsonCodec(), result: jsonCodec() },
  }
}

interface Addition {
  readonly key: number
  readonly amount: number
  readonly padding: string
}

const keys = 4

/** Returns counters whose values depend on the order of all additions. The seed selects a way to write `snapshot`. */
function builtInMachine(seed: number): StateMachine<Addition, number, number, number> {
  const machine = {
    counters: Array.from({ length: keys }, () => 0),
    apply({ key, amount }: Addition): number {
      machine.counters[key] = (31 * machine.query(key) + amount) % 1_000_003
      return machine.query(key)
    },
    query: (key: number): number => machine.counters[key] as number,
    restore(snapshot: Uint8Array): void {
      machine.counters = decodeText(snapshot).trim().split(/ +/).map(Number)
    },
  }
  const encode = (counter: number): Uint8Array => encodeText(`${counter} `.padEnd(seed % 3 === 0 ? 600 : 8))
  switch (seed % 4) {
    case 0:
      return Object.assign(machine, { snapshot: () => encodeText(machine.counters.join(' ')) })
    case 1:
      return Object.assign(machine, {
        snapshot() {
          const copy = [...machine.counters]
          return { serialize: () => copy.map(encode) }
        },
      })
    default: {
      const withGenerator = Object.assign(machine, {
        *snapshot() {
          for (let key = 0; key < keys; key++) yield encode(machine.query(key))
        },
      })
      if (seed % 4 === 2) return withGenerator
      return Object.assign(withGenerator, {
        async restoreFrom(chunks: AsyncIterable<Uint8Array>) {
          let text = ''
          for await (const chunk of chunks) text += decodeText(chunk)
          machine.restore(encodeText(text))
        },
      })
    }
  }
}

async function builtInWorkload(client: SimulatedClient<Addition, number, number, number>): Promise<void> {
  const { random } = client
  const key = random.between(0, keys - 1)
  if (random.between(0, 2) === 0) await client.read(key)
  else {
    // Large commands span several sectors, so their writes can be torn.
    const padding = 'x'.repeat(random.pick([0, 0, 0, 0, 0, 100, 100, 1_200]))
    await client.propose({ key, amount: random.between(1, 1000), padding })
  }
}
