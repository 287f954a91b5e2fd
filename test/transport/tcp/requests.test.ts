import { describe, expect, test, vi } from 'vitest'
import { freePorts } from '../../../tools/support/ports.ts'
import { until } from '../../support/recorder.ts'
import { local, startPair, startNode, startProxy } from './nodes.ts'

const bytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text))
const mib = 2 ** 20
const requestFailed = { code: 'ERR_TRANSPORT_REQUEST_FAILED' }

describe('request', () => {
  test('passes the sender and body to the handler and resolves with its response', async () => {
    const [node1, node2] = await startPair()
    node2.recorder.handleRequest = (peer, request) =>
      Promise.resolve(bytes(`${peer} sent ${Buffer.from(request).toString()}`))
    expect(Buffer.from(await node1.transport.request(2, bytes('ping')))).toEqual(Buffer.from('1 sent ping'))
    node1.recorder.handleRequest = () => Promise.resolve(new Uint8Array())
    expect(await node2.transport.request(1, new Uint8Array())).toHaveLength(0)
  })

  test('carries large bodies, and rejects one above maxMessageBytes', async () => {
    const [node1] = await startPair()
    const response = await node1.transport.request(2, new Uint8Array(3_000_000).fill(7))
    expect(response).toHaveLength(3_000_000)
    await expect(node1.transport.request(2, new Uint8Array(2 ** 24 + 1))).rejects.toMatchObject({
      code: 'ERR_INVALID_ARGUMENT',
    })
  })

  test('is in transit until it has crossed a slow link, which may take longer than frameTimeoutMs', async () => {
    const options = { frameTimeoutMs: 200, pingIntervalMs: 100 }
    const node2 = await startNode(2, options)
    const proxy = Object.assign(await startProxy(node2.port), { bytesPerSecond: 2_000_000 })
    const node1 = await startNode(1, { ...options, peers: new Map([[2, local(proxy.port)]]) })
    const received: number[] = []
    node2.recorder.handleRequest = (_, { length }) => new Promise(() => void received.push(length))
    const { signal } = new AbortController()
    node1.transport.request(2, new Uint8Array(1_000_000), signal).catch(() => {})
    await until(() => !node1.transport.isInTransit(2, signal), 'the arrival')
    expect(received).toEqual([1_000_000])
  })

  test('rejects with the abort reason, before or after sending', async () => {
    const [node1, node2] = await startPair()
    const reason = new Error('no time')
    await expect(node1.transport.request(2, bytes('a'), AbortSignal.abort(reason))).rejects.toBe(reason)
    let release: ((response: Uint8Array) => void) | undefined
    node2.recorder.handleRequest = () =>
      new Promise((resolve) => {
        release = resolve
      })
    const controller = new AbortController()
    const pending = node1.transport.request(2, bytes('b'), controller.signal)
    await until(() => release !== undefined, 'the request')
    controller.abort(reason)
    await expect(pending).rejects.toBe(reason)
    expect(node1.transport.status()[0]?.pendingRequests).toBe(0)
    // A late response must not settle the next request.
    release?.(bytes('late'))
    node2.recorder.handleRequest = () => Promise.resolve(bytes('next'))
    expect(await node1.transport.request(2, bytes('c'))).toEqual(Buffer.from('next'))
  })

  test.each([
    ['rejects', () => Promise.reject(new Error('a secret'))],
    [
      'throws synchronously',
      () => {
        throw new Error('a secret')
      },
    ],
    ['returns an oversized response', () => Promise.resolve(new Uint8Array(2 ** 24 + 1))],
  ])('fails without revealing the cause if the handler %s', async (_, handler) => {
    const [node1, node2] = await startPair()
    node2.recorder.handleRequest = handler
    const pending = node1.transport.request(2, bytes('x'))
    await expect(pending).rejects.toMatchObject({ ...requestFailed, mayHaveArrived: true })
    await expect(pending).rejects.not.toThrow(/secret/)
  })

  test('fails if the peer has no request handler', async () => {
    const [node1, node2] = await startPair()
    Object.assign(node2.recorder, { handleRequest: undefined })
    await expect(node1.transport.request(2, bytes('x'))).rejects.toMatchObject(requestFailed)
  })

  test('is rejected by an overloaded peer and succeeds on retry', async () => {
    const [node1, node2] = await startPair((id) =>
      id === 2 ? { maxMessageBytes: 2 ** 20, maxQueueBytes: 2 ** 20 } : {},
    )
    let release: () => void = () => {}
    const released = new Promise<void>((resolve) => {
      release = resolve
    })
    node2.recorder.handleRequest = async () => {
      await released
      return bytes('yes')
    }
    const first = node1.transport.request(2, new Uint8Array(800_000))
    await expect(node1.transport.request(2, new Uint8Array(800_000))).rejects.toMatchObject({
      ...requestFailed,
      mayHaveArrived: false,
    })
    release()
    expect(await first).toEqual(Buffer.from('yes'))
    expect(await node1.transport.request(2, new Uint8Array(800_000))).toEqual(Buffer.from('yes'))
  })

  // A node that joins does not know its leader before it has received a snapshot.
  test.each([
    ['half of maxQueueBytes', { maxMessageBytes: mib, maxQueueBytes: 12 * mib }, 6],
    ['twice maxMessageBytes', { maxMessageBytes: 2 * mib, maxQueueBytes: 6 * mib }, 4],
    ['maxQueueBytes', { maxMessageBytes: 2 * mib, maxQueueBytes: 3 * mib }, 3],
  ])('of a stranger is accepted until its unanswered requests take %s', async (_, limits, limitMib) => {
    const node2 = await startNode(2, limits)
    let received = 0
    node2.recorder.handleRequest = () => new Promise(() => void received++)
    const node1 = await startNode(1, { peers: new Map([[2, local(node2.port)]]) })

    const send = (): Promise<Uint8Array> => node1.transport.request(2, new Uint8Array(mib - 1024))
    for (let count = 1; count <= limitMib; count++)
      await Promise.race([send(), until(() => received === count, 'the request')])
    await expect(send()).rejects.toThrow('overloaded')
  })

  test('sets mayHaveArrived on a timeout', async () => {
    const [node1, node2] = await startPair(() => ({ requestTimeoutMs: 40 }))
    node2.recorder.handleRequest = () => new Promise(() => {})
    // On a busy machine, the first requests may time out while the connection is still being established.
    await vi.waitFor(async () => {
      const pending = node1.transport.request(2, bytes('x'))
      await expect(pending).rejects.toMatchObject({ ...requestFailed, mayHaveArrived: true })
      await expect(pending).rejects.toThrow(/timed out after 40 ms/)
    }, 30_000)
  })

  test('sets mayHaveArrived if the connection breaks', async () => {
    const node2 = await startNode(2)
    let received = 0
    node2.recorder.handleRequest = () => new Promise(() => void received++)
    const proxy = await startProxy(node2.port)
    const node1 = await startNode(1, { peers: new Map([[2, local(proxy.port)]]) })
    const pending = [1, 2, 3].map((i) => node1.transport.request(2, Uint8Array.of(i)))
    const results = Promise.allSettled(pending)
    await until(() => received === 3, 'the requests')
    proxy.cut()
    expect(await results).toMatchObject(
      pending.map(() => ({ status: 'rejected', reason: { ...requestFailed, mayHaveArrived: true } })),
    )
  })

  test('clears mayHaveArrived if the peer is down, unknown or the sender itself', async () => {
    const [port = 0] = await freePorts(1)
    const node1 = await startNode(1, { peers: new Map([[2, local(port)]]), backoff: { min: 500, max: 500 } })
    // The first request fails while dialing, the second during backoff.
    for (let round = 0; round < 2; round++)
      await expect(node1.transport.request(2, bytes('x'))).rejects.toMatchObject({
        ...requestFailed,
        mayHaveArrived: false,
      })
    await expect(node1.transport.request(1, bytes('x'))).rejects.toMatchObject({
      ...requestFailed,
      mayHaveArrived: false,
    })
    await expect(node1.transport.request(7, bytes('x'))).rejects.toMatchObject({
      ...requestFailed,
      mayHaveArrived: false,
    })
  })
})
