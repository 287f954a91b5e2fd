/**
 * With `QUORATE_SECOND_STORAGE=1`, the tests of `openNode`, the clients and the command run their members on
 * the option `storage`. The tests that concern directories then fail.
 */

import { mkdirSync, statSync } from 'node:fs'
import { type AsyncStorage, MemStorage } from 'quorate-raft'
import { toAsyncStorage } from '../../src/cluster/api/storage-adapter.ts'
import { isDurable } from '../../src/common/api/state-machine.ts'

const byDirectory = new Map<string, AsyncStorage>()

/** Returns a storage that `openNode` takes for a durable one. It has no `snapshotStore`. */
export function customStorage(): AsyncStorage {
  return toAsyncStorage(new MemStorage())
}

/** Replaces the directory in the options with a storage, which is lost when a test deletes that directory. */
export function onSecondStorage<Options extends { readonly directory: string }>(options: Options): Options {
  if (process.env['QUORATE_SECOND_STORAGE'] !== '1' || 'storage' in options) return options
  const { directory } = options
  mkdirSync(directory, { recursive: true })
  const key = `${directory} ${statSync(directory, { bigint: true }).birthtimeNs}`
  const hasOnDiskState = 'stateMachine' in options && isDurable(options.stateMachine as never)
  const storage = byDirectory.getOrInsertComputed(key, customStorage)
  return { ...options, storage, wal: undefined, directory: hasOnDiskState ? directory : undefined }
}
