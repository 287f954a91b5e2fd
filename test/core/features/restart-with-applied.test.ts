import { MemStorage, RawNode } from 'quorate-raft'
import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { confChange, confChangeV2 } from '../../support/entries.ts'
import { readerOf } from '../../support/faulty-storage.ts'

test('the applied index may precede the snapshot if the log still has the entries', () => {
  const c = new Cluster()
  c.elect(1)
  for (const command of 'abc') c.propose(1, command)
  c.stabilize()
  c.snapshot(1, 2)
  c.crash(1)

  c.restart(1, { applied: 3 })

  const { committedEntries } = c.node(1).ready()
  expect(committedEntries.map(({ index }) => index)).toEqual([4, 5])
})

test('a joint configuration is restored at startup and can then be left', () => {
  const c = new Cluster()
  c.elect(1)
  c.proposeChange(1, confChangeV2('explicit', ['RemoveNode', 2], ['RemoveNode', 3]))
  c.stabilize()
  c.crash(1)

  c.restart(1, { applied: 3 })
  expect(c.status(1).confState).toMatchObject({ voters: [1], votersOutgoing: [1, 2, 3] })
  c.elect(1)
  c.proposeChange(1, confChangeV2('auto'))
  c.stabilize()

  expect(c.status(1).confState).toMatchObject({ voters: [1], votersOutgoing: [] })
})

test('replaying a change that the stored configuration already includes has no effect', () => {
  const c = new Cluster()
  c.elect(1)
  c.proposeChange(1, confChange('RemoveNode', 3))
  c.stabilize()
  c.proposeChange(1, confChange('AddNode', 3))
  c.stabilize()
  c.snapshot(1, 2)
  c.crash(1)

  // The state machine is older than the snapshot, so entries 3 and 4 are delivered again.
  c.restart(1, { applied: 2 })
  const replayedIndexes: number[] = []
  c.onConfChange = (node, entry) => {
    replayedIndexes.push(entry.index)
    expect(node.applyConfChange(entry).voters).toEqual([1, 2, 3])
  }
  c.stabilize(1)

  expect(replayedIndexes).toEqual([3, 4])
})

test('a skipped change stays skipped after a restart if the configuration was saved', () => {
  const c = new Cluster()
  c.onConfChange = (node, entry) => c.storage(node.id).saveConfState(node.skipConfChange(entry), entry.index)
  c.elect(1)
  c.proposeChange(1, confChange('AddNode', 4))
  c.stabilize()
  const { applied, confState } = c.status(1)
  expect(confState.voters).toEqual([1, 2, 3])

  c.crash(1)
  c.restart(1, { applied })
  expect(c.status(1).confState).toEqual(confState)

  c.crash(1)
  c.restart(1)
  c.stabilize()
  expect(c.status(1)).toMatchObject({ applied, confState })
})

test('startup rejects a gap between the snapshot and the first log entry', () => {
  const storage = MemStorage.bootstrap({ voters: [1] })
  const entries = [2, 3, 4, 5].map((index) => ({ type: 'EntryNormal', term: 1, index, data: null }) as const)
  storage.append({ hardState: { term: 1, vote: 1, commit: 5 }, entries, snapshot: null, mustSync: true })
  const staleSnapshot = storage.snapshot()
  storage.createSnapshot(4, storage.confState().confState, new Uint8Array())
  storage.compact(4)

  const staleReader = readerOf(storage, { snapshot: () => staleSnapshot })

  expect(() => new RawNode({ id: 1, storage: staleReader })).toThrow(
    /returned 1 .* from snapshot\(\)\.index, but the log covers indexes 5/,
  )
  expect(new RawNode({ id: 1, storage }).status().applied).toBe(4)
})
