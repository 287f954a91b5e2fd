import { expect, vi } from 'vitest'
import { concatChunks } from '../../../src/common/encoding/chunks.ts'
import { clusterTest, ListMachine } from '../../support/node-cluster.ts'
import { leaveBehind, range, recordRequests } from '../helpers.ts'

/** Yields each byte of its snapshot in the same buffer. */
class Bytewise extends ListMachine {
  override *snapshot(): Generator<Uint8Array> {
    const chunk = new Uint8Array(1)
    for (const byte of super.snapshot() as Uint8Array) yield chunk.fill(byte)
  }
}

clusterTest('small chunks are joined before they are stored, sent or backed up', async (cluster) => {
  const snapshots = { trailingEntries: 0 }
  const leader = await cluster.bootstrap(3, { machine: () => new Bytewise(), snapshots })
  const store = cluster.host(1).storage.snapshotStore
  const save = store.save.bind(store)
  const saved: Uint8Array[] = []
  vi.spyOn(store, 'save').mockImplementationOnce(async (chunks) => {
    for await (const chunk of chunks) saved.push(chunk.slice())
    return save(saved)
  })
  await leaveBehind(cluster, 3, 1, 10_000)
  expect(saved).toHaveLength(1)

  const requests = recordRequests(cluster, 'snapshot')
  await cluster.start(3)
  expect(await cluster.converged()).toEqual(['x'.repeat(10_000)])
  expect(requests).toHaveLength(1)

  const backup: Uint8Array[] = []
  for await (const chunk of leader.backup()) backup.push(chunk)
  expect(backup).toHaveLength(4)
})

// Each call takes a turn of the event loop, in which a busy node adds up to about 1 MiB to the log that it
// cannot compact yet.
clusterTest('the file store takes one write and one sync for each MiB', async (cluster) => {
  await cluster.bootstrap(1)
  const { disk, storage } = cluster.host(1)
  await cluster.sleep(1000)
  const chunks = [...range(3000).map((i) => Buffer.alloc(i % 1000, i)), Buffer.alloc(2_500_000, 'abc')]
  const { calls } = vi.spyOn(disk, 'call').mock
  const ref = await storage.snapshotStore.save(chunks)
  expect(calls.filter(([{ op }]) => op === 'write')).toHaveLength(4)
  // The directory is synced too.
  expect(calls.filter(([{ op }]) => op === 'sync').length).toBeLessThanOrEqual(5)
  expect(Buffer.concat(chunks).equals(await concatChunks(storage.snapshotStore.read(ref)))).toBe(true)
})
