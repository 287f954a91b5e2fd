import { ConfChangeError } from 'quorate-raft'
import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { confChange, confChangeV2 } from '../../support/entries.ts'

function electedCluster(options = {}): Cluster {
  const c = new Cluster({ learners: [4, 5], ...options })
  c.elect(1)
  return c
}

test('a refused local change appends nothing and causes no Ready', () => {
  const c = electedCluster()
  c.proposeChange(1, confChange('RemoveNode', 5))
  c.stabilize(1)

  expect(c.proposeChange(1, confChange('RemoveNode', 4))).toEqual({ dropped: 'conf-change-in-progress' })

  expect(c.status(1).lastIndex).toBe(3)
  expect(c.node(1).hasReady()).toBe(false)
  expect(c.trace(1).at(-1)).toMatchObject({ type: 'proposalDropped', reason: 'conf-change-in-progress' })
})

test('a leader reports its transfer rather than the change in progress', () => {
  const c = electedCluster()
  c.proposeChange(1, confChange('RemoveNode', 5))
  c.node(1).transferLeadership(2)

  expect(c.proposeChange(1, confChange('RemoveNode', 4))).toEqual({ dropped: 'transferring' })
})

test('a refused forwarded change is replaced by a no-op entry', () => {
  const c = electedCluster()
  c.proposeChange(1, confChange('RemoveNode', 5))

  expect(c.proposeChange(2, confChange('RemoveNode', 4))).toEqual({ forwarded: 1 })
  c.stabilize()

  expect(c.entries(2).at(-1)).toEqual({ type: 'EntryNormal', index: 4, term: 1, data: null })
  expect(c.status(2).confState.learners).toEqual([4])
  expect(c.trace(1)).toContainEqual({
    node: 1,
    term: 1,
    type: 'confChangeRefused',
    index: 4,
    reason: 'conf-change-in-progress',
  })
})

test.each([
  ['not-joint', confChangeV2('auto')],
  ['invalid-conf-change', confChangeV2('auto', ['RemoveNode', 1], ['RemoveNode', 2], ['RemoveNode', 3])],
  ['invalid-conf-change', confChangeV2('explicit', ['RemoveNode', 1], ['RemoveNode', 2], ['RemoveNode', 3])],
] as const)('outside a joint configuration an invalid change is refused as %s (%#)', (reason, change) => {
  const c = electedCluster()

  expect(c.proposeChange(1, change)).toMatchObject({ dropped: reason })
  c.stabilize()

  expect(c.status(1)).toMatchObject({ lastIndex: 2, confState: { voters: [1, 2, 3], votersOutgoing: [] } })
})

test('a new change is accepted once the previous one is skipped', () => {
  const c = electedCluster()
  c.onConfChange = (node, entry) => node.skipConfChange(entry)

  expect(c.proposeChange(1, confChange('RemoveNode', 5))).toHaveProperty('index')
  expect(c.proposeChange(1, confChange('RemoveNode', 4))).toMatchObject({
    dropped: 'conf-change-in-progress',
  })
  c.stabilize()

  expect(c.proposeChange(1, confChange('RemoveNode', 4))).toHaveProperty('index')
})

test('with disableConfChangeValidation, an invalid change is appended and fails when applied', () => {
  const c = electedCluster({ disableConfChangeValidation: true })
  const errors: unknown[] = []
  c.onConfChange = (node, entry) => {
    try {
      return node.applyConfChange(entry)
    } catch (error) {
      errors.push(error)
      return node.skipConfChange(entry)
    }
  }

  expect(c.proposeChange(1, confChange('AddNode', 4))).toEqual({ index: 3, term: 1 })
  expect(c.proposeChange(1, confChange('AddNode', 5))).toEqual({ index: 4, term: 1 })
  expect(c.proposeChange(1, confChangeV2('auto'))).toEqual({ index: 5, term: 1 })
  c.stabilize()

  expect(c.status(1).confState.voters).toEqual([1, 2, 3, 4, 5])
  expect(errors.length).toBe(5)
  for (const error of errors) expect(error).toBeInstanceOf(ConfChangeError)
  expect(errors[0]).toMatchObject({ code: 'ERR_CONF_CHANGE', rule: 'not-joint' })
})

test('the application can cancel part of a change by setting its nodeId to 0', () => {
  const c = electedCluster()
  c.onConfChange = (node, entry) => {
    if (entry.type !== 'EntryConfChangeV2' || entry.change === null) return node.applyConfChange(entry)
    const changes = entry.change.changes.map((step) => (step.nodeId === 5 ? { ...step, nodeId: 0 } : step))
    return node.applyConfChange({ ...entry, change: { ...entry.change, changes } })
  }

  c.proposeChange(1, confChangeV2('implicit', ['AddNode', 4], ['AddNode', 5]))
  c.stabilize()

  for (const id of [1, 2, 3, 4, 5])
    expect(c.status(id).confState).toMatchObject({ voters: [1, 2, 3, 4], learners: [5] })
})
