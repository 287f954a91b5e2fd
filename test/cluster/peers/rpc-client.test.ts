import { OutcomeUnknownError, RefusedError } from 'quorate-raft/cluster'
import { describe, expect, test } from 'vitest'
import type { RpcRequest } from '../../../src/cluster/peers/rpc/rpc.ts'
import { ScriptedPeer } from './scripted-peer.ts'

const idempotent: RpcRequest = { type: 'applied', index: 1 }
const proposal: RpcRequest = { type: 'propose', term: 1 }
const proposalResponse = { index: 1, entrySizes: [], refusals: [], evaluationMs: 0 }
const join: RpcRequest = { type: 'join', cluster: 1, name: 'a', address: 'host', timeoutMs: 1000 }
/** Takes two election timeouts at the bandwidth that a transport must have. */
const payloads = [new Uint8Array(512 * 1024)]

/** Matches the result of a call that has ended with an unknown outcome. */
function unknownAt(endedAt: number, text: string) {
  const message = expect.stringContaining(text) as unknown
  return { outcome: { code: 'ERR_OUTCOME_UNKNOWN', message }, endedAt }
}

describe('a request', () => {
  test('that is answered in time needs no poll', async () => {
    const peer = new ScriptedPeer()
    peer.onRequest = () => peer.respond(null, 50)
    expect(await peer.call(idempotent, 1000)).toEqual({ outcome: null, endedAt: 50 })
    expect(peer.polls).toEqual([])
  })

  test('that the transport has not delivered is refused without a poll', async () => {
    const peer = new ScriptedPeer()
    peer.onRequest = () => peer.refuse()
    expect((await peer.call(proposal, 1000)).outcome).toBeInstanceOf(RefusedError)
    expect(peer.polls).toEqual([])
  })

  test('for which the transport returns no bytes fails at once', async () => {
    const peer = new ScriptedPeer()
    peer.onRequest = () => Promise.resolve(undefined as never)
    expect(await peer.call(idempotent, 1000)).toEqual({ outcome: expect.any(Error) as unknown, endedAt: 0 })
  })

  test('names the oldest pending request to the same peer', async () => {
    const peer = new ScriptedPeer()
    peer.onRequest = (earlier) => peer.respond(null, earlier < 2 ? 50 : 10)
    const pending = [peer.client.request(3, idempotent, 1000), peer.client.request(2, idempotent, 1000)]
    await peer.call(idempotent, 1000)
    peer.onRequest = () => peer.respond(null, 60)
    await Promise.all([...pending, peer.call(idempotent, 1000)])
    await peer.call(idempotent, 1000)

    const sequenceAndOldest = peer.requests.map(({ request }) => request.id?.slice(1).join())
    expect(sequenceAndOldest).toEqual(['1,1', '2,2', '3,2', '4,2', '5,5'])
  })

  test.each([
    { cause: 'timed out', onPoll: (peer: ScriptedPeer) => peer.staySilent() },
    { cause: 'no longer has a record', onPoll: (peer: ScriptedPeer) => peer.respond('unknown') },
    { cause: 'connection reset', onPoll: (peer: ScriptedPeer) => peer.fail() },
  ])('is no longer pending after it has failed: $cause', async ({ cause, onPoll }) => {
    const peer = new ScriptedPeer()
    peer.onRequest = (earlier) => (earlier === 0 ? peer.staySilent() : peer.respond(null))
    peer.onPoll = () => onPoll(peer)
    expect((await peer.call(idempotent, 5000)).outcome).toHaveProperty(
      'message',
      expect.stringContaining(cause),
    )

    await peer.call(idempotent, 1000)
    const sequenceAndOldest = peer.requests.map(({ request }) => request.id?.slice(1).join())
    expect(sequenceAndOldest).toEqual(['1,1', '2,2'])
  })
})

describe('while the transport reconnects, an idempotent request', () => {
  const refused = expect.any(RefusedError) as unknown

  test.each([
    { reconnectMs: 50, outcome: null, sentAt: [0, 100] },
    { reconnectMs: 150, outcome: null, sentAt: [0, 100, 200] },
    { reconnectMs: 250, outcome: refused, sentAt: [0, 100, 200] },
  ])('is retried at most twice: a reconnect of $reconnectMs ms', async ({ reconnectMs, outcome, sentAt }) => {
    const peer = new ScriptedPeer()
    peer.onRequest = () => (peer.now < reconnectMs ? peer.refuse() : peer.respond(null))
    expect(await peer.call(idempotent, 1000)).toEqual({ outcome, endedAt: sentAt.at(-1) })
    expect(peer.requestTimes).toEqual(sentAt)
  })
})

describe('a silent peer', () => {
  test('is polled after growing delays, until the deadline', async () => {
    const peer = new ScriptedPeer()
    expect(await peer.call(idempotent, 3000)).toMatchObject(unknownAt(3000, 'timed out after 3000 ms'))
    expect(peer.pollTimes).toEqual([100, 300, 700, 1500, 2500])
  })

  test('has one poll at a time, and no request or poll after the deadline', async () => {
    const peer = new ScriptedPeer()
    const countActive = (): number =>
      [...peer.requests, ...peer.polls].filter(({ signal }) => !signal.aborted).length
    const counts: number[] = []
    peer.onPoll = () => {
      counts.push(countActive())
      return peer.staySilent()
    }
    await peer.call(idempotent, 1000)
    expect([...counts, countActive()]).toEqual([2, 2, 2, 0])
  })

  test('is polled at once if the request fails, and the delays start again', async () => {
    const peer = new ScriptedPeer()
    peer.onRequest = () => peer.fail(350)
    await peer.call(idempotent, 1000)
    expect(peer.pollTimes).toEqual([100, 300, 350, 450, 650])
  })

  test.each([
    { earlier: 'answered proposals', request: proposal, response: proposalResponse, delayMs: 500 },
    { earlier: 'failed proposals', request: proposal, response: undefined, delayMs: 100 },
    { earlier: 'other requests', request: idempotent, response: null, delayMs: 100 },
  ])('is first polled after $delayMs ms if $earlier took 400 ms', async ({ request, response, delayMs }) => {
    const peer = new ScriptedPeer()
    peer.onRequest = () => (response === undefined ? peer.fail(400) : peer.respond(response, 400))
    await peer.call(request, 1000)
    const { endedAt } = await peer.call(request, 1000)

    peer.onRequest = () => peer.staySilent()
    await peer.call(idempotent, 1000)
    expect(peer.pollTimes.find((time) => time > endedAt)).toBe(endedAt + delayMs)
  })
})

describe('the response to a poll', () => {
  test('can hold the response to the request', async () => {
    const peer = new ScriptedPeer()
    peer.onPoll = () => peer.respond({ response: '{"value":null}' })
    expect(await peer.call(idempotent, 1000)).toEqual({ outcome: null, endedAt: 100 })
  })

  test('`pending` starts the delays again', async () => {
    const peer = new ScriptedPeer()
    peer.onPoll = (earlier) => (earlier < 2 ? peer.staySilent() : peer.respond('pending', 10))
    expect(await peer.call(idempotent, 1000)).toMatchObject(unknownAt(1000, 'timed out'))
    expect(peer.pollTimes).toEqual([100, 300, 700, 810, 920])
  })

  test('`pending` starts the timeout of a join again, but a failed poll does not', async () => {
    const peer = new ScriptedPeer()
    peer.onPoll = (earlier) => (earlier < 10 ? peer.respond('pending') : peer.fail())
    expect(await peer.call(join, 450)).toMatchObject(unknownAt(1450, 'timed out'))
  })

  test('`unknown` ends the request at once', async () => {
    const peer = new ScriptedPeer()
    peer.onPoll = () => peer.respond('unknown')
    expect(await peer.call(proposal, 1000)).toMatchObject(unknownAt(100, 'no longer has a record'))
  })

  test('`cancelled` refuses a request to a leader', async () => {
    const peer = new ScriptedPeer()
    peer.onPoll = () => peer.respond('cancelled')
    expect(await peer.call(proposal, 1000)).toMatchObject({
      outcome: { reason: 'unreachable' },
      endedAt: 100,
    })
  })

  test('`cancelled` sends any other request again, and doubles the delay of the first poll', async () => {
    const peer = new ScriptedPeer()
    peer.onRequest = (earlier) => (earlier < 2 ? peer.staySilent() : peer.respond(null))
    peer.onPoll = () => peer.respond('cancelled')
    expect((await peer.call(idempotent, 1000)).outcome).toBeNull()
    expect(peer.requestTimes).toEqual([0, 100, 300])
  })
})

describe('a request that is always lost', () => {
  test('is sent again after a growing delay, and never beyond its deadline', async () => {
    const peer = new ScriptedPeer()
    peer.onRequest = () => peer.fail(10)
    peer.onPoll = () => peer.respond('cancelled')

    const { outcome, endedAt } = await peer.call(idempotent, 4000)
    expect(peer.requestTimes).toEqual([0, 10, 20, 130, 340, 750, 1560, 2570, 3580])
    expect(outcome).toBeInstanceOf(OutcomeUnknownError)
    expect(endedAt).toBe(4000)
  })
})

describe('a large request', () => {
  test('is not overtaken by a poll, and gets twice the time when it is sent again', async () => {
    const peer = new ScriptedPeer()
    peer.onPoll = (earlier) => peer.respond(earlier === 0 ? 'cancelled' : 'unknown')
    await peer.call(idempotent, 20_000, payloads)
    // Each poll follows at the first timer after 2 s and after 4 s.
    expect(peer.pollTimes).toEqual([2500, 2500 + 4400])
  })

  test('that has failed is polled without that wait', async () => {
    const peer = new ScriptedPeer()
    peer.onRequest = () => peer.fail(10)
    await peer.call(idempotent, 500, payloads)
    expect(peer.pollTimes).toEqual([10, 110, 310])
  })
})

describe('if the transport reports that it is still sending', () => {
  test('a request with payloads, the timeout starts when the request has arrived', async () => {
    const peer = new ScriptedPeer()
    peer.isInTransit = () => peer.now < 5000
    // The request is last seen in transit at 4.5 s, and may have arrived just before the timer at 5.5 s.
    expect(await peer.call(idempotent, 800, payloads)).toMatchObject(unknownAt(6300, 'timed out'))
    expect(peer.pollTimes).toEqual([5500])
  })

  test('a request with payloads, a timeout shorter than the first wait does not end it', async () => {
    const peer = new ScriptedPeer()
    peer.isInTransit = () => peer.now < 3000
    peer.onRequest = () => peer.respond(null, 3010)
    expect(await peer.call(idempotent, 50, payloads)).toEqual({ outcome: null, endedAt: 3010 })
  })

  test('a request without payloads, the deadline stays, and no poll follows', async () => {
    const peer = new ScriptedPeer()
    peer.isInTransit = () => true
    expect(await peer.call(idempotent, 800)).toMatchObject(unknownAt(800, 'timed out'))
    expect(peer.polls).toEqual([])
  })

  test('a poll, the deadline stays, and no other poll follows', async () => {
    const peer = new ScriptedPeer()
    peer.isInTransit = (signal) => signal === peer.polls[0]?.signal
    expect(await peer.call(idempotent, 800, [new Uint8Array(1)])).toMatchObject(unknownAt(800, 'timed out'))
    expect(peer.pollTimes).toEqual([100])
  })

  test.each([
    { cause: 'the peer no longer leads', request: proposal, value: proposalResponse, failedPolls: 0 },
    { cause: 'an earlier poll has failed', request: idempotent, value: null, failedPolls: 1 },
  ])('a poll, the request continues although $cause', async ({ request, value, failedPolls }) => {
    const peer = new ScriptedPeer()
    const response = JSON.stringify({ value })
    peer.core.leaderTerm = 2
    peer.isInTransit = (signal) => signal === peer.polls[failedPolls]?.signal
    peer.onPoll = (earlier) =>
      earlier < failedPolls ? peer.fail() : peer.respond({ response }, 3000 - peer.now)
    expect(await peer.call(request, 5000)).toEqual({ outcome: value, endedAt: 3000 })
  })

  test('after the request and the poll have ended, the polls continue', async () => {
    const peer = new ScriptedPeer()
    peer.isInTransit = () => true
    peer.onRequest = () => peer.fail(10)
    peer.onPoll = () => peer.respond('pending')
    await peer.call(idempotent, 250)
    expect(peer.pollTimes).toEqual([10, 110, 210])
  })
})

describe('before its deadline,', () => {
  test('an idempotent request ends once its polls have failed for an election timeout', async () => {
    const peer = new ScriptedPeer()
    peer.onPoll = () => peer.fail(10)
    expect(await peer.call(idempotent, 5000)).toMatchObject(unknownAt(1200, 'connection reset'))
  })

  test('an idempotent request does not end because of a failure that a response has followed', async () => {
    const peer = new ScriptedPeer()
    peer.onPoll = (earlier) => {
      if (earlier === 0) return peer.fail()
      return earlier === 1 ? peer.respond('pending') : peer.staySilent()
    }
    expect(await peer.call(idempotent, 5000)).toMatchObject(unknownAt(5000, 'timed out'))
  })

  test('a request to the current leader does not end if its polls fail', async () => {
    const peer = new ScriptedPeer()
    peer.onPoll = () => peer.fail(10)
    expect(await peer.call(proposal, 5000)).toMatchObject(unknownAt(5000, 'timed out'))
  })

  test('a request to a former leader ends an election timeout after the first unanswered poll', async () => {
    const peer = new ScriptedPeer()
    peer.core.leaderTerm = 2
    peer.onPoll = (earlier) => (earlier < 20 ? peer.respond('pending') : peer.staySilent())
    // That poll is sent at 2.1 s, and the timers follow at 2.3, 2.7 and 3.5 s.
    expect(await peer.call(proposal, 5000)).toMatchObject(unknownAt(3500, 'no longer the leader'))
  })
})
