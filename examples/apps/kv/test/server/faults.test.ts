/** Fault injection with `--faults`. */

import { fastify } from 'fastify'
import type { TransportMessage } from 'quorate-raft'
import type { ClusterTransport, ClusterTransportHandler } from 'quorate-raft/cluster'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import type { Faults } from '../../api.ts'
import { sendError } from '../../server/errors.ts'
import { FaultInjector } from '../../server/faults/injector.ts'
import { addFaultRoutes } from '../../server/routes/faults.ts'
import { eventually, expectExit, TestCluster } from '../support/cluster.ts'

describe('FaultInjector', () => {
  /**
   * Returns a wrapped transport, a function that simulates an arrival, and the senders of the delivered
   * messages.
   */
  async function start() {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })
    onTestFinished(() => void vi.useRealTimers())
    const injector = new FaultInjector()
    const delivered: unknown[] = []
    let inbound!: ClusterTransportHandler
    const inner: ClusterTransport = {
      start: (_, handler) => Promise.resolve(void (inbound = handler)),
      send: () => {},
      advertisedAddress: null,
      request: vi.fn(),
      discover: vi.fn(),
      setPeer: () => {},
      stop: async () => {},
    }
    const transport = injector.wrap(inner)
    await transport.start(1, {
      receive: ({ from }) => delivered.push(from),
      unreachable() {},
      snapshotSent() {},
      handleRequest: vi.fn(),
      describe: vi.fn(),
    })
    const arrive = (from: number): void => inbound.receive({ from } as TransportMessage)
    return { injector, transport, delivered, arrive }
  }

  test('delays messages, and does not count a pause toward the delay', async () => {
    const { injector, delivered, arrive } = await start()
    const startTime = injector.clock.now()
    injector.update({ delayMs: 100 })
    arrive(2)
    await vi.advanceTimersByTimeAsync(60)
    injector.update({ paused: true })
    arrive(3)
    await vi.advanceTimersByTimeAsync(5000)
    injector.update({ paused: false })
    await vi.advanceTimersByTimeAsync(39)
    expect(delivered).toEqual([])
    await vi.advanceTimersByTimeAsync(1)
    expect(delivered).toEqual([2])
    await vi.advanceTimersByTimeAsync(60)
    expect(delivered).toEqual([2, 3])
    expect(injector.clock.now() - startTime).toBe(160)
  })

  test('drops messages while the node is failed, and after it stops', async () => {
    const { injector, transport, delivered, arrive } = await start()
    injector.update({ failed: true })
    arrive(2)
    injector.update({ failed: false, delayMs: 10 })
    arrive(3)
    await vi.advanceTimersByTimeAsync(10)
    arrive(4)
    await transport.stop()
    await vi.advanceTimersByTimeAsync(10)
    expect(delivered).toEqual([3])
  })
})

describe('a request during which the node is stopped', () => {
  /** Returns a server whose handler injects `faults`, and then needs 1 ms on the node's clock. */
  function start(faults: Partial<Faults>) {
    const injector = new FaultInjector()
    const app = fastify().setErrorHandler(sendError)
    onTestFinished(() => app.close())
    addFaultRoutes(app, injector)
    app.all('/kv/*', async () => {
      injector.update(faults)
      await new Promise<void>((resolve) => injector.clock.setTimer(1, resolve))
      return {}
    })
    return { app, injector }
  }

  test.each([
    ['PUT', { failed: true }, 504, 'unknown'],
    ['DELETE', { paused: true }, 504, 'unknown'],
    ['GET', { failed: true }, 503, 'no'],
  ] as const)('ends at its timeout: %s with %j', async (method, faults, status, applied) => {
    const response = await start(faults).app.inject({ method, url: '/kv/a?timeout=5' })
    expect(response.statusCode).toBe(status)
    expect(response.json()).toMatchObject({ code: 'ERR_FAULT_INJECTED', applied })
  })

  test('succeeds if the node resumes before the timeout', async () => {
    const { app, injector } = start({ paused: true })
    const response = app.inject({ method: 'PUT', url: '/kv/a' }).then(({ statusCode }) => statusCode)
    await eventually(() => injector.faults.paused)
    injector.update({ paused: false })
    expect(await response).toBe(200)
  })
})

test.each(['tcp', 'http'] as const)('fails, delays and pauses nodes over %s', async (transport) => {
  const cluster = await TestCluster.create(3)
  cluster.transport = transport
  await cluster.startAll('--faults')
  const headers = { 'content-type': 'application/json' }
  for (const body of ['{', '{"faild":true}', '{"delayMs":"1"}'])
    expect((await cluster.request(1, 'PATCH', '/faults', body, headers)).status, body).toBe(400)
  const inject = async (ids: readonly number[], faults: Partial<Faults>): Promise<void> => {
    for (const id of ids) {
      expect(
        (await cluster.request(id, 'PATCH', '/faults', JSON.stringify(faults), headers)).json,
      ).toMatchObject(faults)
    }
  }

  const leader = await cluster.leader(1)
  const other = (leader % 3) + 1
  await inject([leader], { failed: true })
  expect((await cluster.request(leader, 'GET', '/status')).json['code']).toBe('ERR_FAULT_INJECTED')
  await eventually(async () => (await cluster.leader(other)) !== leader)
  await eventually(async () => (await cluster.request(other, 'PUT', '/kv/a', '1')).status < 300)
  await inject([leader], { failed: false })
  await cluster.converged([1, 2, 3])

  await inject([1, 2, 3], { delayMs: 100 })
  const start = performance.now()
  await cluster.request(other, 'PUT', '/kv/a', '2')
  // A lower bound, which a loaded machine cannot violate.
  expect(performance.now() - start).toBeGreaterThan(195)

  await inject([other], { paused: true })
  expect(await cluster.process(other).kill('SIGTERM')).toBe(0)
})

test('has no fault routes without the flag, and refuses the flag off loopback', async () => {
  const cluster = await TestCluster.start(1, 1)
  for (const method of ['GET', 'PATCH'])
    expect((await cluster.request(1, method, '/faults')).status).toBe(404)

  cluster.env = { ...cluster.env, QUORATE_KV_TOKEN: 'token-of-the-clients' }
  const node = cluster.startNode(2, '--faults', `--http=0.0.0.0:${cluster.httpPort(2)}`)
  expectExit({ code: await node.exited, output: node.output }, 2, '--faults requires a loopback HTTP address')
})
