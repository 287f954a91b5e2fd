import { describe, expect, test } from 'vitest'
import { ReadOnly } from '../../../src/core/raft/read-only.ts'
import { bytes } from '../../support/entries.ts'

const read = (text: string) => ({ from: 1, context: bytes(text) })

test('recordSent discards the send times of rounds that are too old to support a lease', () => {
  const reads = new ReadOnly()
  reads.nextRound()
  reads.recordSent(5, 0)
  reads.nextRound()
  reads.recordSent(6, 5)
  expect(reads.leaseStart(1)).toBe(5)
  reads.nextRound()
  reads.recordSent(7, 6)
  expect(reads.leaseStart(1)).toBe(null)
})

describe('pending reads (thesis §6.4)', () => {
  test('are confirmed in order by their own round or a later one', () => {
    const reads = new ReadOnly()
    for (const [i, name] of ['a', 'b', 'c'].entries()) {
      reads.add(read(name), i)
      reads.nextRound()
    }
    expect(reads.confirm(2).map(({ index }) => index)).toEqual([0, 1])
    expect(reads.confirm(9).map(({ index }) => index)).toEqual([2])
  })

  // Guards against copying the queue on each confirmation.
  test('can be confirmed one at a time from a queue of 150,000', () => {
    const reads = new ReadOnly()
    const count = 150_000
    for (let i = 0; i < count; i++) {
      reads.add(read('a'), i)
      reads.nextRound()
    }
    let confirmed = 0
    for (let round = 0; round < count; round++) confirmed += reads.confirm(round).length
    expect([confirmed, reads.pending().length]).toEqual([count - 1, 1])
  })
})

describe('acknowledgments', () => {
  test('keep the highest round for each peer', () => {
    const reads = new ReadOnly()
    reads.acknowledge(2, 7)
    reads.acknowledge(2, 3)
    expect([reads.acknowledgedRound(2), reads.acknowledgedRound(3)]).toEqual([7, 0])
  })
})

describe('a lease (thesis §6.4.1)', () => {
  test('starts at the tick of its round, even with several rounds per tick', () => {
    const reads = new ReadOnly()
    for (const tick of [10, 10, 10, 11, 11]) {
      reads.nextRound()
      reads.recordSent(tick, 0)
    }
    expect([1, 2, 3, 4, 5].map((round) => reads.leaseStart(round))).toEqual([10, 10, 10, 11, 11])
  })

  test('cannot be based on an expired round', () => {
    const reads = new ReadOnly()
    for (const tick of [10, 20, 30]) {
      reads.nextRound()
      reads.recordSent(tick, tick - 5)
    }
    expect(reads.leaseStart(2)).toBeNull()
    expect(reads.leaseStart(3)).toBe(30)
  })
})
