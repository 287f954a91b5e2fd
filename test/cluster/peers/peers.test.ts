import type { NodeId, PeerMessage } from 'quorate-raft'
import { describe, expect } from 'vitest'
import type { RpcRequest } from '../../../src/cluster/peers/rpc/rpc.ts'
import { clusterTest, numericIdTest, type NodeCluster } from '../../support/node-cluster.ts'
import { commandEntry, forgeRequest, outcomeOf, recordRequests } from '../helpers.ts'

const command = commandEntry('"forged"')

/** Returns messages of every type that would affect the recipient if they came from a member. */
function messagesOf(
  cluster: NodeCluster,
  from: NodeId,
  to: NodeId,
): Record<PeerMessage['type'], PeerMessage> {
  const { term: current, lastIndex: index, confState } = cluster.node(to).status()
  const term = current + 1
  const header = { from, to, term }
  const vote = {
    ...header,
    lastLogIndex: 99,
    lastLogTerm: term,
    transfer: true,
    priority: 0,
    committed: null,
  }
  const entries = [{ type: 'EntryNormal', index: index + 1, term, data: command }] as const
  const snapshot = { index: 99, term, confState, data: new Uint8Array() }
  const context = Uint8Array.of(1)
  return {
    MsgProp: { type: 'MsgProp', from, to, entries: [{ type: 'EntryNormal', data: Uint8Array.of(9) }] },
    MsgApp: {
      type: 'MsgApp',
      ...header,
      session: null,
      prevLogIndex: index,
      prevLogTerm: current,
      entries,
      commit: index + 1,
    },
    MsgAppResp: { type: 'MsgAppResp', ...header, session: null, reject: false, match: index },
    MsgVote: { type: 'MsgVote', ...vote },
    MsgVoteResp: { type: 'MsgVoteResp', ...header, reject: true, committed: null },
    MsgPreVote: { type: 'MsgPreVote', ...vote },
    MsgPreVoteResp: { type: 'MsgPreVoteResp', ...header, reject: true, committed: null },
    MsgHeartbeat: { type: 'MsgHeartbeat', ...header, commit: 0, context: null },
    MsgHeartbeatResp: { type: 'MsgHeartbeatResp', ...header, context: null },
    MsgSnap: { type: 'MsgSnap', ...header, session: null, snapshot },
    MsgTransferLeader: { type: 'MsgTransferLeader', ...header, term: current },
    MsgTimeoutNow: { type: 'MsgTimeoutNow', ...header, term: current },
    MsgReadIndex: { type: 'MsgReadIndex', from, to, context },
    MsgReadIndexResp: { type: 'MsgReadIndexResp', ...header, index, context },
  }
}

/** Checks that `attack` changes no term, leader, log or membership on the nodes 1 to 3. */
async function expectNoEffect(cluster: NodeCluster, attack: () => unknown): Promise<void> {
  const state = () =>
    [1, 2, 3].map((id) => {
      const { state: lifecycle, term, leader, lastIndex, confState, clusterId } = cluster.node(id).status()
      return { lifecycle, term, leader, lastIndex, confState, clusterId }
    })
  await cluster.converged([1, 2, 3])
  const before = state()
  await attack()
  await cluster.sleep(500)
  expect(state()).toEqual(before)
}

describe('forged input', () => {
  for (const [sender, from, offset] of [
    ['a removed node', 4, 0],
    ['a member with another fingerprint', 3, 1],
    ['a member without a fingerprint', 3, null],
  ] as const)
    clusterTest(`no message from ${sender} reaches the core`, async (cluster) => {
      await (await cluster.bootstrap(4)).changeMembership({ remove: 4 })
      await expectNoEffect(cluster, async () => {
        for (const to of [1, 2]) {
          const { node, handler, fingerprint } = cluster.host(to)
          const stamp = offset === null ? {} : { fingerprint: fingerprint + offset }
          const forged = Object.values(messagesOf(cluster, from, to)).map((message) =>
            Object.assign(message, stamp),
          )
          const received: PeerMessage[] = []
          node.on('messageReceived', ({ message }) => received.push(message))
          for (const message of forged) handler.receive(message)
          await cluster.sleep(1)
          expect(forged.filter((message) => received.includes(message))).toEqual([])
        }
      })
    })

  clusterTest('a removed node cannot pose as a member in relayed messages', async (cluster) => {
    await cluster.bootstrap(3)
    const { handler, fingerprint } = cluster.host(1)
    const { MsgProp, MsgTransferLeader } = messagesOf(cluster, 2, 1)
    const change = {
      version: 2,
      transition: 'auto',
      changes: [{ type: 'RemoveNode', nodeId: 3 }],
      context: null,
    }
    const messages = [
      MsgProp,
      MsgTransferLeader,
      { ...MsgProp, entries: [{ type: 'EntryNormal', data: command }] },
      { ...MsgProp, entries: [{ type: 'EntryConfChangeV2', change }] },
    ]
    await expectNoEffect(cluster, () => {
      for (const message of messages) handler.receive({ ...(message as PeerMessage), fingerprint })
    })
  })

  clusterTest(
    'every request from a removed node is refused, also after a restart from a snapshot',
    async (cluster) => {
      await (await cluster.bootstrap(4, { snapshots: false })).changeMembership({ remove: 4 })
      cluster.crash(4)
      await cluster.node(1).snapshot()
      await cluster.restart(1)
      const { term, confState } = (await cluster.elect(1)).status()
      const requests: RpcRequest[] = [
        { type: 'propose', term },
        { type: 'changeMembership', term, change: { remove: 3 }, expectedConfIndex: null, timeoutMs: 1000 },
        { type: 'transferLeadership', term, target: 2, timeoutMs: 1000 },
        { type: 'readyToLead', index: 1, confIndex: 0, elapsed: 0 },
        {
          type: 'snapshot',
          transfer: 1,
          term: term + 1,
          offset: 0,
          index: 99,
          last: { session: null, term, confState },
        },
      ]
      await expectNoEffect(cluster, async () => {
        for (const request of requests)
          for (const to of [1, 2])
            expect((await forgeRequest(cluster.host(to), 4, request, [command])).error?.reason).toBe(
              'removed',
            )
      })
    },
  )

  clusterTest('a removed node cannot convince a member that the member was removed', async (cluster) => {
    const hellos = recordRequests(cluster, 'hello')
    await (await cluster.bootstrap(4)).changeMembership({ remove: 4 })
    await cluster.until(() => cluster.node(4).status().state === 'removed')
    const { hello } = hellos.at(-1)!
    const forged = {
      ...hello,
      cluster: { ...hello.cluster!, id: 1 },
      recipient: { storageId: 1, isRemoved: true, hasRun: false },
    }
    await expectNoEffect(cluster, () => forgeRequest(cluster.host(1), 4, { type: 'hello', hello: forged }))
  })

  clusterTest('a node that was never a member cannot propose or change membership', async (cluster) => {
    const { term } = (await cluster.bootstrap(3)).status()
    await expectNoEffect(cluster, async () => {
      const change = {
        type: 'changeMembership',
        term,
        change: { add: 9 },
        expectedConfIndex: null,
        timeoutMs: 99,
      } as const
      await forgeRequest(cluster.host(1), 9, change)
      await forgeRequest(cluster.host(1), 9, { type: 'propose', term }, [command])
      await forgeRequest(cluster.host(1), 9, { type: 'transferLeadership', term, target: 2, timeoutMs: 99 })
    })
  })
})

describe('a removed node', () => {
  /**
   * Removes node 4 while it is in a situation, and expects it to learn of that without affecting the others.
   */
  async function learnsOfRemoval(cluster: NodeCluster, role: 'voter' | 'learner', situation: string) {
    const leader = await cluster.bootstrap(3)
    const { id } = await cluster.join(4, role)
    if (situation === 'down') cluster.crash(4)
    else if (situation === 'wiped') cluster.wipe(4)
    else if (situation === 'partitioned') cluster.network.isolate(id)
    await leader.changeMembership({ remove: id })
    const host = cluster.host(4)
    await expectNoEffect(cluster, async () => {
      cluster.network.heal()
      if (situation === 'down') await cluster.start(4)
      // An empty node contacts only the nodes in its `bootstrap` option.
      if (situation === 'wiped') await cluster.start(4, { bootstrap: { voters: [1, 2, 3, 4] } })
      const outcomes = await Promise.all(
        [host.node.waitForApplied(99), host.node.propose('a')].map(outcomeOf),
      )
      expect(outcomes).toEqual(['removed', 'removed'])
    })
    expect(host.node.status().state).toBe('removed')
    expect(host.eventsOf('removed')).toHaveLength(1)
    expect(host.warnings).toEqual([expect.stringContaining('has been removed')])
    expect(await outcomeOf(host.node.read(null, { consistency: 'local' }))).toBe('removed')
  }

  for (const role of ['voter', 'learner'] as const) {
    for (const situation of ['running', 'down', 'partitioned'])
      clusterTest(`learns of its removal if it was a ${situation} ${role}`, (cluster) =>
        learnsOfRemoval(cluster, role, situation),
      )
    // A named node that was wiped joins under a new id.
    numericIdTest(`learns of its removal if it was a wiped ${role}`, (cluster) =>
      learnsOfRemoval(cluster, role, 'wiped'),
    )
  }

  clusterTest('cannot be added again', async (cluster) => {
    const leader = await cluster.bootstrap(3)
    await leader.changeMembership({ remove: 3 })
    await expect(leader.changeMembership({ add: 3 })).rejects.toThrow('its id cannot be reused')
  })
})

describe('addresses', () => {
  numericIdTest('are replicated, survive snapshots, and reach the transport', async (cluster) => {
    const bootstrap = { voters: [1], addresses: { 1: 'one' } }
    const leader = await cluster.bootstrap(1, { bootstrap, snapshots: false })
    await leader.changeMembership({ add: 3, as: 'learner', address: 'three' })
    await leader.snapshot()
    const joiner = await cluster.start(2, { bootstrap: undefined })
    await leader.changeMembership({ add: 2, address: 'two' })
    await expect(joiner.changeMembership({ add: 3, address: 'moved' })).rejects.toThrow('{ update, address }')
    await joiner.changeMembership({ update: 3, address: 'moved' })
    expect(joiner.members()).toEqual([
      { id: 1, name: '1', address: 'one', role: 'voter' },
      { id: 2, name: '2', address: 'two', role: 'voter' },
      { id: 3, name: '3', address: 'moved', role: 'learner' },
    ])
    expect(Object.fromEntries(cluster.host(2).peers)).toEqual({ 1: 'one', 3: 'moved' })
    await joiner.changeMembership({ remove: 3 })
    expect(joiner.members().map(({ id }) => id)).toEqual([1, 2])
    expect([...cluster.host(2).peers.keys()]).toEqual([1])
  })

  clusterTest('an address that the transport rejects causes only a warning', async (cluster) => {
    const leader = await cluster.bootstrapFirst()
    cluster.host(1).peers.set = () => BigInt('invalid') as never
    await leader.changeMembership({ add: 2, as: 'learner', address: '::' })
    expect(cluster.host(1).warnings).toEqual([expect.stringContaining('node 2 has an invalid address "::"')])
  })
})
