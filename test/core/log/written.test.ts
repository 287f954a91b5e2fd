/** A node holds its last write in memory to apply it from there, and no longer: there may be thousands of groups in one process. */

import { type Entry, type LogIndex, MemStorage, type Message, RawNode, type WriteBatch } from 'quorate'
import { describe, expect, test } from 'vitest'
import { entriesOf, entry, snapshotAt } from '../../support/entries.ts'
import { countHeld } from '../../support/garbage.ts'
import { message } from '../../support/messages.ts'

/** Keeps nothing that it was given, as a disk does. */
class CopyingStorage extends MemStorage {
  override append(batch: WriteBatch): void {
    super.append({ ...batch, entries: batch.entries.map(({ index, term }) => entry(index, term)) })
  }
}

describe('what was written is let go, though nothing is ever written after it', () => {
  test.each<[string, LogIndex, Message[]]>([
    ['when it was applied at once', 2, []],
    ['when it was read again in parts', 0, [message('MsgHeartbeat', { commit: 2 })]],
    ['when a snapshot has taken its place', 0, [message('MsgSnap', { snapshot: snapshotAt(9, 1) })]],
  ])('%s', async (_, commit, later) => {
    const storage = new CopyingStorage()
    const node = new RawNode({ id: 1, storage, maxCommittedSizePerReady: 1 })
    const take = (m: Message): void => {
      node.step(m)
      while (node.hasReady()) {
        const ready = node.ready()
        storage.append(ready)
        node.advance(ready)
      }
    }
    const written = ((): WeakRef<Entry>[] => {
      const entries = entriesOf([1, 1])
      take(message('MsgApp', { prevLogIndex: 0, prevLogTerm: 0, entries, commit }))
      return entries.map((each) => new WeakRef(each))
    })()
    for (const m of later) take(m)

    expect(node.status().applied).toBe(node.status().lastIndex)
    expect(await countHeld(written)).toBe(0)
  })
})
