/** A snapshot that the application sends by itself, without a session. */

import { type Message, MemStorage, RawNode, type TraceEvent } from 'quorate'
import { expect, test } from 'vitest'
import { bytes } from '../../support/entries.ts'

/** Works off all Readys, and answers what is to be sent. */
function finish(node: RawNode, storage: MemStorage): Message[] {
  const sent: Message[] = []
  while (node.hasReady()) {
    const ready = node.ready()
    storage.append(ready)
    sent.push(...ready.messages, ...ready.persistedMessages)
    for (const entry of ready.committedEntries) if (entry.type !== 'EntryNormal') node.applyConfChange(entry)
    node.advance(ready)
  }
  return sent
}

test('the answer to it does not make the leader withhold its own from a new member (§7)', () => {
  // given a leader whose log begins behind a snapshot, and a learner that was added since
  const events: TraceEvent['type'][] = []
  const storage = MemStorage.bootstrap({ voters: [1] })
  const leader = new RawNode({ id: 1, storage, trace: ({ type }) => events.push(type) })
  leader.campaign()
  finish(leader, storage)
  for (let i = 0; i < 5; i++) leader.propose(bytes('x'))
  finish(leader, storage)
  const { applied, confState, term } = leader.status()
  const snapshot = storage.createSnapshot(applied, confState, bytes('state'))
  storage.compact(applied)
  leader.proposeConfChange({ version: 1, type: 'AddLearnerNode', nodeId: 2 })
  finish(leader, storage)

  // when what the leader has sent it is lost, the application sends that snapshot by hand, and time passes
  const stored = new MemStorage()
  const learner = new RawNode({ id: 2, storage: stored })
  let sent: Message[] = [{ type: 'MsgSnap', from: 1, to: 2, term, session: null, snapshot }]
  for (let i = 0; i < 50; i++) {
    for (const m of sent) if (m.to === 2) learner.step(m)
    for (const m of finish(learner, stored)) leader.step(m)
    leader.tick()
    sent = finish(leader, storage)
  }

  // then the learner holds everything
  expect(learner.status().lastIndex).toBe(leader.status().lastIndex)
  expect(events).not.toContain('snapshotWithheld')
})
