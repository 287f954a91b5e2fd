import { expect, test } from 'vitest'
import { Proposals } from '../../src/node/proposals.ts'

/** What became of the entry at an index. */
type Fate = { readonly type: 'applied'; readonly outcome: string } | { readonly type: 'lost' | 'unknown' }

/** What has become of it so far. */
function watch(proposals: Proposals<string>, index: number, term: number): { fate: Fate | null } {
  const watched: { fate: Fate | null } = { fate: null }
  proposals.await(index, term, (outcome) => {
    if (outcome === 'lost') watched.fate = { type: 'lost' }
    else watched.fate = outcome === null ? { type: 'unknown' } : { type: 'applied', outcome }
  })
  return watched
}

test('an entry that was overwritten here may yet be committed from another log: it is not lost before another is applied in its place (figure 8)', () => {
  const proposals = new Proposals<string>()
  const first = watch(proposals, 7, 2)
  // This node led in term 2, lost its log beyond 6 to another leader, leads again in term 4, and proposes at 7 once more.
  const second = watch(proposals, 7, 4)
  expect([first.fate, second.fate]).toEqual([null, null])

  // A leader of term 5, which still had the entry of term 2, has brought it through.
  proposals.applied(7, 2, 'of term 2')
  expect(first.fate).toEqual({ type: 'applied', outcome: 'of term 2' })
  expect(second.fate).toEqual({ type: 'lost' })
})

test('of all that were proposed for one index, one is applied and the others are lost', () => {
  const proposals = new Proposals<string>()
  const watched = [2, 3, 5].map((term) => watch(proposals, 7, term))
  proposals.applied(7, 5, 'last')
  expect(watched.map(({ fate }) => fate?.type)).toEqual(['lost', 'lost', 'applied'])
  const other = watch(proposals, 8, 5)
  proposals.applied(8, 6, 'somebody else’s')
  expect(other.fate).toEqual({ type: 'lost' })
})

test('nobody can tell what has become of those whose index a snapshot stands for', () => {
  const proposals = new Proposals<string>()
  const overtaken = [watch(proposals, 7, 2), watch(proposals, 7, 3)]
  const beyond = watch(proposals, 9, 3)
  proposals.replacedTo(8, 2)
  expect(overtaken.map(({ fate }) => fate)).toEqual([{ type: 'unknown' }, { type: 'unknown' }])
  expect(beyond.fate).toBeNull()
})

// Broken: each was lost only when another entry was applied at its index, and after a change of leaders thousands waited for that in turn.
test('what an old leader had proposed further on is lost as soon as an entry of a later term is applied: terms only grow (§5.3)', () => {
  const proposals = new Proposals<string>()
  const old = [7, 8, 900].map((index) => watch(proposals, index, 2))
  const later = watch(proposals, 8, 4)
  proposals.applied(6, 2, 'of their term')
  expect(old.map(({ fate }) => fate)).toEqual([null, null, null])
  proposals.applied(7, 3, 'of the next leader')
  expect(old.map(({ fate }) => fate?.type)).toEqual(['lost', 'lost', 'lost'])
  expect(later.fate).toBeNull()
  proposals.applied(8, 4, 'its own')
  expect(later.fate).toEqual({ type: 'applied', outcome: 'its own' })
})
