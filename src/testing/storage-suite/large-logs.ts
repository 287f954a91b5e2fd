/** Tests of restarts with the lengths and indexes that a log reaches only after some time in production. */

import type { Entry, LogIndex, Term } from '../../core/types.ts'
import type { AsyncStorage } from '../../storage/storage.ts'
import { assertEqual } from '../assert.ts'
import type { StorageCase } from './fixture.ts'
import { bytes, entry, joint, snapshotAt, write } from './helpers.ts'

function entriesFrom(first: LogIndex, length: number, term: Term): Entry[] {
  return Array.from({ length }, (_, i) => entry(first + i, term))
}

/** Asserts the log's bounds. `reopenUnchanged` misses bounds that are equally wrong before the restart. */
function assertBounds(storage: AsyncStorage, first: LogIndex, last: LogIndex): void {
  assertEqual('[firstIndex(), lastIndex()]', [storage.firstIndex(), storage.lastIndex()], [first, last])
}

/** Returns a test of the indexes that gain a digit in `base`, where keys may overflow or sort wrongly. */
function crossesPowersOf(base: number): StorageCase {
  return {
    name: `keeps the entries around each power of ${base} across a restart`,
    needs: 'reopen',
    async run(fixture) {
      let storage = await fixture.open()
      for (let power = base; power < Number.MAX_SAFE_INTEGER; power *= base) {
        await write(storage, {
          snapshot: snapshotAt(power - 3, power),
          entries: entriesFrom(power - 2, 5, power),
          hardState: { term: power, vote: power, commit: power + 1 },
        })
        await storage.writeConfState(joint, power + 1)
        // An empty batch syncs the earlier writes.
        await write(storage, {})
        assertBounds(storage, power - 2, power + 2)
        storage = await fixture.reopenUnchanged(storage)
      }
    },
  }
}

export const largeLogCases: readonly StorageCase[] = [
  crossesPowersOf(10),
  crossesPowersOf(16),
  {
    // Databases often limit the result of a query to 1,000 or 10,000 rows.
    name: 'keeps a log of 12,000 entries across a restart',
    needs: 'reopen',
    async run(fixture) {
      const storage = await fixture.open()
      // The log also crosses index 1,000,000.
      await write(storage, { snapshot: snapshotAt(994_000, 1) })
      for (let term = 1; term <= 4; term++)
        await write(storage, { entries: entriesFrom(storage.lastIndex() + 1, 3000, term) })
      assertBounds(storage, 994_001, 1_006_000)
      await fixture.reopenUnchanged(storage)
    },
  },
  {
    name: 'does not restore long ranges of removed entries on restart',
    needs: 'reopen',
    async run(fixture) {
      let storage = await fixture.open()
      await write(storage, {
        entries: entriesFrom(1, 3600, 1),
        hardState: { term: 2, vote: 1, commit: 1200 },
      })
      storage = await fixture.reopenUnchanged(storage)

      await write(storage, { entries: [entry(2400, 2)] })
      assertBounds(storage, 1, 2400)
      storage = await fixture.reopenUnchanged(storage)

      await storage.writeSnapshot(1200, joint, bytes('own'))
      storage.compact(1100)
      await write(storage, {})
      assertBounds(storage, 1101, 2400)
      storage = await fixture.reopenUnchanged(storage)

      await write(storage, { snapshot: snapshotAt(1201, 2) })
      assertBounds(storage, 1202, 1201)
      await fixture.reopenUnchanged(storage)
    },
  },
]
