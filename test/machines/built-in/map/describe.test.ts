import { map } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { callerTest } from '../../callers.ts'

callerTest(
  'describe returns the remaining time to live, and whether a key is registered',
  async (cluster, start) => {
    const [{ machines }, other] = await start({ values: map<unknown>() })
    const { values } = machines
    expect(await values.describe('key')).toBeUndefined()

    const bytes = new Uint8Array(5000)
    await values.set('key', bytes, { ttlMs: 10_000 })
    const entry = await values.getEntry('key')
    expect(Object.keys(entry!)).toEqual(['value', 'revision'])
    await cluster.sleep(4000)
    expect(await values.describe('key')).toEqual({
      value: bytes,
      revision: entry!.revision,
      expiresInMs: expect.closeTo(6000, -3) as number,
      isRegistered: false,
    })
    await cluster.sleep(6500)
    expect(await values.describe('key')).toBeUndefined()

    await values.register('key', 1)
    expect(await values.with({}).describe('key')).toMatchObject({
      value: 1,
      expiresInMs: null,
      isRegistered: true,
    })
    await other.machines.values.set('key', 2)
    expect(await values.describe('key')).toMatchObject({ value: 2, expiresInMs: null, isRegistered: false })
  },
)
