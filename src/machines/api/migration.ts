/** The two forms in which a definition declares a migration. */

import { OptionsError } from '../../base/errors.ts'
import { isObject } from '../../base/validate.ts'
import type { Table } from '../data/table.ts'
import type { TimerOptions } from '../data/timers.ts'

/** The names of the tables of a state. `State extends unknown` applies the type to each member of a union. */
type TableNames<State> = State extends unknown
  ? { [Name in keyof State]: State[Name] extends Table<infer _> ? Name : never }[keyof State]
  : never

type RowOf<State, Name> = State extends unknown
  ? Name extends keyof State
    ? State[Name] extends Table<infer Row>
      ? Row
      : never
    : never
  : never

/**
 * Converts the data of a machine to the next version. Like a command, a migration is synchronous, has no side
 * effects, and may run more than once. Each step has the limits of a command, so convert a large table in
 * pages, as in the example. Never rename a migration that has run, or change what it does.
 *
 * @remarks
 * If a later change to a row type makes an old migration fail to compile, cast its result, but do not change
 * what it does.
 *
 * The `name` must not be empty, and is stored with the data. A member whose code has another migration for
 * the same version refuses to start. If two branches of the code have used one version, the one that is
 * deployed second needs the next version. After a rollback, the version and the name are free again.
 *
 * The steps change a copy of the data, which replaces the data after the last step, so the machine may need
 * twice its memory meanwhile. If the leader changes or a member is rolled back before then, the next attempt
 * starts from the old data, and again needs all members.
 *
 * If the migration throws or exceeds the quota, the data stays as it was, and the machine's `problem` in
 * `node.metrics().machines` is `migration-failed`. If a step was only too slow, the leader tries again by
 * itself, at intervals that double. A migration also fails if it forgets to move a renamed field or to set a
 * new property, and the machine then refuses its calls even if `minVersion`, the earliest version that its
 * code handles, covers the old data. If an earlier migration of the same release has completed, the initial
 * value of each new field that it has used is already stored, and only a migration can change that value.
 *
 * A timer keeps its key through a migration. If the keys of the rows change, move the timers in a step, with
 * `clearTimer` and `setTimer`. A step cannot read a timer's deadline, so store each deadline in its row.
 *
 * The results that idempotency keys have stored are not converted. A retry fails with a `ResultOutdatedError`
 * if the stored result is older than the caller's `minVersion`. A stored rejection is returned unchanged,
 * with its old `details`.
 *
 * @example
 * ```ts
 * import type { Migration, Table } from 'quorate-raft/machines'
 *
 * type State = { orders: Table<{ customer: string }>; byCustomer: Table<string> }
 *
 * // Fills an index. Each page is limited by its size, so that large rows fit too.
 * export const index: Migration<State> = {
 *   name: 'index',
 *   step({ state }, after) {
 *     let size = 0
 *     for (const [id, order] of state.orders.entries({ after })) {
 *       state.byCustomer.set(`${encodeURIComponent(order.customer)}/${id}`, id)
 *       size += 100 + JSON.stringify(order).length
 *       if (size > 50_000) return id
 *     }
 *     return undefined // The migration is complete.
 *   },
 * }
 * ```
 * @experimental
 */
export type Migration<State, Event = never> = {
  /**
   * Converts an event of the previous version for a watcher, and returns the new event, as in
   * `({ euros, ...rest }: OldEvent) => ({ ...rest, cents: 100 * euros })`. `'unchanged'` declares that the
   * events keep their shape and unit. Without this property, a watcher throws `incompatible-data` at an event
   * from before this migration.
   *
   * @remarks
   * The function runs in the watcher's process. A watcher meets old events during the rollout, and when it
   * resumes from an earlier position.
   *
   * Even without this property, a watcher does not throw if its `minVersion` covers the old event. It
   * receives the event unconverted, and the item's `version` identifies the shape. A client that lacks this
   * migration cannot convert later events back, so its watchers throw `outdated-client` at the first of them,
   * unless this property is `'unchanged'`.
   *
   * The stored events stay as they are, so positions remain valid, `key` and `prefix` select by the original
   * key, and `events` may be added to a migration that has already run.
   */
  readonly events?: ((event: never) => Event) | 'unchanged' | undefined
} &
  /**
   * Converts tables of any size. Each function returns the row, even if the function has changed the row in
   * place or has left it unchanged. A result that is probably a mistake, such as `undefined`, `null`, a part
   * of the row, or a number for an object, fails the migration. If a part of the row is intended, return
   * a copy of it. For the other results, or to delete rows, use `step`.
   */
  (
    | {
        readonly name: string
        /** A function for each table to convert, by the name of the table. */
        readonly rows: {
          readonly [Name in TableNames<State>]?: (row: RowOf<State, Name>, key: string) => RowOf<State, Name>
        }
      }
    /**
     * Converts the state in place, and may assign and delete fields. `step` returns nothing when the
     * conversion is complete. To convert a large state in parts, `step` returns the cursor for its next call.
     */
    | {
        readonly name: string
        /** Converts the next part. `cursor` is `undefined` in the first call. */
        readonly step: (
          context: {
            readonly state: State
            /**
             * Like the `setTimer` of a command, but the machine needs no `onTimer`. The timer is set only if
             * the migration completes.
             */
            readonly setTimer: (key: string, when: TimerOptions) => void
            /** Cancels a timer if the migration completes. */
            readonly clearTimer: (key: string) => void
          },
          cursor: string | undefined,
        ) => string | undefined | void
      }
  )

export type StepContext = Parameters<Extract<Migration<unknown>, { step: unknown }>['step']>[0]

export type RowFunction = (row: unknown, key: string) => unknown

export type RowConverters = Readonly<Record<string, RowFunction>>

/** A migration without the types of its machine. */
export type AnyMigration = Pick<Migration<unknown, unknown>, 'events'> &
  (
    | { readonly name: string; readonly rows: RowConverters }
    | { readonly name: string; readonly step: (context: StepContext, cursor?: string) => unknown }
  )

export type VersionedMigration = readonly [version: number, migration: AnyMigration]

/**
 * Validates the form of a migration, and returns its functions.
 * @param option - the name of the migration's option, for error messages
 * @throws OptionsError if the migration has no name, has neither of the two forms, or has invalid `events`
 */
export function functionsOf(option: string, migration: unknown): unknown[] {
  const properties = isObject(migration) ? (migration as Record<string, unknown>) : {}
  const { name, rows, step, events = 'unchanged', ...rest } = properties
  if (events !== 'unchanged' && typeof events !== 'function')
    throw new OptionsError(`${option}.events`, "a function or 'unchanged'", events)
  const conversions = events === 'unchanged' ? [] : [events]
  if (typeof name === 'string' && name.trim() !== '' && Object.keys(rest).length === 0) {
    if (isObject(rows) && step === undefined) return [...(Object.values(rows) as unknown[]), ...conversions]
    if (rows === undefined && step !== undefined) return [step, ...conversions]
  }
  throw new OptionsError(option, '{ name, rows } or { name, step }, with a name that is not empty', migration)
}
