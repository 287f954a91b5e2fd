/** Tests of `ClusterTransport.request`. */

import type { NodeId } from '../../core/types.ts'
import { assert, assertEqual, ConformanceError, patternBytes, show } from '../assert.ts'
import { AbsentPartError } from '../runner.ts'
import {
  type Outcome,
  type Peer,
  transportCase,
  type TransportCase,
  type TransportFixture,
} from './fixture.ts'

/** Starts a request. The returned function waits for it to settle. */
function startRequest(
  fixture: TransportFixture,
  { transport }: Peer,
  to: NodeId,
  request: Uint8Array,
  signal: AbortSignal = new AbortController().signal,
): () => Promise<Outcome> {
  if (transport.request === undefined)
    throw new AbsentPartError('the transport has no `request`, which RaftNode needs')
  return fixture.watch(`the request to node ${to}`, transport.request(to, request, signal))
}

/** Starts two nodes and waits until node 2 responds to a request from node 1. */
async function startPair(fixture: TransportFixture): Promise<readonly [Peer, Peer]> {
  const [node1, node2] = (await fixture.peers([1, 2])) as readonly [Peer, Peer]
  for (let elapsed = 0; elapsed < fixture.timeouts.timeoutMs; elapsed += fixture.timeouts.quietMs) {
    const outcome = await startRequest(fixture, node1, 2, Uint8Array.of(1))()
    if ('response' in outcome) {
      node2.requests.length = 0
      return [node1, node2]
    }
    await fixture.waitQuiet()
  }
  throw new ConformanceError('Expected node 2 to respond to a request, got only failures')
}

/** Checks the outcome of a request that reached the handler but produced no response. */
function assertUnknownOutcome(outcome: Outcome): void {
  if ('response' in outcome)
    throw new ConformanceError(`Expected the request to fail, got the response ${show(outcome.response)}`)
  const { mayHaveArrived } = (outcome.error ?? {}) as { readonly mayHaveArrived?: unknown }
  assert(mayHaveArrived !== false, '`mayHaveArrived` not to be false once the handler has run', 'false')
}

const neverRespond = (): Promise<Uint8Array> => new Promise(() => {})

export const requestCases: readonly TransportCase[] = [
  transportCase('matches concurrent requests of up to 1.1 MiB with their responses', async (fixture) => {
    const [node1, node2] = await startPair(fixture)
    const requests = [0, 1, 256, 1_153_434].map(patternBytes)
    const waiters = requests.map((request) => startRequest(fixture, node1, 2, request))
    for (const [i, wait] of waiters.entries())
      assertEqual('the outcome of an echoed request', await wait(), { response: requests[i] })
    await fixture.waitQuiet()
    assertEqual('the senders of the handled requests', node2.requests, [1, 1, 1, 1])
  }),
  transportCase('completes a request while an earlier one is being handled', async (fixture) => {
    const [node1, node2] = await startPair(fixture)
    const received: Uint8Array[] = []
    node2.onRequest = (request) => {
      received.push(request)
      return received.length === 1 ? neverRespond() : Promise.resolve(request)
    }
    startRequest(fixture, node1, 2, Uint8Array.of(5))
    await fixture.until('the first request to arrive', () => received.length > 0)
    await startRequest(fixture, node1, 2, Uint8Array.of(6))()
    assertEqual('the requests that the handler has kept', received, [Uint8Array.of(5), Uint8Array.of(6)])
  }),
  transportCase('fails a request whose handler throws, without retrying it', async (fixture) => {
    const [node1, node2] = await startPair(fixture)
    node2.onRequest = () => Promise.reject(new Error('The handler failed'))
    assertUnknownOutcome(await startRequest(fixture, node1, 2, Uint8Array.of(2))())
    await fixture.waitQuiet()
    assertEqual('the number of handler calls', node2.requests.length, 1)
  }),
  transportCase('fails a request whose signal is already aborted', async (fixture) => {
    const [node1, node2] = await startPair(fixture)
    node2.onRequest = neverRespond
    const outcome = await startRequest(fixture, node1, 2, Uint8Array.of(4), AbortSignal.abort())()
    assert('error' in outcome, 'the request to fail', 'a response')
  }),
  transportCase('fails a pending request when it is aborted or either node stops', async (fixture) => {
    const [node1, original] = await startPair(fixture)
    const expectFailure = async (
      from: Peer,
      to: Peer,
      cause: () => unknown,
      signal?: AbortSignal,
    ): Promise<void> => {
      const { length } = to.requests
      to.onRequest = neverRespond
      const wait = startRequest(fixture, from, to.id, Uint8Array.of(3), signal)
      await fixture.until('the request to arrive', () => to.requests.length > length)
      await cause()
      assertUnknownOutcome(await wait())
    }
    const controller = new AbortController()
    await expectFailure(node1, original, () => controller.abort(), controller.signal)
    await expectFailure(node1, original, () => fixture.stop(original))
    const node2 = await fixture.start(2)
    await expectFailure(node2, node1, () => fixture.stop(node2))
  }),
]
