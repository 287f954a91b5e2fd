/**
 * Checks the numbered steps of the Leader Completeness proof (figure 9), and State Machine Safety, which
 * follows from it.
 */

import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { storageOf } from '../../support/mem-storage.ts'

const servers = [1, 2, 3, 4, 5]
const majorities = [0, 1, 2].flatMap((a) =>
  [1, 2, 3].flatMap((b) => [2, 3, 4].flatMap((c) => (a < b && b < c ? [[a + 1, b + 1, c + 1]] : []))),
)

/** Returns a cluster in which node 1 has committed "x" in term 1, and only `holders` have the entry. */
function clusterCommittedOn(holders: readonly number[]): Cluster {
  const c = new Cluster({ voters: 5 })
  c.elect(1)
  c.partition(
    holders,
    servers.filter((id) => !holders.includes(id)),
  )
  c.propose(1, 'x')
  c.stabilize()
  expect(c.applied(1)).toEqual(['x'])
  return c
}

/** Runs up to three campaigns in which `candidate` reaches only `voters`. Returns whether it won. */
function winsElection(c: Cluster, candidate: number, voters: readonly number[]): boolean {
  c.partition(voters)
  for (let i = 0; i < 3 && c.role(candidate) !== 'leader'; i++) {
    c.node(candidate).campaign()
    c.stabilize()
  }
  return c.role(candidate) === 'leader'
}

test('step 2: every majority includes a server that has the committed entry and rejects a candidate without it (§5.4.3)', () => {
  for (const holders of majorities.filter((ids) => ids.includes(1)))
    for (const voters of majorities)
      for (const candidate of voters.filter((id) => !holders.includes(id))) {
        const c = clusterCommittedOn(holders)

        expect(winsElection(c, candidate, voters)).toBe(false)

        const rejecters = c.sentOf('MsgVoteResp', (m) => m.reject).map(({ from }) => from)
        expect(rejecters.some((id) => holders.includes(id))).toBe(true)
      }
})

test('any majority can elect a candidate that has the committed entry (§5.4.3)', () => {
  for (const voters of majorities)
    for (const candidate of voters.filter((id) => id <= 3)) {
      const c = clusterCommittedOn([1, 2, 3])
      if (candidate === 1) {
        c.crash(1)
        c.restart(1)
      }

      expect(winsElection(c, candidate, voters)).toBe(true)
      expect(c.applied(candidate)).toEqual(['x'])
    }
})

test('step 3: a server that has voted in a later term no longer accepts entries from the old leader (§5.4.3)', () => {
  const c = new Cluster({ voters: 5 })
  c.elect(1)
  const delayed = c.hold((m) => m.from === 1 && m.type === 'MsgApp')
  c.propose(1, 'x')
  c.stabilize()
  c.partition([1, 4], [2, 3, 5])
  c.elect(5)

  c.heal()
  delayed.release()
  c.stabilize()

  expect([2, 3, 4, 5].map((id) => c.log(id))).toEqual([[], [], ['x'], []])
  expect(c.status(1).commit).toBe(2)
})

test('step 4: a server keeps a committed entry under every later leader (§5.4.3)', () => {
  const c = clusterCommittedOn([1, 2, 3])
  const holders = new Set([1, 2, 3])
  const leaders = [
    [3, [3, 4, 5]],
    [4, [2, 4, 5]],
    [2, [1, 2, 5]],
    [5, [3, 4, 5]],
  ] as const

  for (const [leader, majority] of leaders) {
    expect(winsElection(c, leader, majority)).toBe(true)
    for (const id of majority) holders.add(id)
    c.propose(leader, `of ${leader}`)
    c.stabilize()
    // The isolated leader appends an entry that a later leader must overwrite.
    c.partition([leader])
    c.propose(leader, `of ${leader} alone`)
    c.stabilize()
    for (const id of holders) expect(c.entries(id)[1]).toMatchObject({ index: 3, term: 1 })
  }

  c.heal()
  c.elect(5)
  for (const id of servers) expect(c.applied(id).slice(0, 2)).toEqual(['x', 'of 3'])
  expect(c.applied(1)).not.toContain('of 3 alone')
})

test('steps 5 to 7: with equal last terms, the candidate has every entry of a server that votes for it (§5.4.3)', () => {
  const lengths = [4, 3, 2, 5, 1]
  const elected: number[] = []
  for (const candidate of servers) {
    const logs = new Map(servers.map((id) => [id, storageOf(servers, Array(lengths[id - 1]).fill(1))]))
    const c = new Cluster({ voters: 5, storages: logs })
    c.drop((m) => m.type === 'MsgApp')
    const candidateLog = c.log(candidate)

    c.node(candidate).campaign()
    c.stabilize()

    for (const { from } of c.sentOf('MsgVoteResp', (m) => !m.reject))
      expect(candidateLog.slice(0, c.log(from).length)).toEqual(c.log(from))
    if (c.role(candidate) === 'leader') elected.push(candidate)
  }
  expect(elected).toEqual([1, 2, 4])
})

test('step 8: a candidate with a higher last term has the committed entry even if its log is shorter (§5.4.3)', () => {
  // Entry 3 (term 1) is committed. Node 1 has more, unreplicated entries; node 3 led term 2.
  const createCluster = () => {
    const terms = [[1, 1, 1, 1, 1], [1, 1], [1, 1, 2], [1], [1]]
    const logs = new Map(
      servers.map((id) => [id, storageOf(servers, terms[id - 1]!, { term: 2, commit: 1 })]),
    )
    return new Cluster({ voters: 5, storages: logs })
  }
  const longerLogCluster = createCluster()
  expect(winsElection(longerLogCluster, 1, [1, 2, 3])).toBe(false)
  expect(longerLogCluster.sentOf('MsgVoteResp', (m) => m.reject).map(({ from }) => from)).toContain(3)

  const higherTermCluster = createCluster()
  expect(winsElection(higherTermCluster, 3, [1, 3, 4])).toBe(true)
  expect(higherTermCluster.terms(1).slice(0, 3)).toEqual([1, 1, 2])
  expect(higherTermCluster.applied(4)).toEqual(['2@1', '3@1', '4@2'])
})

function clusterWithLogs(logs: readonly (readonly number[])[], term: number): Cluster {
  const storages = new Map(servers.map((id) => [id, storageOf(servers, logs[id - 1] ?? [], { term })]))
  return new Cluster({ voters: 5, storages })
}

test('future leaders have indirectly committed entries, such as index 2 in thesis figure 3.7 (d) (thesis §3.6.3)', () => {
  const c = clusterWithLogs([[2], [2], [], [], []], 3)
  c.partition([1, 2, 3], [4, 5])
  c.elect(1)
  expect(c.applied(1)).toEqual(['2@2'])

  c.heal()
  const leaders: number[] = []
  for (const id of [4, 5, 3, 4, 2, 5]) {
    c.node(id).campaign()
    c.stabilize()
    if (c.role(id) !== 'leader') continue
    leaders.push(id)
    expect(c.terms(id)[0]).toBe(2)
  }
  expect(leaders).toEqual([3, 4, 2, 5])
})

test('a server applies an entry only if it is committed and the log matches the leader’s up to it (thesis §3.6.3)', () => {
  const c = clusterWithLogs([[1, 1, 3, 3, 5], [1, 1, 2, 2, 2, 2], [1], [1, 1, 3, 4, 4], [1, 1, 3, 3]], 5)
  c.node(1).campaign()
  let applyCount = 0
  for (let round = 0; round < 60; round++) {
    for (const id of servers) {
      const before = c.status(id).applied
      if (!c.process(id) || c.status(id).applied === before) continue
      const upTo = c.status(id).applied
      applyCount++
      expect(c.status(1).commit).toBeGreaterThanOrEqual(upTo)
      expect(c.terms(id).slice(0, upTo - 1)).toEqual(c.terms(1).slice(0, upTo - 1))
    }
    const next = c.inFlight[round % 3] ?? c.inFlight[0]
    c.deliver((m) => m === next)
  }
  c.stabilize()

  expect(applyCount).toBeGreaterThanOrEqual(3)
  expect(servers.map((id) => c.applied(id))).toEqual(servers.map(() => ['2@1', '3@1', '4@3', '5@3', '6@5']))
})

test('state machines apply the same sequence of commands, each at its own pace (thesis §3.6.3)', () => {
  const c = new Cluster({ voters: 5, asyncStorageWrites: true })
  const proposed: string[] = []
  c.elect(1)
  c.stalled(2).add('applies')
  for (let i = 0; i < 6; i++) {
    if (i === 2) c.partition([1, 2, 3], [4], [5])
    if (i === 4) c.snapshot(1)
    c.propose(1, `${i}`)
    proposed.push(`${i}`)
    c.stabilize()
    for (const id of servers) expect(c.applied(id)).toEqual(proposed.slice(0, c.applied(id).length))
  }
  expect(servers.map((id) => c.applied(id).length)).toEqual([6, 0, 6, 2, 2])

  c.heal()
  c.stalled(2).clear()
  c.tick(1)
  c.stabilize()

  expect(servers.map(c.applied)).toEqual(servers.map(() => proposed))
})
