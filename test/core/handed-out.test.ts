/** What was handed out to be done in order: what is left out shows at once, and what a snapshot has brought is not asked for. */

import { type Entry, type LogIndex, MemStorage, ReadyMisuseError } from 'quorate'
import { describe, expect, test } from 'vitest'
import { HandedOut } from '../../src/core/handed-out.ts'
import { bare } from '../support/bare.ts'
import { entry, snapshotAt } from '../support/entries.ts'

/** A membership change at one place. */
const change = (index: LogIndex): Entry => ({
  type: 'EntryConfChange',
  term: 1,
  index,
  change: { version: 1, type: 'AddNode', nodeId: 4, context: null },
})

/** Membership changes at 3 and 5 are out, among commands. */
function changesOut() {
  const storage = MemStorage.bootstrap({ voters: [1, 2, 3] })
  const { raft } = bare({ storage })
  const handedOut = new HandedOut(raft)
  handedOut.noteConfChanges([entry(2, 1), change(3), entry(4, 1), change(5)])
  return { raft, handedOut, storage }
}

describe('membership changes', () => {
  test('are made in the order in which they were handed out', () => {
    const { raft, handedOut } = changesOut()
    expect(() => handedOut.checkConfChange(5)).toThrow(ReadyMisuseError)
    expect(() => handedOut.checkConfChange(5)).toThrow(/^The membership change at index 3 was not applied/)
    handedOut.checkConfChange(3)
    raft.appliedConfigIndex = 3
    expect(() => handedOut.checkConfChange(5)).not.toThrow()
  })

  test('may be made once more: what is in force already changes nothing', () => {
    const { raft, handedOut } = changesOut()
    raft.appliedConfigIndex = 5
    for (const index of [3, 5]) expect(() => handedOut.checkConfChange(index)).not.toThrow()
  })

  test('that nobody has handed out are not to be made', () => {
    const { raft, handedOut } = changesOut()
    raft.appliedConfigIndex = 5
    expect(() => handedOut.checkConfChange(6)).toThrow(/^The membership change at index 6 was not handed out/)
  })

  test('hold back the entries behind them, and not those before', () => {
    const { raft, handedOut } = changesOut()
    expect(() => handedOut.checkConfChangesApplied(2)).not.toThrow()
    expect(() => handedOut.checkConfChangesApplied(3)).toThrow(ReadyMisuseError)
    raft.appliedConfigIndex = 3
    expect(() => handedOut.checkConfChangesApplied(4)).not.toThrow()
    expect(() => handedOut.checkConfChangesApplied(9)).toThrow(/^The membership change at index 5 was not/)
  })
})

describe('a snapshot', () => {
  test('is out until it, or a later one, is said to be written', () => {
    const handedOut = new HandedOut(bare().raft)
    handedOut.snapshots.push(10, 20, 30)
    handedOut.snapshotWritten(20)
    expect(handedOut.snapshots).toEqual([30])
  })

  test('stands for the membership changes up to it as soon as storage holds it, and for no later one', () => {
    const { raft, handedOut, storage } = changesOut()
    const snapshot = snapshotAt(4, 1)
    raft.log.restore(snapshot)
    handedOut.snapshots.push(4)
    expect(() => handedOut.checkConfChangesApplied(4)).toThrow(/at index 3 was not applied/)
    storage.append({ hardState: null, entries: [], snapshot, mustSync: true })
    expect(() => handedOut.checkConfChangesApplied(4)).not.toThrow()
    expect(() => handedOut.checkConfChangesApplied(5)).toThrow(/at index 5 was not applied/)
  })
})
