import { type AsyncStorage, bootstrapBatch, type InitialMembership, MemStorage, RawNode } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { toAsyncStorage } from '../../src/cluster/api/storage-adapter.ts'
import { SimulatedFileSystem } from '../../tools/sim/common/env/file-system.ts'
import { batchOf, openOn } from '../support/wal.ts'

test.each([{ voters: [1] }, { voters: [2, 1], learners: [3] }, { voters: [1], learners: undefined }])(
  'a node whose storage has the batch for %o starts with that configuration',
  (members) => {
    const storage = new MemStorage()
    storage.append(bootstrapBatch(members))
    expect(new RawNode({ id: 1, storage }).status().confState).toMatchObject({
      voters: members.voters.toSorted((a, b) => a - b),
      learners: members.learners ?? [],
    })
  },
)

test.each([
  [null, /not an object/],
  ['1,2,3', /not an object/],
  [{}, /voters is not an array/],
  [{ voters: [] }, /there is no voter/],
  [{ voters: [1, 1] }, /contains a node twice/],
  [{ voters: [0] }, /invalid node ID/],
  [{ voters: [1], learners: [1] }, /both voter and learner/],
  [{ voters: [1], learner: [2] }, /`learner` is not a known field/],
])('rejects %o', (members, message) => {
  expect(() => bootstrapBatch(members as InitialMembership)).toThrow(message)
})

describe.each<[string, () => AsyncStorage | Promise<AsyncStorage>]>([
  ['MemStorage', () => toAsyncStorage(new MemStorage())],
  ['WalStorage', () => openOn(new SimulatedFileSystem())],
])('%s', (_name, open) => {
  const batch = bootstrapBatch({ voters: [1, 2, 3] })
  const { confState, data } = batch.snapshot
  const snapshot = { index: 0, term: 0, confState, data }

  test.each<[string, string, (storage: AsyncStorage) => Promise<unknown>]>([
    ['a configuration', 'ERR_INVALID_ARGUMENT', (storage) => storage.writeConfState(confState, 0)],
    ['a local snapshot', 'ERR_SNAPSHOT_OUT_OF_DATE', (storage) => storage.writeSnapshot(0, confState, data)],
    ['a snapshot in a batch', 'ERR_SNAPSHOT_OUT_OF_DATE', (storage) => storage.write(batchOf({ snapshot }))],
  ])('refuses %s at index 0, and advises bootstrapBatch', async (_, code, save) => {
    const storage = await open()
    const saved = save(storage)
    await expect(saved).rejects.toMatchObject({ code })
    await expect(saved).rejects.toThrow(/bootstrapBatch/)

    await storage.write(batch)
    await storage.writeConfState(confState, 1)
    expect(storage.confState()).toEqual({ confState, index: 1 })
  })
})
