/** A write past the limit of a call is refused for its size, before all of it is encoded. */

import { map } from 'quorate-raft/machines'
import { expect, test, vi } from 'vitest'
import { toIssues } from '../../../../src/machines/api/issues.ts'
import { callerTest } from '../../callers.ts'

const machines = { values: map<unknown>() }
const options = { maxCommandBytes: 100_000 }
const tooLarge = {
  code: 'ERR_INVALID_ARGUMENT',
  message: expect.stringContaining('`maxCommandBytes`') as string,
}

/** Returns a value that counts how often it is read. */
function counted(text: string) {
  const read = vi.fn(() => text)
  return { read, value: Object.defineProperty({}, 'text', { get: read, enumerable: true }) }
}

callerTest('an update stops encoding at the limit', async (_, start) => {
  const [
    {
      machines: { values },
    },
  ] = await start(machines, options)
  for (const name of ['value', 'expected']) {
    const { read, value } = counted('x'.repeat(60_000))
    const updates = Array.from({ length: 1000 }, (_item, i) => ({ key: `${i}`, value: 1, [name]: value }))
    await expect(values.update(updates)).rejects.toMatchObject({
      ...tooLarge,
      machine: 'values',
      method: 'update',
    })
    expect(read.mock.calls.length).toBeLessThan(25)
  }

  // An unsupported value has no size, and must not be tried again for each key either.
  const { read, value } = counted('x')
  const updates = Array.from({ length: 1000 }, (_item, i) => ({ key: `${i}`, value: [value, () => {}] }))
  await expect(values.update(updates)).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT' })
  expect(read.mock.calls.length).toBeLessThan(5)
})

callerTest('bytes that cannot be stored are never read as an encoding', async (_, start) => {
  const [
    {
      machines: { values },
    },
  ] = await start(machines, options)
  class Special extends Uint8Array {}
  const writes = (value: unknown) => [
    values.set('key', value),
    values.compareAndSet('key', value, 1),
    values.compareAndSet('key', undefined, value),
    values.update([{ key: 'key', value }]),
    values.register('key', value),
  ]
  const outcomes = (value: unknown) =>
    Promise.all(writes(value).map((write) => write.catch((error: unknown) => error)))
  for (const error of await outcomes(Buffer.alloc(200_000, 'secret'))) expect(error).toMatchObject(tooLarge)
  for (const error of await outcomes(Special.from(Buffer.from('123'))))
    expect(error).toMatchObject({
      code: 'ERR_INVALID_ARGUMENT',
      message: expect.stringContaining('Special') as string,
    })
  expect((await values.list()).entries).toEqual([])
})

callerTest('a call just below the limit is applied', async (_, start) => {
  const [
    {
      machines: { values },
    },
  ] = await start(machines, options)
  // Its items count for more than the limit before they are encoded.
  const zeros = Array.from({ length: 49_000 }, () => 0)
  for (const value of [zeros, 'x'.repeat(99_000), new Uint8Array(99_000)]) {
    await values.set('key', value)
    expect(await values.get('key')).toEqual(value)
  }
  const half = new Uint8Array(49_000)
  expect(await values.update(['a', 'b'].map((key) => ({ key, value: half })))).toBe(true)
  // A comparison may have a value that no key can hold.
  expect(await values.compareAndSet('a', { total: NaN }, half)).toBe(false)
})

test('the issue of a schema hides a bigint without converting a huge one', () => {
  expect(toIssues([{ message: 'got 123456' }], 123_456n)).toEqual([{ message: 'got …', path: [] }])
  const convert = vi.spyOn(globalThis, 'String')
  const issues = toIssues([{ message: 'too large' }], 1n << 100_000n)
  const conversions = convert.mock.calls.filter(([value]) => typeof value === 'bigint').length
  convert.mockRestore()
  expect([issues, conversions]).toEqual([[{ message: 'too large', path: [] }], 0])
})
