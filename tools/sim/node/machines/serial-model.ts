/**
 * The specification of machines: each command runs on a copy of the whole state, which replaces the state if
 * the command returns. All replicas have the same bugs in their tables, transactions and timers, so comparing
 * them cannot reveal those. The model must therefore share no code with them. It imports `BufferedTable` only
 * to recognize the result of `table()`, and `splitRevisionRow` only to read the events of a map.
 */

import { describeCause } from '../../../../src/base/errors.ts'
import { CommandRejectedError, HandlerError } from '../../../../src/common/api/errors.ts'
import type { ApplyContext } from '../../../../src/common/api/state-machine.ts'
import { jsonCodec, parseValue } from '../../../../src/common/encoding/codecs.ts'
import type { Encoded } from '../../../../src/common/encoding/encoded.ts'
import type { BuiltInContext } from '../../../../src/machines/api/built-in.ts'
import type { MachineCall } from '../../../../src/machines/api/call.ts'
import type { CommandContext, Machines, ResolvedMachine } from '../../../../src/machines/api/definition.ts'
import type { AnyMigration, StepContext } from '../../../../src/machines/api/migration.ts'
import { validateArguments } from '../../../../src/machines/api/schema.ts'
import { splitRevisionRow } from '../../../../src/machines/data/revision-row.ts'
import { BufferedTable, type Table, type TableRange } from '../../../../src/machines/data/table.ts'

/** The replicated data of one machine. A table is a `Map`. */
export interface MachineData {
  readonly state: Record<string, unknown>
  readonly timers: ReadonlyMap<string, Timer>
  readonly lastEvent: number
}

/** The events of one command, by machine. */
export type EmittedEvents = ReadonlyMap<string, readonly (readonly [key: string, event: unknown])[]>

export type Timer = readonly [index: 'elapsed' | 'timestamp' | 'retries', dueAt: number, failures: number]

interface Stored {
  /** The output of `encodeState`. */
  readonly state: Uint8Array
  /** The latest version whose migration the state has had, or 0 before the first write. */
  readonly version: number
  /** The version of the latest migration that has run, or 1. */
  readonly shape: number
  /** The fields whose initial values have been stored. */
  readonly initialized: readonly string[]
  /** The fields that a completed migration has read or written. */
  readonly used: readonly string[]
  readonly timers: ReadonlyMap<string, Timer>
  readonly lastEvent: number
}

/** What a leader has decided by its own clock and limits. The model checks that each decision was allowed. */
interface Choices {
  readonly outcome: unknown
  /** The machine of each change in the effect. */
  readonly machines: readonly string[]
  /**
   * The total downtime that the effect records, by map. It depends on which leaders the process has known.
   */
  readonly downtimes: ReadonlyMap<string, number>
  /** The number of changes that only record downtime. In an effect of timers, they precede the timers. */
  readonly downtimeChanges: number
  /** It depends on how far the leader had applied its log. */
  readonly requiredVersion: number
  /** Whether a migration has failed because of the leader's `maxDataBytes`. */
  readonly exceedsQuota: boolean
}

const codec = jsonCodec()

export class SerialModel {
  readonly #stored = new Map<string, Stored>()
  /** For each machine whose migration is in progress, the term in which it began. */
  readonly #migrationTerms = new Map<string, number>()
  /** The machines whose pending migration has thrown. */
  readonly #failed = new Set<string>()
  /** By map: the time that its timers add to `elapsed`. */
  readonly #downtimes = new Map<string, number>()
  #events = new Map<string, (readonly [string, unknown])[]>()
  /** The highest version that the leader of the current command may record without a migration. */
  #recordable = 1

  /**
   * Returns the result or the rejection of a command, and its events.
   * @param machines - the release that runs the command
   */
  apply(
    machines: Machines,
    call: MachineCall,
    entry: ApplyContext,
    choices: Choices,
  ): { result: unknown; events: EmittedEvents } {
    this.#events = new Map()
    const releaseVersion = Math.max(...Object.values(machines).map(({ resolved }) => resolved.version))
    this.#recordable = Math.min(choices.requiredVersion, releaseVersion)
    const [name, method, ...args] = call
    const machineOf = (one: string): ResolvedMachine => machines[one]?.resolved as ResolvedMachine
    let result: unknown
    for (const [one, ms] of choices.downtimes) {
      if (ms < (this.#downtimes.get(one) ?? 0)) throw new Error(`The downtime of ${one} has decreased`)
      this.#downtimes.set(one, ms)
    }
    const entryOf = (one: string): ApplyContext => ({
      ...entry,
      elapsed: entry.elapsed + (this.#downtimes.get(one) ?? 0),
    })
    if (name === undefined) {
      const { downtimeChanges } = choices
      const timers = choices.machines.slice(downtimeChanges)
      result =
        downtimeChanges + timers.filter((one) => this.#fireTimer(one, machineOf(one), entryOf(one))).length
    } else if (method === undefined)
      result = name in machines ? this.#migrate(name, machineOf(name), entry, choices) : 'idle'
    else result = this.#call(name, machineOf(name), method, args, entryOf(name))
    return { result, events: this.#events }
  }

  /** Returns the data that a replica of the given release must have. */
  data(machines: Machines, version: number): Map<string, MachineData> {
    const data = new Map<string, MachineData>()
    for (const [name, { resolved }] of Object.entries(machines)) {
      const { state, timers, lastEvent } = this.#load(name, resolved, version)
      data.set(name, { state: decodeState(state, (rows) => rows), timers, lastEvent })
    }
    return data
  }

  /** Returns whether the next command of a machine would also have to store initial values. */
  lacksInitialValues(machines: Machines, name: string): boolean {
    const initialized = this.#stored.get(name)?.initialized
    const fields = Object.keys(machines[name]?.resolved.state() as object)
    return initialized === undefined || fields.some((field) => !initialized.includes(field))
  }

  #call(
    name: string,
    machine: ResolvedMachine,
    method: string,
    input: unknown[],
    entry: ApplyContext,
  ): unknown {
    // An error fails the run, because the leader must not append a call that its schemas refuse.
    const owner = { name, machine, reportException: (_: string, error: unknown) => error as Error }
    const args = validateArguments(owner, 'schemas', method, input)
    try {
      return this.#run(name, machine, entry, (context) => machine.commands.get(method)?.(context, ...args))
    } catch (error) {
      const message = `The command ${name}.${method} threw: ${describeCause(error)}`
      return error instanceof CommandRejectedError ? error : new HandlerError('exception', message)
    }
  }

  /**
   * Fires the timer that has been due for the longest time, where retries come last. Returns false if none is
   * due.
   */
  #fireTimer(name: string, machine: ResolvedMachine, entry: ApplyContext): boolean {
    const stored = this.#stored.get(name) as Stored
    const lateMs = ([index, dueAt]: Timer): number => entry[index === 'retries' ? 'elapsed' : index] - dueAt
    const rank = ([index]: Timer): number => Number(index === 'retries')
    const [due] = [...stored.timers]
      .filter(([, timer]) => lateMs(timer) >= 0)
      .sort(
        ([a, x], [b, y]) =>
          rank(x) - rank(y) || lateMs(y) - lateMs(x) || compare(x[0], y[0]) || compare(a, b),
      )
    if (due === undefined) return false
    const [key, [, , failures]] = due
    try {
      this.#run(name, machine, entry, (context) => {
        context.clearTimer(key)
        machine.onTimer?.(context, key)
      })
    } catch {
      const retry: Timer = ['retries', entry.elapsed + 1000 * 2 ** Math.min(failures, 4), failures + 1]
      this.#stored.set(name, { ...stored, timers: new Map(stored.timers).set(key, retry) })
    }
    return true
  }

  /**
   * A migration takes effect at its last step, as if it had run then. Returns the outcome that the step must
   * have had.
   */
  #migrate(
    name: string,
    machine: ResolvedMachine,
    { version, term }: ApplyContext,
    { outcome, machines, exceedsQuota }: Choices,
  ): unknown {
    const claimed: unknown = JSON.parse(outcome as string)
    const before = this.#load(name, machine, version)
    const stored = this.#stored.get(name)
    // A paused release stores its new fields only with its migration.
    if (stored === undefined || (before !== stored && !isPaused(machine, stored))) {
      this.#stored.set(name, isPaused(machine, before) ? withoutUnusedFields(before, []) : before)
      return 'initialized'
    }
    if (machines.length === 0) return claimed
    const firstTerm = this.#migrationTerms.get(name)
    this.#migrationTerms.delete(name)
    const isDue = pendingVersion(machine, before, version) !== undefined
    // A new leader must discard the copy of its predecessor, which may have run other code.
    if (firstTerm !== undefined && (firstTerm !== term || !isDue)) return 'idle'
    if (!isDue) {
      this.#stored.set(name, { ...stored, version: Math.max(stored.version, this.#recordable) })
      return 'idle'
    }
    if (claimed === 'staged') {
      this.#migrationTerms.set(name, term)
      return claimed
    }
    const after = migrated(machine, before, version)
    const hasGrown =
      after !== null &&
      (after.state.length > before.state.length ||
        [...after.timers.keys()].some((key) => !before.timers.has(key)))
    if (exceedsQuota && hasGrown) return 'failed'
    if (after === null) {
      // If the effect of a repeated failure is skipped, its leader only discards the copy. The record of the
      // earlier failure remains.
      if (claimed === 'idle' && firstTerm === term && this.#failed.has(name)) return claimed
      this.#failed.add(name)
      return 'failed'
    }
    this.#failed.delete(name)
    const isLast = after.shape === machine.version
    this.#stored.set(name, isLast ? after : withoutUnusedFields(after, stored.initialized))
    return 'published'
  }

  #run(
    name: string,
    machine: ResolvedMachine,
    entry: ApplyContext,
    handler: (context: CommandContext<unknown>) => unknown,
  ): unknown {
    const before = this.#load(name, machine, entry.version)
    if (isPaused(machine, before))
      throw new Error(`${name} must be paused, because its data has version ${before.shape}`)
    const state = open(before)
    const timers = new Map(before.timers)
    const events: [string, unknown][] = []
    const context: BuiltInContext<unknown> = {
      ...entry,
      version: before.version,
      state,
      emit: (event, row) => void events.push([machine.eventKey?.(event) ?? '', copyEvent(event, row)]),
      setTimer: (key, { afterMs, at }) =>
        void timers.set(
          key,
          afterMs === undefined ? ['timestamp', at, 0] : ['elapsed', entry.elapsed + afterMs, 0],
        ),
      clearTimer: (key) => void timers.delete(key),
      isOverdue: (key) => (before.timers.get(key)?.[1] ?? Infinity) <= entry.elapsed,
      maxEffectBytes: Infinity,
    }
    const result = handler(context)
    const lastEvent = before.lastEvent + events.length
    this.#stored.set(name, { ...before, state: encodeState(state), timers, lastEvent })
    if (events.length > 0) this.#events.set(name, [...(this.#events.get(name) ?? []), ...events])
    return result
  }

  /** Returns the data with the initial fields that it lacks. A new machine also has its migrations. */
  #load(name: string, machine: ResolvedMachine, activeVersion: number): Stored {
    const version = Math.max(activeVersion, machine.minVersion)
    const stored = this.#stored.get(name)
    const initial = Object.entries(machine.state() as object).filter(
      ([field]) => stored?.initialized.includes(field) !== true,
    )
    if (stored !== undefined) {
      if (initial.length === 0) return stored
      const state = encodeState({ ...Object.fromEntries(initial), ...open(stored) })
      return { ...stored, state, initialized: [...stored.initialized, ...initial.map(([field]) => field)] }
    }
    const initialized = initial.map(([field]) => field)
    let created: Stored = {
      state: encodeState(Object.fromEntries(initial)),
      version: 1,
      shape: 1,
      initialized,
      used: [],
      timers: new Map(),
      lastEvent: 0,
    }
    while (pendingVersion(machine, created, version) !== undefined) {
      const next = migrated(machine, created, version)
      if (next === null) return created
      created = next
    }
    return { ...created, version: Math.max(created.version, this.#recordable) }
  }
}

function isPaused(machine: ResolvedMachine, { shape }: Stored): boolean {
  return shape < machine.minVersion || shape > machine.version
}

/** Until the last migration of a release, only those new fields are stored that a migration has used. */
function withoutUnusedFields(data: Stored, oldFields: readonly string[]): Stored {
  const isKept = (field: string): boolean => oldFields.includes(field) || data.used.includes(field)
  const state = open(data)
  for (const field of data.initialized) if (!isKept(field)) Reflect.deleteProperty(state, field)
  return { ...data, state: encodeState(state), initialized: data.initialized.filter(isKept) }
}

/** Returns a view of the state that adds to `used` each field that is read, assigned or deleted. */
function tracked(state: Record<string, unknown>, used: Set<string>): Record<string, unknown> {
  const use = (field: string): string => {
    used.add(field)
    return field
  }
  return new Proxy(state, {
    get: (_, field: string) => state[use(field)],
    set: (_, field: string, value) => Reflect.set(state, use(field), value),
    deleteProperty: (_, field: string) => Reflect.deleteProperty(state, use(field)),
  })
}

function pendingVersion(
  { migrations }: ResolvedMachine,
  stored: Stored,
  version: number,
): number | undefined {
  return [...migrations.keys()].find((one) => one > stored.version && one <= version)
}

/** Returns the data after its next migration, or `null` if that throws. */
function migrated(machine: ResolvedMachine, stored: Stored, activeVersion: number): Stored | null {
  const version = pendingVersion(machine, stored, activeVersion) as number
  const migration = machine.migrations.get(version) as AnyMigration
  const fields = open(stored)
  const used = new Set(stored.used)
  const state = tracked(fields, used)
  const timers = new Map(stored.timers)
  const context: StepContext = {
    state,
    // The model does not know the time of each step, so the simulated migrations use only `at`.
    setTimer: (key, { at }) => void timers.set(key, ['timestamp', at as number, 0]),
    clearTimer: (key) => void timers.delete(key),
  }
  try {
    if ('step' in migration)
      for (let cursor = migration.step(context); cursor !== undefined;)
        cursor = migration.step(context, cursor as string)
    else
      for (const [field, convert] of Object.entries(migration.rows)) {
        const rows = state[field] as ModelTable
        for (const [key, row] of rows) rows.set(key, convert(row, key))
      }
  } catch {
    return null
  }
  return { ...stored, state: encodeState(fields), used: [...used], timers, version, shape: version }
}

/** Returns a copy of the state, as a command sees it. */
function open(stored: Stored): Record<string, unknown> {
  const fields = decodeState(stored.state, (rows) => new ModelTable(rows))
  return new Proxy(fields, { ownKeys: () => Object.keys(fields).sort() })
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

function copyEvent(event: unknown, row: Encoded | undefined): unknown {
  if (row === undefined) return codec.decode(codec.encode(event))
  return { ...(event as object), value: parseValue(splitRevisionRow(row).value) }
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

  /** The model of a map holds each row in its encoding. */
  getEncoded(key: string): unknown {
    return this.get(key)
  }

  setEncoded(key: string, row: Encoded): void {
    this.set(key, row)
  }

  delete(key: string): boolean {
    return this.#rows.delete(key)
  }

  clear(): void {
    this.#rows.clear()
  }

  *keys({ prefix = '', after, before, reverse = false, limit = Infinity }: TableRange = {}): Generator<
    string,
    undefined
  > {
    const isSelected = (key: string): boolean =>
      key.startsWith(prefix) && (after === undefined || key > after) && (before === undefined || key < before)
    const precedes = (a: string | undefined, b: string | undefined): boolean =>
      a === undefined || b === undefined || (reverse ? a > b : a < b)
    let last: string | undefined
    for (let count = 0; count < limit; count++) {
      let next: string | undefined
      for (const key of this.#rows.keys())
        if (isSelected(key) && precedes(last, key) && precedes(key, next)) next = key
      if (next === undefined) return
      yield (last = next)
    }
  }

  *values(range?: TableRange): Generator<unknown, undefined> {
    for (const key of this.keys(range)) yield this.get(key)
  }

  *entries(range?: TableRange): Generator<[string, unknown], undefined> {
    for (const key of this.keys(range)) yield [key, this.get(key)]
  }

  [Symbol.iterator](): Generator<[string, unknown], undefined> {
    return this.entries()
  }
}
