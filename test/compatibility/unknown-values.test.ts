/** Members and clients whose peers send what a later minor version may add. */

import { defineMachine } from 'quorate-raft/machines'
import { afterEach, describe, expect, vi } from 'vitest'
import { z } from 'zod'
import { Refusals } from '../../src/cluster/peers/rpc/command-refusal.ts'
import {
  decodeRequest,
  encodeErrorResponse,
  encodeRequest,
  encodeResponse,
} from '../../src/cluster/peers/rpc/request-envelope.ts'
import { Proposals } from '../../src/cluster/requests/proposals.ts'
import {
  HandlerError,
  IncompleteChangeError,
  OutcomeUnknownError,
  RefusedError,
} from '../../src/common/api/errors.ts'
import { MemTransport } from '../../src/transport/mem-transport.ts'
import { connectTo } from '../client/cluster.ts'
import { start } from '../machines/cluster.ts'
import { clusterTest, type NodeCluster } from '../support/node-cluster.ts'

const later = 'later' as never
const machines = {
  counter: defineMachine({
    state: () => ({ count: 0 }),
    commands: { add: ({ state }, amount: number) => (state.count += amount) },
    schemas: { add: [z.number()] },
  }),
}

afterEach(() => void vi.restoreAllMocks())

/**
 * Adds the fields that `fieldsFor` returns to each object in the members' requests, responses and
 * descriptions.
 */
function rewrite(
  cluster: NodeCluster,
  fieldsFor: (object: Record<string, unknown>, key: string) => object,
): void {
  const revive = (key: string, value: unknown): unknown =>
    value?.constructor === Object ? { ...value, ...fieldsFor(value as never, key) } : value
  const change = (bytes: Uint8Array) =>
    Buffer.from(JSON.stringify(JSON.parse(Buffer.from(bytes).toString(), revive)))
  const send = Reflect.get(MemTransport.prototype, 'request')

  cluster.discover = (discover) => discover().then(change)
  vi.spyOn(MemTransport.prototype, 'request').mockImplementation(function (
    this: MemTransport,
    to,
    bytes,
    signal,
  ) {
    const envelope = decodeRequest(bytes)
    const request = JSON.parse(JSON.stringify(envelope.request), revive) as object
    return send.call(this, to, encodeRequest({ ...envelope, request }), signal).then(change)
  })
}

describe('a member', () => {
  for (const field of ['health', 'role', 'departure'])
    clusterTest(
      `sees a peer with an unknown ${field}, and neither promotes nor evicts it`,
      async (cluster) => {
        const leader = await cluster.bootstrap(3)
        await cluster.join(4, 'learner')
        rewrite(cluster, ({ zone }) => (zone === later ? { [field]: later } : {}))
        await cluster.start(5, { zone: later })
        await leader.changeMembership({ voterCount: 5 })
        await cluster.start(6)
        await cluster.sleep(3000)

        // The learner on host 4 has only the reports that the voters relay.
        for (const host of [1, 4])
          expect(
            cluster
              .node(host)
              .clusterStatus()
              .members.find(({ name }) => name === 'n5'),
          ).toMatchObject({
            role: 'learner',
            isAlive: true,
            isLeaving: false,
            zone: later,
          })

        vi.restoreAllMocks()
        await cluster.until(() => leader.status().confState.voters.includes(cluster.node(5).id))
      },
    )

  clusterTest('returns an unknown role in the result of a change as a learner', async (cluster) => {
    await cluster.bootstrap(3)
    await cluster.join(4, 'learner')
    rewrite(cluster, ({ name }) => (name === 'n4' ? { role: later } : {}))
    expect(await cluster.node(2).changeMembership({ voterCount: 5 })).toEqual(cluster.node(1).members())
  })

  clusterTest('ignores unknown fields, from the bootstrap to a departure', async (cluster) => {
    rewrite(cluster, (_, key) => (key === 'change' ? {} : { later }))
    const leader = await cluster.bootstrap(3, { snapshots: { trailingEntries: 0 } })
    await cluster.node(2).propose('a')
    await leader.snapshot()
    await cluster.join(4)
    await cluster.restart(2)
    await cluster.node(3).changeMembership({ voterCount: 3 })
    await cluster.node(3).transferLeadership('n2')
    await leader.leave()
    expect(await cluster.converged([2, 3, 4])).toEqual(['a'])
  })

  const refuseCommand = (error: Error): Uint8Array => {
    const refusals = new Refusals()
    refusals.add(0, error as RefusedError | HandlerError)
    return encodeResponse({ index: 0, entrySizes: [], refusals: refusals.encoded, evaluationMs: 0 })
  }

  for (const [subject, error, encode] of [
    ['command', new RefusedError(later, 'No'), refuseCommand],
    ['command', new HandlerError(later, 'No'), refuseCommand],
    ['batch', new RefusedError(later, 'No'), encodeErrorResponse],
    ['change', new RefusedError(later, 'No'), encodeErrorResponse],
    ['change', new IncompleteChangeError(later, 'No', 1), encodeErrorResponse],
  ] as const)
    clusterTest(`passes on an unknown reason in the ${error.name} of a ${subject}`, async (cluster) => {
      await cluster.bootstrap(3)
      const respond = vi.fn(() => Promise.resolve(encode(error)))
      cluster.intercept = ({ type }, send) =>
        type === 'propose' || type === 'changeMembership' ? respond() : send()

      const node = cluster.node(2)
      const call = subject === 'change' ? node.changeMembership({ voterCount: 5 }) : node.propose('a')
      await expect(call).rejects.toMatchObject({ name: error.name, applied: error.applied, reason: later })
      expect(respond).toHaveBeenCalledOnce()
    })
})

describe('a client', () => {
  for (const error of [
    new RefusedError(later, 'No'),
    new HandlerError(later, 'No'),
    new OutcomeUnknownError('No', undefined, later),
  ])
    clusterTest(`passes on an unknown reason in the ${error.name} of a command`, async (cluster) => {
      await start(cluster, machines)
      const { counter } = (await connectTo(cluster, machines)).machines
      await counter.add(1)
      const propose = vi.spyOn(Proposals.prototype, 'propose').mockRejectedValue(error)
      await expect(counter.add(1)).rejects.toMatchObject({
        name: error.name,
        applied: error.applied,
        reason: later,
      })
      expect(propose).toHaveBeenCalledOnce()
    })

  clusterTest('passes on an unknown reason for the refusal of its session', async (cluster) => {
    await start(cluster, machines)
    const { counter } = (await connectTo(cluster, machines)).machines
    const { intercept } = cluster
    const refusal = encodeErrorResponse(new RefusedError(later, 'No'))
    cluster.intercept = ({ type }, send) => (type === 'propose' ? Promise.resolve(refusal) : send())

    const calls = [counter.add(1), counter.add(1), counter.with({ priority: 'high' }).add(1)]
    expect(await Promise.allSettled(calls)).toMatchObject(
      calls.map(() => ({ reason: { reason: later, applied: 'no' } })),
    )

    cluster.intercept = intercept
    expect(await counter.add(1)).toBe(1)
  })

  clusterTest('leaves a member with an unknown health', async (cluster) => {
    await start(cluster, machines)
    const { client, reach } = await connectTo(cluster, machines, [2])
    vi.spyOn(cluster.node(2), 'health').mockReturnValue(later)
    await cluster.until(() => client.health() === 'connecting')
    reach.ids = [2, 3]
    expect(await client.machines.counter.add(1)).toBe(1)
  })
})
