/** What a reviewer has found: answers to asynchronous writes that overtake each other, or the write itself. */

import { type Entry, MemStorage, type Message, RawNode } from 'quorate'
import { invariants } from 'quorate/testing'
import { describe, expect, test } from 'vitest'
import { entriesOf, snapshotAt } from '../support/entries.ts'
import { message } from '../support/messages.ts'

/** A follower of node 2, in term 1. */
function follower() {
  const storage = MemStorage.bootstrap({ voters: [1, 2, 3] })
  const node = new RawNode({ id: 1, storage, asyncStorageWrites: true, invariants })
  return {
    storage,
    node,
    /** What is to be written next, and what the node is to be told when it is. */
    next: () => {
      const { storageAppend } = node.ready()
      if (storageAppend === null) throw new Error('there is nothing to write')
      const answers = storageAppend.responses.filter(({ to }) => to === node.id)
      return {
        write: () => {
          storage.append({ ...storageAppend, mustSync: true })
        },
        answer: () => {
          for (const answer of answers as readonly Message[]) node.step(answer)
        },
      }
    },
  }
}

describe('the answer to a later write comes first', () => {
  test('entries behind a snapshot count as held when they are written, before that is said of the snapshot (§5.4.1)', () => {
    const { node, next } = follower()
    node.step(message('MsgSnap', { snapshot: snapshotAt(20, 1) }))
    const snapshot = next()
    node.step(
      message('MsgApp', { prevLogIndex: 20, prevLogTerm: 1, entries: entriesOf([1, 1], 21), commit: 20 }),
    )
    const entries = next()
    snapshot.write()
    entries.write()
    entries.answer()

    expect(node.status().lastIndex).toBe(22)
    // Broken: it voted for a log that ends at 20, and what it had acknowledged was lost.
    node.step(
      message('MsgVote', {
        from: 3,
        term: 2,
        lastLogIndex: 20,
        lastLogTerm: 1,
        transfer: true,
        committed: null,
      }),
    )
    expect(node.status().vote).toBeNull()
    snapshot.answer()
    expect(node.status()).toMatchObject({ lastIndex: 22, applied: 20 })
  })
})

describe('an answer comes before its write', () => {
  test('to a second snapshot, while the first one is written and that has not been said: nothing is broken', () => {
    const { node, next } = follower()
    node.step(message('MsgSnap', { snapshot: snapshotAt(20, 1) }))
    const first = next()
    node.step(message('MsgSnap', { snapshot: snapshotAt(30, 1) }))
    const second = next()
    first.write()

    expect(second.answer).toThrow(expect.objectContaining({ code: 'ERR_READY_MISUSE' }))
    second.write()
    first.answer()
    second.answer()
    expect(node.status().applied).toBe(30)
  })

  test('to a snapshot that another has taken the place of: its membership does not show before it is installed', () => {
    const { node, next } = follower()
    const before = node.status()
    node.step(message('MsgSnap', { snapshot: snapshotAt(20, 1, [1, 2]) }))
    const first = next()
    node.step(message('MsgSnap', { snapshot: snapshotAt(30, 1) }))
    const second = next()

    first.answer()
    expect(node.status()).toMatchObject({ applied: before.applied, confState: before.confState })
    first.write()
    first.answer()
    expect(node.status()).toMatchObject({ applied: 20, confState: { voters: [1, 2] } })
    second.write()
    second.answer()
    expect(node.status()).toMatchObject({ applied: 30, confState: before.confState })
  })

  test('to a commit index: no membership change is handed out before it is durable that it is committed', () => {
    const { node, next } = follower()
    const change: Entry = {
      type: 'EntryConfChange',
      term: 1,
      index: 2,
      change: { version: 1, type: 'RemoveNode', nodeId: 3, context: null },
    }
    node.step(message('MsgApp', { entries: [change], commit: 1 }))
    next().write()
    node.step(message('MsgApp', { prevLogIndex: 2, prevLogTerm: 1, entries: [], commit: 2 }))
    const early = next()
    early.answer()

    const waiting = node.ready()
    expect(waiting.storageApply).toBeNull()
    early.write()
    early.answer()
    expect(node.ready().storageApply?.entries).toEqual([change])
  })
})
