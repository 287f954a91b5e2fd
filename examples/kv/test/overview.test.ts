/** The one line that says whether a cluster is well. */

import { expect, test } from 'vitest'
import { overview } from '../commands/cluster.ts'

type Seen = Parameters<typeof overview>[0][number]

function node(id: number, leader: number | null, voters: readonly number[], term = 3): Seen {
  const status = {
    id,
    leader,
    voters,
    term,
    role: leader === id ? 'leader' : 'follower',
  } as unknown as Seen['status']
  return { id, address: { host: '127.0.0.1', port: 8000 + id }, status }
}

test('a cluster that is well names its leader', () => {
  expect(overview([node(1, 2, [1, 2]), node(2, 2, [1, 2])])).toBe(
    '2 of 2 nodes answer; node 2 leads in term 3',
  )
  expect(overview([node(1, 1, [1])])).toBe('1 of 1 nodes answer; node 1 leads in term 3')
})

test('a learner makes no stray of the only voter', () => {
  expect(overview([node(1, 1, [1]), node(2, 1, [1])])).toBe('2 of 2 nodes answer; node 1 leads in term 3')
})

test('a node that was started on an empty disk, alone, is told of and is not taken for the leader', () => {
  const seen = [node(1, 2, [1, 2, 3]), node(2, 2, [1, 2, 3]), node(3, 3, [3], 9)]
  expect(overview(seen)).toBe(
    '3 of 3 nodes answer; node 3 is a group of its own, started without --join; node 2 leads in term 3',
  )
})
