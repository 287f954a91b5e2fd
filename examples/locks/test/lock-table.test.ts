import { expect, test } from 'vitest'
import { type Command, LockTable } from '../lock-table.ts'

function create() {
  const table = new LockTable()
  let revision = 0
  const at = (elapsed: number, command: Command) =>
    table.apply(command, { revision: ++revision, term: 1, timestamp: 0, elapsed, version: 1 })
  return { table, at }
}

const name = 'report'
const acquire = (owner: string, ttlMs = 100): Command => ({ type: 'acquire', name, owner, ttlMs })
const rejection = (fields: object): Error => expect.objectContaining(fields) as Error

test('grants a lock to another owner only once it has expired, with a higher token', () => {
  const { at } = create()
  expect(at(0, acquire('ann'))).toEqual([{ name, owner: 'ann', token: 1, expiresAt: 100 }])
  expect(() => at(99, acquire('bob'))).toThrow(
    rejection({ reason: 'held', details: { owner: 'ann', remainingMs: 1 } }),
  )
  expect(at(100, acquire('bob'))).toEqual([{ name, owner: 'bob', token: 3, expiresAt: 200 }])
})

test('keeps the token and never shortens the lock when its holder retries or renews', () => {
  const { at } = create()
  at(0, acquire('ann'))
  expect(at(10, acquire('ann'))).toMatchObject([{ token: 1, expiresAt: 110 }])
  expect(at(20, { type: 'renew', name, token: 1, ttlMs: 500 })).toMatchObject([{ token: 1, expiresAt: 520 }])
  expect(at(30, acquire('ann'))).toMatchObject([{ token: 1, expiresAt: 520 }])
  expect(at(520, acquire('ann'))).toMatchObject([{ token: 5 }])
})

test.each(['renew', 'release'] as const)('rejects %s with a wrong or expired token', (type) => {
  const { at } = create()
  at(0, acquire('ann'))
  expect(() => at(1, { type, name, token: 2, ttlMs: 100 })).toThrow(rejection({ reason: 'not-holder' }))
  expect(() => at(100, { type, name, token: 1, ttlMs: 100 })).toThrow(rejection({ reason: 'not-holder' }))
})

test('deletes only expired locks, and restores the others from a snapshot', () => {
  const { table, at } = create()
  const expired = at(0, acquire('ann'))
  const kept = at(0, { type: 'acquire', name: 'other', owner: 'bob', ttlMs: 101 })
  expect(at(100, { type: 'expire' })).toEqual(expired)
  const copy = new LockTable()
  copy.restore(table.snapshot())
  expect(copy.query({ expiredBy: Infinity })).toEqual(kept)
})
