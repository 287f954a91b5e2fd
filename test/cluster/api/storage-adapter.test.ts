/** The errors of failed writes of a custom storage. */

import { type AsyncStorage, MemStorage } from 'quorate-raft'
import { map } from 'quorate-raft/machines'
import { openNode } from 'quorate-raft/node'
import { expect, test, vi } from 'vitest'
import { toAsyncStorage } from '../../../src/cluster/api/storage-adapter.ts'
import { WalError } from '../../../src/storage/fs/wal-error.ts'

const cause = Object.assign(new Error('the disk is full'), { code: 'ERR_SQLITE_ERROR' })

function failing<Target extends object>(storage: Target, method: string, error: Error): Target {
  return Object.assign(storage, {
    [method]() {
      throw error
    },
  })
}

/** Calls a write whose arguments do not matter, because it throws. */
function call(storage: AsyncStorage, method: keyof AsyncStorage): Promise<unknown> {
  return Promise.try(storage[method] as () => unknown)
}

test.each([
  ['write', 'append'],
  ['writeSnapshot', 'createSnapshot'],
  ['writeConfState', 'saveConfState'],
  ['writeMetadata', 'saveMetadata'],
  ['compact', 'compact'],
] as const)('a failure of %s or %s becomes a StorageError', async (asyncMethod, syncMethod) => {
  const storages = [
    [syncMethod, failing(new MemStorage(), syncMethod, cause)],
    [asyncMethod, failing(toAsyncStorage(new MemStorage()), asyncMethod, cause)],
  ] as const
  for (const [method, storage] of storages) {
    await expect(call(toAsyncStorage(storage), asyncMethod)).rejects.toMatchObject({
      code: 'ERR_STORAGE',
      message: expect.stringContaining(`Storage failed in ${method}(): the disk is full`) as string,
      cause,
    })
  }
})

test('an error of the library stays as it is, so that the node can retry the write', async () => {
  const full = new WalError('ERR_WAL_FULL', 'The disk is full', { file: 'log' })
  const storage = { ...toAsyncStorage(new MemStorage()), writeSnapshot: () => Promise.reject(full) }
  await expect(call(toAsyncStorage(storage), 'writeSnapshot')).rejects.toBe(full)
})

test('a snapshot store is passed on as it is, and so are its errors', () => {
  const snapshotStore = {} as never
  const storage = { ...toAsyncStorage(new MemStorage()), snapshotStore }
  expect(toAsyncStorage(storage).snapshotStore).toBe(snapshotStore)
})

test('the promise of an asynchronous compact reaches the caller', async () => {
  const storage = Object.assign(new MemStorage(), { compact: () => Promise.reject(cause) })
  await expect(call(toAsyncStorage(storage), 'compact')).rejects.toBe(cause)
})

test('a node whose write is rejected stops with ERR_STORAGE', async () => {
  const storage = toAsyncStorage(new MemStorage())
  const node = await openNode({ name: 'a', storage, machines: { flags: map() }, logger: false })
  await node.machines.flags.set('key', 1)
  vi.spyOn(storage, 'write').mockRejectedValue(cause)
  await Promise.all([
    expect(node.machines.flags.set('key', 2)).rejects.toThrow('the disk is full'),
    expect(node.stopped).rejects.toMatchObject({ name: 'StorageError', code: 'ERR_STORAGE', cause }),
  ])
})
