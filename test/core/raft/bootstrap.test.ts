import { MemStorage, type TraceEvent } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { bytes, confState } from '../../support/entries.ts'
import { TestNode } from '../../support/test-node.ts'

const change = (nodeId: number, context: Uint8Array | null = null) =>
  ({ version: 1, type: 'AddNode', nodeId, context }) as const

describe('bootstrap', () => {
  test('writes one membership change per peer, committed in term 1', () => {
    const testNode = new TestNode({ storage: new MemStorage() })
    testNode.node.bootstrap([{ id: 1, context: bytes('here') }, { id: 2 }, { id: 3 }])
    const ready = testNode.node.ready()

    expect(ready.hardState).toEqual({ term: 1, vote: null, commit: 3 })
    expect(ready.entries).toEqual([
      { type: 'EntryConfChange', term: 1, index: 1, change: change(1, bytes('here')) },
      { type: 'EntryConfChange', term: 1, index: 2, change: change(2) },
      { type: 'EntryConfChange', term: 1, index: 3, change: change(3) },
    ])
    expect(ready.committedEntries).toEqual(ready.entries)
    testNode.handleReady(ready)
    expect(testNode.confState).toEqual(confState())
    expect(testNode.node.status()).toMatchObject({ role: 'follower', applied: 3 })
  })

  test('traces the appended entries and the commit index', () => {
    const events: TraceEvent[] = []
    const testNode = new TestNode({ storage: new MemStorage(), trace: (event) => events.push(event) })
    testNode.node.bootstrap([{ id: 1 }, { id: 2 }])
    const { entries } = testNode.node.ready()
    const traced = events.filter(({ type }) => type === 'entriesAppended' || type === 'committed')
    expect(traced).toMatchObject([
      { type: 'entriesAppended', term: 1, entries, truncatedFrom: null },
      { type: 'committed', from: 0, to: 2 },
    ])
  })

  test.each([
    ['a snapshot', MemStorage.bootstrap({ voters: [1] })],
    ['a term', storageWithTermOnly()],
  ])('throws if storage already has %s', (_, storage) => {
    const testNode = new TestNode({ storage })
    expect(() => testNode.node.bootstrap([{ id: 1 }])).toThrow(
      expect.objectContaining({ code: 'ERR_ALREADY_BOOTSTRAPPED' }),
    )
  })
})

function storageWithTermOnly(): MemStorage {
  const storage = new MemStorage()
  const hardState = { term: 1, vote: null, commit: 0 }
  storage.append({ hardState, entries: [], snapshot: null, mustSync: true })
  return storage
}
