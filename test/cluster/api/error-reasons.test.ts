import { LogLostError } from 'quorate-raft'
import { describe, expect } from 'vitest'
import { encodeRequest } from '../../../src/cluster/peers/rpc/request-envelope.ts'
import { clusterTest, numericIdTest, type NodeCluster } from '../../support/node-cluster.ts'
import { commandEntry, forgeRequest } from '../helpers.ts'

/** Sends a request from node 77, which is not a member, to node 1, and returns the reason for the refusal. */
async function refusalOfStranger(cluster: NodeCluster, request: object, name?: string): Promise<unknown> {
  const bytes = encodeRequest({ request, fingerprint: null, payloads: [] })
  const response = await cluster.host(1).handler.handleRequest(77, bytes, name)
  return (JSON.parse(Buffer.from(response).toString()) as { error?: { reason?: string } }).error?.reason
}

describe('the reason for a refusal between members', () => {
  const join = { type: 'join', cluster: 1, name: 'new', address: 'new', timeoutMs: 1000 }

  clusterTest('is join-rejected for the credentials of another member', async (cluster) => {
    await cluster.bootstrap(1)
    expect(await refusalOfStranger(cluster, join, 'other')).toBe('join-rejected')
  })

  clusterTest('is unknown-sender for a node of another cluster', async (cluster) => {
    await cluster.bootstrap(1)
    expect(await refusalOfStranger(cluster, { type: 'applied', index: 1 })).toBe('unknown-sender')
  })

  clusterTest('is snapshot-rejected for a part of an unknown transfer', async (cluster) => {
    const { term } = (await cluster.bootstrap(3)).status()
    const part = { type: 'snapshot', transfer: 1, term, index: 9, offset: 5, last: null } as const
    const { error } = await forgeRequest(cluster.host(2), 1, part)
    expect(error?.reason).toBe('snapshot-rejected')
  })
})

numericIdTest('a wiped node reports no commit index', async (cluster) => {
  await (await cluster.bootstrap(3)).propose('a')
  cluster.wipe(3)
  await cluster.start(3)
  const error = await cluster.failure(3)
  expect(error).toBeInstanceOf(LogLostError)
  expect(error).toMatchObject({ code: 'ERR_LOG_LOST', commit: null })
})

clusterTest('an entry that quorate cannot decode does not blame the state machine', async (cluster) => {
  const { term, lastIndex } = (await cluster.bootstrap(3)).status()
  await cluster.converged()
  const { handler, fingerprint } = cluster.host(2)
  const index = lastIndex + 1
  const entries = [{ type: 'EntryNormal', term, index, data: commandEntry('1').subarray(0, -1) }] as const
  const position = { prevLogIndex: lastIndex, prevLogTerm: term, commit: index }
  handler.receive({ type: 'MsgApp', from: 1, to: 2, term, session: null, entries, fingerprint, ...position })
  expect(await cluster.failure(2)).toMatchObject({
    code: 'ERR_UNSUPPORTED_FORMAT',
    message: expect.stringContaining(`quorate cannot decode the entry at index ${index}`) as string,
  })
})
