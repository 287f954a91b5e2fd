/** The application that wrote the fixtures. Changing it invalidates them. */

import { CommandRejectedError, type StateMachine } from 'quorate-raft/cluster'
import { defineMachine, locks, map, scheduler, table } from 'quorate-raft/machines'

/** Appends each command to a list, and returns the length of the list. */
export function list(): StateMachine<unknown, number, void, unknown[]> {
  let items: unknown[] = []
  return {
    apply(command) {
      if (command === 'rejected') throw new CommandRejectedError('not-allowed')
      return items.push(command instanceof Map ? [...command] : command)
    },
    query: () => items,
    snapshot: () => Buffer.from(JSON.stringify(items)),
    restore: (bytes) => void (items = JSON.parse(Buffer.from(bytes).toString()) as unknown[]),
  }
}

export const machines = {
  notes: defineMachine({
    state: () => ({ rows: table<Date>(), count: 0 }),
    commands: {
      add({ state, emit }, key: string) {
        state.rows.set(key, new Date(++state.count))
        emit(key)
      },
    },
    queries: { all: ({ state }) => [state.count, ...state.rows] },
  }),
  values: map<number>(),
  locks: locks(),
  jobs: scheduler(),
}

/** The second release, whose migration doubles the count. */
export const migratedMachines = {
  ...machines,
  notes: defineMachine({
    state: () => ({ rows: table<Date>(), count: 0 }),
    commands: { increment: ({ state }) => ++state.count },
    queries: { count: ({ state }) => state.count, blank: (_, length: number) => ' '.repeat(length) },
    migrations: { 2: { name: 'double', step: ({ state }) => void (state.count *= 2) } },
  }),
}

export const commonOptions = { logger: false, timeoutMs: 30_000, wal: { segmentSize: 16_384 } } as const

/**
 * The bytes that each side of a TCP connection sent, in base64. `connections.json.gz` has an array of them.
 */
export interface Connection {
  dialer: string
  listener: string
}
