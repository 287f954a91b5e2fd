/** The memory that the WAL's heap pacer holds. This file is not in `wal`, whose tests also run on Bun. */

import { syncBuiltinESMExports } from 'node:module'
import v8 from 'node:v8'
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import type { Entry } from '../../src/core/types.ts'
import { paceHeap, releaseHeapBlocks } from '../../src/storage/wal/heap-pacer.ts'
import { SimulatedFileSystem } from '../../tools/sim/common/env/file-system.ts'
import { retainedBytes } from '../support/gc.ts'
import { batchOf, openOn } from '../support/wal.ts'

const mebibyte = 2 ** 20
let heap = { heap_size_limit: 0, used_heap_size: 0 }

beforeEach(() => {
  heap = { heap_size_limit: 4096 * mebibyte, used_heap_size: 20 * mebibyte }
  const statistics = v8.getHeapStatistics()
  vi.spyOn(v8, 'getHeapStatistics').mockImplementation(() => ({ ...statistics, ...heap }))
  syncBuiltinESMExports()
  releaseHeapBlocks()
})

afterEach(() => {
  vi.restoreAllMocks()
  syncBuiltinESMExports()
})

function entriesOf(count: number, bytes: number): Entry[] {
  const data = new Uint8Array(bytes)
  return Array.from({ length: count }, (_, i) => ({ type: 'EntryNormal', term: 1, index: i + 1, data }))
}

/** Releases the blocks, and returns how many MiB that has freed. */
function heldMebibytes(): number {
  const before = retainedBytes()
  releaseHeapBlocks()
  return Math.abs(Math.round((before - retainedBytes()) / mebibyte))
}

test('a storage allocates blocks for large entries, and its close releases them', async () => {
  const storage = await openOn(new SimulatedFileSystem())
  const entries = entriesOf(128, 64 * 1024)
  const written = storage.write(batchOf({ entries }))
  expect(heldMebibytes()).toBe(4)
  await written

  paceHeap(entries)
  await storage.close()
  expect(heldMebibytes()).toBe(0)
})

test('the blocks have a bound', () => {
  for (let i = 0; i < 4; i++) paceHeap(entriesOf(64, mebibyte))
  expect(heldMebibytes()).toBe(8)
})

test('an idle process releases the blocks, and their timer does not keep it running', async () => {
  const timers = (): string[] => process.getActiveResourcesInfo().filter((type) => type === 'Timeout')
  const before = timers()
  paceHeap(entriesOf(64, mebibyte))
  expect(timers()).toEqual(before)

  const busyBytes = retainedBytes()
  await expect.poll(retainedBytes, { interval: 550, timeout: 10_000 }).toBeLessThan(busyBytes - 6 * mebibyte)
})

test('a large batch of small entries allocates nothing', () => {
  paceHeap(entriesOf(16_384, 1024))
  expect(heldMebibytes()).toBe(0)
})

test.each([
  ['a small heap', { heap_size_limit: 1024 * mebibyte }],
  ['an application with a large heap of its own', { used_heap_size: 512 * mebibyte }],
])('%s gets no blocks', (_, statistics) => {
  Object.assign(heap, statistics)
  paceHeap(entriesOf(64, mebibyte))
  expect(heldMebibytes()).toBe(0)
})

test.each(['bun', 'deno'])('%s gets no blocks', (runtime) => {
  process.versions[runtime] = '2.0.0'
  onTestFinished(() => void Reflect.deleteProperty(process.versions, runtime))
  paceHeap(entriesOf(64, mebibyte))
  expect(heldMebibytes()).toBe(0)
})
