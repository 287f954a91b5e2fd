/** The idempotency keys of restricted clients at format level 2. */

import { jsonCodec } from 'quorate-raft/cluster'
import { map } from 'quorate-raft/machines'
import { startTestCluster } from 'quorate-raft/testing'
import { expect, test } from 'vitest'
import { collidingText } from '../../../tools/support/crc-collision.ts'
import { atFirstLevel } from '../../support/format-level.ts'

const options = {
  seed: 1,
  logger: false,
  machines: { balances: map<number>(), limits: map<number>() },
  permissions: { orders: { limits: 'write' }, billing: { limits: 'write' } },
} as const

const encode = (...call: unknown[]): Uint8Array => jsonCodec().encode(call)
/** An increment of this key in `limits` has the CRC-32 of an increment of `ada` in `balances`. */
const forgedKey = collidingText(encode('balances', 'increment', 'ada', 5), (key) =>
  encode('limits', 'increment', key, 5),
)
const reused = { reason: 'idempotency-key-reused' }
const denied = (advice: string) => ({
  code: 'ERR_PERMISSION_DENIED',
  message: expect.stringContaining(advice) as string,
})

test('two clients can share a key', async () => {
  await using cluster = await startTestCluster(options)
  for (const name of ['orders', 'billing']) {
    const { limits } = (await cluster.connect({ name })).machines
    expect(await limits.with({ idempotencyKey: 'slot-1' }).increment('billed')).toBe(1)
  }
})

test("a client can neither read another caller's result nor pass for its command", async () => {
  await using cluster = await startTestCluster(options)
  const { balances } = (await cluster.leader()).machines
  const { limits } = (await cluster.connect({ name: 'orders' })).machines
  const deposit = (idempotencyKey: string) => balances.with({ idempotencyKey }).increment('ada', 5)
  const imitate = (idempotencyKey: string) => limits.with({ idempotencyKey }).increment(forgedKey, 5)

  await deposit('first')
  await expect(imitate('first')).rejects.toMatchObject(reused)
  await imitate('second')
  await expect(deposit('second')).rejects.toMatchObject(reused)
})

test.each([1, 1000])(
  'a cluster that is created with `holdVersion: %i` refuses a forged retry',
  async (holdVersion) => {
    await using cluster = await startTestCluster({ ...options, holdVersion })
    const { balances, limits } = (await cluster.leader()).machines
    await balances.with({ idempotencyKey: 'k' }).increment('ada', 5)
    await expect(limits.with({ idempotencyKey: 'k' }).increment(forgedKey, 5)).rejects.toMatchObject(reused)
  },
)

test('after the activation, only a key from before it needs the prefix', async () => {
  await using cluster = await startTestCluster({ ...options, ...atFirstLevel })
  const leader = await cluster.leader()
  const { limits } = (await cluster.connect({ name: 'orders' })).machines
  const increment = (idempotencyKey: string, key = 'n') => limits.with({ idempotencyKey }).increment(key, 5)

  await leader.machines.balances.with({ idempotencyKey: 'deposit' }).increment('ada', 5)
  expect(await increment('orders:1')).toBe(5)
  await expect(increment('shared')).rejects.toMatchObject({
    ...denied('run `quorate-raft activate`'),
    applied: 'no',
  })

  await leader.activateVersion()
  await cluster.advance(1000)
  expect(await increment('shared')).toBe(10)
  expect(await increment('shared')).toBe(10)
  expect(await increment('orders:1')).toBe(5)
  const inDoubt = increment('deposit', forgedKey)
  await expect(inDoubt).rejects.toMatchObject(denied('used before format level 2'))
  await expect(inDoubt).rejects.not.toHaveProperty('applied')
})
