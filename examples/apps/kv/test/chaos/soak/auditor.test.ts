import { expect, test } from 'vitest'
import { Auditor } from './auditor.ts'
import { accountCount, openingBalance, type Receipt } from './machines.ts'
import type { Outcome } from './service-process.ts'

const receipt: Receipt = {
  id: 7,
  from: 0,
  to: 1,
  amount: 10,
  sequence: 1,
  release: 1,
  fee: 2,
  collector: 2,
  reference: 'a',
  balance: openingBalance - 12,
}
const repeated: Receipt = { ...receipt, sequence: 2, balance: openingBalance - 24 }
const acknowledged: Outcome<Receipt> = { type: 'acknowledged', result: receipt }
const failed = (type: 'rejected' | 'refused' | 'unknown'): Outcome<Receipt> => ({ type, message: '' })

/** Returns the violations if the balances show the transfer `times` times. */
function violations(
  outcome: Outcome<Receipt>,
  journal: readonly Receipt[],
  times = journal.length,
): string[] {
  const auditor = new Auditor()
  const balances = Array.from(
    { length: accountCount },
    (_, i) => openingBalance + times * ([-12, 10, 2][i] ?? 0),
  )
  auditor.record(receipt.id, outcome)
  auditor.audit({ sequence: journal.length, balances, journal })
  auditor.checkOutcomes()
  return auditor.violations
}

test('accepts outcomes that match the journal', () => {
  expect(violations(acknowledged, [receipt])).toEqual([])
  expect(violations(failed('rejected'), [])).toEqual([])
  expect(violations(failed('unknown'), [])).toEqual([])
  expect(violations(failed('unknown'), [receipt])).toEqual([])
})

test.for([
  ['a lost transfer', () => violations(acknowledged, []), 'the journal has null'],
  ['a repeated transfer', () => violations(failed('unknown'), [receipt, repeated]), 'applied twice'],
  ['a different result', () => violations(acknowledged, [{ ...receipt, reference: 'b' }]), '"reference":"b"'],
  ['a rejected transfer that was applied', () => violations(failed('rejected'), [receipt]), 'rejected'],
  ['a refused transfer that was applied', () => violations(failed('refused'), [receipt]), 'refused'],
  [
    'a rejected transfer that was partly applied',
    () => violations(failed('rejected'), [], 1),
    'the balances are',
  ],
] as const)('detects %s', ([, run, message]) => {
  expect(run()).toEqual([expect.stringContaining(message)])
})
