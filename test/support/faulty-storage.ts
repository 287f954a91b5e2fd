/** LogReaders that violate the storage contract. */

import type { LogReader } from 'quorate-raft'

/** Returns a reader that delegates to `storage`, except for `overrides`. */
export function readerOf(storage: LogReader, overrides: Partial<LogReader> = {}): LogReader {
  return {
    hardState: () => storage.hardState(),
    confState: () => storage.confState(),
    firstIndex: () => storage.firstIndex(),
    lastIndex: () => storage.lastIndex(),
    term: (index) => storage.term(index),
    entries: (lo, hi, maxSize) => storage.entries(lo, hi, maxSize),
    snapshot: () => storage.snapshot(),
    ...overrides,
  }
}

/** A fault in one call of a method. Calls are counted from 1. */
export interface Fault {
  readonly method: keyof LogReader
  readonly call: number
  /** Runs instead of the method, and returns a wrong value or throws. */
  readonly instead: () => unknown
}

/**
 * Returns a reader with the fault injected, and a state object that records whether the fault was triggered.
 */
export function faultyReader(storage: LogReader, { method, call, instead }: Fault) {
  const state = { triggered: false }
  const original = storage[method].bind(storage) as (...args: unknown[]) => unknown
  let calls = 0
  const faultyMethod = (...args: unknown[]): unknown => {
    if (++calls !== call) return original(...args)
    state.triggered = true
    return instead()
  }
  return { state, reader: readerOf(storage, { [method]: faultyMethod }) }
}
