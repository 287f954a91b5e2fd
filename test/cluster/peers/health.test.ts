import type { NodeId } from 'quorate-raft'
import type { Health } from 'quorate-raft/cluster'
import { expect } from 'vitest'
import { deferred } from '../../../src/common/time/async.ts'
import { clusterTest, ListMachine, type NodeCluster } from '../../support/node-cluster.ts'
import { fill, stallDisk, track } from '../helpers.ts'

/** Makes each command of a node wait for `delay`. Returns a function that ends that. */
function delayApply(cluster: NodeCluster, id: NodeId, delay: () => Promise<void>): () => void {
  const { machine } = cluster.host(id)
  machine.apply = (command) => delay().then(() => machine.items.push(command))
  return () => (machine.apply = (command) => machine.items.push(command))
}

function stallApply(cluster: NodeCluster, id: NodeId): () => void {
  const gate = deferred()
  delayApply(cluster, id, () => gate.promise)
  return gate.resolve
}

const faults: readonly (readonly [Health, (cluster: NodeCluster) => () => void])[] = [
  ['disk-stalled', (cluster) => stallDisk(cluster.host(3))],
  ['apply-stalled', (cluster) => stallApply(cluster, 3)],
  ['lagging', (cluster) => delayApply(cluster, 3, () => cluster.sleep(200))],
  [
    'network-stalled',
    (cluster) => {
      cluster.network.cut(3, 1)
      return () => cluster.network.heal()
    },
  ],
]

for (const [health, inject] of faults)
  clusterTest(`a follower is ${health} for as long as the cause lasts`, async (cluster) => {
    const leader = await cluster.bootstrap(3)
    const changes: Health[] = []
    await cluster.sleep(200)
    cluster.node(3).on('healthChanged', ({ to }) => changes.push(to))
    const heal = inject(cluster)
    await fill(leader, 50)
    await cluster.sleep(1500)
    expect(cluster.ids.map((id) => cluster.node(id).health())).toEqual(['ready', 'ready', health])
    expect(cluster.host(3).warnings).toEqual([
      expect.stringMatching(/^this node is not ready: .* for 750 ms$/),
    ])
    const { failureTolerance, members } = cluster.node(2).clusterStatus()
    expect([failureTolerance, members[2]?.health]).toEqual([0, health])

    heal()
    await cluster.sleep(1500)
    expect(changes).toEqual([health, 'ready'])
    expect(cluster.node(2).clusterStatus().failureTolerance).toBe(1)
  })

clusterTest('a leader whose disk has stalled is not ready after it has stepped down', async (cluster) => {
  const leader = await cluster.bootstrap(3)
  stallDisk(cluster.host(1))
  track(leader.propose('a'))
  await cluster.sleep(5000)
  expect([leader.leader === leader.name, leader.health()]).toEqual([false, 'disk-stalled'])
})

clusterTest('a leader whose state machine has stalled transfers leadership', async (cluster) => {
  await cluster.bootstrap(3)
  stallApply(cluster, 1)
  await fill(cluster.node(2), 4)
  await cluster.leader([2, 3])
  await fill(cluster.node(2), 4)
})

clusterTest('leadership stays where it is if one command stalls every member', async (cluster) => {
  const leader = await cluster.bootstrap(3)
  for (const id of cluster.ids) stallApply(cluster, id)
  const { term } = leader.status()
  track(leader.propose('a'))
  await cluster.sleep(5000)
  expect(leader.status().term).toBe(term)
})

clusterTest('any member describes all members, also without a quorum', async (cluster) => {
  const leader = await cluster.bootstrap(3)
  await cluster.join(4, 'learner')
  const learner = await cluster.join(5, 'learner')
  await cluster.sleep(400)
  cluster.crash(3)
  for (let i = 0; i < 7; i++) await leader.propose(i)
  await cluster.sleep(1000)
  const alive = { isAlive: true, health: 'ready', lagEntries: 0 }
  const learners = [cluster.node(4), learner].sort((a, b) => a.id - b.id)
  for (const id of cluster.ids)
    expect(cluster.node(id).clusterStatus()).toMatchObject({
      leader: 'n1',
      failureTolerance: 0,
      members: [
        { name: 'n1', role: 'voter', ...alive },
        { name: 'n2', role: 'voter', ...alive },
        { name: 'n3', role: 'voter', isAlive: false, health: null, lagEntries: 7 },
        ...Array.from(learners, ({ name }) => ({ name, role: 'learner', ...alive })),
      ],
    })

  cluster.crash(1)
  await cluster.sleep(2000)
  const { members, ...summary } = learner.clusterStatus()
  expect(summary).toMatchObject({ leader: null, failureTolerance: -1 })
  expect(members.map(({ health }) => health)).toEqual([null, 'no-quorum', null, 'no-quorum', 'no-quorum'])
})

clusterTest(
  'a voter that the leader cannot connect to does not count toward the failure tolerance',
  async (cluster) => {
    const leader = await cluster.bootstrap(3)
    const { transport } = cluster.host(1)
    const send = transport.send.bind(transport)
    transport.send = (messages) => send(messages.filter(({ to }) => to !== 3))
    await cluster.sleep(3000)
    expect(leader.clusterStatus()).toMatchObject({
      failureTolerance: 0,
      members: [{}, {}, { health: 'no-quorum' }],
    })
  },
)

clusterTest('the reports of many members fit in a small message', async (cluster) => {
  const leader = await cluster.bootstrap(9)
  const { transport } = cluster.host(1)
  const request = transport.request.bind(transport)
  let largest = 0
  transport.request = async (...args) => {
    const response = await request(...args)
    largest = Math.max(largest, response.length)
    return response
  }
  await cluster.sleep(1000)
  expect(leader.clusterStatus().failureTolerance).toBe(4)
  expect(largest).toBeLessThan(9 * 512)
})

clusterTest('the silence of a dead member carries over a rolling restart', async (cluster) => {
  await cluster.bootstrap(5)
  cluster.latencyMs = 20
  await cluster.sleep(500)
  cluster.crash(5)
  const crashedAt = cluster.time.now
  for (const id of [1, 2, 3, 4]) {
    await cluster.sleep(5000)
    await cluster.restart(id)
  }
  await cluster.sleep(1000)
  const silenceMs = cluster.node(4).clusterStatus().members[4]?.silenceMs ?? 0
  expect(Math.abs(silenceMs - (cluster.time.now - crashedAt))).toBeLessThan(500)
})

clusterTest('a node warns about a blocked event loop', async (cluster) => {
  const machine = ({ clock }: { clock: { advance(ms: number): void } }): ListMachine =>
    Object.assign(new ListMachine(), { apply: (ms: unknown) => clock.advance(ms as number) })
  const node = await cluster.bootstrap(1, { machine, electionTimeoutMs: 1000 })
  await node.propose(400)
  await cluster.sleep(1000)
  expect(cluster.host(1).warnings).toEqual([])
  await node.propose(700)
  await cluster.sleep(1000)
  expect(cluster.host(1).warnings).toEqual([expect.stringContaining('event loop was blocked')])
})
