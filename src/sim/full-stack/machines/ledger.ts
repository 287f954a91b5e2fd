/** The machine of the built-in application whose commands fail halfway, so that the serial model can check their rollback. */

import type { MachineClient } from '../../../machines/client.ts'
import { type CommandContext, defineMachine, type Machine } from '../../../machines/definition.ts'
import { type Table, table, type TableRange } from '../../../machines/table.ts'
import { CommandRejectedError } from '../../../node/api/errors.ts'
import type { WorkloadRandom } from '../application.ts'
import { expectedFailure } from './simulated-machines.ts'

interface State {
  readonly accounts: Table<{ balance: number }>
  readonly totals: { sent: number }
  transfers: number
}

type Context = CommandContext<State, { account: string; balance: number }>

interface Commands {
  transfer(context: Context, from: string, to: string, amount: number): number
  close(context: Context, opened: string, range: TableRange): unknown
}

type Client = MachineClient<Commands, { account: string; balance: number }>

const commands: Commands = {
  transfer(context, from, to, amount) {
    const { state, setTimer, timestamp } = context
    const balance = credit(context, from, -amount)
    state.totals.sent += amount
    setTimer(from, amount % 2 === 0 ? { afterMs: 20 * amount } : { at: timestamp + 20 * amount })
    if (balance < -30) throw new CommandRejectedError('insufficient', { details: balance })
    credit(context, to, amount)
    if (amount % 7 === 0) throw expectedFailure
    return ++state.transfers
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
    if (accounts.size % 2 === 0) throw new CommandRejectedError('even', { details: closed })
    return [closed, accounts.size]
  },
}

function credit({ state, emit }: Context, account: string, amount: number): number {
  if (!state.accounts.has(account)) state.accounts.set(account, { balance: 0 })
  const row = state.accounts.get(account) as { balance: number }
  row.balance += amount
  emit({ account, balance: row.balance })
  return row.balance
}

/** Version 2 replaces the table with one that has only the accounts in credit. */
export function ledger(version: 1 | 2): Machine<Client> {
  const migrate = ({ state }: Context): State => ({
    ...state,
    accounts: table([...state.accounts].filter(([, { balance }]) => balance > 0)),
  })
  return defineMachine({
    state: (): State => ({ accounts: table([['a', { balance: 50 }]]), totals: { sent: 0 }, transfers: 0 }),
    eventKey: (event: { account: string; balance: number }) => event.account,
    history: { maxEvents: 8 },
    commands: { ...commands },
    onTimer(context, account) {
      if (credit(context, account, 1) % 3 === 0) throw expectedFailure
    },
    migrations: version === 2 ? { 2: migrate } : {},
  })
}

export function callLedger(client: Client, random: WorkloadRandom): Promise<unknown> {
  const account = (): string => random.pick(['a', 'b', 'c']) + random.pick(['', '0', '1'])
  if (random.between(0, 3) > 0) return client.transfer(account(), account(), random.between(1, 40))
  const range = {
    prefix: random.pick(['', 'a', 'b']),
    after: random.pick([undefined, account()]),
    limit: random.between(0, 3),
  }
  return client.close(account(), range)
}
