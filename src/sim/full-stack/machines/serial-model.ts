/**
 * The specification of machines: each command runs on a copy of the whole state, which replaces the state if the command
 * returns. All replicas have the same bugs in their tables, transactions and timers, so comparing them cannot reveal those.
 * The model must therefore share no code with them. It imports `BufferedTable` only to recognize the result of `table()`.
 */

import { describeCause } from '../../../core/errors.ts'
import type { MachineCall } from '../../../machines/call.ts'
import type { CommandContext, Machines, ResolvedMachine } from '../../../machines/definition.ts'
import { BufferedTable, type Table, type TableRange } from '../../../machines/table.ts'
import { jsonCodec } from '../../../node/api/codecs.ts'
import { CommandRejectedError } from '../../../node/api/errors.ts'
import type { ApplyContext } from '../../../node/api/state-machine.ts'

/** The replicated data of one machine. A table is a `Map`. */
export interface MachineData {
  readonly state: Record<string, unknown>
  readonly timers: ReadonlyMap<string, Timer>
  readonly lastEvent: number
}

/** The events of one command, by machine. */
export type EmittedEvents = ReadonlyMap<string, readonly (readonly [key: string, event: unknown])[]>

export type Timer = readonly [clock: 'elapsed' | 'timestamp', dueAt: number]

interface Stored {
  /** The output of `encodeState`. */
  readonly state: Uint8Array
  readonly timers: ReadonlyMap<string, Timer>
  readonly lastEvent: number
}

const maxTimersPerCommand = 1000
const codec = /* @__PURE__ */ jsonCodec()

export class SerialModel {
  readonly #stored = new Map<string, Stored>()
  #events = new Map<string, (readonly [string, unknown])[]>()

  /**
   * Returns the result or the rejection of a command, and its events.
   * @param machines - the release that runs the command
   * @param call - `null` for the activation of a version
   */
  apply(
    machines: Machines,
    call: MachineCall | null,
    entry: ApplyContext,
  ): { result: unknown; events: EmittedEvents } {
    this.#events = new Map()
    let result: unknown
    for (const [name, { resolved }] of Object.entries(machines))
      if (call === null) this.#migrate(name, resolved, entry)
      else if (call.length === 0) this.#fireTimers(name, resolved, entry)
      else if (call[0] === name) result = this.#call(name, resolved, call[1] as string, call.slice(2), entry)
    return { result, events: this.#events }
  }

  /** Returns the data that a replica of the given release must have. */
  data(machines: Machines): Map<string, MachineData> {
    const data = new Map<string, MachineData>()
    for (const [name, { resolved }] of Object.entries(machines)) {
      const stored = this.#load(name, resolved)
      data.set(name, { ...stored, state: decodeState(stored.state, (rows) => rows) })
    }
    return data
  }

  #call(
    name: string,
    machine: ResolvedMachine,
    method: string,
    args: unknown[],
    entry: ApplyContext,
  ): unknown {
    let result: unknown
    try {
      this.#run(
        name,
        machine,
        entry,
        (context) => void (result = machine.commands.get(method)?.(context, ...args)),
      )
      return result
    } catch (error) {
      const message = `The command ${name}.${method} threw: ${describeCause(error)}`
      return error instanceof CommandRejectedError
        ? error
        : new CommandRejectedError('command-threw', { message })
    }
  }

  #fireTimers(name: string, machine: ResolvedMachine, entry: ApplyContext): void {
    for (let count = 0; count < maxTimersPerCommand; count++) {
      const [key] =
        [...this.#load(name, machine).timers]
          .filter(([, [clock, dueAt]]) => dueAt <= entry[clock])
          .sort(([a, x], [b, y]) => compare(x[0], y[0]) || x[1] - y[1] || compare(a, b))[0] ?? []
      if (key === undefined) return
      this.#run(name, machine, entry, (context) => context.clearTimer(key))
      try {
        this.#run(name, machine, entry, (context) => {
          machine.onTimer?.(context, key)
        })
      } catch {
        // A handler that throws changes nothing.
      }
    }
  }

  #migrate(name: string, machine: ResolvedMachine, entry: ApplyContext): void {
    for (const [version, migrate] of machine.migrations)
      if (Math.max(version, machine.firstVersion) === entry.version) this.#run(name, machine, entry, migrate)
  }

  /** @param change - may return a new state */
  #run(
    name: string,
    machine: ResolvedMachine,
    entry: ApplyContext,
    change: (context: CommandContext<unknown>) => unknown,
  ): void {
    const before = this.#load(name, machine)
    const fields = decodeState(before.state, (rows) => new ModelTable(rows))
    const state = new Proxy(fields, { ownKeys: () => Object.keys(fields).sort() })
    const timers = new Map(before.timers)
    const events: [string, unknown][] = []
    const replacement = change({
      ...entry,
      state,
      emit: (event) => void events.push([machine.eventKey?.(event) ?? '', codec.decode(codec.encode(event))]),
      setTimer: (key, { afterMs, at }) =>
        void timers.set(
          key,
          afterMs === undefined ? ['timestamp', at] : ['elapsed', entry.elapsed + afterMs],
        ),
      clearTimer: (key) => void timers.delete(key),
    })
    const lastEvent = before.lastEvent + events.length
    this.#stored.set(name, { state: encodeState(replacement ?? state), timers, lastEvent })
    if (events.length > 0) this.#events.set(name, [...(this.#events.get(name) ?? []), ...events])
  }

  #load(name: string, machine: ResolvedMachine): Stored {
    const stored = this.#stored.get(name) ?? {
      state: encodeState(machine.state()),
      timers: new Map(),
      lastEvent: 0,
    }
    this.#stored.set(name, stored)
    return stored
  }
}

function encodeState(state: unknown): Uint8Array {
  return codec.encode(
    Object.entries(state as object).map(([name, value]: [string, unknown]) =>
      value instanceof ModelTable || value instanceof BufferedTable
        ? [name, true, [...(value instanceof ModelTable ? value.rows() : value)]]
        : [name, false, value],
    ),
  )
}

function decodeState(
  bytes: Uint8Array,
  toTable: (rows: Map<string, unknown>) => object,
): Record<string, unknown> {
  const state = Object.create(null) as Record<string, unknown>
  for (const [name, isTable, value] of codec.decode(bytes) as [string, boolean, [string, unknown][]][])
    state[name] = isTable ? toTable(new Map(value)) : value
  return state
}

function compare(a: string, b: string): number {
  return Number(a > b) - Number(a < b)
}

class ModelTable implements Table<unknown> {
  readonly #rows: Map<string, unknown>

  constructor(rows: Map<string, unknown>) {
    this.#rows = rows
  }

  /** Unlike `entries`, it takes linear time. */
  rows(): Iterable<[string, unknown]> {
    return this.#rows
  }

  get size(): number {
    return this.#rows.size
  }

  get(key: string): unknown {
    return this.#rows.get(key)
  }

  has(key: string): boolean {
    return this.#rows.has(key)
  }

  set(key: string, value: unknown): void {
    // Throws for a value that cannot be stored.
    codec.encode(value)
    this.#rows.set(key, value)
  }

  delete(key: string): boolean {
    return this.#rows.delete(key)
  }

  *keys({ prefix = '', after, limit = Infinity }: TableRange = {}): IterableIterator<string> {
    let last = after
    for (let count = 0; count < limit; count++) {
      let next: string | undefined
      for (const key of this.#rows.keys())
        if (
          key.startsWith(prefix) &&
          (last === undefined || key > last) &&
          (next === undefined || key < next)
        )
          next = key
      if (next === undefined) return
      yield (last = next)
    }
  }

  *entries(range?: TableRange): IterableIterator<[string, unknown]> {
    for (const key of this.keys(range)) yield [key, this.get(key)]
  }

  [Symbol.iterator](): IterableIterator<[string, unknown]> {
    return this.entries()
  }
}
