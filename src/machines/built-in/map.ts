/** A replicated map with string keys. */

import { jsonCodec } from '../../common/codecs.ts'
import { CommandRejectedError } from '../../common/errors.ts'
import type { CommonMethods } from '../api/client.ts'
import { type CommandContext, defineMachine, type Machine } from '../api/definition.ts'
import { assertSchema, runSchema, type SchemaResult, type StandardSchema } from '../api/schema.ts'
import type { HistoryOptions } from '../api/watch.ts'
import { type ReadonlyTable, type Table, table, type TableRange } from '../data/table.ts'
import { follow, type Followed, type FollowOptions } from './follow.ts'
import type { MapChange, MapPage } from './map-types.ts'
import {
  boolean,
  checkOptions,
  optional,
  optionsSchema,
  positiveInteger,
  schema,
  string,
  text,
} from './schemas.ts'

/** Options of {@link map}. */
export interface MapOptions<Value, Input = Value> {
  /**
   * Validates each value that is written, on the member that is called. Writers pass its input, and the map
   * stores its output.
   */
  readonly schema?: StandardSchema<Value, Input> | undefined
  /** Limits the changes that are retained for watchers. */
  readonly history?: HistoryOptions | undefined
}

/** Options of a write to a map. */
export interface SetOptions {
  /**
   * Deletes the key after this many milliseconds, never earlier. A later write replaces or removes the limit.
   */
  readonly ttlMs?: number | undefined
}

/**
 * One key of {@link MapMethods.update}. It needs `value` or `expected`, and `ttlMs` needs a value to store.
 */
export type MapUpdate<Value, Input = Value> = SetOptions & {
  readonly key: string
  /** The new value. `undefined` deletes the key. Without this property, the key is only compared. */
  readonly value?: Input | undefined
  /**
   * The value that the key must have. `undefined` requires it to be missing. Without this property, any value
   * will do.
   */
  readonly expected?: Value | undefined
} & ({ readonly value: unknown } | { readonly expected: unknown; readonly ttlMs?: undefined })

/** The commands and queries of a map. Values are copied, and compared by their contents. */
export interface MapMethods<Value, Input = Value> {
  /** Returns the value, or `undefined` if the key is missing. */
  readonly get: (key: string) => Promise<Value | undefined>
  /** Sets a key to any value but `undefined`. */
  readonly set: (key: string, value: Input, options?: SetOptions) => Promise<void>
  /** Returns whether the key existed. */
  readonly delete: (key: string) => Promise<boolean>
  /**
   * Sets a key if it has the expected value, and returns whether it did. `undefined` stands for a missing
   * key.
   */
  readonly compareAndSet: (
    key: string,
    expected: Value | undefined,
    value: Input | undefined,
    options?: SetOptions,
  ) => Promise<boolean>
  /** Makes up to 1,000 changes atomically if every key has its expected value, and returns whether it did. */
  readonly update: (updates: readonly MapUpdate<Value, Input>[]) => Promise<boolean>
  /**
   * Returns entries in the order of their keys. A page ends at `limit`, or once it has 10,000 entries or 1
   * MiB.
   * @throws CommandRejectedError (`range-too-large`) if there is no `limit`, and the range does not fit into
   * one page
   */
  readonly list: (range?: TableRange) => Promise<MapPage<Value>>
}

/** A map as `node.machines` exposes it. */
export interface MapClient<Value, Input = Value>
  extends MapMethods<Value, Input>, CommonMethods<MapMethods<Value, Input>, MapChange<Value>> {
  /**
   * Streams the present contents of the map, and then its contents after each change. It reads a map of any
   * size in pages, waits through outages, and reads the map again if it falls behind the history. The stream
   * ends and fails like that of `watch`.
   *
   * @example
   * ```ts
   * import { map } from 'quorate-raft/machines'
   * import { openNode } from 'quorate-raft/node'
   *
   * const node = await openNode({
   *   name: 'app-0',
   *   directory: 'data/flags',
   *   machines: { flags: map<boolean>() },
   * })
   * for await (const { entries } of node.machines.flags.follow()) console.log(entries)
   * ```
   */
  follow(options?: FollowOptions): AsyncIterableIterator<Followed<Value>>
}

/** These limits bound the time for which one call blocks the event loop. */
const maxUpdates = 1000
const maxPageEntries = 10_000
const maxPageBytes = 2 ** 20

const anyValue = { expected: 'any value', accepts: () => true }

/**
 * Returns a replicated map, with compare-and-set, atomic updates of several keys, expiry and watch.
 *
 * @example
 * ```ts
 * import { map } from 'quorate-raft/machines'
 * import { openNode } from 'quorate-raft/node'
 *
 * const node = await openNode({
 *   name: 'app-0',
 *   directory: 'data/flags',
 *   machines: { flags: map<boolean>() },
 * })
 * await node.machines.flags.set('dark-mode', true, { ttlMs: 60_000 })
 * await node.stop()
 * ```
 * @experimental
 */
export function map<Value, Input = Value>(
  options: MapOptions<Value, Input> = {},
): Machine<MapClient<Value, Input>, { values: Table<Value> }> {
  checkOptions(options, {
    schema: anyValue,
    history: { expected: 'an object', accepts: (value) => typeof value === 'object' },
  })
  if (options.schema !== undefined) assertSchema('schema', options.schema)

  const valueSchema = options.schema ?? schema<Value>('a value', (value) => value !== undefined)
  const setOptions = optionsSchema<SetOptions>({ ttlMs: positiveInteger })
  const noOptions = schema('no options; set `ttlMs` in each update', (value) => typeof value !== 'object')

  const { resolved } = defineMachine({
    kind: 'map',
    state: () => ({ values: table<Value>() }),
    eventKey: (change: MapChange<Value>) => change.key,
    history: options.history,
    commands: {
      set(context, key: string, value: Value, { ttlMs }: SetOptions = {}) {
        write(context, key, value, ttlMs)
      },
      delete(context, key: string) {
        const existed = context.state.values.has(key)
        write(context, key, undefined)
        return existed
      },
      compareAndSet(context, key: string, expected?: Value, value?: Value, { ttlMs }: SetOptions = {}) {
        if (!isEqual(context.state.values.get(key), expected)) return false
        write(context, key, value, ttlMs)
        return true
      },
      update(context, updates: readonly MapUpdate<Value>[]) {
        if (
          updates.some(
            (one) => 'expected' in one && !isEqual(context.state.values.get(one.key), one.expected),
          )
        )
          return false
        for (const one of updates) if ('value' in one) write(context, one.key, one.value, one.ttlMs)
        return true
      },
    },
    queries: {
      get: ({ state }, key: string) => state.values.get(key),
      list: ({ state, position }, range: TableRange = {}) => ({ ...readPage(state.values, range), position }),
    },
    onTimer({ state, emit }, key) {
      state.values.delete(key)
      emit({ type: 'expire', key })
    },
    schemas: {
      set: [text, valueSchema, setOptions],
      delete: [text],
      compareAndSet: [text, undefined, optional(valueSchema), setOptions],
      update: [updatesSchema(optional(valueSchema)), noOptions],
      get: [text],
      list: [
        optionsSchema<TableRange>({
          prefix: string,
          after: string,
          before: string,
          reverse: boolean,
          limit: positiveInteger,
        }),
      ],
    },
    client(machine, context): MapClient<Value, Input> {
      // The compiler cannot resolve the types of the methods for a generic value.
      const methods = machine as unknown as Omit<MapClient<Value, Input>, 'follow'>
      return { ...methods, follow: (followOptions) => follow(methods, context, followOptions) }
    },
  })

  // The handlers accept any value, so they need not share a release with the schema. An older leader's schema
  // would drop the new fields of a value.
  return { resolved: { ...resolved, schemas: new Map(), memberSchemas: resolved.schemas } }
}

function write<Value>(
  { state, emit, setTimer, clearTimer }: CommandContext<{ values: Table<Value> }, MapChange<Value>>,
  key: string,
  value: Value | undefined,
  ttlMs?: number,
): void {
  if (value !== undefined) {
    emit({ type: 'set', key, value })
    state.values.set(key, value)
  } else if (state.values.has(key)) {
    state.values.delete(key)
    emit({ type: 'delete', key })
  }
  if (value === undefined || ttlMs === undefined) clearTimer(key)
  else setTimer(key, { afterMs: ttlMs })
}

function readPage<Value>(values: ReadonlyTable<Value>, range: TableRange): Omit<MapPage<Value>, 'position'> {
  const { limit, ...bounds } = range
  const codec = jsonCodec()
  const entries: [string, Value][] = []
  let bytes = 0
  for (const key of values.keys(bounds)) {
    if (entries.length === limit || entries.length === maxPageEntries || bytes >= maxPageBytes) {
      if (limit !== undefined) return { entries, more: true }
      // A caller that expects all entries would take a page for the whole range.
      const summary = `Cannot list the range in one call, because a page ends after ${entries.length} of its entries`
      const fix =
        'Pass `limit`, and while the result has `more`, continue with its last key as `after`, or as `before` with `reverse`'
      throw new CommandRejectedError('range-too-large', { message: `${summary}. ${fix}` })
    }
    const entry: [string, Value] = [key, values.get(key) as Value]
    entries.push(entry)
    bytes += codec.encode(entry).length
  }
  return { entries, more: false }
}

/**
 * Compares values of the default codec. The order of properties does not matter, but that of collections
 * does.
 */
function isEqual(a: unknown, b: unknown): boolean {
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return Object.is(a, b)
  if (Object.prototype.toString.call(a) !== Object.prototype.toString.call(b)) return false
  if (a instanceof Date) return Object.is(Number(a), Number(b))
  if (Symbol.iterator in a) {
    const [first, second] = [[...(a as Iterable<unknown>)], [...(b as Iterable<unknown>)]]
    return first.length === second.length && first.every((item, i) => isEqual(item, second[i]))
  }
  const properties = new Map(Object.entries(b))
  return (
    Object.keys(a).length === properties.size &&
    Object.entries(a).every(([name, item]) => properties.has(name) && isEqual(item, properties.get(name)))
  )
}

function updatesSchema<Value>(values: StandardSchema<Value | undefined>): StandardSchema<MapUpdate<Value>[]> {
  const validate = (input: unknown): SchemaResult<MapUpdate<Value>[]> => {
    const updates = input as readonly MapUpdate<Value>[]
    if (
      !Array.isArray(input) ||
      updates.some((one) => typeof (one as Partial<typeof one> | null)?.key !== 'string')
    )
      return { issues: [{ message: 'expected an array of objects with a string as `key`' }] }
    if (updates.length > maxUpdates)
      return { issues: [{ message: `expected at most ${maxUpdates} updates, got ${updates.length}` }] }
    const output: MapUpdate<Value>[] = []
    for (const [i, one] of updates.entries()) {
      checkOptions(one, { key: string, value: anyValue, expected: anyValue, ttlMs: positiveInteger })
      if (one.ttlMs !== undefined && one.value === undefined)
        return { issues: [{ message: 'expected a `value` to store with `ttlMs`', path: [i] }] }
      if (!('value' in one || 'expected' in one))
        return { issues: [{ message: 'expected the property `value` or `expected`', path: [i] }] }
      const result = runSchema(values, one.value)
      if (result.issues !== undefined)
        return {
          issues: result.issues.map(({ message, path }) => ({ message, path: [i, 'value', ...path] })),
        }
      output.push('value' in one ? { ...one, value: result.value } : one)
    }
    return { value: output }
  }
  return { '~standard': { validate } }
}
