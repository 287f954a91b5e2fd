import { MemStorage, UsageError } from 'quorate'
import { inspectLog, recoverCluster } from 'quorate/recovery'
import { afterEach, expect, test } from 'vitest'
import { DriverCluster } from '../support/driver-cluster.ts'

let cluster: DriverCluster
afterEach(() => cluster.stop())

test('one survivor of three goes on alone with all that it held, and takes new members', async () => {
  cluster = await DriverCluster.start(3)
  for (let i = 0; i < 10; i++) await cluster.node(1).propose({ add: 1, to: 'x' })
  const lastIndex = await cluster.node(1).barrier()
  for (const id of [1, 2, 3]) await cluster.remove(id)
  const storage = cluster.storages.get(1)!
  const survivor = inspectLog(storage)
  expect(survivor.confState.voters).toEqual([1, 2, 3])
  expect(survivor.lastIndex).toBeGreaterThanOrEqual(lastIndex)

  const before = await recoverCluster(storage, { voters: [1], acceptDataLoss: true })

  expect(before.voters).toEqual([1, 2, 3])
  await cluster.add(1)
  expect(await cluster.node(1).read('x')).toBe(10)
  await cluster.add(4)
  expect(await cluster.node(1).changeMembership({ add: 4 })).toMatchObject({ voters: [1, 4] })
  expect(await cluster.node(4).propose({ add: 1, to: 'x' })).toMatchObject({ result: 11 })
})

test('the survivor does not listen to the others any more, should they come back', async () => {
  cluster = await DriverCluster.start(3)
  await cluster.node(1).propose({ add: 1, to: 'x' })
  for (const id of [1, 2, 3]) await cluster.remove(id)
  await recoverCluster(cluster.storages.get(1)!, { voters: [1], acceptDataLoss: true })
  await cluster.add(1)
  await cluster.node(1).propose({ add: 1, to: 'x' })
  for (const id of [2, 3]) await cluster.add(id)
  await cluster.leader([2, 3])
  await cluster.node(2).propose({ add: 10, to: 'x' })

  expect(await cluster.node(1).propose({ add: 1, to: 'x' })).toMatchObject({ result: 3 })
  expect(await cluster.node(3).read('x')).toBe(11)
  expect(cluster.lines.map(({ message }) => message)).toContainEqual(
    expect.stringMatching(/is the leader of a different cluster/),
  )
})

test('who joins after a recovery learns from the log that the lost ones are no members, and can do without the survivor', async () => {
  cluster = await DriverCluster.start(3)
  await cluster.node(1).propose({ add: 1, to: 'x' })
  for (const id of [1, 2, 3]) await cluster.remove(id)
  await recoverCluster(cluster.storages.get(1)!, { voters: [1], acceptDataLoss: true })
  await cluster.add(1)
  await cluster.add(4)
  await cluster.node(1).changeMembership({ add: 4 })
  await cluster.node(4).read('x')

  expect(cluster.node(4).status().confState.voters).toEqual([1, 4])
  await cluster.node(1).changeMembership({ remove: 1 })
  await expect.poll(() => cluster.node(4).status().confState.voters).toEqual([4])
  await cluster.remove(1)
  await expect.poll(() => cluster.node(4).status().role).toBe('leader')
  expect(await cluster.node(4).propose({ add: 1, to: 'x' })).toMatchObject({ result: 2 })
})

test('a survivor is described by all that its log holds, and recovered from the middle of a joint change', async () => {
  const storage = MemStorage.bootstrap({ voters: [1, 2, 3] })
  const changes = [{ type: 'AddNode', nodeId: 4 }] as const
  const change = { version: 2, transition: 'implicit', changes, context: null } as const
  storage.append({
    hardState: { term: 5, vote: 2, commit: 1 },
    entries: [{ type: 'EntryConfChangeV2', term: 2, index: 2, change }],
    snapshot: null,
    mustSync: true,
  })
  const joint = { voters: [1, 2, 3, 4], votersOutgoing: [1, 2, 3] }
  expect(inspectLog(storage)).toMatchObject({ lastIndex: 2, lastTerm: 2, confState: joint })

  expect(await recoverCluster(storage, { voters: [1], acceptDataLoss: true })).toMatchObject(joint)

  expect(storage.hardState()).toEqual({ term: 6, vote: null, commit: 5 })
  expect(inspectLog(storage).confState).toMatchObject({ voters: [1], votersOutgoing: [], learners: [] })
})

test('a storage that knows of no members is not recovered', async () => {
  const options = { voters: [1], acceptDataLoss: true }
  await expect(recoverCluster(new MemStorage(), options)).rejects.toThrow(/no configuration/)
})

test('nobody does it by mistake', async () => {
  cluster = await DriverCluster.start(1)
  await cluster.remove(1)
  const storage = cluster.storages.get(1)!
  const before = storage.confState()
  const last = storage.lastIndex()
  for (const options of [
    { voters: [1], acceptDataLoss: false },
    { voters: [], acceptDataLoss: true },
    { voters: [1, 1], acceptDataLoss: true },
    { voters: [0], acceptDataLoss: true },
    { acceptDataLoss: true } as Parameters<typeof recoverCluster>[1],
  ])
    await expect(recoverCluster(storage, options)).rejects.toThrow(UsageError)
  expect(storage.confState()).toEqual(before)
  expect(storage.lastIndex()).toBe(last)
})
