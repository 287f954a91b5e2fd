import { type Message, MemStorage, type Snapshot, type TraceEvent } from 'quorate'
import { describe, expect, test } from 'vitest'
import { etcdCompat } from '../../../src/core/deviations.ts'
import { bytes, confState } from '../../support/entries.ts'
import { message, rejection } from '../../support/messages.ts'
import { Solo, type SoloOptions } from '../../support/solo.ts'

/** Returns a leader with last index 4, compacted up to 3. Node 3 has never responded. */
function leader(options: SoloOptions = {}): Solo {
  const storage = MemStorage.bootstrap({ voters: [1, 2, 3] })
  const solo = new Solo({ ...options, storage }).elect().acknowledge(2)
  solo.node.proposeBatch([bytes('a'), bytes('b')])
  solo.stabilize().acknowledge(2)
  storage.createSnapshot(3, confState(), bytes('state'))
  storage.compact(3)
  solo.takeSent()
  return solo
}

/** Returns a leader with a snapshot in flight to node 3. */
function leaderSendingSnapshot(): Solo {
  const solo = leader()
  solo.step(from3(rejection(1, { term: 0, index: 0 })))
  expect(solo.takeSentOf('MsgSnap')).toMatchObject([{ to: 3, term: 1, session: 3, snapshot: { index: 3 } }])
  return solo
}

const from3 = (m: Message): Message => ({ ...m, from: 3 }) as Message
const progressOf3 = (solo: Solo) => solo.node.status().progress[2]

describe('a snapshot', () => {
  test('is sent to a follower that needs compacted entries once it is active (§7)', () => {
    const solo = leader()
    for (let i = 0; i < 5; i++) solo.node.tick()
    expect(solo.stabilize().takeSentOf('MsgSnap')).toEqual([])
    solo.step(from3(message('MsgHeartbeatResp')))
    expect(solo.takeSentOf('MsgSnap')).toHaveLength(1)
    expect(progressOf3(solo)).toMatchObject({ state: 'StateSnapshot', pendingSnapshot: 3, next: 4 })
  })

  test('pauses appends while it is in flight', () => {
    const solo = leaderSendingSnapshot()
    solo.node.propose(bytes('c'))
    solo.stabilize()
    solo.step(from3(message('MsgHeartbeatResp')))
    expect(solo.takeSent().filter(({ to, type }) => to === 3 && type !== 'MsgHeartbeat')).toEqual([])
  })

  test('is followed by the remaining entries once acknowledged', () => {
    const solo = leaderSendingSnapshot()
    solo.step(from3(message('MsgAppResp', { session: 3, match: 3 })))
    expect(progressOf3(solo)).toMatchObject({ state: 'StateReplicate', match: 3, next: 5 })
    expect(solo.takeSentOf('MsgApp')).toMatchObject([{ to: 3, prevLogIndex: 3, entries: [{ index: 4 }] }])
  })

  test('is superseded by an acknowledgment of a later index', () => {
    const solo = leaderSendingSnapshot()
    solo.step(from3(message('MsgAppResp', { session: null, match: 4 })))
    expect(progressOf3(solo)).toMatchObject({ state: 'StateReplicate', match: 4 })
  })

  describe('that predates a new member', () => {
    /** Adds node 4 as a learner after the leader's latest snapshot. */
    function leaderWithNewLearner(options: SoloOptions = {}): Solo {
      const solo = leader(options)
      solo.node.proposeConfChange({ version: 1, type: 'AddLearnerNode', nodeId: 4 })
      solo.stabilize().acknowledge(2)
      solo.takeSent()
      return solo
    }
    const progressOf4 = (solo: Solo) => solo.node.status().progress[3]
    /** Rejects the leader's probe as node 4, whose log is empty. */
    function reject(solo: Solo, session: number | null): void {
      const rejected = (progressOf4(solo)?.next ?? 0) - 1
      solo.step({ ...rejection(rejected, { term: 0, index: 0 }), from: 4, session } as Message)
    }

    test('is sent if the member supports sessions', () => {
      const solo = leaderWithNewLearner()
      reject(solo, progressOf4(solo)?.session ?? null)
      expect(solo.takeSentOf('MsgSnap')).toMatchObject([{ to: 4, snapshot: { index: 3 } }])
    })

    test('is withheld from a member without sessions until a snapshot includes it', () => {
      const withheld: TraceEvent[] = []
      const solo = leaderWithNewLearner({
        trace: (event) => void (event.type === 'snapshotWithheld' && withheld.push(event)),
      })
      reject(solo, null)
      expect(solo.takeSentOf('MsgSnap')).toEqual([])
      expect(withheld).toMatchObject([{ to: 4, index: 3 }])

      const { applied, confState: currentConfig } = solo.node.status()
      solo.storage.createSnapshot(applied, currentConfig, bytes('newer'))
      solo.step({ ...message('MsgHeartbeatResp'), from: 4 })
      expect(solo.takeSentOf('MsgSnap')).toMatchObject([
        { to: 4, snapshot: { index: applied, confState: { learners: [4] } } },
      ])
    })

    test('is always sent with etcdCompat', () => {
      const solo = leaderWithNewLearner(etcdCompat)
      reject(solo, null)
      expect(solo.takeSentOf('MsgSnap')).toHaveLength(1)
    })
  })

  test('stays pending after an acknowledgment of a compacted index', () => {
    const solo = leaderSendingSnapshot()
    solo.step(from3(message('MsgAppResp', { session: null, match: 2 })))
    expect(progressOf3(solo)).toMatchObject({ state: 'StateSnapshot', match: 2 })
  })
})

// A follower that installed a snapshot without voters would treat the next added voter as the whole cluster, and could
// elect itself.
test('a stored snapshot without voters is a fatal storage error', () => {
  const storage = MemStorage.bootstrap({ voters: [1, 2, 3] })
  const solo = new Solo({ storage }).elect().acknowledge(2)
  storage.createSnapshot(2, confState(), bytes('state'))
  storage.compact(2)
  const snapshot = { ...(storage.snapshot() as Snapshot), confState: confState({ voters: [] }) }
  storage.snapshot = () => snapshot

  const act = (): unknown => solo.step(from3(rejection(1, { term: 0, index: 0 })))
  expect(act).toThrow(expect.objectContaining({ code: 'ERR_STORAGE', value: snapshot }))
  expect(act).toThrow(/has no voters/)
  expect(() => solo.node.ready()).toThrow(/has no voters/)
})

describe('reportSnapshot', () => {
  test('pauses replication after success until the follower responds', () => {
    const solo = leaderSendingSnapshot()
    solo.node.reportSnapshot(3, 'finish')
    expect(progressOf3(solo)).toMatchObject({ state: 'StateProbe', next: 4, paused: true })
  })

  test('retries after a failure on the next heartbeat response', () => {
    const solo = leaderSendingSnapshot()
    solo.node.reportSnapshot(3, 'failure')
    expect(progressOf3(solo)).toMatchObject({ state: 'StateProbe', next: 1, paused: true })
    expect(solo.stabilize().takeSentOf('MsgSnap')).toEqual([])
    solo.step(from3(message('MsgHeartbeatResp')))
    expect(solo.takeSentOf('MsgSnap')).toHaveLength(1)
  })
})

describe('reportUnreachable', () => {
  test('moves a follower from StateReplicate to StateProbe', () => {
    const solo = leader()
    expect(solo.node.status().progress[1]?.state).toBe('StateReplicate')
    solo.node.reportUnreachable(2)
    expect(solo.node.status().progress[1]).toMatchObject({ state: 'StateProbe', match: 4, next: 5 })
  })

  test('does not affect a follower in StateSnapshot', () => {
    const solo = leaderSendingSnapshot()
    solo.node.reportUnreachable(3)
    expect(progressOf3(solo)?.state).toBe('StateSnapshot')
  })
})
