/**
 * Gives a node an `AsyncStorage`, whichever of the two storage interfaces its `storage` option implements.
 * An exception from any read of that storage becomes a `StorageError` here.
 */

import { OptionsError } from '../../base/errors.ts'
import { missingMethods } from '../../base/validate.ts'
import { promiseTry } from '../../common/time/async.ts'
import { storageFailure } from '../../core/errors.ts'
import type { LogReader } from '../../core/log/log-reader.ts'
import type { AsyncStorage, Storage } from '../../storage/storage.ts'

/** The part of both interfaces that does not write to the log. */
export type StorageReader = Pick<AsyncStorage, keyof LogReader | 'metadata' | 'snapshotStore'>

const syncWrites = ['append', 'createSnapshot', 'saveConfState', 'saveMetadata']
const asyncWrites = ['write', 'writeSnapshot', 'writeConfState', 'writeMetadata']

/**
 * One method does not identify the interface, because a synchronous storage may have a helper such as
 * `write`.
 */
function isAsyncStorage(storage: AsyncStorage | Storage): storage is AsyncStorage {
  return missingMethods(storage, asyncWrites).length === 0
}

/** Returns the reads of a storage. Each throws a `StorageError` in place of the storage's own error. */
export function toStorageReader(storage: StorageReader): StorageReader {
  const { snapshotStore } = storage
  return {
    ...(snapshotStore !== undefined && { snapshotStore }),
    hardState: guard('hardState', () => storage.hardState()),
    confState: guard('confState', () => storage.confState()),
    firstIndex: guard('firstIndex', () => storage.firstIndex()),
    lastIndex: guard('lastIndex', () => storage.lastIndex()),
    term: guard('term', (index) => storage.term(index)),
    entries: guard('entries', (lo, hi, maxSize) => storage.entries(lo, hi, maxSize)),
    snapshot: guard('snapshot', () => storage.snapshot()),
    metadata: guard('metadata', () => storage.metadata()),
  }
}

function guard<Args extends number[], Result>(
  method: string,
  read: (...args: Args) => Result,
): (...args: Args) => Result {
  return (...args) => {
    try {
      return read(...args)
    } catch (cause) {
      // Only the indexes are shown, and not the `maxSize` that follows them.
      throw storageFailure(`${method}(${args.slice(0, 2).join(', ')})`, cause)
    }
  }
}

/**
 * Adapts a storage to the asynchronous interface, with the reads of {@link toStorageReader}.
 * @throws OptionsError if the storage implements neither interface completely
 */
export function toAsyncStorage(storage: AsyncStorage | Storage): AsyncStorage {
  const shared = { ...toStorageReader(storage), compact: (index: number) => storage.compact(index) }
  if (isAsyncStorage(storage)) {
    return {
      ...shared,
      write: (batch) => storage.write(batch),
      writeSnapshot: (index, confState, data) => storage.writeSnapshot(index, confState, data),
      writeConfState: (confState, index) => storage.writeConfState(confState, index),
      writeMetadata: (data) => storage.writeMetadata(data),
    }
  }

  const missing = missingMethods(storage, syncWrites)
  if (missing.length > 0) {
    const missingAsync = missingMethods(storage, asyncWrites)
    const fix = `Implement ${missing.join(', ')} for a Storage, or ${missingAsync.join(', ')} for an AsyncStorage`
    throw new OptionsError('storage', 'a Storage or an AsyncStorage', storage, fix)
  }

  return {
    ...shared,
    write: (batch) => promiseTry(() => storage.append(batch)),
    writeSnapshot: (index, confState, data) =>
      promiseTry(() => storage.createSnapshot(index, confState, data)),
    writeConfState: (confState, index) => promiseTry(() => storage.saveConfState(confState, index)),
    writeMetadata: (data) => promiseTry(() => storage.saveMetadata(data)),
  }
}
