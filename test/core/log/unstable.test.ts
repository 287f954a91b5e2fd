import { type Entry, type LogIndex, MemStorage, type Message, RawNode, type WriteBatch } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { Unstable } from '../../../src/core/log/unstable.ts'
import { entriesOf, entry, snapshotAt, termsOf } from '../../support/entries.ts'
import { countRetained } from '../../support/gc.ts'
import { message } from '../../support/messages.ts'

/** Returns a log that is stable up to index 4, with unstable entries 5 and 6 of term 1. */
function twoEntries(): Unstable {
  const unstable = new Unstable(5, 1)
  unstable.truncateAndAppend(entriesOf([1, 1], 5))
  return unstable
}

function entriesIn(unstable: Unstable) {
  return unstable.slice(unstable.offset, (unstable.lastIndex() ?? unstable.offset - 1) + 1, Infinity)
}

describe('an empty unstable log', () => {
  test('has no indexes, terms, entries or snapshot', () => {
    const unstable = new Unstable(5, 1)

    expect(unstable.offset).toBe(5)
    expect(unstable.firstIndex()).toBeNull()
    expect(unstable.lastIndex()).toBeNull()
    expect(unstable.term(4)).toBeNull()
    expect(unstable.term(5)).toBeNull()
    expect(unstable.lastEntry).toBeNull()
    expect(unstable.hasNextEntries).toBe(false)
    expect(unstable.nextSnapshot()).toBeNull()
  })

  test('an empty append changes nothing', () => {
    const unstable = twoEntries()
    unstable.truncateAndAppend([])
    expect(unstable.lastIndex()).toBe(6)
  })
})

describe('appending (§5.3)', () => {
  test('lowers the offset when overwriting stable entries', () => {
    const unstable = twoEntries()
    unstable.truncateAndAppend(entriesOf([2, 2], 4))

    expect(unstable.offset).toBe(4)
    expect(termsOf(entriesIn(unstable))).toEqual([2, 2])
    expect(unstable.stableTerm).toBeNull()
  })

  test('rejects a gap', () => {
    expect(() => twoEntries().truncateAndAppend([entry(8, 2)])).toThrow(/without a gap/)
  })

  test('push accepts only the next index', () => {
    const unstable = new Unstable(5, 1)
    unstable.push(entry(5, 1))
    unstable.push(entry(6, 2))

    expect(termsOf(entriesIn(unstable))).toEqual([1, 2])
    expect(unstable.nextEntries()).toHaveLength(2)
    for (const index of [5, 6, 8]) expect(() => unstable.push(entry(index, 2))).toThrow(/without a gap/)
  })

  test('does not mutate its argument', () => {
    const input = entriesOf([1, 1, 1], 5)
    const unstable = new Unstable(5, 1)
    unstable.truncateAndAppend(input)
    unstable.push(entry(8, 1))

    expect(input).toHaveLength(3)
  })

  test('does not mutate previously returned arrays', () => {
    const unstable = twoEntries()
    const returned = unstable.nextEntries()
    unstable.truncateAndAppend([entry(6, 9), entry(7, 9)])

    expect(termsOf(returned)).toEqual([1, 1])
  })
})

describe('nextEntries', () => {
  test('excludes entries whose write is in progress', () => {
    const unstable = twoEntries()
    expect(termsOf(unstable.nextEntries())).toEqual([1, 1])
    unstable.acceptInProgress()

    expect(unstable.hasNextEntries).toBe(false)
    expect(unstable.nextEntries()).toEqual([])
    expect(unstable.lastEntry).not.toBeNull()
    unstable.truncateAndAppend([entry(7, 1)])
    expect(unstable.hasNextEntries).toBe(true)
    expect(unstable.nextEntries()).toEqual([entry(7, 1)])
  })
})

describe('stableTo', () => {
  test('accepts an entry that is not marked in progress', () => {
    const unstable = twoEntries()
    unstable.stableTo({ term: 1, index: 5 })

    expect(termsOf(unstable.nextEntries())).toEqual([1])
  })

  test.each([
    ['that is already stable', { term: 1, index: 4 }],
    ['beyond the end', { term: 1, index: 7 }],
    ['of another term', { term: 2, index: 6 }],
  ])('ignores an entry %s', (_, id) => {
    const unstable = twoEntries()
    unstable.stableTo(id)
    expect(unstable.offset).toBe(5)
    expect(termsOf(entriesIn(unstable))).toEqual([1, 1])
  })

  test('ignores the index of a pending snapshot that is followed by stable entries', () => {
    const unstable = new Unstable(1, 0)
    unstable.restore(snapshotAt(9, 3))
    unstable.truncateAndAppend(entriesOf([4, 4], 10))
    unstable.stableTo({ term: 4, index: 10 })
    unstable.stableTo({ term: 3, index: 9 })

    expect(unstable.offset).toBe(11)
    expect(termsOf(entriesIn(unstable))).toEqual([4])
  })
})

describe('an unstable snapshot (§7)', () => {
  test('is returned once and retained until it is stable', () => {
    const unstable = new Unstable(1, 0)
    unstable.restore(snapshotAt(9, 3))
    expect(unstable.nextSnapshot()).not.toBeNull()
    unstable.acceptInProgress()

    expect(unstable.nextSnapshot()).toBeNull()
    expect(unstable.snapshot?.index).toBe(9)

    unstable.stableSnapTo(9)
    expect(unstable.snapshot).toBeNull()
    expect(unstable.firstIndex()).toBeNull()
    unstable.stableSnapTo(9)
    expect(unstable.snapshot).toBeNull()
  })

  test('is not marked stable by the write of an older snapshot', () => {
    const unstable = new Unstable(1, 0)
    unstable.restore(snapshotAt(9, 3))
    unstable.acceptInProgress()
    unstable.restore(snapshotAt(12, 3))
    unstable.stableSnapTo(9)

    expect(unstable.snapshot?.index).toBe(12)
    expect(unstable.nextSnapshot()).not.toBeNull()
  })
})

describe('cachedBatch', () => {
  /** Returns a log that has written entries 5 and 6 and is stable up to `stableIndex`. */
  function logStableUpTo(stableIndex: number): Unstable {
    const unstable = twoEntries()
    unstable.nextEntries()
    unstable.acceptInProgress()
    unstable.stableTo({ index: stableIndex, term: 1 })
    return unstable
  }

  test('returns the last written batch until all of it is being applied', () => {
    const unstable = logStableUpTo(6)
    unstable.acceptApplying(5)
    expect(termsOf(unstable.cachedBatch(5, 7, Infinity) ?? [])).toEqual([1, 1])
    unstable.acceptApplying(6)
    expect(unstable.cachedBatch(5, 7, Infinity)).toBeNull()
  })

  test.each([
    ['a prefix', 6, [5, 6, Infinity]],
    ['a suffix', 6, [6, 7, Infinity]],
    ['a larger range', 6, [4, 7, Infinity]],
    ['a batch above maxSize', 6, [5, 7, 1]],
    ['a batch that is partly unstable', 5, [5, 7, Infinity]],
  ] as const)('returns null for %s', (_, stableIndex, [lo, hi, maxSize]) => {
    expect(logStableUpTo(stableIndex).cachedBatch(lo, hi, maxSize)).toBeNull()
  })

  test('does not return overwritten entries', () => {
    const unstable = logStableUpTo(6)
    unstable.truncateAndAppend(entriesOf([2, 2], 5))
    expect(unstable.cachedBatch(5, 7, Infinity)).toBeNull()
    unstable.nextEntries()
    unstable.stableTo({ index: 6, term: 2 })
    expect(termsOf(unstable.cachedBatch(5, 7, Infinity) ?? [])).toEqual([2, 2])
  })

  test('returns null if the caller drained the array', () => {
    const unstable = twoEntries()
    ;(unstable.nextEntries() as unknown[]).length = 0
    unstable.stableTo({ index: 6, term: 1 })
    expect(unstable.cachedBatch(5, 7, Infinity)).toBeNull()
  })
})

/** Like a disk, holds no reference to the entries passed to it. */
class CopyingStorage extends MemStorage {
  override append(batch: WriteBatch): void {
    super.append({ ...batch, entries: batch.entries.map(({ index, term }) => entry(index, term)) })
  }
}

describe('an idle node releases the cached batch', () => {
  test.each<[string, LogIndex, Message[]]>([
    ['after applying it in the same Ready', 2, []],
    ['after applying it in several batches', 0, [message('MsgHeartbeat', { commit: 2 })]],
    ['after a snapshot replaces it', 0, [message('MsgSnap', { snapshot: snapshotAt(9, 1) })]],
  ])('%s', async (_, commit, laterMessages) => {
    const storage = new CopyingStorage()
    const node = new RawNode({ id: 1, storage, maxCommittedSizePerReady: 1 })
    const deliver = (m: Message): void => {
      node.step(m)
      while (node.hasReady()) {
        const ready = node.ready()
        storage.append(ready)
        node.advance(ready)
      }
    }
    const entryRefs = ((): WeakRef<Entry>[] => {
      const entries = entriesOf([1, 1])
      deliver(message('MsgApp', { prevLogIndex: 0, prevLogTerm: 0, entries, commit }))
      return entries.map((each) => new WeakRef(each))
    })()
    for (const m of laterMessages) deliver(m)

    expect(node.status().applied).toBe(node.status().lastIndex)
    expect(await countRetained(entryRefs)).toBe(0)
  })
})
