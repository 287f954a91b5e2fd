/** A unit test can call `apply` directly. Run it with `node --test seats.test.ts`. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Seats } from './seats.ts'

await test('a hold expires', () => {
  const seats = new Seats()
  const at = (elapsed: number) => ({ revision: 1, term: 1, timestamp: 0, elapsed, version: 1 })
  seats.apply({ type: 'hold', seat: 'A1', customer: 'ann', ttlMs: 100 }, at(0))
  assert.equal(seats.query('A1')?.state, 'held')
  assert.throws(() => seats.apply({ type: 'buy', seat: 'A1', customer: 'ann' }, at(100)), {
    reason: 'not-held',
  })
})
