/**
 * The machine of the built-in application that changes between releases. Its commands fail halfway and use
 * random numbers, so that the serial model can check their rollback and their effects.
 */

import { CommandRejectedError } from '../../../../src/common/api/errors.ts'
import type { MachineClient } from '../../../../src/machines/api/client.ts'
import { type CommandContext, defineMachine, type Machine } from '../../../../src/machines/api/definition.ts'
import type { Migration } from '../../../../src/machines/api/migration.ts'
import { type Table, table, type TableRange } from '../../../../src/machines/data/table.ts'
import { mix, type Rng } from '../../common/env/rng.ts'
import { expectedFailure } from './simulated-machines.ts'

interface State {
  accounts: Table<{ balance: number }>
  readonly totals: { sent: number }
  transfers: number
  fees?: number
}

type Context = CommandContext<State, { account: string; balance: number }>

interface Commands {
  transfer(context: Context, from: string, to: string, amount: number): unknown
  close(context: Context, opened: string, range: TableRange): unknown
}

type Client = MachineClient<
  Commands & { transfers(context: never): number },
  { account: string; balance: number }
>

const commandsWith = (fee: number): Commands => ({
  transfer(context, from, to, amount) {
    const { state, setTimer, timestamp } = context
    const balance = credit(context, from, -amount - fee)
    state.totals.sent += amount
    if (fee > 0) state.fees = (state.fees as number) + fee
    setTimer(from, amount % 2 === 0 ? { afterMs: 20 * amount } : { at: timestamp + 20 * amount })
    if (balance < -30) throw new CommandRejectedError('insufficient', { details: balance })
    credit(context, to, amount)
    // It depends on the revision, so that a retry of a failed command can succeed.
    if ((amount + context.revision) % 4 === 0) throw expectedFailure
    // oxlint-disable-next-line no-restricted-globals, no-restricted-properties -- the simulator replaces both in a command
    return [++state.transfers, context.revision, context.version, Math.random(), Date.now()]
  },

  close(context, opened, range) {
    const { accounts } = context.state
    credit(context, opened, 1)
    const closed: [string, number][] = []
    for (const [account, { balance }] of accounts.entries(range)) {
      closed.push([account, balance])
      accounts.delete(account)
      context.clearTimer(account)
    }
    if (closed.length === 3) accounts.clear()
    if (accounts.size % 2 === 0 && context.revision % 2 === 0)
      throw new CommandRejectedError('even', { details: closed })
    return [closed, accounts.size]
  },
})

function credit({ state, emit }: Context, account: string, amount: number): number {
  if (!state.accounts.has(account)) state.accounts.set(account, { balance: 0 })
  const row = state.accounts.get(account) as { balance: number }
  row.balance += amount
  emit({ account, balance: row.balance })
  return row.balance
}

/** One migration of each form, and two that fail after they have converted some rows. */
const ledgerMigrations: readonly Migration<State>[] = [
  {
    name: 'halve',
    step({ state }) {
      state.accounts = table([...state.accounts].filter((_, i) => i % 2 === 1))
    },
  },
  { name: 'double', rows: { accounts: ({ balance }) => ({ balance: 2 * balance }) } },
  { name: 'bonus', step: addBonus },
  {
    name: 'faulty bonus',
    step(context, cursor) {
      if (cursor === '10') throw expectedFailure
      return addBonus(context, cursor)
    },
  },
  {
    // Another attempt may succeed.
    name: 'unreliable bonus',
    step(context, cursor) {
      if (cursor === '3' && context.state.transfers % 3 > 0) throw expectedFailure
      return addBonus(context, cursor)
    },
  },
]

interface Versions {
  readonly migrations?: Readonly<Record<number, Migration<State>>>
  readonly minVersion?: number | undefined
}

/**
 * Returns the migrations of the next release. A sixth of the runs have none. With two, the rollout skips a
 * release. The ledger runs on the old data if it has the `minVersion` 1, and is otherwise paused until one or
 * both migrations have run.
 */
export function ledgerVersions(seed: number): Versions {
  const pick = <T>(choice: number, items: readonly T[]): T =>
    items[(mix(seed, choice) >>> 0) % items.length] as T
  const first = pick(0, [...ledgerMigrations, undefined])
  if (first === undefined) return {}
  if (pick(1, [true, true, false])) return { migrations: { 2: first }, minVersion: pick(2, [1, undefined]) }
  return { migrations: { 2: first, 3: pick(3, ledgerMigrations) }, minVersion: pick(2, [1, 2, undefined]) }
}

/** Takes enough steps to overlap with snapshots and leader changes. */
function addBonus(
  context: Pick<CommandContext<State>, 'state' | 'setTimer' | 'clearTimer'>,
  cursor = '0',
): string | undefined {
  const { accounts, totals } = context.state
  const step = Number(cursor)
  if (step === 1) context.clearTimer('a')
  if (step === 2) context.setTimer('bonus', { at: 0 })

  const [, row] = [...accounts][step % (accounts.size || 1)] ?? []
  if (row !== undefined) row.balance++
  totals.sent++
  return step < 30 ? String(step + 1) : undefined
}

/**
 * The next release charges a fee, adds a field, and starts with other accounts. None of that needs its
 * migrations.
 */
export function ledger(release: 'previous' | 'next', versions: Versions = {}): Machine<Client> {
  const isNext = release === 'next'
  return defineMachine({
    state: (): State => ({
      accounts: table([['a', { balance: isNext ? 60 : 50 }]]),
      totals: { sent: 0 },
      transfers: 0,
      ...(isNext && { fees: 100 }),
    }),
    initialVersion: 1,
    eventKey: (event: { account: string; balance: number }) => event.account,
    history: { maxBytes: 2000 },
    commands: { ...commandsWith(Number(isNext)) },
    queries: { transfers: ({ state }) => state.transfers },
    onTimer(context, account) {
      if (credit(context, account, isNext ? 2 : 1) % 3 === 0) throw expectedFailure
    },
    ...versions,
  })
}

export function callLedger(client: Client, random: Rng): Promise<unknown> {
  const account = (): string => random.pick(['a', 'b', 'c']) + random.pick(['', '0', '1'])
  if (random.between(0, 7) === 0) return client.transfers()
  if (random.between(0, 3) > 0) return client.transfer(account(), account(), random.between(1, 40))
  const range = {
    prefix: random.pick(['', 'a', 'b']),
    after: random.pick([undefined, account()]),
    before: random.pick([undefined, account()]),
    reverse: random.pick([false, true]),
    limit: random.between(0, 3),
  }
  return client.close(account(), range)
}
