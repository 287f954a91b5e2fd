import { expect, vi } from 'vitest'
import { clusterTest } from '../../support/node-cluster.ts'
import { fill, outcomeOf, range, recordMessages, stallDisk, track } from '../helpers.ts'

clusterTest('a command is acknowledged only when it is durable on a majority', async (cluster) => {
  const leader = await cluster.bootstrap(3)
  const [resumeLeader, resumeFollower] = [1, 2, 3].map((id) => stallDisk(cluster.host(id)))
  const proposal = track(leader.propose('a'))
  resumeLeader?.()
  await cluster.sleep(500)
  expect(proposal.outcome).toBe('pending')
  resumeFollower?.()
  await cluster.until(() => proposal.outcome === 'ok')
})

clusterTest('a vote is sent only when it is durable', async (cluster) => {
  await cluster.bootstrap(3)
  const resume = stallDisk(cluster.host(3))
  const votes = recordMessages(cluster, 'MsgVoteResp')
  const transfer = cluster.node(1).transferLeadership(2)
  await cluster.sleep(100)
  expect(votes.map(({ from }) => from)).toEqual([1])
  resume()
  await cluster.until(() => votes.length === 2)
  await transfer
})

clusterTest(
  'followers commit while the write of the leader is in flight (thesis §10.2.1)',
  async (cluster) => {
    const leader = await cluster.bootstrap(3)
    stallDisk(cluster.host(1))
    for (const i of range(2)) await cluster.node(2).propose(i, { timeoutMs: 100 })
    expect(leader.status().role).toBe('leader')
  },
)

clusterTest('proposals that arrive during a write share the next one', async (cluster) => {
  const node = await cluster.bootstrap(1)
  cluster.host(1).diskLatencyMs = 8
  const write = vi.spyOn(cluster.host(1).storage, 'write')
  await Promise.all(range(6).map((i) => cluster.sleep(i).then(() => node.propose(i))))
  expect(write.mock.calls.map(([{ entries }]) => entries.length).filter(Boolean)).toEqual([1, 5])
})

clusterTest('a failed write stops the node, and the others continue', async (cluster) => {
  const leader = await cluster.bootstrap(3)
  cluster.host(1).disk.fault = ({ op }) => (op === 'write' || op === 'sync' ? 'EIO' : undefined)
  expect(await outcomeOf(leader.propose('a'))).toBe('OutcomeUnknownError')
  expect(await cluster.failure(1)).toMatchObject({ code: 'ERR_WAL_FAILED' })
  await fill(await cluster.leader(), 1)
})

clusterTest('a storage that drops a write stops the node before it acknowledges', async (cluster) => {
  const leader = await cluster.bootstrap(3)
  const acknowledgments = recordMessages(cluster, 'MsgAppResp')
  cluster.host(3).storage.write = () => Promise.resolve()
  await leader.propose('a')
  const index = leader.status().applied
  await cluster.failure(3)
  expect(acknowledgments).not.toContainEqual(expect.objectContaining({ from: 3, match: index }))
})

clusterTest('a leader with a stalled disk transfers leadership', async (cluster) => {
  const leader = await cluster.bootstrap(3, { electionTimeoutMs: 150 })
  stallDisk(cluster.host(1))
  track(leader.propose('a'))
  await cluster.sleep(1450)
  expect(leader.leader).toBe('n1')
  await cluster.until(() => ![null, 'n1'].includes(cluster.node(2).leader), 200)
  expect(cluster.host(1).warnings).toContainEqual(expect.stringContaining('a write has stalled'))
})

clusterTest('a leader with a stalled disk falls silent if no transfer is possible', async (cluster) => {
  const leader = await cluster.bootstrap(3, { leases: true })
  cluster.intercept = () => Promise.reject(new Error('connection reset'))
  stallDisk(cluster.host(1))
  track(leader.propose('a'))
  await (await cluster.leader([2, 3])).propose('b')
  const read = await leader.read(null, { consistency: 'lease', timeoutMs: 100 }).catch(() => ['b'])
  expect(read).toContain('b')
})
