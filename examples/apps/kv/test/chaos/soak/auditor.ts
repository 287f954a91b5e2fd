import { isDeepStrictEqual } from 'node:util'
import { accountCount, openingBalance, type Receipt, type Statement } from './machines.ts'
import type { Outcome } from './service-process.ts'

/** Compares what the callers of `transfer` saw with the bank's journal, and the journal with the balances. */
export class Auditor {
  readonly violations: string[] = []
  readonly counts = { acknowledged: 0, rejected: 0, refused: 0, unknown: 0 }
  /** The applied transfers by id. */
  readonly journal = new Map<number, Receipt>()
  /** The last sequence number that has been audited, and the highest one that a caller has seen. */
  sequence = 0
  acknowledgedSequence = 0
  readonly #balances = Array.from({ length: accountCount }, () => openingBalance)
  readonly #outcomes = new Map<number, Outcome<Receipt>>()

  record(id: number, outcome: Outcome<Receipt>): void {
    this.counts[outcome.type]++
    this.#outcomes.set(id, outcome)
    if (outcome.type === 'acknowledged')
      this.acknowledgedSequence = Math.max(this.acknowledgedSequence, outcome.result.sequence)
  }

  /** Takes linearizable statements in the order in which they were read. */
  audit({ sequence, balances, journal }: Statement): void {
    for (const receipt of journal) if (receipt.sequence > this.sequence) this.#replay(receipt)
    if (sequence !== this.sequence)
      this.violations.push(`the bank counts ${sequence} transfers, but its journal had ${this.sequence}`)
    if (!isDeepStrictEqual(balances, this.#balances))
      this.violations.push(
        `after ${sequence} transfers, the balances are ${balances.join()} instead of ${this.#balances.join()}`,
      )
  }

  /** Call this after auditing a statement that was read after the last outcome. */
  checkOutcomes(): void {
    for (const [id, outcome] of this.#outcomes) {
      const receipt = this.journal.get(id)
      const expected = outcome.type === 'acknowledged' ? outcome.result : undefined
      if (outcome.type !== 'unknown' && !isDeepStrictEqual(receipt, expected))
        this.violations.push(
          `the caller of transfer ${id} saw ${JSON.stringify(outcome)}, but the journal has ${JSON.stringify(receipt ?? null)}`,
        )
    }
  }

  #replay(receipt: Receipt): void {
    const { id, sequence, from, to, collector, amount, fee, balance } = receipt
    if (sequence !== this.sequence + 1)
      this.violations.push(`the journal continues with ${sequence} after ${this.sequence}`)
    if (this.journal.has(id)) this.violations.push(`transfer ${id} was applied twice`)
    this.sequence = sequence
    this.journal.set(id, receipt)
    const add = (account: number, change: number): number =>
      (this.#balances[account] = (this.#balances[account] as number) + change)
    add(to, amount)
    add(collector, fee)
    const expected = add(from, -amount - fee)
    if (balance !== expected)
      this.violations.push(`transfer ${id} reports a balance of ${balance} instead of ${expected}`)
  }
}
