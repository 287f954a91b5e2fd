/**
 * Gives a node an `AsyncStorage`, whichever of the two storage interfaces its `storage` option implements.
 */

import { OptionsError } from '../../base/errors.ts'
import { missingMethods } from '../../base/validate.ts'
import { promiseTry } from '../../common/time/async.ts'
import type { AsyncStorage, Storage } from '../../storage/storage.ts'

const syncWrites = ['append', 'createSnapshot', 'saveConfState', 'saveMetadata']
const asyncWrites = ['write', 'writeSnapshot', 'writeConfState', 'writeMetadata']

/**
 * One method does not identify the interface, because a synchronous storage may have a helper such as
 * `write`.
 */
function isAsyncStorage(storage: AsyncStorage | Storage): storage is AsyncStorage {
  return missingMethods(storage, asyncWrites).length === 0
}

/**
 * Adapts a synchronous storage to the asynchronous interface.
 * @throws OptionsError if the storage implements neither interface completely
 */
export function toAsyncStorage(storage: AsyncStorage | Storage): AsyncStorage {
  if (isAsyncStorage(storage)) return storage

  const missing = missingMethods(storage, syncWrites)
  if (missing.length > 0) {
    const missingAsync = missingMethods(storage, asyncWrites)
    const fix = `Implement ${missing.join(', ')} for a Storage, or ${missingAsync.join(', ')} for an AsyncStorage`
    throw new OptionsError('storage', 'a Storage or an AsyncStorage', storage, fix)
  }

  const { snapshotStore } = storage
  return {
    ...(snapshotStore !== undefined && { snapshotStore }),
    hardState: () => storage.hardState(),
    confState: () => storage.confState(),
    firstIndex: () => storage.firstIndex(),
    lastIndex: () => storage.lastIndex(),
    term: (index) => storage.term(index),
    entries: (lo, hi, maxSize) => storage.entries(lo, hi, maxSize),
    snapshot: () => storage.snapshot(),
    metadata: () => storage.metadata(),
    compact: (index) => storage.compact(index),
    write: (batch) => promiseTry(() => storage.append(batch)),
    writeSnapshot: (index, confState, data) =>
      promiseTry(() => storage.createSnapshot(index, confState, data)),
    writeConfState: (confState, index) => promiseTry(() => storage.saveConfState(confState, index)),
    writeMetadata: (data) => promiseTry(() => storage.saveMetadata(data)),
  }
}
