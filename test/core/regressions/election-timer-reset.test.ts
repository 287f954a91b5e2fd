/**
 * Regression test for a `Liveness` violation. If a later term alone resets the election timer, a node
 * with a stale log that always times out first keeps the only electable node from campaigning. Figure 2
 * resets the timer only on granting a vote or hearing from the leader.
 */

import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'

test('elects the node with the longer log even if the other node always times out first', () => {
  // Node 2 has a shorter log than node 1, and node 3 is down.
  const c = new Cluster({ voters: 3, electionTick: 10 })
  c.elect(1)
  c.crash(3)
  c.partition([1], [2])
  c.propose(1, 'x')
  c.stabilize()
  c.crash(1)
  c.restart(1)
  c.heal()
  expect([1, 2].map((id) => c.status(id).lastIndex)).toEqual([3, 2])

  // Node 2 keeps raising the term.
  for (let i = 0; i < 60 && c.role(1) !== 'leader'; i++) {
    c.server(2).setElectionTimeout(10)
    c.server(1).setElectionTimeout(19)
    for (const id of [1, 2]) c.tick(id)
    c.stabilize(1, 2)
  }

  expect(c.role(1)).toBe('leader')
})
