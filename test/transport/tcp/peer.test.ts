import { setImmediate as turn } from 'node:timers/promises'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { Backoff } from '../../../src/transport/tcp/dial.ts'
import { headerSize } from '../../../src/transport/tcp/framing.ts'
import { freePorts } from '../../../tools/support/ports.ts'
import type { TcpProxy } from '../../../tools/support/tcp-proxy.ts'
import { append, heartbeat, until } from '../../support/recorder.ts'
import { local, startPair, type TestNode, startNode, startProxy } from './nodes.ts'

/** Connects node 1 to node 2 through a proxy. */
async function startWithProxy(
  options: object = {},
): Promise<{ node1: TestNode; node2: TestNode; proxy: TcpProxy }> {
  const node2 = await startNode(2)
  const proxy = await startProxy(node2.port)
  const node1 = await startNode(1, { peers: new Map([[2, local(proxy.port)]]), ...options })
  await until(() => node1.transport.status()[0]?.isConnected === true, 'a connection')
  return { node1, node2, proxy }
}

/** Waits until both the control and the bulk stream from node 1 to node 2 are open. */
async function untilStreamsOpen(node1: TestNode, node2: TestNode): Promise<void> {
  node1.transport.send([heartbeat(1, 2), append(1, 2, 10)])
  await until(() => node2.recorder.received.length === 2, 'a message on each stream')
  node2.recorder.received.length = 0
}

/** Lets the current test decide when a backoff ends or a dial times out. */
function useFakeTimeouts(): void {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
}

describe('connections', () => {
  test('reports a broken connection and reconnects', async () => {
    const { node1, node2, proxy } = await startWithProxy()
    proxy.cut()
    await until(() => node1.recorder.unreachables.length > 0, 'a report')
    await until(() => node1.transport.status()[0]?.isConnected === true, 'another connection')
    await until(() => {
      node1.transport.send([heartbeat(1, 2, 3)])
      return node2.recorder.heartbeatTerms.includes(3)
    }, 'a message')
    expect(new Set(node1.recorder.unreachables)).toEqual(new Set([2]))
    expect(node1.transport.status()[0]?.lastError).toMatch(/Connection lost/)
  })

  test("hints at a peer's exit if the redial fails, even through a proxy", async () => {
    const { node1, node2 } = await startWithProxy({ backoff: { min: 10, max: 10_000 } })
    const exits: number[] = []
    Object.assign(node1.recorder, { exited: (peer: number) => exits.push(peer) })
    await node2.transport.stop()
    await until(() => exits.includes(2), 'the hint')
  })

  test('detects a connection that silently drops all traffic', async () => {
    const { node1, proxy } = await startWithProxy({ pingIntervalMs: 20, connectTimeoutMs: 100 })
    proxy.setState({ mode: 'stalled' })
    await until(() => node1.recorder.unreachables.length > 0, 'a report')
    expect(node1.transport.status()[0]?.lastError).toMatch(/No data received for \d+ ms|Cannot connect/)
  })

  test('keeps an idle connection alive with pings', async () => {
    const { node1, node2, proxy } = await startWithProxy({ pingIntervalMs: 200 })
    await untilStreamsOpen(node1, node2)
    // The idle timeout is four intervals.
    const expectedBytes = proxy.forwardedBytes + 2 * 6 * (headerSize + 4)
    await until(() => proxy.forwardedBytes >= expectedBytes, 'six pings on each stream')
    expect(proxy.connectionCount).toBe(2)
    expect(node1.recorder.unreachables).toEqual([])
    await until(() => (node1.transport.status()[0]?.rttMs ?? 0) > 0, 'a round-trip time')
  })
})

describe('unreachable peers', () => {
  test('reports once per failed dial, not once per dropped message', async () => {
    const [port = 0] = await freePorts(1)
    useFakeTimeouts()
    const node1 = await startNode(1, { peers: () => local(port) })
    for (const dials of [1, 2, 3]) {
      node1.transport.send([heartbeat(1, 2)])
      await until(() => node1.recorder.unreachables.length >= dials, 'a report')
      for (let i = 0; i < 50; i++) node1.transport.send([heartbeat(1, 2)])
      await turn()
      expect(node1.recorder.unreachables).toHaveLength(dials)
      expect(node1.transport.status()[0]?.droppedMessages).toBe(50 * dials)
      vi.runOnlyPendingTimers()
    }
  })

  test('reports a peer without an address', async () => {
    const node1 = await startNode(1)
    node1.transport.send([heartbeat(1, 9)])
    await until(() => node1.recorder.unreachables.includes(9), 'a report')
    expect(node1.transport.status()[0]?.lastError).toMatch(/no address for node 9/)
  })

  test('reports a peer if the peers function throws', async () => {
    const node1 = await startNode(1, {
      peers: () => {
        throw new Error('the table is gone')
      },
    })
    node1.transport.send([heartbeat(1, 9)])
    await until(() => node1.recorder.unreachables.includes(9), 'a report')
    expect(node1.transport.status()[0]?.lastError).toMatch(/the table is gone/)
  })

  test('skips the backoff when the peer connects', async () => {
    const [port = 0] = await freePorts(1)
    const peers = new Map([[2, local(port)]])
    const node1 = await startNode(1, { peers, backoff: { min: 60_000, max: 60_000 } })
    node1.transport.send([heartbeat(1, 2)])
    await until(() => node1.recorder.unreachables.length > 0, 'a report')
    const node2 = await startNode(2, { listen: { port }, peers: new Map([[1, local(node1.port)]]) })
    await until(() => node1.transport.status()[0]?.isConnected === true, 'a connection')
    node1.transport.send([heartbeat(1, 2, 8)])
    await until(() => node2.recorder.heartbeatTerms.includes(8), 'a message')
  })
})

describe('addresses', () => {
  test('applies setPeer while running', async () => {
    const [node1, node2] = await startPair()
    node1.transport.send([heartbeat(1, 2, 1)])
    await until(() => node2.recorder.heartbeatTerms.length > 0, 'a message')
    await node2.transport.stop()
    const moved = await startNode(2)
    node1.transport.setPeer(2, local(moved.port))
    await until(() => {
      node1.transport.send([heartbeat(1, 2, 5)])
      return moved.recorder.heartbeatTerms.includes(5)
    }, 'a message at the new address')
  })

  test('does not redial a released peer after it disconnects', async () => {
    useFakeTimeouts()
    const node2 = await startNode(2)
    const node1 = await startNode(1, { peers: new Map([[2, local(node2.port)]]) })
    await untilStreamsOpen(node1, node2)
    node1.transport.releasePeer(2)
    node1.transport.send([heartbeat(1, 2, 4)])
    await until(() => node2.recorder.heartbeatTerms.includes(4), 'a message sent after the release')
    await node2.transport.stop()
    await until(() => node1.transport.status().length === 0, 'the peer to leave the status')
    // Recent traffic may trigger one more dial. Each dial and each backoff has a timer.
    await until(() => {
      vi.runOnlyPendingTimers()
      return vi.getTimerCount() === 0
    }, 'the last dial')
  })

  test('learns the address of a joining node from its handshake', async () => {
    const node1 = await startNode(1)
    const joiner = await startNode(9, { peers: new Map([[1, local(node1.port)]]) })
    joiner.transport.send([heartbeat(9, 1, 2)])
    await until(() => node1.recorder.heartbeatTerms.includes(2), 'a message')
    node1.transport.send([heartbeat(1, 9, 3)])
    await until(() => joiner.recorder.heartbeatTerms.includes(3), 'a reply')
    expect(node1.transport.status()).toMatchObject([{ id: 9, address: local(joiner.port) }])
  })

  test('falls back from a stale membership address to the advertised one', async () => {
    const [stalePort = 0] = await freePorts(1)
    // The joiner's snapshot predates the leader's move.
    const joiner = await startNode(9)
    joiner.transport.setPeer(1, local(stalePort))
    const leader = await startNode(1, { peers: new Map([[9, local(joiner.port)]]) })
    leader.transport.send([heartbeat(1, 9, 2)])
    await until(() => {
      joiner.transport.send([heartbeat(9, 1, 3)])
      return leader.recorder.heartbeatTerms.includes(3)
    }, 'a reply')
    const found = { id: 1, address: local(leader.port), isConnected: true }
    expect(joiner.transport.status()).toMatchObject([found])
    // Every membership change sets all addresses again.
    joiner.transport.setPeer(1, local(stalePort))
    expect(joiner.transport.status()).toMatchObject([found])
  })

  test('falls back from a stale membership address to the configured one', async () => {
    const [stalePort = 0] = await freePorts(1)
    const moved = await startNode(2)
    const node1 = await startNode(1, { peers: new Map([[2, local(moved.port)]]) })
    node1.transport.setPeer(2, local(stalePort))
    await until(() => {
      node1.transport.send([heartbeat(1, 2, 3)])
      return moved.recorder.heartbeatTerms.includes(3)
    }, 'a message')
  })

  test('uses an advertised address until setPeer overrides it', async () => {
    const node1 = await startNode(1)
    const target = await startNode(9)
    const peers = new Map([[1, local(node1.port)]])
    const joiner = await startNode(9, { peers, advertise: local(target.port) })
    joiner.transport.send([heartbeat(9, 1, 2)])
    await until(() => node1.recorder.heartbeatTerms.includes(2), 'a message')
    node1.transport.send([heartbeat(1, 9, 3)])
    await until(() => target.recorder.heartbeatTerms.includes(3), 'a message at the advertised address')
    node1.transport.setPeer(9, local(joiner.port))
    await until(() => {
      node1.transport.send([heartbeat(1, 9, 4)])
      return joiner.recorder.heartbeatTerms.includes(4)
    }, 'a message at the new address')
  })
})

describe('queues', () => {
  test('drops and reports messages beyond maxQueueBytes', async () => {
    const { node1, node2, proxy } = await startWithProxy({ maxQueueBytes: 2 ** 20, maxMessageBytes: 2 ** 20 })
    await untilStreamsOpen(node1, node2)
    proxy.setState({ mode: 'stalled' })
    let peak = 0
    for (let index = 1; index <= 600; index++) {
      node1.transport.send([append(1, 2, 60_000, index)])
      peak = Math.max(peak, node1.transport.status()[0]!.queuedBytes)
      if (index % 10 === 0) await turn()
    }
    expect(peak).toBeLessThanOrEqual(2 ** 20)
    await until(() => node1.recorder.unreachables.length > 0, 'a report')
    expect(node1.transport.status()[0]?.droppedMessages).toBeGreaterThan(100)
    expect(node1.recorder.unreachables.length).toBeLessThan(5)
    expect(node2.recorder.received).toEqual([])
  })

  test('does not delay heartbeats behind queued entries', async () => {
    const [node1, node2] = await startPair()
    await untilStreamsOpen(node1, node2)
    // The entries exceed the socket buffers, so they need many turns of the event loop, however fast the
    // machine is.
    for (let index = 1; index <= 200; index++) node1.transport.send([append(1, 2, 200_000, index)])
    node1.transport.send([heartbeat(1, 2)])
    await until(() => node2.recorder.received.length === 201, 'all messages')
    expect(node2.recorder.received.at(-1)?.type).toBe('MsgApp')
    expect(node1.recorder.unreachables).toEqual([])
  })

  test('drops and reports an oversized message, and delivers the next one', async () => {
    const [node1, node2] = await startPair(() => ({ maxMessageBytes: 10_000 }))
    node1.transport.send([append(1, 2, 20_000), append(1, 2, 10, 2)])
    await until(() => node2.recorder.received.length > 0, 'the next message')
    expect(node1.errors[0]?.message).toMatch(/MsgApp of \d+ bytes; the limit is 10000/)
    expect(node1.recorder.unreachables).toEqual([2])
  })

  test('preserves the order of small and large messages', async () => {
    const [node1, node2] = await startPair()
    const messages = Array.from({ length: 300 }, (_, i) => append(1, 2, i % 7 === 0 ? 40_000 : 10, i + 1))
    node1.transport.send(messages)
    await until(() => node2.recorder.received.length === 300, 'all messages')
    expect(node2.recorder.received.map((m) => (m.type === 'MsgApp' ? m.prevLogIndex : -1))).toEqual(
      messages.map((_, i) => i),
    )
  })

  test('flushes queued messages on stop', async () => {
    const [node1, node2] = await startPair()
    node1.transport.send([heartbeat(1, 2, 1)])
    await until(() => node2.recorder.heartbeatTerms.includes(1), 'a message')
    node1.transport.send([heartbeat(1, 2, 2)])
    await node1.transport.stop()
    await until(() => node2.recorder.heartbeatTerms.includes(2), 'the last message')
  })
})

test('calls no handler after stopping under load', async () => {
  const [node1, node2] = await startPair()
  const send = (): void => {
    node1.transport.send([append(1, 2, 50_000), heartbeat(1, 2)])
    node2.transport.send([append(2, 1, 50_000), heartbeat(2, 1)])
  }
  const timer = setInterval(send, 1)
  onTestFinished(() => clearInterval(timer))
  await until(() => node1.recorder.received.length > 50 && node2.recorder.received.length > 50, 'traffic')
  await node1.transport.stop()
  const { length } = node1.recorder.received
  const reportCount = node1.recorder.unreachables.length
  node2.recorder.unreachables.length = 0
  await until(() => node2.recorder.unreachables.length > 2, 'node 2 to redial in vain')
  expect(node1.recorder.received).toHaveLength(length)
  expect(node1.recorder.unreachables).toHaveLength(reportCount)
})

test('backoff doubles up to the maximum, with jitter', () => {
  const backoff = new Backoff({ min: 50, max: 1000 })
  const waits = Array.from({ length: 10 }, () => backoff.nextDelay())
  for (const [i, wait] of waits.entries()) {
    const full = Math.min(50 * 2 ** i, 1000)
    expect(wait).toBeGreaterThanOrEqual(full / 2)
    expect(wait).toBeLessThanOrEqual(full)
  }
  expect(new Set(waits).size).toBe(10)
  backoff.reset()
  expect(backoff.nextDelay()).toBeLessThanOrEqual(50)
})
