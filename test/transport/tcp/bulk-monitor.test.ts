import { setTimeout as sleep } from 'node:timers/promises'
import type { TcpOptions } from 'quorate-raft/tcp'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { BulkMonitor } from '../../../src/transport/tcp/bulk-monitor.ts'
import { TransportContext } from '../../../src/transport/tcp/context.ts'
import { connectionError } from '../../../src/transport/tcp/errors.ts'
import { resolveTcpOptions } from '../../../src/transport/tcp/options.ts'
import { append, Recorder, until } from '../../support/recorder.ts'
import { local, startNode, startProxy, type TestNode } from './nodes.ts'

describe('on a virtual clock', () => {
  /** A link to node 2, whose control connection answers each ping at once. */
  function createLink(options: Partial<TcpOptions> = {}) {
    vi.useFakeTimers({ toFake: ['performance'] })
    onTestFinished(() => void vi.useRealTimers())
    const reports: string[] = []
    const onError = ({ message }: Error): void => void reports.push(message)
    const context = new TransportContext(
      resolveTcpOptions({ cluster: 'test', listen: { port: 0 }, onError, ...options }),
    )
    context.handler = new Recorder()
    const monitor = new BulkMonitor(context, 2)
    let lastPing = 1
    monitor.onControlPong(lastPing)

    return {
      monitor,
      reports,
      ping: (): number => ++lastPing,
      fail: (cause = 'Connection lost'): void => monitor.onBulkFailure(connectionError(cause, ''), lastPing),
      wait(seconds: number): void {
        for (let i = 0; i < seconds; i++) {
          vi.advanceTimersByTime(1000)
          monitor.onControlPong(++lastPing)
        }
      },
    }
  }

  test('a connection that is replaced within five seconds is not reported', () => {
    const link = createLink()
    for (let second = 0; second <= 5; second++) {
      link.fail()
      link.wait(1)
    }
    link.wait(30)
    expect(link.reports).toEqual([])
  })

  test('failures that are far apart are not reported', () => {
    const link = createLink()
    for (let i = 0; i < 5; i++) {
      link.fail()
      link.wait(16)
    }
    expect(link.reports).toEqual([])
  })

  test('a lasting fault is reported once a minute with its last cause, and ends 15 s after its last failure', () => {
    const link = createLink()
    for (let second = 0; second < 150; second++) {
      link.fail(`cause ${second}`)
      link.wait(1)
      expect(link.monitor.isFailing).toBe(second > 5)
    }
    expect(link.reports.map((message) => /cause (\d+)/.exec(message)?.[1])).toEqual(['6', '66', '126'])

    link.wait(14)
    expect(link.monitor.isFailing).toBe(true)
    link.wait(1)
    expect(link.monitor.isFailing).toBe(false)
  })

  test.each([{ pingIntervalMs: 5000 }, { connectTimeoutMs: 25_000 }, { backoff: { min: 50, max: 25_000 } }])(
    'failures that are far apart because of %j are reported',
    (options) => {
      const link = createLink(options)
      link.fail()
      link.wait(25)
      link.fail()
      link.wait(1)
      expect(link.reports).toHaveLength(1)
    },
  )

  test('a crash is not reported, although it follows a lost connection and a pong is still in flight', () => {
    const link = createLink()
    link.fail()
    link.wait(8)

    const inFlight = link.ping()
    link.fail()
    link.monitor.onControlPong(inFlight)
    link.monitor.onControlFailure()
    link.fail()
    link.wait(10)
    expect(link.reports).toEqual([])
  })

  test('a confirmed fault outlasts a pause, and ends when the control connection fails too', () => {
    const link = createLink()
    link.fail()
    link.wait(6)
    link.fail()
    link.wait(1)
    vi.advanceTimersByTime(3000)
    link.wait(1)
    expect(link.monitor.isFailing).toBe(true)
    link.monitor.onControlFailure()
    expect(link.monitor.isFailing).toBe(false)
  })

  test('pauses that close only the bulk connection are not reported', () => {
    const link = createLink()
    for (let i = 0; i < 5; i++) {
      vi.advanceTimersByTime(3000)
      link.fail()
      link.wait(4)
    }
    expect(link.reports).toEqual([])
  })
})

describe('on sockets', () => {
  const timeouts = { pingIntervalMs: 250, connectTimeoutMs: 1000 }
  /** Longer than the five seconds for which failures are tolerated. */
  const faultMs = 6000
  const peerOf = ({ transport }: TestNode) => transport.status()[0]!

  /** Node 1 keeps sending a large entry through a proxy to node 2, as a leader would. */
  async function startLink() {
    const node2 = await startNode(2, timeouts)
    const proxy = await startProxy(node2.port)
    const node1 = await startNode(1, timeouts)
    node1.transport.setPeer(2, local(proxy.port))
    const timer = setInterval(() => node1.transport.send([append(1, 2, 10_000)]), 100)
    onTestFinished(() => clearInterval(timer))
    await until(() => node2.recorder.received.length > 0, 'an entry')
    return { node1, node2, proxy }
  }

  test('a connection that stalls at its first large frame is reported', async () => {
    const { node1, proxy } = await startLink()
    expect(peerOf(node1).isBulkFailing).toBe(false)
    proxy.maxChunkBytes = 1400
    await until(() => node1.errors.length > 0, 'a report')
    expect(peerOf(node1).isBulkFailing).toBe(true)
    expect(node1.errors).toMatchObject([
      {
        code: 'ERR_TRANSPORT_CONNECTION',
        message: expect.stringMatching(
          /to node 2 keeps failing, .* cause was: (No data|Connection lost).* MTU .* firewall .* log of node 2$/,
        ) as string,
      },
    ])
  })

  test('restarts of the peer are not reported', async () => {
    const { node1, node2 } = await startLink()
    let current = node2
    for (const end = performance.now() + faultMs; performance.now() < end;) {
      await current.transport.stop()
      await sleep(200)
      current = await startNode(2, { ...timeouts, listen: { port: node2.port } })
      await until(() => current.recorder.received.length > 0, 'an entry')
      await sleep(2 * timeouts.pingIntervalMs)
    }
    expect([node1.errors, peerOf(node1).isBulkFailing]).toEqual([[], false])
  })

  test('a pause of the peer is not reported, but its handshake timeouts name the MTU as one cause', async () => {
    const { node1, node2, proxy } = await startLink()
    proxy.setState({ mode: 'stalled' })
    await sleep(faultMs + 4 * timeouts.pingIntervalMs)
    expect(peerOf(node1).lastError).toMatch(/waiting for a quorate handshake, .* wrong MTU/)

    node2.recorder.received.length = 0
    proxy.setState({ mode: 'open' })
    await until(() => node2.recorder.received.length > 0, 'an entry')
    await sleep(2 * timeouts.pingIntervalMs)
    expect([node1.errors, peerOf(node1).isBulkFailing]).toEqual([[], false])
  })
})
