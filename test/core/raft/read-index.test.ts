import { MemStorage } from 'quorate'
import { describe, expect, test } from 'vitest'
import { bytes, confState, snapshotAt, text } from '../../support/entries.ts'
import { message } from '../../support/messages.ts'
import { Solo } from '../../support/solo.ts'

const readsOf = (solo: Solo): string[] =>
  solo.reads.map(({ context, index }) => `${text(context)} at ${index}`)

/** Returns a leader that has committed its no-op at index 2. */
function leader(options = {}): Solo {
  const solo = new Solo(options).elect().acknowledge()
  solo.takeSent()
  return solo
}

describe('a read on the leader (thesis §6.4)', () => {
  test('is confirmed by a heartbeat round that starts after it', () => {
    const solo = leader()
    solo.node.readIndex(bytes('r'))
    solo.stabilize()
    expect(solo.takeSentOf('MsgHeartbeat').map(({ to, context }) => [to, context])).toEqual([
      [2, 1],
      [3, 1],
    ])
    expect(readsOf(solo)).toEqual([])
    solo.step(message('MsgHeartbeatResp', { context: 1 }))
    expect(readsOf(solo)).toEqual(['r at 2'])
  })

  test('is not confirmed by a response to an earlier round (etcd#20418)', () => {
    const solo = leader()
    solo.node.readIndex(bytes('r'))
    solo.stabilize()
    solo.node.readIndex(bytes('s'))
    solo.stabilize()
    solo.step(message('MsgHeartbeatResp', { context: 1 }))
    expect(readsOf(solo)).toEqual(['r at 2'])
    solo.step(message('MsgHeartbeatResp', { context: 2 }))
    expect(readsOf(solo)).toEqual(['r at 2', 's at 2'])
  })

  test('is not confirmed by a response without a round or from a learner', () => {
    const solo = leader({ voters: [1, 2, 3], learners: [4] })
    solo.node.readIndex(bytes('r'))
    solo.stabilize()
    solo.step(message('MsgHeartbeatResp'))
    solo.step(message('MsgHeartbeatResp', { from: 4, context: 1 }))
    expect(readsOf(solo)).toEqual([])
  })

  test('shares a round with other reads before the next Ready', () => {
    const solo = leader()
    for (const name of ['r', 's', 't']) solo.node.readIndex(bytes(name))
    solo.stabilize()
    expect(solo.takeSentOf('MsgHeartbeat')).toHaveLength(2)
    solo.step(message('MsgHeartbeatResp', { context: 1 }))
    expect(readsOf(solo)).toHaveLength(3)
  })

  test('is retried with every heartbeat (etcd#9893)', () => {
    const solo = leader()
    solo.node.readIndex(bytes('r'))
    solo.stabilize()
    solo.takeSent()
    solo.node.tick()
    solo.stabilize()
    expect(solo.takeSentOf('MsgHeartbeat').map(({ context }) => context)).toEqual([1, 1])
  })

  test('waits for a commit in the current term (§8)', () => {
    const solo = new Solo().elect()
    solo.step(message('MsgHeartbeat', { term: 2, from: 3 }))
    solo.elect()
    solo.takeSent()
    solo.node.readIndex(bytes('r'))
    solo.stabilize()
    expect(solo.takeSentOf('MsgHeartbeat')).toEqual([])

    solo.step(message('MsgAppResp', { term: 3, session: null, match: 3 }))
    expect(solo.takeSentOf('MsgHeartbeat').map(({ context }) => context)).toEqual([1, 1])
    solo.step(message('MsgHeartbeatResp', { term: 3, context: 1 }))
    expect(readsOf(solo)).toEqual(['r at 3'])
  })

  test('is confirmed immediately if the leader is the only voter', () => {
    const solo = new Solo({ voters: [1] })
    solo.node.campaign()
    solo.stabilize()
    solo.node.readIndex(bytes('r'))
    expect(readsOf(solo.stabilize())).toEqual(['r at 2'])
  })

  test('is confirmed when the leader becomes the only voter', () => {
    const solo = leader({ voters: [1, 2] })
    solo.node.proposeConfChange({ version: 1, type: 'RemoveNode', nodeId: 2, context: null })
    solo.stabilize()
    solo.node.readIndex(bytes('r'))
    solo.stabilize()
    solo.step(message('MsgAppResp', { session: null, match: 3 }))

    expect(solo.confState.voters).toEqual([1])
    expect(readsOf(solo)).toEqual(['r at 2'])
  })
})

describe('a read with a single incoming voter', () => {
  test('waits for the outgoing voters of a joint configuration (thesis §4.3)', () => {
    const storage = new MemStorage()
    const joint = confState({ voters: [1], votersOutgoing: [1, 2, 3] })
    const snapshot = { ...snapshotAt(1, 1), confState: joint }
    storage.append({ hardState: null, entries: [], snapshot, mustSync: true })
    const solo = new Solo({ storage })
    solo.node.campaign()
    solo.stabilize()
    for (const from of [2, 3]) solo.step(message('MsgVoteResp', { from }))
    for (const from of [2, 3]) solo.step(message('MsgAppResp', { from, session: null, match: 2 }))
    expect(solo.node.status()).toMatchObject({ role: 'leader', commit: 2 })
    solo.node.readIndex(bytes('r'))
    expect(readsOf(solo.stabilize())).toEqual([])
    solo.step(message('MsgHeartbeatResp', { context: 1 }))
    expect(readsOf(solo)).toEqual(['r at 2'])
  })

  test('waits for that voter if it is not the leader', () => {
    const solo = leader({ voters: [1, 2], stepDownOnRemoval: false })
    solo.node.proposeConfChange({ version: 1, type: 'RemoveNode', nodeId: 1, context: null })
    solo.stabilize().acknowledge()
    expect(solo.node.status()).toMatchObject({ role: 'leader', confState: { voters: [2] } })
    solo.node.readIndex(bytes('r'))
    expect(readsOf(solo.stabilize())).toEqual([])
    solo.step(message('MsgHeartbeatResp', { context: 1 }))
    expect(readsOf(solo)).toEqual(['r at 3'])
  })
})

describe('a read on a follower', () => {
  test('is forwarded, and the leader’s response becomes a read state', () => {
    const solo = new Solo()
    solo.step(message('MsgHeartbeat'))
    solo.takeSent()
    solo.node.readIndex(bytes('r'))
    expect(solo.stabilize().takeSent()).toEqual([
      { type: 'MsgReadIndex', from: 1, to: 2, context: bytes('r') },
    ])

    solo.step(message('MsgReadIndexResp', { index: 7 }))
    expect(readsOf(solo)).toEqual(['r at 7'])
  })

  test('gets a response addressed to the original sender', () => {
    const solo = leader()
    solo.step(message('MsgReadIndex', { from: 3 }))
    solo.step(message('MsgHeartbeatResp', { context: 1 }))
    expect(solo.takeSentOf('MsgReadIndexResp')).toEqual([
      { type: 'MsgReadIndexResp', from: 1, to: 3, term: 1, index: 2, context: bytes('r') },
    ])
  })
})

describe('a lease read (thesis §6.4.1)', () => {
  const lease = { readOnly: 'lease-based', checkQuorum: true, electionTick: 5 } as const

  /** Returns a leader whose latest heartbeat was acknowledged by a majority. */
  function leased(): Solo {
    const solo = leader(lease)
    solo.node.tick()
    solo.stabilize()
    solo.step(message('MsgHeartbeatResp', { context: 1 }))
    solo.takeSent()
    return solo
  }

  test('sends no messages while the lease is valid', () => {
    const solo = leased()
    solo.node.readIndex(bytes('r'))
    expect(readsOf(solo.stabilize())).toEqual(['r at 2'])
    expect(solo.takeSent()).toEqual([])
  })

  test('waits for a heartbeat round with requireQuorum', () => {
    const solo = leased()
    solo.node.readIndex(bytes('by round'), true)
    solo.node.readIndex(bytes('by lease'))
    expect(readsOf(solo.stabilize())).toEqual(['by lease at 2'])
    const [round] = solo.takeSentOf('MsgHeartbeat')
    solo.step(message('MsgHeartbeatResp', { context: round!.context as number }))
    expect(readsOf(solo)).toEqual(['by lease at 2', 'by round at 2'])
  })

  test('falls back to a round once the lease is electionTick - 1 ticks old', () => {
    const solo = leased()
    for (let i = 0; i < 3; i++) solo.node.tick()
    solo.node.readIndex(bytes('young'))
    expect(readsOf(solo.stabilize())).toEqual(['young at 2'])

    solo.node.tick()
    solo.node.readIndex(bytes('old'))
    expect(readsOf(solo.stabilize())).toEqual(['young at 2'])
  })

  test('falls back to a round after MsgTimeoutNow is sent (thesis §3.10)', () => {
    const solo = leased()
    solo.node.transferLeadership(2)
    solo.node.readIndex(bytes('r'))
    expect(readsOf(solo.stabilize())).toEqual([])
  })

  test('falls back to a round until a heartbeat is acknowledged', () => {
    const solo = leader(lease)
    solo.node.readIndex(bytes('r'))
    expect(readsOf(solo.stabilize())).toEqual([])
  })

  test('finds no backlog of old rounds after a long idle period', () => {
    const solo = leased()
    for (let i = 0; i < 2000; i++) {
      solo.node.tick()
      solo.stabilize()
      solo.step(message('MsgHeartbeatResp', { context: solo.takeSentOf('MsgHeartbeat')[0]?.context ?? null }))
    }
    // The first read would have to discard any backlog.
    expect(countShifts(() => solo.node.readIndex(bytes('r')))).toBeLessThan(20)
    expect(readsOf(solo.stabilize())).toEqual(['r at 2'])
  })
})

/** Counts the calls to `Array.prototype.shift` during `action`. */
function countShifts(action: () => unknown): number {
  const prototype = Array.prototype as { shift: (this: unknown[]) => unknown }
  const { shift } = prototype
  let count = 0
  prototype.shift = function counted() {
    count++
    return shift.call(this)
  }
  try {
    action()
  } finally {
    prototype.shift = shift
  }
  return count
}

test('a restarted single voter serves reads only after committing in its new term (§8)', () => {
  const storage = MemStorage.bootstrap({ voters: [1] })
  const first = new Solo({ storage, voters: [1] })
  first.node.campaign()
  first.stabilize()
  first.node.propose(bytes('a'))
  first.stabilize()

  const second = new Solo({ storage, voters: [1] })
  second.node.campaign()
  second.node.readIndex(bytes('r'))
  second.stabilize()
  second.node.readIndex(bytes('r'))
  expect(readsOf(second.stabilize())).toEqual(['r at 4'])
})
