import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { storageOf } from '../../support/mem-storage.ts'
import { msgAppResp, msgVoteResp } from '../../support/messages.ts'

/** Elects node 1 in term 3. Its log has entry 2 (term 1), entry 3 (term 2) and its own no-op at index 4. */
function clusterWithNewLeader(): Cluster {
  const c = new Cluster({ storages: new Map([[1, storageOf([1, 2, 3], [1, 2])]]) })
  c.node(1).campaign()
  c.stabilize(1)
  c.step(msgVoteResp([2, 1, 3]))
  c.stabilize(1)
  expect(c.status(1)).toMatchObject({ role: 'leader', term: 3, lastIndex: 4, commit: 1 })
  return c
}

test.each([
  { match: 2, commit: 1, reason: 'entry 2 is of term 1' },
  { match: 3, commit: 1, reason: 'entry 3 is of term 2' },
  { match: 4, commit: 4, reason: 'entry 4 is of the current term' },
])(
  'a leader in term 3 with entry $match on a majority commits index $commit: $reason (§5.4.2)',
  ({ match, commit }) => {
    const c = clusterWithNewLeader()

    c.step(msgAppResp([2, 1, 3], match))

    expect(c.status(1).commit).toBe(commit)
  },
)

test('entries keep their original term when a later leader replicates them (§5.4.2)', () => {
  const storages = new Map([[1, storageOf([1, 2, 3], [1, 2, 2])]])
  const c = new Cluster({ storages })

  c.elect(1)

  expect(c.terms(1)).toEqual([1, 2, 2, 3])
  expect(c.terms(2)).toEqual([1, 2, 2, 3])
})

test('a new leader appends a no-op to commit entries from previous terms (§5.4.2)', () => {
  const storages = new Map([
    [1, storageOf([1, 2, 3], [1, 2])],
    [2, storageOf([1, 2, 3], [1, 2])],
  ])
  const c = new Cluster({ storages })

  c.elect(1)

  expect(c.applied(1)).toEqual(['2@1', '3@2'])
  expect(c.entries(1).at(-1)).toEqual({ type: 'EntryNormal', index: 4, term: 3, data: null })
})

const voters = [1, 2, 3]

/** Returns three servers with the given entry terms, all in the highest of those terms. */
function clusterWithLogs(...logs: readonly (readonly number[])[]): Cluster {
  const term = Math.max(...logs.flat())
  return new Cluster({
    storages: new Map(logs.map((log, i) => [i + 1, storageOf(voters, log, { term })])),
  })
}

test('an entry from a previous term is not committed by counting replicas, even if every server has it (thesis §3.6.2)', () => {
  const c = clusterWithLogs([1, 2], [1, 2], [1, 2])
  const held = c.hold((m) => m.type === 'MsgApp')
  c.elect(1)

  for (const id of [2, 3]) c.step(msgAppResp([id, 1, 3], 3))
  expect(c.status(1).progress.map(({ match }) => match)).toEqual([4, 3, 3])
  expect(c.status(1).commit).toBe(1)

  held.release()
  c.stabilize()
  expect(c.status(1).commit).toBe(4)
})

test('committing one entry from the current term commits the entries of all previous terms (thesis §3.6.2)', () => {
  const log = [1, 1, 2, 4, 4, 7]
  const c = clusterWithLogs(log, [1], [])
  c.partition([1, 2])

  c.elect(1)

  expect(c.status(1)).toMatchObject({ term: 8, commit: 8 })
  expect(c.applied(1)).toEqual(log.map((term, i) => `${i + 2}@${term}`))
})

test('a new leader does not resend old entries that a follower already has (thesis §3.6.2)', () => {
  const c = clusterWithLogs([1, 1, 2, 2], [1, 1, 2, 2], [1, 1])

  c.elect(1)

  const sentTo = (id: number) =>
    c.sentOf('MsgApp', (m) => m.to === id).flatMap((m) => m.entries.map(({ index, term }) => [index, term]))
  expect(sentTo(2)).toEqual([[6, 3]])
  expect(new Set(sentTo(3).map(([index]) => index))).toEqual(new Set([4, 5, 6]))
  for (const id of voters) expect(c.terms(id)).toEqual([1, 1, 2, 2, 3])
})

test('a leader deposed before committing in its own term has committed no older entries (thesis §3.6.2)', () => {
  const c = clusterWithLogs([1, 2], [1, 2], [])
  c.drop((m) => m.type === 'MsgApp' && m.term === 3)
  c.elect(1)
  c.tick(1)
  c.stabilize()
  expect(voters.map((id) => c.status(id).commit)).toEqual([1, 1, 1])

  c.elect(2)

  expect(voters.map(c.applied)).toEqual([
    ['2@1', '3@2'],
    ['2@1', '3@2'],
    ['2@1', '3@2'],
  ])
  expect(c.terms(1)).toEqual([1, 2, 4])
})
