import { expect, onTestFinished, test, vi } from 'vitest'
import { Machine } from '../machine.ts'
import { type RequestError, Requests } from '../requests.ts'

test('a full state fits in a snapshot, is still full after a restore, and accepts deletions', () => {
  const [machine, restored] = [new Machine(), new Machine()]
  const value = '\0'.repeat(65_536) // Six times as large in JSON.
  const results = Array.from({ length: 90 }, (_, i) => machine.apply({ type: 'set', key: `${i}`, value }))
  expect(results.findIndex((result) => result !== undefined)).toBe(85)
  const snapshot = machine.snapshot()
  expect(snapshot.length).toBeLessThan(32 * 2 ** 20)
  restored.restore(snapshot)
  expect(restored.apply({ type: 'set', key: 'new', value })).toMatchObject({ status: 507 })
  expect(restored.apply({ type: 'set', key: '0', value: null })).toBe(value)
  expect(restored.apply({ type: 'set', key: 'new', value })).toBeUndefined()
})

test('lost requests are limited in number, and end with an unknown outcome', async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const requests = new Requests()
  const run = () => requests.run(() => ({})).catch((error: unknown) => (error as RequestError).status)
  for (let round = 0; round < 2; round++) {
    const lost = Array.from({ length: 1024 }, run)
    expect(await run()).toBe(503)
    vi.runAllTimers()
    expect(new Set(await Promise.all(lost))).toEqual(new Set([504]))
  }
})
