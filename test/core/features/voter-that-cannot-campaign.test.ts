import { describe, expect, test } from 'vitest'
import { Cluster, type ClusterOptions } from '../../support/cluster.ts'

/** Node 1 leads, and node 2 has a committed configuration change that it does not apply. */
function withStalledVoter(options: ClusterOptions = {}): Cluster {
  const c = new Cluster({ preVote: true, checkQuorum: true, asyncStorageWrites: true, ...options })
  c.elect(1)
  c.stalled(2).add('applies')
  c.join(4, 1)
  c.run(3)
  return c
}

describe('a voter with an unapplied configuration change', () => {
  test.each<ClusterOptions>([{}, { preVote: false }, { readOnly: 'lease-based' }])(
    'grants the first request after its own timeout, with %o',
    (options) => {
      for (let timeout = 10; timeout < 20; timeout++) {
        const c = withStalledVoter(options)
        c.server(2).setElectionTimeout(timeout)
        c.crash(1)

        c.run(19)

        expect([2, 3].map(c.role)).toEqual(['follower', 'leader'])
      }
    },
  )

  test('does not use its priority', () => {
    const c = withStalledVoter({ checkQuorum: false, perNode: (id) => ({ priority: id === 3 ? 0 : 1 }) })
    c.crash(1)

    c.run(19)

    expect(c.role(3)).toBe('leader')
  })

  test('ignores vote requests while its leader is active (thesis §4.2.3)', () => {
    const c = withStalledVoter()
    c.drop(({ from, to }) => from === 1 && to === 3)

    c.run(60)

    expect(c.trace(2)).toContainEqual(expect.objectContaining({ type: 'voteIgnored', candidate: 3 }))
    expect(c.status(1)).toMatchObject({ role: 'leader', term: 1 })
  })

  test('rejects a shorter log, and campaigns only after it has applied the change', () => {
    const c = withStalledVoter()
    c.partition([1, 2])
    c.propose(1, 'x')
    c.stabilize()
    c.crash(1)
    c.heal()

    c.run(60)
    expect(c.leader()).toBeUndefined()

    c.stalled(2).clear()
    c.run(20)
    expect(c.role(2)).toBe('leader')
  })
})
