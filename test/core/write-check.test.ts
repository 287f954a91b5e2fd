/** Does storage hold what it was given? Forgotten, lost and wrong are told apart, and only the first is the caller's mistake. */

import { type LogReader, MemStorage, RawNode, type Ready, ReadyMisuseError, StorageError } from 'quorate'
import { describe, expect, test } from 'vitest'
import { entriesOf, entry, snapshotAt } from '../support/entries.ts'
import { breakingReader, readerOf } from '../support/faulty-storage.ts'
import { message } from '../support/messages.ts'
import { catchError } from '../support/refusal.ts'
import { Solo } from '../support/solo.ts'

/** A storage from an earlier run, with two entries to apply. */
function used(): MemStorage {
  const storage = MemStorage.bootstrap({ voters: [1, 2, 3] })
  storage.append({
    hardState: { term: 1, vote: null, commit: 3 },
    entries: entriesOf([1, 1, 1, 1], 2),
    snapshot: null,
    mustSync: true,
  })
  return storage
}

describe('what is neither as it was before the write nor as it should be behind it, no forgotten append() explains', () => {
  /** A follower that is given an entry behind others of its own, and whose storage then is as `write` leaves it. */
  function advanceAfter(
    write: (ready: Ready, storage: MemStorage) => void,
    other: Partial<LogReader> = {},
  ): void {
    const storage = used()
    const reader = readerOf(storage)
    const solo = new Solo({ storage, reader }).finish()
    solo.node.step(message('MsgApp', { term: 3, prevLogIndex: 4, entries: [entry(5, 3)], commit: 4 }))
    const ready = solo.node.ready()
    write(ready, storage)
    Object.assign(reader, other)
    try {
      solo.node.advance(ready)
    } catch (error) {
      if (error instanceof StorageError) expect(catchError(() => solo.node.ready())).toBe(error)
      throw error
    }
  }
  const append = (ready: Ready, storage: MemStorage): void => storage.append(ready)
  const forget = (): void => undefined

  test('written, it is well; forgotten, it is the mistake of the caller', () => {
    expect(() => advanceAfter(append)).not.toThrow()
    expect(() => advanceAfter(forget)).toThrow(ReadyMisuseError)
    expect(() => advanceAfter((ready, storage) => storage.append({ ...ready, hardState: null }))).toThrow(
      ReadyMisuseError,
    )
  })

  test.each<[string, Partial<LogReader>]>([
    ['no hard state any more', { hardState: () => null }],
    ['an earlier term', { hardState: () => ({ term: 0, vote: null, commit: 4 }) }],
    ['a later term', { hardState: () => ({ term: 4, vote: null, commit: 4 }) }],
    ['a term in between', { hardState: () => ({ term: 2, vote: null, commit: 4 }) }],
    ['another vote', { hardState: () => ({ term: 3, vote: 2, commit: 4 }) }],
    ['an earlier commit index', { hardState: () => ({ term: 3, vote: null, commit: 2 }) }],
    ['a later commit index', { hardState: () => ({ term: 3, vote: null, commit: 5 }) }],
    ['another term of the entry', { term: () => 2 }],
    ['a term beyond its own of the entry', { term: () => 4 }],
    ['an entry in the log that it does not know', { term: () => 'unavailable' }],
  ])('%s', (_, other) => {
    expect(() => advanceAfter(append, other)).toThrow(StorageError)
  })

  test('a hard state that somebody has changed after it was handed out', () => {
    const change = (ready: Ready, storage: MemStorage): void => {
      const changed = ready.hardState as { term: number }
      changed.term--
      storage.append(ready)
    }
    expect(() => advanceAfter(change)).toThrow(StorageError)
  })

  test('a log that has become shorter', () => {
    const other: Partial<LogReader> = { lastIndex: () => 3, term: () => 'unavailable' }
    expect(() => advanceAfter(forget, other)).toThrow(StorageError)
  })

  test.each([
    ['term', { term: 2, vote: null, commit: 4 }],
    ['vote', { term: 3, vote: 3, commit: 4 }],
    ['commit', { term: 3, vote: null, commit: 3 }],
  ])('another %s that was written', (_, hardState) => {
    const write = (ready: Ready, storage: MemStorage): void => storage.append({ ...ready, hardState })
    expect(() => advanceAfter(write)).toThrow(StorageError)
  })

  test('another entry that was written', () => {
    const write = (ready: Ready, storage: MemStorage): void =>
      storage.append({ ...ready, entries: [entry(5, 2)] })
    expect(() => advanceAfter(write)).toThrow(StorageError)
  })

  test('a log that begins before a snapshot that was to be installed, and behind what is applied', () => {
    const solo = new Solo()
    const { storage } = solo
    const reader = readerOf(storage)
    const node = new RawNode({ id: 1, storage: reader })
    node.step(message('MsgSnap', { term: 3, snapshot: snapshotAt(9, 3) }))
    const ready = node.ready()
    expect(() => node.advance(ready)).toThrow(ReadyMisuseError)
    Object.assign(reader, { firstIndex: () => 7 })
    expect(() => node.advance(ready)).toThrow(StorageError)
  })

  test('a hard state that is gone before the first write is the end too', () => {
    const storage = used()
    const { reader } = breakingReader(storage, { method: 'hardState', call: 2, instead: () => null })
    expect(() => new RawNode({ id: 1, storage: reader })).toThrow(StorageError)
  })

  test('with asynchronous writes: a vote that is said to be written, by a storage that has become older', () => {
    const storage = used()
    const reader = readerOf(storage)
    const node = new RawNode({ id: 1, storage: reader, asyncStorageWrites: true, preVote: false })
    expect(node.ready().committedEntries.map(({ index }) => index)).toEqual([2, 3])
    node.step({ type: 'MsgStorageApplyResp', from: 'ApplyThread', to: 1, entries: entriesOf([1, 1], 2) })
    node.campaign()
    const own = node.ready().storageAppend?.responses.find(({ type }) => type === 'MsgVoteResp')
    expect(() => node.step(own as never)).toThrow(ReadyMisuseError)
    Object.assign(reader, { hardState: () => null })
    expect(() => node.step(own as never)).toThrow(StorageError)
  })
})
