import { describe, expect } from 'vitest'
import { clusterTest, ListMachine } from '../../support/node-cluster.ts'
import { fill, outcomeOf, range, recordMessages, track } from '../helpers.ts'

clusterTest('a read on any node sees every completed write', async (cluster) => {
  await cluster.bootstrap(3)
  for (const i of range(9)) {
    const { revision } = await cluster.node(1 + (i % 3)).propose(i)
    const reader = cluster.node(1 + Math.floor(i / 3))
    expect(await Promise.all([reader.read(null), reader.barrier()])).toEqual([range(i + 1), revision])
  }
})

clusterTest('a lagging follower waits for the read index, except for a local read', async (cluster) => {
  const leader = await cluster.bootstrap(3)
  cluster.filter = ({ type, to }) => type !== 'MsgApp' || to !== 3
  await leader.propose('a')
  expect(await cluster.node(3).read(null, { consistency: 'local' })).toEqual([])
  const read = cluster.node(3).read(null)
  await cluster.sleep(100)
  cluster.filter = () => true
  expect(await read).toEqual(['a'])
})

clusterTest('a deposed leader serves no read until it has caught up', async (cluster) => {
  const old = await cluster.bootstrap(3, { raft: { checkQuorum: false } })
  cluster.network.isolate(1)
  await (await cluster.leader([2, 3])).propose('a')
  expect(old.status().role).toBe('leader')
  expect(await outcomeOf(old.read(null, { timeoutMs: 500 }))).toBe('timeout')
  const read = old.read(null)
  cluster.network.heal()
  expect(await read).toEqual(['a'])
})

clusterTest('reads of one turn share a request, which is repeated only while they wait', async (cluster) => {
  await cluster.bootstrap(3)
  const requests = recordMessages(cluster, 'MsgReadIndex', false)
  await Promise.all(range(50).map(() => outcomeOf(cluster.node(2).read(null, { timeoutMs: 200 }))))
  await cluster.sleep(1000)
  expect(requests).toHaveLength(3)
})

clusterTest('a response that takes longer than the retry interval confirms the read', async (cluster) => {
  await cluster.bootstrap(3)
  cluster.filter = (message) => {
    if (message.type !== 'MsgReadIndexResp') return true
    void cluster.sleep(400).then(() => cluster.host(2).handler.receive(message))
    return false
  }
  expect(await cluster.node(2).read(null, { timeoutMs: 500 })).toEqual([])
})

clusterTest('contexts differ after a restart, so an old response confirms no new read', async (cluster) => {
  await cluster.bootstrap(3)
  const responses = recordMessages(cluster, 'MsgReadIndexResp', false)
  const readAfterRestart = async () => {
    const count = responses.length
    const read = track((await cluster.restart(2)).read(null))
    await cluster.until(() => responses.length > count)
    return read
  }
  await readAfterRestart()
  const read = await readAfterRestart()
  cluster.host(2).handler.receive(responses[0]!)
  await cluster.sleep(20)
  expect(read.outcome).toBe('pending')
  expect(responses[1]?.context).not.toEqual(responses[0]?.context)
  cluster.host(2).handler.receive(responses[1]!)
  await cluster.sleep(20)
  expect(read.outcome).toBe('ok')
})

clusterTest('waitForApplied resolves at its revision, and not before', async (cluster) => {
  const node = await cluster.bootstrap(1)
  const applied = await node.barrier()
  const waits = [0, 50, 51].map((offset) => track(node.waitForApplied(applied + offset)))
  await fill(node, 50)
  await cluster.sleep(1)
  expect(waits.map(({ outcome }) => outcome)).toEqual(['ok', 'ok', 'pending'])
})

clusterTest('a failing or missing query rejects only the read', async (cluster) => {
  const node = await cluster.bootstrap(1)
  const { machine } = cluster.host(1)
  machine.query = () => BigInt('not a number')
  await expect(node.read(null)).rejects.toThrow(SyntaxError)
  Object.assign(machine, { query: undefined })
  await expect(node.read(null)).rejects.toThrow('has no `query` method')
  await node.propose('a')
})

describe('leases', () => {
  for (const [leases, consistency, outcome] of [
    [true, 'lease', 'ok'],
    [true, 'linearizable', 'timeout'],
    [false, 'lease', 'timeout'],
  ] as const)
    clusterTest(
      `with leases: ${leases}, a ${consistency} read without a quorum ends with ${outcome}`,
      async (cluster) => {
        const leader = await cluster.bootstrap(3, { leases })
        await cluster.sleep(500)
        cluster.network.isolate(1)
        expect(await outcomeOf(leader.read(null, { consistency, timeoutMs: 30 }))).toBe(outcome)
      },
    )

  clusterTest('a leader that was paused does not use its expired lease', async (cluster) => {
    const old = await cluster.bootstrap(3, { leases: true })
    await cluster.sleep(500)
    cluster.network.isolate(1)
    const { clock } = cluster.host(1)
    clock.pause(2000)
    // The read is the first callback after the pause, ahead of the overdue timer.
    const read = new Promise((resolve) =>
      clock.dispatch(() => resolve(outcomeOf(old.read(null, { consistency: 'lease', timeoutMs: 100 })))),
    )
    await (await cluster.leader([2, 3])).propose('a')
    expect(await read).toBe('timeout')
  })

  clusterTest('followers with slow disks keep following their leader', async (cluster) => {
    const leader = await cluster.bootstrap(3, { leases: true })
    const { term } = leader.status()
    for (const id of [2, 3]) cluster.host(id).diskLatencyMs = 400
    for (const i of range(4)) await leader.propose(i)
    expect(leader.status()).toMatchObject({ role: 'leader', term })
  })
})

clusterTest(
  'barrier waits for a new member to load the data, and waitForLeader does not',
  async (cluster) => {
    class SlowRestore extends ListMachine {
      override async restore(bytes: Uint8Array): Promise<void> {
        await cluster.sleep(3000)
        await super.restore(bytes)
      }
    }
    await fill(await cluster.bootstrap(3), 2)
    cluster.host(4).options = { join: ['host-1'] }
    const node = await cluster.start(4, { machine: () => new SlowRestore(), timeoutMs: 1000 })

    await node.waitForLeader({ timeoutMs: Infinity })
    expect(await outcomeOf(node.read(null))).toBe('timeout')

    await node.barrier({ timeoutMs: Infinity })
    expect(await node.read(null)).toEqual(range(2))
  },
)
