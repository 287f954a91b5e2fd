/** The memory of records: used again, unless it is much. */

import { expect, test } from 'vitest'
import { emptyState } from '../../../src/storage/wal/log-state.ts'
import { WriteQueue } from '../../../src/storage/wal/write-queue.ts'

/** Writes a record of so many bytes and a small one, and answers the memory that they and the next one have. */
function memoryAfter(size: number): readonly unknown[] {
  const queue = new WriteQueue(emptyState)
  const groups = [size, 10].map((length) => {
    const group = queue.take()
    group.bytes.raw(new Uint8Array(length))
    queue.reuse(group)
    return group
  })
  return [...groups, queue.filling].map(({ bytes }) => bytes)
}

test('the memory of a record that is written serves the next but one', () => {
  const [first, , third] = memoryAfter(1000)
  expect(third).toBe(first)
})

test('that of a large record is let go', () => {
  const [first, , third] = memoryAfter(2 ** 18)
  expect(third).not.toBe(first)
})
