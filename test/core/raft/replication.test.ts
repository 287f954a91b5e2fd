import type { Message } from 'quorate'
import { describe, expect, test } from 'vitest'
import { handleAppendResponse } from '../../../src/core/raft/replication.ts'
import { leaderFixture, drainOutbox } from '../../support/raft-fixture.ts'
import { bytes, entriesOf, text } from '../../support/entries.ts'
import { message, rejection } from '../../support/messages.ts'
import { Solo, type SoloOptions } from '../../support/solo.ts'

/** Returns a leader whose no-op at index 2 is replicated and committed on all nodes. */
function leader(options: SoloOptions = {}): Solo {
  const solo = new Solo(options).elect().acknowledge()
  solo.takeSent()
  return solo
}

/** Returns the appends sent to node 2 as "prevLogIndex+[commands] commit n". */
function sentTo2(solo: Solo): string[] {
  return solo.takeSentOf('MsgApp').flatMap(({ to, prevLogIndex, entries, commit }) => {
    const data = entries.map((entry) =>
      entry.type === 'EntryNormal' && entry.data !== null ? text(entry.data) : '-',
    )
    return to === 2 ? [`${prevLogIndex}+[${data.join(' ')}] commit ${commit}`] : []
  })
}

function accept(match: number, from = 2): Message {
  return message('MsgAppResp', { from, session: null, match })
}

test('without coalescing, a paused follower receives the commit index after its acknowledgment', () => {
  const solo = new Solo({ coalesceAppends: false }).elect()
  solo.takeSent()
  // Node 2 is paused in StateProbe while node 3 completes the quorum.
  solo.step(accept(2, 3))
  expect(solo.node.status().commit).toBe(2)
  expect(sentTo2(solo)).toEqual([])
  solo.step(accept(2))
  expect(sentTo2(solo)).toEqual(['2+[] commit 2'])
})

describe('proposals between two Readys', () => {
  test('are sent in one message per follower', () => {
    const solo = leader()
    for (const command of ['a', 'b', 'c']) solo.node.propose(bytes(command))
    solo.stabilize()
    expect(sentTo2(solo)).toEqual(['2+[a b c] commit 2'])
  })

  test('are sent separately without coalesceAppends', () => {
    const solo = leader({ coalesceAppends: false })
    for (const command of ['a', 'b', 'c']) solo.node.propose(bytes(command))
    solo.stabilize()
    expect(sentTo2(solo)).toEqual(['2+[a] commit 2', '3+[b] commit 2', '4+[c] commit 2'])
  })

  test('are split by maxSizePerMsg', () => {
    const solo = leader({ maxSizePerMsg: 0 })
    solo.node.proposeBatch([bytes('a'), bytes('b')])
    solo.stabilize()
    expect(sentTo2(solo)).toEqual(['2+[a] commit 2', '3+[b] commit 2'])
  })
})

describe('a full in-flight window', () => {
  test.each([true, false])(
    'blocks appends until an acknowledgment arrives (coalesced: %s)',
    (coalesceAppends) => {
      const solo = leader({ coalesceAppends, maxSizePerMsg: 0, maxInflightMsgs: 2 })
      for (const command of ['a', 'b', 'c', 'd', 'e']) solo.node.propose(bytes(command))
      solo.stabilize()
      expect(sentTo2(solo)).toEqual(['2+[a] commit 2', '3+[b] commit 2'])

      solo.step(accept(4))
      expect(sentTo2(solo).map((sent) => sent.replace(/ commit.*/, ''))).toEqual(
        expect.arrayContaining(['4+[c]', '5+[d]']),
      )
      expect(solo.node.status().progress[1]).toMatchObject({ match: 4, next: 7, inflight: { full: true } })
    },
  )

  test('allows one empty append per heartbeat response (etcd#14633)', () => {
    const solo = leader({ maxSizePerMsg: 0, maxInflightMsgs: 1 })
    solo.node.proposeBatch([bytes('a'), bytes('b')])
    solo.stabilize()
    expect(sentTo2(solo)).toEqual(['2+[a] commit 2'])
    for (let i = 0; i < 3; i++) {
      solo.step(message('MsgHeartbeatResp'))
      expect(sentTo2(solo)).toEqual(['3+[] commit 2'])
    }
  })
})

describe('the commit index', () => {
  test('is sent once to each follower that has the entry', () => {
    const solo = leader()
    solo.node.propose(bytes('a'))
    solo.stabilize()
    solo.takeSent()
    solo.step(accept(3))
    expect(sentTo2(solo)).toEqual(['3+[] commit 3'])
    solo.node.tick()
    solo.step(accept(3, 3))
    expect(sentTo2(solo)).toEqual([])
  })
})

describe('a follower in StateProbe', () => {
  /** Returns a new leader whose first probes are unacknowledged. */
  function fresh(): Solo {
    const solo = new Solo().elect()
    solo.takeSent()
    return solo
  }

  test('moves to StateReplicate if it is already up-to-date (etcd-io/raft#52)', () => {
    const solo = leader()
    solo.node.reportUnreachable(2)
    expect(solo.node.status().progress[1]).toMatchObject({ state: 'StateProbe', match: 2 })
    solo.step(message('MsgHeartbeatResp'))
    expect(sentTo2(solo)).toEqual(['2+[] commit 2'])
    solo.step(accept(2))
    expect(solo.node.status().progress[1]).toMatchObject({ state: 'StateReplicate', match: 2, next: 3 })
  })

  test('gets one message at a time', () => {
    const solo = fresh()
    solo.node.propose(bytes('a'))
    solo.stabilize()
    expect(sentTo2(solo)).toEqual([])
    solo.step(message('MsgHeartbeatResp'))
    expect(sentTo2(solo)).toEqual(['1+[- a] commit 1'])
  })

  test('gets the remaining entries after it acknowledges the probe', () => {
    const solo = fresh()
    solo.node.propose(bytes('a'))
    solo.stabilize()
    solo.step(accept(2))
    expect(sentTo2(solo)[0]).toMatch(/^2\+\[a\]/)
  })

  test('is probed backward one term at a time (thesis §3.5)', () => {
    const solo = new Solo()
    const terms = [1, 1, 3, 3, 3, 5]
    const entries = terms.map((term, i) => ({ type: 'EntryNormal', term, index: i + 2, data: null }) as const)
    solo.step(message('MsgApp', { term: 5, entries }))
    solo.elect()
    solo.takeSent()
    // The hint has term 4, so the leader's last entry of term 3 may match.
    solo.step({ ...rejection(7, { term: 4, index: 7 }, 6) })
    expect(solo.takeSentOf('MsgApp')).toMatchObject([{ to: 2, prevLogIndex: 6, prevLogTerm: 3 }])
    // The leader has no entries of term 2, so it tries its last entry of term 1.
    solo.step({ ...rejection(6, { term: 2, index: 6 }, 6) })
    expect(solo.takeSentOf('MsgApp')).toMatchObject([{ to: 2, prevLogIndex: 3, prevLogTerm: 1 }])
  })
})

describe('a follower in StateReplicate', () => {
  test('is probed from its match after a rejection', () => {
    const solo = leader()
    solo.node.proposeBatch([bytes('a'), bytes('b')])
    solo.stabilize()
    solo.takeSent()
    solo.step(rejection(4, { term: 1, index: 3 }))
    expect(solo.node.status().progress[1]).toMatchObject({ state: 'StateProbe', match: 2 })
    expect(sentTo2(solo)).toEqual(['2+[a b] commit 2'])
  })
})

describe('responses', () => {
  test('a heartbeat response from an up-to-date follower triggers no append', () => {
    const solo = leader()
    solo.step(message('MsgHeartbeatResp', { from: 2 }))
    expect(sentTo2(solo)).toEqual([])
  })

  test('a rejection hint with term 0 is followed by index alone', () => {
    const { raft, leader: role } = leaderFixture({ log: entriesOf([1, 1, 1], 2) })
    const progress = role.progress.get(2)!
    const m = { ...rejection(4, { term: 0, index: 3 }), session: null }
    expect(handleAppendResponse(raft, role, progress, m as never)).toBe(false)
    expect(drainOutbox(raft).immediate).toMatchObject([{ type: 'MsgApp', to: 2, prevLogIndex: 3 }])
  })

  test('a duplicate acknowledgment counts as progress only in StateProbe', () => {
    const { raft, leader: role } = leaderFixture({ log: entriesOf([1, 1, 1], 2) })
    const progress = role.progress.get(2)!
    const acknowledge = () => handleAppendResponse(raft, role, progress, accept(4) as never)
    expect([acknowledge(), acknowledge(), progress.state.name]).toEqual([true, false, 'StateReplicate'])
    progress.becomeProbe()
    expect([acknowledge(), acknowledge(), progress.state.name]).toEqual([true, false, 'StateReplicate'])
  })
})
