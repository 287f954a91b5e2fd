/**
 * Regression test for a `StateMachineSafety` violation. While a received snapshot is pending, `status`
 * and `applyConfChange` must not return its configuration. Otherwise the application could store that newer
 * configuration in a snapshot at an older index, and a restart would apply the intervening changes twice.
 */

import { type ConfChangeEntry, RawNode } from 'quorate-raft'
import { expect, test } from 'vitest'
import { bytes, confState, snapshotAt } from '../../support/entries.ts'
import { message } from '../../support/messages.ts'
import { TestNode } from '../../support/test-node.ts'

test('a local snapshot taken while a received one is pending has the applied configuration', () => {
  // A node of {1,2,3} has a change to apply, followed by a snapshot of {1,2}.
  const testNode = new TestNode()
  const change = { version: 1, type: 'AddNode', nodeId: 9, context: null } as const
  const entry: ConfChangeEntry = { type: 'EntryConfChange', term: 1, index: 2, change }
  testNode.node.step(message('MsgApp', { entries: [entry], commit: 2 }))
  const ready = testNode.node.ready()
  testNode.node.step(message('MsgSnap', { snapshot: snapshotAt(7, 1, [1, 2]) }))

  // It applies the change and takes a snapshot with the configuration that `status` reports.
  testNode.storage.append(ready)
  testNode.node.applyConfChange(entry)
  testNode.node.advance(ready)
  const { applied, confState: reported } = testNode.node.status()
  testNode.storage.createSnapshot(applied, reported, bytes('state'))

  expect([applied, reported]).toEqual([2, confState({ voters: [1, 2, 3, 9] })])
  const restarted = new RawNode({ id: 1, storage: testNode.storage })
  expect(restarted.status().confState).toEqual(confState({ voters: [1, 2, 3, 9] }))
})
