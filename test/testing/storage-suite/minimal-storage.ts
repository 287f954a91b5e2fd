/** The weakest storages that the contract allows. They sync only what they must, and throw plain errors. */

import { type AsyncStorage, MemStorage, type Storage, type WriteBatch } from 'quorate-raft'
import { readerOf } from '../../support/faulty-storage.ts'
import { JournalSnapshotStore } from './journal-snapshot-store.ts'

type Change<Result = unknown> = (log: MemStorage) => Result
/** What a write makes durable. */
type Sync = 'nothing' | 'itself' | 'everything'

export class Disk {
  readonly store = new JournalSnapshotStore()
  readonly #records: { readonly change: Change; isSynced: boolean }[] = []

  write(change: Change, sync: Sync): void {
    this.#records.push({ change, isSynced: sync === 'itself' })
    if (sync === 'everything') for (const record of this.#records) record.isSynced = true
  }

  read(): MemStorage {
    const log = new MemStorage()
    for (const { change } of this.#records) change(log)
    return log
  }

  /** Returns what the next process finds. The previous one cannot change that copy. */
  after(event: 'reopen' | 'crash'): Disk {
    const disk = new Disk()
    for (const { change, isSynced } of this.#records)
      if (isSynced || event === 'reopen') disk.write(change, 'itself')
    disk.store.files = this.store.survivors(event)
    return disk
  }
}

function apply<Result>(change: Change<Result>, log: MemStorage): Result {
  try {
    return change(log)
  } catch (cause) {
    throw new Error('Invalid write', { cause })
  }
}

const syncOf = ({ mustSync }: WriteBatch): Sync => (mustSync ? 'everything' : 'nothing')

function readsOf(disk: Disk, log: MemStorage) {
  return { ...readerOf(log), disk, snapshotStore: disk.store, metadata: () => log.metadata() }
}

export type MinimalStorage = (Storage | AsyncStorage) & { readonly disk: Disk }

export function synchronousStorage(disk: Disk): MinimalStorage {
  const memory = disk.read()
  function write<Result>(sync: Sync, change: Change<Result>): Result {
    const result = apply(change, memory)
    disk.write(change, sync)
    return result
  }
  return {
    ...readsOf(disk, memory),
    append: (batch) => write(syncOf(batch), (log) => log.append(batch)),
    createSnapshot: (...args) => write('itself', (log) => log.createSnapshot(...args)),
    saveConfState: (...args) => write('nothing', (log) => log.saveConfState(...args)),
    saveMetadata: (data) => write('itself', (log) => log.saveMetadata(data)),
    compact: (index) => write('nothing', (log) => log.compact(index)),
  }
}

/** Each write reaches the disk after `wait`. Reads see it as early or as late as the contract allows. */
export function asynchronousStorage(
  disk: Disk,
  visibility: 'early' | 'late',
  wait: () => Promise<void>,
): MinimalStorage {
  const [accepted, written] = [disk.read(), disk.read()]
  const visible = visibility === 'early' ? accepted : written
  let last: Promise<unknown> = Promise.resolve()
  async function write<Result>(sync: Sync, change: Change<Result>): Promise<Result> {
    apply(change, accepted)
    const result = Promise.all([last, wait()]).then(() => {
      disk.write(change, sync)
      return change(written)
    })
    last = result
    return result
  }
  return {
    ...readsOf(disk, visible),
    write: (batch) => write(syncOf(batch), (log) => log.append(batch)),
    writeSnapshot: (...args) => write('itself', (log) => log.createSnapshot(...args)),
    writeConfState: (...args) => write('nothing', (log) => log.saveConfState(...args)),
    writeMetadata: (data) => write('itself', (log) => log.saveMetadata(data)),
    compact(index) {
      apply((log) => log.compact(index), visible)
      void write('nothing', (log) => log.compact(index))
    },
  }
}
