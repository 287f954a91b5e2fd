/**
 * Until a leader applies a removal, it can count the removed voter toward the quorum for later entries. The
 * removed voter must therefore keep comparing its whole log when it votes.
 */

import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { confChange } from '../../support/entries.ts'

test('a removed voter rejects a candidate that lacks an entry committed while the leader was slow to apply', () => {
  const c = new Cluster({ perNode: (id) => ({ asyncStorageWrites: id === 1 }) })
  c.elect(1)
  // Node 1 commits the removal (entry 3) but does not apply it. Node 2 receives entry 3 and nothing later.
  c.stalled(1).add('applies')
  c.drop((m) => m.to === 2 && m.type === 'MsgHeartbeat')
  c.drop((m) => m.to === 2 && m.type === 'MsgApp' && (m.commit >= 3 || m.entries.some((e) => e.index > 3)))
  c.proposeChange(1, confChange('RemoveNode', 3))
  c.stabilize()
  // Node 3 has applied its removal. Node 1 has not, and counts its acknowledgment of entry 4.
  c.hold((m) => m.to === 3 && m.type === 'MsgApp' && m.commit >= 4)
  c.propose(1, 'committed')
  c.stabilize()
  while (c.processApply(1)) c.process(1)
  expect(c.applied(1)).toEqual(['committed'])

  c.crash(1)
  c.node(2).campaign()
  c.stabilize(2, 3)
  expect(c.sentOf('MsgVoteResp').at(-1)).toMatchObject({ from: 3, to: 2, reject: true })
  expect(c.role(2)).not.toBe('leader')
})

test('a removed voter rejects a candidate that lacks an entry committed in the same Ready as the removal', () => {
  const c = new Cluster({ maxSizePerMsg: 0 })
  c.elect(1)
  c.proposeChange(1, confChange('RemoveNode', 3))
  c.propose(1, 'committed')
  c.process(1)
  // Node 2 gets the removal, entry 3, and nothing else. Node 3 gets both entries, and acknowledges both.
  c.deliver((m) => m.to === 2 && m.type === 'MsgApp' && m.entries.some((e) => e.index === 3))
  c.take((m) => m.to === 2)
  c.deliver((m) => m.to === 3)
  for (const id of [2, 3]) while (c.process(id));
  c.take((m) => m.from === 2)
  // The leader sends a heartbeat between the two acknowledgments, while its commit index is 3.
  c.deliver((m) => m.type === 'MsgAppResp' && !m.reject && m.match === 3)
  c.node(1).tick()
  c.deliver((m) => m.to === 1)
  expect(c.status(1).commit).toBe(4)
  while (c.process(1));
  expect(c.applied(1)).toEqual(['committed'])
  // Node 3 learns only that entry 3 is committed.
  c.deliver((m) => m.to === 3 && m.type === 'MsgHeartbeat' && m.commit === 3)
  while (c.process(3));
  expect(c.status(3)).toMatchObject({ commit: 3, lastIndex: 4, confState: { voters: [1, 2] } })

  c.crash(1)
  c.inFlight = []
  c.node(2).campaign()
  c.stabilize(2, 3)
  expect(c.sentOf('MsgVoteResp').at(-1)).toMatchObject({ from: 3, to: 2, reject: true })
  expect(c.role(2)).not.toBe('leader')
})

test('a removed voter with the longest log does not block an election', () => {
  // Node 4 is removed and has the longest log. The leader crashes before nodes 2 and 3 learn of the removal.
  const c = new Cluster({ voters: 4, preVote: true, checkQuorum: true, maxSizePerMsg: 0 })
  c.elect(1)
  c.drop((m) => m.to === 2 && m.type === 'MsgApp' && m.entries.length > 0)
  c.drop((m) => m.to === 3 && m.type === 'MsgApp' && (m.commit >= 3 || m.entries.some((e) => e.index > 3)))
  c.drop((m) => m.to < 4 && m.type === 'MsgHeartbeat' && m.commit >= 3)
  c.proposeChange(1, confChange('RemoveNode', 4))
  c.propose(1, 'x')
  c.stabilize()
  expect(c.status(4)).toMatchObject({ lastIndex: 4, confState: { voters: [1, 2, 3] } })
  c.crash(1)
  c.inFlight = []
  c.heal()
  for (const id of [2, 3, 4]) c.tick(id, 30)
  c.inFlight = []
  for (let i = 0; i < 100 && c.role(3) !== 'leader'; i++) {
    c.tick(3)
    c.stabilize(2, 3, 4)
  }
  // The rejection from node 4 carried the commit index, so node 3 applied the removal and won with node 2's
  // vote.
  expect(c.status(3)).toMatchObject({ role: 'leader', confState: { voters: [1, 2, 3] } })
  expect(c.role(4)).toBe('follower')
})
