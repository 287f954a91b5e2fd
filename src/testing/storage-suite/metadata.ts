/** Tests of the node-local metadata. */

import { assertEqual, deepCopy, patternBytes } from '../assert.ts'
import { type StorageCase, storageCase } from './fixture.ts'
import { bytes, contentsOf, entry, fill, joint, snapshotAt, write } from './helpers.ts'

export const metadataCases: readonly StorageCase[] = [
  storageCase('has no metadata until it is saved', async (storage) => {
    await fill(storage)
    assertEqual('metadata()', storage.metadata(), null)
  }),
  storageCase('replaces the metadata with any value of up to 32 KiB', async (storage) => {
    for (const data of [bytes('first'), patternBytes(32 * 1024), new Uint8Array(), bytes('last')]) {
      await storage.writeMetadata(data.slice())
      assertEqual('metadata()', storage.metadata(), data)
    }
  }),
  storageCase('does not change the log when it saves metadata', async (storage) => {
    await fill(storage)
    const before = deepCopy(contentsOf(storage))
    await storage.writeMetadata(bytes('identity'))
    assertEqual('the storage', contentsOf(storage), before)
  }),
  storageCase('keeps the metadata across snapshots and compaction', async (storage) => {
    await storage.writeMetadata(bytes('identity'))
    await fill(storage)
    assertEqual('metadata() after installing a snapshot', storage.metadata(), bytes('identity'))
    await storage.writeSnapshot(7, joint, bytes('seven'))
    storage.compact(7)
    assertEqual('metadata() after a compaction', storage.metadata(), bytes('identity'))
  }),
  {
    name: 'keeps the metadata across a restart, after the log was replaced',
    needs: 'reopen',
    async run(fixture) {
      let storage = await fixture.open()
      await storage.writeMetadata(bytes('old'))
      await storage.writeMetadata(bytes('identity'))
      for (let index = 1; index <= 20; index++)
        await write(storage, { entries: [entry(index, 1, patternBytes(5000))] })
      await write(storage, { snapshot: snapshotAt(30, 2) })
      storage = await fixture.reopen(storage)
      assertEqual('metadata() after a restart', storage.metadata(), bytes('identity'))
      storage = await fixture.reopen(storage)
      assertEqual('metadata() after a second restart', storage.metadata(), bytes('identity'))
    },
  },
  {
    name: 'keeps binary and empty metadata across a restart',
    needs: 'reopen',
    async run(fixture) {
      let storage = await fixture.open()
      for (const data of [patternBytes(32 * 1024), new Uint8Array()]) {
        await storage.writeMetadata(data)
        storage = await fixture.reopenUnchanged(storage)
      }
    },
  },
  {
    name: 'keeps the metadata after a power loss',
    needs: 'crash',
    async run(fixture) {
      const storage = await fixture.open()
      await storage.writeMetadata(bytes('identity'))
      assertEqual(
        'metadata() after a power loss',
        (await fixture.crash(storage)).metadata(),
        bytes('identity'),
      )
    },
  },
]
