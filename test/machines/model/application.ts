/**
 * The releases of the application that the model runs. It has two machines, whose migrations interleave and
 * share a version.
 */

import assert from 'node:assert/strict'
import {
  type CommandContext,
  CommandRejectedError,
  defineMachine,
  type Machine,
  type Migration,
  type Table,
  table,
} from 'quorate-raft/machines'
import { z } from 'zod'

export const names = ['bank', 'shop'] as const
export const tables = ['accounts', 'cards'] as const
export const latestVersion = 4

export type Name = (typeof names)[number]
export type TableName = (typeof tables)[number]

export interface Release {
  /** It has the migrations up to this version. */
  readonly version: number
  /** Whether it declares that it handles the data of every earlier version. */
  readonly isCompatible: boolean
  /** Whether its migrations and its timer handler throw for {@link faultyKey}. */
  readonly isFaulty: boolean
}

/**
 * The migration to version N appends the digit N to each amount, so a row shows which migrations it has had,
 * and how often.
 */
export const migrationVersions: Readonly<Record<Name, readonly number[]>> = { bank: [2, 4], shop: [3, 4] }

/**
 * Returns the version of the machine's latest migration up to `version`, which is all that a handler can rely
 * on.
 */
export function shapeAt(name: Name, version: number): number {
  return Math.max(1, ...migrationVersions[name].filter((one) => one <= version))
}

/** Each migration comes with a new field, whose initial value the correction also corrects. */
export function addedFields(name: Name, { version, isFaulty }: Release): Record<string, string> {
  const versions = migrationVersions[name].filter((one) => one <= version)
  return Object.fromEntries(versions.map((one) => [`added${one}`, isFaulty ? 'faulty' : 'correct']))
}

/**
 * The first table takes more than one step of a migration, and the second has keys on both sides of the
 * cursor.
 */
export const initialKeys: Readonly<Record<TableName, string>> = { accounts: 'bcdefg', cards: 'ag' }
export const faultyKey = 'h'

/** A step of a migration converts about five rows, and the effects of three timers do not fit. */
export const maxEffectBytes = 2400
const timerEvent = '.'.repeat(700)

/** Consecutive releases accept different amounts. */
export const maxAmount = (version: number): number => 2 + (version % 2)

/** By the version of the release, which each schema adds to its output. */
const amountSchemas = Array.from({ length: latestVersion + 1 }, (_, version) =>
  z
    .number()
    .max(maxAmount(version))
    .transform((amount) => ({ amount, validatedBy: version })),
)

type State = Record<TableName, Table<{ amount: number }>> & { sum: number }

function add(state: State, name: TableName, key: string, amount: number): number {
  if (!state[name].has(key)) state[name].set(key, { amount: 0 })
  state.sum += amount
  return (state[name].get(key)!.amount += amount)
}

function migration(version: number, isFaulty: boolean): Migration<State> {
  const name = `append-${version}`
  const convert = ({ amount }: { amount: number }, key: string) => {
    if (isFaulty && key === faultyKey) throw new Error('faulty migration')
    return { amount: 10 * amount + version }
  }
  if (version !== 4) return { name, rows: { cards: convert, accounts: convert } }
  return {
    name,
    step({ state, setTimer, clearTimer }, cursor) {
      if (cursor === undefined) {
        clearTimer('a')
        setTimer('c', { at: 0 })
      }
      const current = cursor === undefined ? 'accounts' : 'cards'
      for (const [key, row] of state[current]) state[current].set(key, convert(row, key))
      return cursor === undefined ? 'cards' : undefined
    },
  }
}

/** @param onTimer - is told of each call of the timer handler */
export function machinesOf(
  release: Release,
  onTimer: (name: Name, key: string) => void,
): Record<Name, Machine> {
  const { version: releaseVersion, isCompatible, isFaulty } = release
  const rowsOf = (name: TableName) => table(Array.from(initialKeys[name], (key) => [key, { amount: 1 }]))
  const define = (name: Name): Machine =>
    defineMachine({
      state: (): State => ({
        accounts: rowsOf('accounts'),
        cards: rowsOf('cards'),
        sum: 0,
        ...addedFields(name, release),
      }),
      commands: {
        /**
         * Changes a row, and sets or clears its timer. An amount of 0 deletes the row, and a negative one is
         * rejected.
         */
        change(
          context: CommandContext<State>,
          tableName: TableName,
          key: string,
          { amount, validatedBy }: { amount: number; validatedBy: number },
          afterMs: number | null,
        ) {
          assert.equal(validatedBy, releaseVersion, 'The command has an argument of another release')
          const { state, emit, setTimer, clearTimer, timestamp, version } = context
          const result = add(state, tableName, key, amount)
          emit(key)
          if (afterMs === null) clearTimer(key)
          else setTimer(key, tableName === 'cards' ? { at: timestamp + afterMs } : { afterMs })
          if (amount === 0) state[tableName].delete(key)
          if (amount < 0) throw new CommandRejectedError('negative')
          return [result, shapeAt(name, version)]
        },
      },
      queries: { sum: ({ state, version }) => [state.sum, shapeAt(name, version)] },
      schemas: { change: [undefined, undefined, amountSchemas[releaseVersion]!] },
      onTimer({ state, emit }, key) {
        onTimer(name, key)
        add(state, 'cards', key, 1)
        emit(timerEvent)
        if (isFaulty && key === faultyKey) throw new Error('faulty timer')
      },
      initialVersion: 1,
      migrations: Object.fromEntries(
        migrationVersions[name]
          .filter((version) => version <= releaseVersion)
          .map((version) => [version, migration(version, isFaulty)]),
      ),
      ...(isCompatible && { minVersion: 1 }),
    })
  return { bank: define('bank'), shop: define('shop') }
}
