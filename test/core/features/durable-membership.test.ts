import { seededRandom } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { message } from '../../support/messages.ts'
import { TestNode } from '../../support/test-node.ts'

function newCluster(voters: number): Cluster {
  return new Cluster({
    voters,
    preVote: true,
    checkQuorum: true,
    perNode: (id) => ({ random: seededRandom(id) }),
  })
}

function powerCycle(c: Cluster, id: number): void {
  c.crash(id)
  c.server(id).discardUnsynced()
  c.restart(id)
}

// Without a sync of the commit index, the remaining voters would restart in the old configuration and lack a
// quorum.
describe('an applied configuration survives power loss, so removed servers can be stopped (thesis §4.4)', () => {
  test('the remaining voter is elected after one of two is removed', () => {
    const c = newCluster(2)
    c.elect(1)
    c.proposeChange(1, { version: 1, type: 'RemoveNode', nodeId: 2, context: null })
    c.run(20)
    expect(c.status(1).confState.voters).toEqual([1])

    c.crash(2)
    powerCycle(c, 1)
    c.run(100)

    expect(c.status(1)).toMatchObject({ role: 'leader', confState: { voters: [1] } })
  })

  test('a remaining voter is elected after a joint change removes three of six', () => {
    const c = newCluster(6)
    c.elect(4)
    const changes = [1, 2, 3].map((nodeId) => ({ type: 'RemoveNode', nodeId }) as const)
    c.node(4).proposeConfChange({ version: 2, changes })
    c.run(30)
    for (const id of [4, 5, 6])
      expect(c.status(id).confState).toMatchObject({ voters: [4, 5, 6], votersOutgoing: [] })

    for (const id of [1, 2, 3]) c.crash(id)
    for (const id of [4, 5, 6]) powerCycle(c, id)
    c.run(200)

    expect([4, 5, 6].map(c.role)).toContain('leader')
  })
})

// A storage may skip an empty write, which would leave the commit index from the previous Ready unsynced.
test('the Ready that delivers a configuration change repeats the hard state with mustSync', () => {
  const testNode = new TestNode({ maxCommittedSizePerReady: 1 }).elect().acknowledge()
  testNode.node.propose(new Uint8Array(10))
  testNode.node.proposeConfChange({ version: 1, type: 'RemoveNode', nodeId: 3 })
  testNode.stabilize()
  testNode.node.step(message('MsgAppResp', { match: 4, session: 2 }))

  const first = testNode.node.ready()
  expect(first).toMatchObject({ mustSync: false, hardState: { commit: 4 }, committedEntries: [{ index: 3 }] })
  testNode.handleReady(first)
  const second = testNode.node.ready()
  expect(second).toMatchObject({ mustSync: true, hardState: { commit: 4 }, committedEntries: [{ index: 4 }] })
})

describe('with asynchronous writes', () => {
  test('a configuration change and later entries are delivered only after the commit index is persisted', () => {
    const testNode = new TestNode({ asyncStorageWrites: true }).elect().acknowledge()
    testNode.node.proposeConfChange({ version: 1, type: 'AddLearnerNode', nodeId: 4 })
    testNode.stabilize()
    testNode.node.propose(new Uint8Array(1))
    testNode.stabilize()
    testNode.node.step(message('MsgAppResp', { match: 4, session: 2 }))

    const { storageAppend, storageApply } = testNode.node.ready()

    expect(storageApply).toBeNull()
    expect(storageAppend).toMatchObject({ hardState: { commit: 4 }, mustSync: true })
    const appendResponse = storageAppend?.responses.find(({ type }) => type === 'MsgStorageAppendResp')
    expect(appendResponse).toMatchObject({ commit: 4 })
    expect(testNode.node.hasReady()).toBe(false)

    testNode.storage.append(storageAppend ?? expect.unreachable())
    testNode.node.step(appendResponse ?? expect.unreachable())
    expect(testNode.node.ready().storageApply?.entries.map(({ index }) => index)).toEqual([3, 4])
  })

  test('a change whose commit index is already persisted is delivered immediately after a restart', () => {
    const testNode = new TestNode({ asyncStorageWrites: true }).elect().acknowledge()
    testNode.node.proposeConfChange({ version: 1, type: 'AddLearnerNode', nodeId: 4 })
    testNode.stabilize()
    testNode.node.step(message('MsgAppResp', { match: 3, session: 2 }))
    testNode.storage.append(testNode.node.ready().storageAppend ?? expect.unreachable())

    const restarted = new TestNode({ asyncStorageWrites: true, storage: testNode.storage })

    expect(restarted.node.ready().storageApply?.entries.at(-1)).toMatchObject({
      type: 'EntryConfChange',
      index: 3,
    })
  })
})
