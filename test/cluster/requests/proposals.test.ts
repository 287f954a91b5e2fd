import { CommandRejectedError, jsonCodec, RefusedError } from 'quorate-raft/cluster'
import { describe, expect, vi } from 'vitest'
import { InvariantError } from '../../../src/base/errors.ts'
import { withInternals } from '../../../src/cluster/api/internals.ts'
import { encodeErrorResponse, encodeResponse } from '../../../src/cluster/peers/rpc/request-envelope.ts'
import { ProposalWindow } from '../../../src/cluster/requests/proposal-window.ts'
import { decodeEnvelopes } from '../../../src/cluster/state/envelope.ts'
import { callsOf } from '../../support/node-calls.ts'
import { clusterTest } from '../../support/node-cluster.ts'
import {
  fill,
  loseResponses,
  outcomeOf,
  range,
  recordMessages,
  recordRequests,
  rejectionOf,
  track,
} from '../helpers.ts'
import { inNewSession } from '../sessions.ts'

clusterTest('concurrent proposals on all nodes are applied once, in one order', async (cluster) => {
  await cluster.bootstrap(3)
  const applied = await Promise.all(range(1500).map((i) => cluster.node(1 + (i % 3)).propose(i)))
  const items = (await cluster.converged()) as number[]
  expect(items).toHaveLength(1500)
  expect(applied.map(({ result }) => items[(result as number) - 1])).toEqual(range(1500))
})

describe('a command that the codec cannot decode', () => {
  const json = jsonCodec()
  const decode = (bytes: Uint8Array): unknown => {
    const value = json.decode(bytes)
    if (typeof value !== 'number') throw new TypeError('expected a number')
    return value
  }
  const codecs = { command: { ...json, decode } }

  for (const [role, id] of [
    ['the leader', 1],
    ['a follower', 2],
  ] as const)
    clusterTest(`is refused alone on ${role}`, async (cluster) => {
      await cluster.bootstrap(3, { codecs })
      const node = cluster.node(id)
      const inSession = await inNewSession(node)
      const outcomes = await Promise.allSettled([
        node.propose(1),
        node.propose('a'),
        callsOf(node).propose('b', {}, inSession),
        node.propose(2),
      ])
      const refused = { reason: { code: 'ERR_INVALID_ARGUMENT', cause: new TypeError('expected a number') } }
      expect(outcomes).toMatchObject([{ status: 'fulfilled' }, refused, refused, { status: 'fulfilled' }])
      expect(await cluster.converged()).toEqual([1, 2])
    })

  clusterTest('is refused if the codec depends on a Buffer', async (cluster) => {
    const command = {
      encode: (value: unknown) => Buffer.from(JSON.stringify(value)),
      decode: (bytes: Uint8Array): unknown => JSON.parse(bytes.toString()),
    }
    const node = await cluster.bootstrap(1, { codecs: { command } })
    expect(await outcomeOf(node.propose('a'))).toBe('UsageError')
  })

  const reject = (): never => {
    throw new CommandRejectedError('invalid')
  }

  clusterTest('fails with the CommandRejectedError of the codec', async (cluster) => {
    await cluster.bootstrap(3, { codecs: { command: { ...json, decode: reject } } })
    expect(await outcomeOf(cluster.node(2).propose('a'))).toBe('CommandRejectedError')
  })

  clusterTest("does not reach the log if the leader's stricter codec throws a rejection", async (cluster) => {
    await cluster.bootstrap(3, { codecs: { command: { ...json, decode: reject } } })
    const follower = await cluster.restart(2, { codecs: {} })
    expect(await outcomeOf(follower.propose('a'))).toBe('undecodable-command')
    expect(await cluster.converged()).toEqual([])
  })

  clusterTest('stops a node whose stricter codec rejects it in a replay', async (cluster) => {
    const leader = await cluster.bootstrap(3)
    const { revision } = await leader.propose('a')

    const follower = await cluster.restart(2, { codecs: { command: { ...json, decode: reject } } })
    expect(await outcomeOf(follower.read(null))).toBe('stopped')
    expect(await cluster.failure(2)).toMatchObject({ code: 'ERR_STATE_MACHINE', revision })

    await cluster.restart(2, { codecs: {} })
    expect(await cluster.converged()).toEqual(['a'])
  })

  clusterTest("is refused alone if only the leader's codec rejects it", async (cluster) => {
    await cluster.bootstrap(3, { codecs })
    const follower = await cluster.restart(2, { codecs: {} })
    // Once the node has measured a command, the next ones share an entry.
    await follower.propose(0)
    const outcomes = await Promise.all([1, 'a', 2].map((command) => outcomeOf(follower.propose(command))))
    expect(outcomes).toEqual(['ok', 'undecodable-command', 'ok'])
    expect(await cluster.converged()).toEqual([0, 1, 2])
  })
})

describe('forwarding', () => {
  clusterTest('a local read on a follower sees its completed proposal', async (cluster) => {
    await cluster.bootstrap(3)
    const follower = cluster.node(2)
    cluster.host(2).diskLatencyMs = 20
    for (const i of range(5)) {
      await follower.propose(i)
      expect(await follower.read(null, { consistency: 'local' })).toEqual(range(i + 1))
    }
  })

  clusterTest('proposals of one turn share a request, up to a size limit', async (cluster) => {
    await cluster.bootstrap(3, withInternals({ limits: { maxProposalBatchBytes: 4000 } }))
    const requests = recordRequests(cluster, 'propose')
    await fill(cluster.node(2), 10)
    expect(requests).toHaveLength(1)
    await fill(cluster.node(2), 5, 1000)
    expect(requests).toHaveLength(3)
  })

  clusterTest('a proposal succeeds although the response is lost', async (cluster) => {
    await cluster.bootstrap(3)
    loseResponses(cluster, 'propose')
    cluster.host(2).diskLatencyMs = 50
    expect(await cluster.node(2).propose('a')).toMatchObject({ result: 1 })
    await cluster.sleep(200)
    expect(await cluster.converged()).toEqual(['a'])
  })

  clusterTest('a proposal may take longer than the default timeout', async (cluster) => {
    await cluster.bootstrap(3, { timeoutMs: 1000 })
    recordMessages(cluster, 'MsgAppResp', false)
    const proposal = cluster.node(2).propose('a', { timeoutMs: 5000 })
    await cluster.sleep(2000)
    cluster.filter = () => true
    await proposal
    expect(await cluster.converged()).toEqual(['a'])
  })

  clusterTest(
    'tags differ after a restart, so a replayed entry completes no new proposal',
    async (cluster) => {
      // The first start has used a tag for the activation of the format level.
      await cluster.bootstrap(1)
      await (await cluster.restart(1)).propose('before')
      const first = cluster.node(1).status().applied
      const second = await (await cluster.restart(1)).propose('after')
      expect(second.result).toBe(2)
      const [before, after] = [first, cluster.node(1).status().applied].map((index) => {
        const [entry] = cluster.host(1).storage.entries(index, index + 1, Infinity)
        return decodeEnvelopes((entry as { data: Uint8Array }).data)[0]
      })
      expect(after?.proposal).toBe(before?.proposal)
      expect(after?.incarnation).not.toBe(before?.incarnation)
    },
  )
})

describe('leader changes', () => {
  clusterTest('an overwritten proposal is submitted again', async (cluster) => {
    const leader = await cluster.bootstrap(3)
    cluster.network.isolate(1)
    const proposal = leader.propose('old')
    await (await cluster.leader([2, 3])).propose('new')
    cluster.network.heal()
    expect(await proposal).toMatchObject({ result: 2 })
    expect(await cluster.converged()).toEqual(['new', 'old'])
  })

  clusterTest('a proposal that the next leader commits is not submitted again', async (cluster) => {
    await cluster.bootstrap(3)
    recordMessages(cluster, 'MsgAppResp', false)
    const proposal = cluster.node(2).propose('a')
    await cluster.sleep(20)
    cluster.crash(1)
    cluster.filter = () => true
    await proposal
    await cluster.sleep(200)
    expect(await cluster.converged()).toEqual(['a'])
  })

  clusterTest('a delayed request is refused in a later term of the same leader', async (cluster) => {
    await cluster.bootstrap(3)
    const delayed: (() => Promise<Uint8Array>)[] = []
    cluster.intercept = (request, send) =>
      request.type === 'propose' && delayed.push(send) === 1 ? new Promise(() => {}) : send()
    const proposal = cluster.node(2).propose('a')
    await cluster.elect(3)
    await proposal
    await cluster.elect(1)
    await delayed[0]?.()
    await cluster.sleep(50)
    expect(await cluster.converged()).toEqual(['a'])
  })

  for (const kind of ['with', 'without'])
    clusterTest(`a proposal ${kind} a request id follows a new leader at once`, async (cluster) => {
      await cluster.bootstrap(3)
      const follower = cluster.node(2)
      const inSession = await inNewSession(follower)
      cluster.network.isolate(1)
      const proposal = track(callsOf(follower).propose('a', {}, kind === 'with' ? inSession : {}))
      await cluster.leader([2, 3])
      await cluster.sleep(50)
      expect(proposal.outcome).toBe('ok')
      expect(await cluster.converged([2, 3])).toEqual(['a'])
    })

  clusterTest(
    'a proposal that times out while it waits for a retry has an unknown outcome',
    async (cluster) => {
      await cluster.bootstrap(3)
      const inSession = await inNewSession(cluster.node(2))
      cluster.intercept = ({ type }, send) => {
        const response = send()
        if (type !== 'propose') return response
        return response.then(() => {
          cluster.network.isolate(2)
          return cluster.sleep(1000).then(() => Promise.reject(new Error('connection reset')))
        })
      }
      expect(await rejectionOf(callsOf(cluster.node(2)).propose('a', {}, inSession))).toMatchObject({
        applied: 'unknown',
      })
      expect(await cluster.converged([1, 3])).toEqual(['a'])
    },
  )

  clusterTest('a proposal with a request id is repeated after a failed request', async (cluster) => {
    await cluster.bootstrap(3)
    const inSession = await inNewSession(cluster.node(2))
    let failures = 2
    cluster.intercept = (_, send) => (failures-- > 0 ? Promise.reject(new Error('connection reset')) : send())
    await callsOf(cluster.node(2)).propose('a', {}, inSession)
    expect(await cluster.converged()).toEqual(['a'])
  })

  for (const [response, next] of [
    ['arrives', 1],
    ['arrives', 2],
    ['is lost', 2],
  ] as const)
    clusterTest(
      `a snapshot of node ${next} that includes proposals causes no duplicate if the response ${response}`,
      async (cluster) => {
        const leader = await cluster.bootstrap(3, { snapshots: false })
        const follower = cluster.node(3)
        const inSession = await inNewSession(follower)
        // A node packs several commands into one entry once it has applied a command.
        await follower.propose('first')
        if (response === 'is lost') loseResponses(cluster, 'propose')
        cluster.filter = ({ from, to }) => from !== 3 && to !== 3
        const outcomes = [
          follower.propose('a'),
          callsOf(follower).propose('session', {}, inSession),
          follower.propose('b'),
        ].map(outcomeOf)
        await cluster.sleep(400)
        await leader.snapshot()
        await leader.transferLeadership(next)
        await cluster.node(2).barrier()
        await cluster.node(2).snapshot()
        cluster.intercept = (_, send) => send()
        cluster.filter = () => true
        expect(await Promise.all(outcomes)).toEqual(['OutcomeUnknownError', 'ok', 'OutcomeUnknownError'])
        expect(cluster.host(3).eventsOf('snapshotInstalled')).toHaveLength(1)
        expect(await cluster.converged()).toEqual(['first', 'a', 'session', 'b'])
      },
    )
})

describe('a failed assertion stops a follower', () => {
  const refusal = encodeErrorResponse(new RefusedError('not-leader', 'No'))

  for (const [response, method] of [
    ['an acceptance', 'appended'],
    ['a refusal', 'failed'],
  ] as const)
    clusterTest(`while it handles ${response} of its batch`, async (cluster) => {
      await cluster.bootstrap(3)
      if (method === 'failed')
        cluster.intercept = ({ type }, send) => (type === 'propose' ? Promise.resolve(refusal) : send())
      const error = new InvariantError('the window is consistent')
      const spy = vi.spyOn(ProposalWindow.prototype, method).mockImplementationOnce(() => {
        throw error
      })
      const outcome = await outcomeOf(cluster.node(2).propose('a'))
      spy.mockRestore()
      expect(outcome).toBe('OutcomeUnknownError')
      expect(await cluster.failure(2)).toBe(error)
    })
})

describe('timeouts and aborts', () => {
  clusterTest('the outcome stays unknown if a retry is refused', async (cluster) => {
    await cluster.bootstrap(3)
    const inSession = await inNewSession(cluster.node(2))
    cluster.host(2).diskLatencyMs = 100
    const refusal = encodeErrorResponse(new RefusedError('removed', 'Removed'))
    cluster.intercept = async (_, send) => {
      cluster.intercept = ({ type }) => Promise.resolve(type === 'poll' ? encodeResponse('unknown') : refusal)
      await send()
      throw new Error('connection reset')
    }
    expect(await outcomeOf(callsOf(cluster.node(2)).propose('a', {}, inSession))).toBe('OutcomeUnknownError')
    expect(await cluster.converged()).toEqual(['a'])
  })

  clusterTest(
    'the outcome is unknown after submission, and the command may still commit',
    async (cluster) => {
      const leader = await cluster.bootstrap(3)
      recordMessages(cluster, 'MsgAppResp', false)
      const controller = new AbortController()
      const aborted = rejectionOf(leader.propose('a', { signal: controller.signal }))
      expect(await outcomeOf(leader.propose('b', { timeoutMs: 50 }))).toBe('OutcomeUnknownError')
      controller.abort('reason')
      expect(await aborted).toMatchObject({
        name: 'OutcomeUnknownError',
        applied: 'unknown',
        cause: 'reason',
      })
      cluster.filter = () => true
      await leader.propose('c')
      expect(await cluster.converged()).toEqual(['a', 'b', 'c'])
    },
  )

  clusterTest('a proposal without a leader is refused and never applied', async (cluster) => {
    const node = await cluster.bootstrap(3)
    for (const id of [2, 3]) cluster.crash(id)
    await cluster.until(() => node.leader === null)
    const controller = new AbortController()
    const aborted = outcomeOf(node.propose('a', { signal: controller.signal }))
    expect(await outcomeOf(node.propose('b', { timeoutMs: 500 }))).toBe('timeout')
    controller.abort()
    expect(await aborted).toBe('aborted')
    await cluster.start(2)
    expect(await cluster.converged()).toEqual([])
  })
})
