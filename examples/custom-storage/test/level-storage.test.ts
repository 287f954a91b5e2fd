import { setImmediate } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import { storageSuite } from 'quorate-raft/testing'
import { expect, onTestFinished, test, vi } from 'vitest'
import { entriesOf, fill, joint, write } from '../../../src/testing/storage-suite/helpers.ts'
import { temporaryDirectory } from '../../../test/support/temporary.ts'
import { LevelStorage } from '../level-storage.ts'

async function open(directory = temporaryDirectory()) {
  return Object.assign(await LevelStorage.open(directory), { directory })
}

storageSuite({
  test,
  seeds: [1, 2, 3],
  create: () => open(),
  reopen: (storage) => storage.close().then(() => open(storage.directory)),
  destroy: (storage) => storage.close(),
  skip: { crash: 'LevelDB cannot discard its unsynced writes' },
})

// The remaining tests cover what the suite cannot see.

function spyOnBatch() {
  const batch = vi.spyOn(ClassicLevel.prototype as { batch(...args: never[]): unknown }, 'batch')
  onTestFinished(() => batch.mockRestore())
  return batch
}

test.each<[string, (storage: LevelStorage) => Promise<unknown>]>([
  ['write', (storage) => write(storage, { entries: entriesOf([5], 8) })],
  ['writeSnapshot', (storage) => storage.writeSnapshot(7, joint, new Uint8Array())],
  ['writeConfState', (storage) => storage.writeConfState(joint, 7)],
  ['writeMetadata', (storage) => storage.writeMetadata(new Uint8Array())],
])('%s waits for one synced batch, whose failure rejects all later writes', async (_, act) => {
  const storage = await open()
  await fill(storage)
  const batch = spyOnBatch().mockImplementationOnce(async () => {
    await setImmediate()
    throw new Error('Disk full')
  })

  await expect(act(storage)).rejects.toThrow('Disk full')
  await expect(write(storage, {})).rejects.toThrow('Disk full')
  await expect(storage.close()).rejects.toThrow('Disk full')
  expect(batch).toHaveBeenCalledExactlyOnceWith(expect.any(Array), { sync: true })
})

test('deletes compacted entries from the database', async () => {
  const storage = await open()
  await fill(storage)
  await storage.writeSnapshot(7, joint, new Uint8Array())
  storage.compact(7)
  await write(storage, {})
  await storage.close()

  const database = new ClassicLevel(storage.directory)
  const keys = await database.keys().all()
  await database.close()
  expect(keys).toEqual(['entry/0000000000000008', 'entry/0000000000000009', 'snapshot', 'state'])
})
