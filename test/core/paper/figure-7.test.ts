import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { storageOf } from '../../support/mem-storage.ts'

// Entry terms starting at index 1, as in the figure. Here index 1 is the bootstrap snapshot.
const leaderLog = [1, 1, 1, 4, 4, 5, 5, 6, 6, 6]
const followerLogs = {
  a: [1, 1, 1, 4, 4, 5, 5, 6, 6],
  b: [1, 1, 1, 4],
  c: [1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6],
  d: [1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7],
  e: [1, 1, 1, 4, 4, 4, 4],
  f: [1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3],
}

/** Elects node 1 in term 8 with the vote of node 3. Node 2 has `log` and is still partitioned. */
function clusterWithFollowerLog(log: readonly number[]): Cluster {
  const voters = [1, 2, 3]
  const storages = new Map([
    [1, storageOf(voters, leaderLog.slice(1), { term: 7 })],
    [2, storageOf(voters, log.slice(1), { term: 7 })],
    [3, storageOf(voters, [], { term: 7 })],
  ])
  const c = new Cluster({ storages })
  c.partition([1, 3])
  c.drop((m) => m.to === 3 && m.type === 'MsgApp')
  c.elect(1)
  expect(c.term(1)).toBe(8)
  return c
}

test.each(Object.entries(followerLogs))(
  'the log of follower (%s) converges to the leader’s (figure 7)',
  (_, log) => {
    const c = clusterWithFollowerLog(log)

    c.heal()
    c.tick(1)
    c.stabilize()

    expect([1, ...c.terms(2)]).toEqual([...leaderLog, 8])
    expect(c.applied(2)).toEqual(c.applied(1))
    expect(c.applied(2).length).toBe(9)
  },
)

test.each(Object.entries(followerLogs))(
  'follower (%s) rejects at most one probe per conflicting term, plus one (figure 7)',
  (_, log) => {
    const c = clusterWithFollowerLog(log)
    const conflicting = new Set(log.filter((term, i) => leaderLog[i] !== term))

    c.heal()
    c.tick(1)
    c.stabilize()

    const rejections = c.sentOf('MsgAppResp', (m) => m.from === 2 && m.reject).length
    expect(rejections).toBeLessThanOrEqual(conflicting.size + 1)
  },
)

test('followers (a), (b), (e) and (f) elect the leader, and all seven logs converge (figure 7)', () => {
  const voters = [1, 2, 3, 4, 5, 6, 7]
  const logs = [leaderLog, ...Object.values(followerLogs)]
  const storages = new Map(
    voters.map((id) => [id, storageOf(voters, (logs[id - 1] ?? []).slice(1), { term: 7 })]),
  )
  const c = new Cluster({ voters: 7, storages })

  c.elect(1)

  const granted = c.sentOf('MsgVoteResp', (m) => !m.reject && m.to === 1).map(({ from }) => from)
  expect(granted).toEqual([2, 3, 6, 7])
  for (const id of voters) expect([1, ...c.terms(id)]).toEqual([...leaderLog, 8])
})
