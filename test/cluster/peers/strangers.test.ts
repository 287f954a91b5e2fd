/** Peers that are not members: those that claim an unused id, and those whose names are revoked. */

import { expect } from 'vitest'
import { restoreBackup } from '../../../src/cluster/operations/restore.ts'
import { encodeRequest } from '../../../src/cluster/peers/rpc/request-envelope.ts'
import { encodeEnvelope } from '../../../src/cluster/state/envelope.ts'
import { OutcomeUnknownError } from '../../../src/common/api/errors.ts'
import { clusterTest, ListMachine, type NodeCluster } from '../../support/node-cluster.ts'

async function respond(cluster: NodeCluster, host: number, request: object, name?: string): Promise<string> {
  const { handler, fingerprint } = cluster.host(host)
  return Buffer.from(
    await handler.handleRequest(77, encodeRequest({ request, fingerprint, payloads: [] }), name),
  ).toString()
}

clusterTest('a member that is up to date ignores a stranger that poses as a leader', async (cluster) => {
  const { term, lastIndex } = (await cluster.bootstrap(3)).status()
  const operation = {
    type: 'command',
    requestId: null,
    idempotencyKey: null,
    command: Buffer.from('"forged"'),
  } as const
  const data = encodeEnvelope({ incarnation: 0, proposal: 0, operation })
  const entries = [{ type: 'EntryNormal', term: term + 1, index: lastIndex + 1, data }] as const
  for (const to of [1, 2, 3]) {
    const { handler, fingerprint, storage } = cluster.host(to)
    const position = { prevLogIndex: lastIndex, prevLogTerm: term, commit: lastIndex + 1 }
    handler.receive({
      type: 'MsgApp',
      from: 77,
      to,
      term: term + 1,
      session: null,
      entries,
      fingerprint,
      ...position,
    })
    const snapshot = { type: 'snapshot', transfer: 1, term: term + 1, index: 9, offset: 0, last: null }
    expect(await respond(cluster, to, snapshot)).toMatch(
      /is not known as a member","reason":"unknown-sender"/,
    )
    const { cluster: identity } = JSON.parse(Buffer.from(storage.metadata() ?? []).toString()) as {
      cluster: object
    }
    const recipient = { storageId: null, isRemoved: true, hasRun: false }
    const hello = {
      storageId: 1,
      cluster: identity,
      bootstrap: null,
      initialState: null,
      version: 1,
      formatLevel: 1,
      voterCount: 3,
      incarnations: {
        lineage: [],
        accepted: [[to, { progress: 1e6, generation: 1, startedAt: 0, token: 0 }]],
        hasLeader: true,
        challenger: null,
      },
      recipient,
    }
    expect(await respond(cluster, to, { type: 'hello', hello })).toContain('"value"')
  }
  expect(await cluster.converged([1, 2, 3])).toEqual([])
  expect(cluster.node(1).status().term).toBe(term)
})

for (const [title, voters, limitMs] of [
  ['at once if a member confirms it', [1, 3, 4], 400],
  ['even if all the members that it knows are gone', [3, 4, 5], 2000],
] as const)
  clusterTest(`a lagging node accepts a leader that it has not heard of, ${title}`, async (cluster) => {
    await cluster.bootstrap(3, { autopilot: false })
    cluster.crash(3)
    for (const id of [4, 5]) await cluster.join(id)
    await (
      await cluster.elect(4)
    ).changeMembership({ replace: { voters: voters.map((host) => cluster.node(host).id) } })
    for (const id of [1, 2]) if (!(voters as readonly number[]).includes(id)) cluster.crash(id)
    await cluster.node(4).propose('a')
    await cluster.start(3)
    await cluster.until(() => cluster.host(3).machine.items.length === 1, limitMs)
  })

for (const [role, host] of [
  ['leader', 1],
  ['follower', 3],
] as const)
  clusterTest(`revoking the ${role} removes it, and keeps its name out`, async (cluster) => {
    await cluster.bootstrap(3)
    const name = `n${host}`
    for (let i = 0; i < 2; i++) await cluster.node(2).revoke(name)
    expect(cluster.node(2).members()).toHaveLength(2)
    expect(cluster.host(2).revoked).toEqual([name])
    expect(await respond(cluster, 2, { type: 'applied', index: 1 }, name)).toContain('has been revoked')
    cluster.wipe(host)
    await expect(cluster.start(host)).rejects.toThrow(`The name ${name} has been revoked`)
  })

clusterTest('a revocation is refused if it would lose the quorum, or names the caller', async (cluster) => {
  const leader = await cluster.bootstrap(3)
  await expect(cluster.node(2).revoke('n2')).rejects.toThrow('cannot revoke itself')
  await expect(leader.revoke('n 2')).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT' })
  cluster.crash(3)
  await cluster.sleep(1000)
  await expect(leader.revoke('n2')).rejects.toMatchObject({ reason: 'quorum-at-risk' })
  expect(cluster.host(1).revoked).toEqual([])
})

clusterTest(
  'a revocation that takes effect and then times out is not reported as refused',
  async (cluster) => {
    const leader = await cluster.bootstrap(3)
    const backlog = Promise.withResolvers<void>()
    const stall = (host: number): void => {
      const { machine } = cluster.host(host)
      const apply = machine.apply.bind(machine)
      Object.assign(machine, {
        apply: (...batch: Parameters<typeof apply>) => backlog.promise.then(() => apply(...batch)),
      })
    }
    // The followers cannot confirm the revocation, and the leader then gets a backlog too.
    for (const follower of [2, 3]) stall(follower)
    await leader.propose('a')
    const outcome = leader.revoke('former', { timeoutMs: 500 }).catch((error: unknown) => error)
    await cluster.until(() => cluster.host(1).revoked.includes('former'))
    stall(1)
    const write = leader.propose('b')
    expect(await outcome).toBeInstanceOf(OutcomeUnknownError)
    backlog.resolve()
    await write
    await leader.revoke('former')
  },
)

clusterTest(
  'a revocation holds from the start of a process, and in snapshots and backups',
  async (cluster) => {
    const leader = await cluster.bootstrap(3)
    await leader.propose('a')
    await leader.revoke('former')
    await cluster.converged()
    cluster.crash(2)
    // This state machine never gets as far as the revocation.
    await cluster.start(2, {
      machine: () => Object.assign(new ListMachine(), { apply: () => new Promise(() => {}) }),
    })
    await leader.snapshot()
    await cluster.start(4, { role: 'learner' })
    await cluster.node(4).barrier()
    cluster.host(5).clock = cluster.time.createClock()
    const storage = await cluster.openStorage(5)
    await restoreBackup(storage, { backup: leader.backup(), name: 'n5', clock: cluster.host(5).clock })
    await storage.close()
    await cluster.start(5, { name: 'n5' })
    for (const host of [2, 4, 5]) expect(cluster.host(host).revoked).toEqual(['former'])
  },
)
