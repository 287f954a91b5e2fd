import { beforeEach, expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { entriesOf } from '../../support/entries.ts'
import { storageOf } from '../../support/mem-storage.ts'
import { msgApp } from '../../support/messages.ts'

const voters = [1, 2, 3, 4, 5]
let c: Cluster

// The state at the start of (c). S1 led term 2 and replicated entry 2 to S2. S5 won term 3 with votes from S3
// and S4 and did not replicate its own entry 2. S1 has restarted and has seen term 3.
beforeEach(() => {
  const termsOfEntry2 = [2, 2, null, null, 3]
  const term = [3, 2, 3, 3, 3]
  const storages = new Map(
    voters.map((id) => {
      const entryTerm = termsOfEntry2[id - 1] ?? null
      return [id, storageOf(voters, entryTerm === null ? [] : [entryTerm], { term: term[id - 1] ?? 0 })]
    }),
  )
  c = new Cluster({ voters: 5, storages })
})

/** Elects S1 in term 4 and replicates its entry from term 2 to S3, but not its no-op from term 4. */
function replicateEntryOfTerm2(): void {
  c.partition([1, 2, 3], [4, 5])
  const stopDropping = c.drop((m) => m.type === 'MsgApp')
  c.node(1).campaign()
  c.stabilize()
  expect([c.role(1), c.term(1)]).toEqual(['leader', 4])

  c.step(msgApp([1, 2, 4], { entries: entriesOf([2], 2) }))
  c.step(msgApp([1, 3, 4], { entries: entriesOf([2], 2) }))
  c.stabilize()
  stopDropping()
  expect([1, 2, 3, 5].map((id) => c.terms(id)[0])).toEqual([2, 2, 2, 3])
  expect(c.status(1).progress.map(({ match }) => match)).toEqual([3, 2, 2, 0, 0])
}

test('(c): an entry from term 2 is on a majority but is not committed (figure 8)', () => {
  replicateEntryOfTerm2()

  expect([1, 2, 3].map((id) => c.status(id).commit)).toEqual([1, 1, 1])
  expect([1, 2, 3].flatMap(c.applied)).toEqual([])
})

test('(d): S5 wins term 5 and overwrites the entry from term 2 (figure 8)', () => {
  replicateEntryOfTerm2()

  c.crash(1)
  c.heal()
  c.node(5).campaign()
  c.stabilize()
  expect([c.term(5), c.role(5) === 'leader']).toEqual([4, false])
  c.elect(5)

  expect(c.term(5)).toBe(5)
  for (const id of [2, 3, 4, 5]) expect(c.terms(id)).toEqual([3, 5])
  expect(c.applied(2)).toEqual(['2@3'])

  c.restart(1)
  c.tick(5)
  c.stabilize()
  expect(c.applied(1)).toEqual(['2@3'])
})

test('(e): an entry from term 4 on a majority commits both entries, and S5 cannot win (figure 8)', () => {
  c.partition([1, 2, 3], [4, 5])
  c.elect(1)
  expect(c.applied(1)).toEqual(['2@2'])

  c.crash(1)
  c.heal()
  c.node(5).campaign()
  c.stabilize()
  c.node(5).campaign()
  c.stabilize()

  expect(c.term(5)).toBeGreaterThan(4)
  expect(c.role(5)).not.toBe('leader')
  expect([2, 3].map((id) => c.terms(id))).toEqual([
    [2, 4],
    [2, 4],
  ])
})
