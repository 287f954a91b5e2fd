import { defineMachine, type Fence, locks, map, scheduler } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { clusterTest } from '../../support/node-cluster.ts'
import { callerTest } from '../callers.ts'
import { start as startMembers } from '../cluster.ts'

const counter = defineMachine({
  state: () => ({ total: 0 }),
  commands: { add: ({ state }, amount: number) => (state.total += amount) },
  queries: { total: ({ state }) => state.total },
})
const machines = { counter, values: map<string>(), locks: locks(), otherLocks: locks(), jobs: scheduler() }
const lockLost = { name: 'RefusedError', reason: 'lock-lost', applied: 'no' }

callerTest('a fenced command runs only while its lock is held', async (_, start) => {
  const [{ machines: own }, { machines: other }] = await start(machines)
  const fence = await own.locks.acquire('writer')
  const fenced = own.values.with({ fence })
  await fenced.set('key', 'first')
  expect(await own.counter.with({ fence }).add(1)).toBe(1)

  await own.otherLocks.acquire('writer')
  await other.locks.forceRelease('writer')
  await expect(fenced.delete('key')).rejects.toMatchObject(lockLost)
  await other.locks.request('writer', async (lock) => {
    await other.values.with({ fence: lock }).set('key', 'second')
    await expect(fenced.set('key', 'stale')).rejects.toMatchObject({ ...lockLost, method: 'set' })
    await expect(own.counter.with({ fence }).add(1)).rejects.toMatchObject(lockLost)
  })
  expect([await own.values.get('key'), await own.counter.total()]).toEqual(['second', 1])
})

callerTest('a write that was cut off until the lock passed on is refused', async (cluster, start) => {
  const [deposed, { machines: successor }] = await start(machines)
  const fence = await deposed.machines.locks.acquire('writer')
  deposed.isolate()
  const write = deposed.machines.counter.with({ fence, timeoutMs: 60_000 }).add(1)
  write.catch(() => {})
  await cluster.sleep(4000)
  await successor.locks.acquire('writer')

  deposed.heal()
  await expect(write).rejects.toMatchObject(lockLost)
  expect(await successor.counter.total()).toBe(0)
})

clusterTest('a fence sees a release that is not committed yet', async (cluster) => {
  const on = await startMembers(cluster, machines)
  const fence = await on(1).locks.acquire('writer')
  const released = fence.release()
  await expect(on(1).counter.with({ fence }).add(1)).rejects.toMatchObject(lockLost)
  await released
})

callerTest('every kind of grant is a fence until it ends', async (cluster, start) => {
  const [{ machines: own }] = await start(machines)
  const fences: Fence[] = []
  const write = async (fence: Fence) => {
    await own.counter.with({ fence }).add(1)
    fences.push(fence)
  }

  await own.locks.request('a', { mode: 'shared' }, write)
  await own.otherLocks.acquire('b', { limit: 2 })
  await own.otherLocks.request('b', { limit: 2 }, write)
  const resigned = new AbortController()
  await own.locks
    .election('c', { signal: resigned.signal })
    .run((leadership) => write(leadership).then(() => resigned.abort()))
  const cancel = own.jobs.schedule('d', { everyMs: 1000 }, write)
  await cluster.until(() => fences.length === 4)
  cancel()
  await cluster.sleep(200)

  for (const fence of fences) await expect(write(fence)).rejects.toMatchObject(lockLost)
  expect(await own.counter.total()).toBe(4)
})

callerTest('an idempotency key ignores the fence, and does not store its refusal', async (_, start) => {
  const [{ machines: own }] = await start(machines)
  const add = (idempotencyKey: string, fence: Fence) => own.counter.with({ idempotencyKey, fence }).add(1)
  const lost = await own.locks.acquire('writer')
  expect(await add('applied', lost)).toBe(1)
  await lost.release()
  expect(await add('applied', lost)).toBe(1)
  await expect(add('refused', lost)).rejects.toMatchObject(lockLost)

  const held = await own.locks.acquire('writer')
  expect(await add('applied', held)).toBe(1)
  expect(await own.counter.with({ idempotencyKey: 'applied' }).add(1)).toBe(1)
  expect(await add('refused', held)).toBe(2)
})

callerTest('a missing fence, an object that is no grant and a fenced query are refused', async (_, start) => {
  const [{ machines: own }] = await start(machines)
  await own.locks.request('writer', async (lock) => {
    for (const fence of [undefined, null, lock.token, { ...lock }, Promise.resolve(lock)])
      expect(() => own.values.with({ fence } as never)).toThrow(
        expect.objectContaining({ name: 'OptionsError', option: 'fence' }),
      )
    await expect(own.values.with({ fence: lock }).get('key')).rejects.toMatchObject({
      name: 'UsageError',
      message: expect.stringContaining('query with a fence') as string,
    })
  })
})
