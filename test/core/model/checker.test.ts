/** Correct schedules that the random commands rarely reach, and that the checker must accept. */

import { expect, test } from 'vitest'
import { SafetyChecker } from '../../../tools/sim/core/safety/checker.ts'
import { Cluster } from '../../support/cluster.ts'

test('a follower may ignore a vote request for an election timeout after it has repeated its vote', () => {
  const c = new Cluster({ voters: 5, checkQuorum: true, electionTick: 4, observer: new SafetyChecker() })
  const campaign = (id: number) => {
    c.server(id).call((node) => node.campaign())
    c.process(id)
  }

  // Server 3 votes for server 1, and then hears from the winner, server 2, but receives none of its entries.
  campaign(1)
  const request = c.take(({ from }) => from === 1).find(({ to }) => to === 3)!
  c.step(request)
  campaign(2)
  c.drop(({ type, to }) => type === 'MsgApp' && to === 3)
  c.run(2, [2])

  c.tick(3, 2)
  c.step(request)
  c.tick(3, 2)
  campaign(4)
  c.deliver(({ from, to }) => from === 4 && to === 3)

  expect(c.trace(3).at(-1)).toMatchObject({ type: 'voteIgnored', candidate: 4 })
})
