/** The machines of the service. A deployment edits this code: see `release`. */

import { randomUUID } from 'node:crypto'
import { CommandRejectedError } from 'quorate-raft/cluster'
import { defineMachine, locks, map, scheduler, table } from 'quorate-raft/machines'

/**
 * Each deployment rewrites this number in the program's text. That changes the fee, without a version or a
 * migration.
 */
const release = 1

export const accountCount = 20
export const openingBalance = 1000
export const jobIntervalMs = 2000

interface Transfer {
  readonly id: number
  readonly from: number
  readonly to: number
  readonly amount: number
}

export interface Receipt extends Transfer {
  /** Counts the applied transfers from 1. */
  readonly sequence: number
  readonly release: number
  readonly fee: number
  /** The account that receives the fee. */
  readonly collector: number
  readonly reference: string
  /** The balance of `from` after the transfer. */
  readonly balance: number
}

export interface Statement {
  readonly sequence: number
  readonly balances: readonly number[]
  /** The receipts that have not been archived, in order. */
  readonly journal: readonly Receipt[]
}

const accounts = Array.from({ length: accountCount }, (_, account) => `${account}`)
const journalKey = (sequence: number): string => `${sequence}`.padStart(10, '0')

const bank = defineMachine({
  state: () => ({
    sequence: 0,
    accounts: table(accounts.map((account) => [account, { balance: openingBalance }] as const)),
    journal: table<Receipt>(),
  }),
  commands: {
    transfer({ state, emit }, transfer: Transfer): Receipt {
      const account = (number: number) => state.accounts.get(`${number}`) as { balance: number }
      const fee = release + Math.floor(Math.random() * 10 * release)
      const collector = Math.floor(Math.random() * accountCount)
      account(transfer.from).balance -= transfer.amount + fee
      account(transfer.to).balance += transfer.amount
      account(collector).balance += fee
      const { balance } = account(transfer.from)
      const sequence = ++state.sequence
      const receipt = { ...transfer, sequence, release, fee, collector, reference: randomUUID(), balance }
      state.journal.set(journalKey(sequence), receipt)
      emit(receipt)
      // The command throws only after its writes, so that a missing rollback leaves a trace.
      if (balance < 0) throw new CommandRejectedError('insufficient-funds')
      if (Math.random() < 0.05) throw new CommandRejectedError('declined')
      if (Math.random() < 0.02) throw new Error('a deliberate bug in the command')
      return receipt
    },
    archive({ state }, sequence: number): void {
      for (const key of Array.from(state.journal.keys({ limit: 5000 })))
        if (key <= journalKey(sequence)) state.journal.delete(key)
    },
  },
  queries: {
    statement: ({ state }): Statement => ({
      sequence: state.sequence,
      balances: accounts.map((account) => state.accounts.get(account)?.balance as number),
      journal: Array.from(state.journal, ([, receipt]) => receipt),
    }),
  },
})

/** What the holders of the lock and the runs of the job work on. */
const resource = defineMachine({
  state: () => ({ token: 0, holders: 0, slot: 0, slots: 0, missedSlots: 0 }),
  commands: {
    /** Returns false if a later holder of the lock has used the resource. */
    use({ state }, token: number): boolean {
      if (token > state.token) state.holders++
      state.token = Math.max(state.token, token)
      return token === state.token
    },
    recordSlot({ state }, slot: number): void {
      if (slot <= state.slot) return
      if (state.slots++ > 0) state.missedSlots += (slot - state.slot) / jobIntervalMs - 1
      state.slot = slot
    },
  },
  queries: { usage: ({ state: { holders, slots, missedSlots } }) => ({ holders, slots, missedSlots }) },
})

export const machines = { bank, resource, values: map<string>(), locks: locks(), jobs: scheduler() }

/** Each process follows the keys of `values` with this prefix, which are the first 1,000. */
export const followedPrefix = 'key-0000'
