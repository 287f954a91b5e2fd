import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { confChange } from '../../support/entries.ts'

const hundredBytes = 'x'.repeat(100)

/** Elects node 1, then drops all acknowledgments until `resume` is called. */
function clusterWithoutAcks(maxUncommittedSize: number): { c: Cluster; resume: () => void } {
  const c = new Cluster({ maxUncommittedSize })
  c.elect(1)
  const stopDropping = c.drop((m) => m.type === 'MsgAppResp')
  const resume = () => {
    stopDropping()
    c.tick(1)
    c.stabilize()
  }
  return { c, resume }
}

test('a leader drops proposals that would exceed maxUncommittedSize', () => {
  const { c } = clusterWithoutAcks(250)

  expect(c.propose(1, hundredBytes)).toEqual({ index: 3, term: 1 })
  expect(c.propose(1, hundredBytes)).toEqual({ index: 4, term: 1 })
  expect(c.propose(1, hundredBytes)).toEqual({ dropped: 'overloaded' })

  expect(c.status(1)).toMatchObject({ uncommittedSize: 200, lastIndex: 4 })
})

test('committed but unapplied entries count toward the limit, so a slow state machine causes backpressure', () => {
  const c = new Cluster({ maxUncommittedSize: 250, asyncStorageWrites: true })
  c.elect(1)
  c.stalled(1).add('applies')
  for (let i = 0; i < 2; i++) c.propose(1, hundredBytes)
  c.stabilize()

  expect(c.status(1).commit).toBe(4)
  expect(c.propose(1, hundredBytes)).toEqual({ dropped: 'overloaded' })

  c.stalled(1).clear()
  c.stabilize()
  expect(c.propose(1, hundredBytes)).toEqual({ index: 5, term: 1 })
})

test('a dropped configuration change does not block the next one', () => {
  const { c, resume } = clusterWithoutAcks(100)
  c.propose(1, hundredBytes)
  expect(c.proposeChange(1, confChange('RemoveNode', 3))).toEqual({ dropped: 'overloaded' })
  c.stabilize()
  resume()

  expect(c.proposeChange(1, confChange('RemoveNode', 3))).toEqual({ index: 4, term: 1 })
})

test('a new leader starts with an uncommitted size of 0', () => {
  const { c, resume } = clusterWithoutAcks(250)
  for (let i = 0; i < 2; i++) c.propose(1, hundredBytes)
  c.stabilize()
  resume()
  c.drop((m) => m.type === 'MsgAppResp' && m.to === 2)
  c.node(2).campaign()
  c.stabilize()
  expect(c.role(2)).toBe('leader')
  expect(c.status(2).uncommittedSize).toBe(0)

  expect([1, 2, 3].map(() => 'dropped' in c.propose(2, hundredBytes))).toEqual([false, false, true])
})

test('the leader drops a forwarded proposal that exceeds the limit', () => {
  const { c, resume } = clusterWithoutAcks(250)
  for (let i = 0; i < 2; i++) c.propose(1, hundredBytes)

  expect(c.propose(2, hundredBytes)).toEqual({ forwarded: 1 })
  c.stabilize()
  resume()

  expect(c.log(1).length).toBe(2)
  expect(c.trace(1)).toContainEqual({ node: 1, term: 1, type: 'proposalDropped', reason: 'overloaded' })
})
