/** The listener must survive arbitrary input from any client that can reach its port. */

import { connect } from 'node:net'
import { setTimeout } from 'node:timers/promises'
import { describe, expect, onTestFinished, test } from 'vitest'
import { FrameType, headerSize } from '../../../src/transport/tcp/framing.ts'
import { encodeHello } from '../../../src/transport/tcp/handshake.ts'
import { TestCa } from '../../../tools/support/certificates.ts'
import { append, heartbeat, until } from '../../support/recorder.ts'
import { testCodec } from '../../support/test-codec.ts'
import {
  connectAsPeer,
  frame,
  hello,
  local,
  RawClient,
  startNode,
  startPair,
  type TestNode,
} from './nodes.ts'

/** Ensures that a timeout does not close the connection for another reason than the one under test. */
const noTimeouts = { connectTimeoutMs: 600_000, frameTimeoutMs: 600_000, pingIntervalMs: 600_000 }

/** Expects the node to close the connection, report the reason, and still accept a real node. */
async function expectRejected(node: TestNode, client: RawClient, reason: RegExp): Promise<void> {
  await until(() => client.isClosed, 'the connection to close')
  expect(node.errors.map(({ message }) => message).join('\n')).toMatch(reason)
  const peer = await startNode(7, { peers: new Map([[node.id, local(node.port)]]) })
  // On a busy machine, a short `connectTimeoutMs` may also end a handshake of the real node.
  await until(() => {
    peer.transport.send([heartbeat(7, node.id, 77)])
    return node.recorder.heartbeatTerms.includes(77)
  }, 'a message from a real node')
}

describe('before the handshake', () => {
  test.each([
    ['garbage', 'GET / HTTP/1.1\r\nHost: node-1\r\n\r\n', /did not send a quorate handshake/],
    ['TLS on a plaintext port', Buffer.of(22, 3, 1, 2, 0, 1, 0, 1), /uses TLS, but this node has neither/],
    ['an oversized handshake', Buffer.from('QRTE\x01\x01\xff\xff', 'latin1'), /the limit is 1024/],
    ['a handshake with a bad checksum', flipBit(encodeHello(hello)), /Handshake checksum mismatch/],
    ['an unknown stream type', encodeHello({ ...hello, stream: 'x' as 'bulk' }), /cannot decode/i],
  ])('rejects %s', async (_, bytes, reason) => {
    const node = await startNode(1)
    const client = new RawClient(node.port)
    client.write(bytes)
    await expectRejected(node, client, reason)
    expect(node.recorder.received.filter(({ from }) => from !== 7)).toEqual([])
  })

  test.each([
    ['sends nothing', ''],
    ['stops halfway through the handshake', encodeHello(hello).subarray(0, 20)],
  ])('times out a client that %s', async (_, bytes) => {
    const node = await startNode(1, { connectTimeoutMs: 60 })
    const client = new RawClient(node.port)
    client.write(bytes)
    await expectRejected(node, client, /Handshake with .* timed out after 60 ms, .* wrong MTU/)
  })

  test('times out a handshake that trickles in byte by byte', async () => {
    const node = await startNode(1, { connectTimeoutMs: 100 })
    const client = new RawClient(node.port)
    for (const byte of encodeHello(hello)) {
      client.write(Buffer.of(byte))
      await setTimeout(10)
      if (client.isClosed) break
    }
    await expectRejected(node, client, /Handshake with .* timed out after 100 ms/)
  })

  test('limits the number of pending handshakes', async () => {
    const node = await startNode(1, noTimeouts)
    const clients = Array.from({ length: 548 }, () => new RawClient(node.port))
    await until(() => clients.filter(({ isClosed }) => isClosed).length >= 36, 'evictions')
    await expectRejected(
      node,
      clients.find(({ isClosed }) => isClosed)!,
      /more than 512 pending handshakes/,
    )
  })
})

describe('after the handshake', () => {
  test.each([
    ['frame timeout', { frameTimeoutMs: 60 }, /Timed out after 60 ms receiving a frame of \d+ bytes/],
    [
      'idle timeout',
      { pingIntervalMs: 20 },
      /No data received for 80 ms, in the middle of a frame of \d+ bytes/,
    ],
  ])('closes and reports a connection that stalls mid-frame: %s', async (_, options, reason) => {
    const node = await startNode(1, { ...noTimeouts, ...options })
    const client = await connectAsPeer(node)
    client.write(frame(FrameType.message, testCodec.encode(heartbeat(2, 1))).subarray(0, 30))
    await until(() => client.isClosed, 'the connection to close')
    expect(node.recorder.received).toEqual([])
    expect(node.errors.map(({ message }) => message)).toEqual([expect.stringMatching(reason)])
  })

  test('times out a frame that trickles in byte by byte', async () => {
    const node = await startNode(1, { frameTimeoutMs: 100 })
    const client = await connectAsPeer(node)
    const bytes = frame(FrameType.message, new Uint8Array(1000))
    // On a busy machine, a header that trickled in too could time out before it gives the size.
    client.write(bytes.subarray(0, -1000))
    for (const byte of bytes.subarray(-1000)) {
      client.write(Buffer.of(byte))
      await setTimeout(5)
      if (client.isClosed) break
    }
    expect(client.isClosed).toBe(true)
    expect(node.errors[0]?.message).toMatch(/Timed out after 100 ms receiving a frame of 1009 bytes/)
  })

  test('closes an idle connection without reporting an error', async () => {
    const node = await startNode(1, { pingIntervalMs: 20 })
    const start = performance.now()
    const client = await connectAsPeer(node)
    await until(() => client.isClosed, 'the connection to close')
    expect(performance.now() - start).toBeGreaterThan(40)
    expect(node.errors).toEqual([])
  })

  test('closes the connection on the header of an oversized frame', async () => {
    const node = await startNode(1, { maxMessageBytes: 2 ** 16 })
    const client = await connectAsPeer(node)
    const header = Buffer.alloc(headerSize)
    header.writeUInt32LE(2 ** 16 + 1, 4)
    header[8] = FrameType.message
    client.write(header)
    await until(() => client.isClosed, 'the connection to close')
    // Without this report, nodes with different limits would reconnect forever with no explanation.
    expect(node.errors.map(({ message }) => message)).toEqual([
      expect.stringMatching(/has 65537 bytes; the limit is 65536/),
    ])
  })

  test.each([
    ['a response from the dialer', frame(FrameType.response, new Uint8Array(5))],
    ['an unknown frame type', frame(99 as FrameType, new Uint8Array(5))],
    ['garbage', Buffer.alloc(64, 0xff)],
    ['a frame with a bad checksum', flipBit(frame(FrameType.message, testCodec.encode(heartbeat(2, 1))))],
  ])('closes the connection on %s', async (_, bytes) => {
    const node = await startNode(1, noTimeouts)
    const client = await connectAsPeer(node)
    client.write(bytes)
    await until(() => client.isClosed, 'the connection to close')
    expect(node.recorder.received).toEqual([])
    expect(node.errors).toMatchObject([{ code: 'ERR_TRANSPORT_CONNECTION' }])
  })

  test('drops an undecodable message and delivers the next one', async () => {
    const node = await startNode(1)
    const client = await connectAsPeer(node)
    client.write(frame(FrameType.message, Buffer.from('no message')))
    client.write(frame(FrameType.message, testCodec.encode(heartbeat(2, 1, 8))))
    await until(() => node.recorder.heartbeatTerms.includes(8), 'the next message')
    expect(node.errors).toMatchObject([{ code: 'ERR_TRANSPORT_MESSAGE' }])
    expect(client.isClosed).toBe(false)
  })

  test('drops and reports a message for another node', async () => {
    const node = await startNode(1)
    const client = await connectAsPeer(node)
    client.write(frame(FrameType.message, testCodec.encode(heartbeat(2, 3))))
    await until(() => node.errors.length > 0, 'an error')
    expect(node.errors[0]?.message).toMatch(/for node 3, but this is node 1/)
    expect(node.recorder.received).toEqual([])
  })

  test('drops a message with a forged sender but accepts a forwarded one', async () => {
    const node = await startNode(1)
    const client = await connectAsPeer(node)
    const vote = { type: 'MsgVoteResp', from: 3, to: 1, term: 1, reject: false, committed: null } as const
    client.write(frame(FrameType.message, testCodec.encode(vote)))
    await until(() => node.errors.length > 0, 'an error')
    expect(node.errors[0]?.message).toMatch(/Node 2 sent a MsgVoteResp that claims to be from node 3/)
    expect(node.recorder.received).toEqual([])
    const forwarded = { type: 'MsgTransferLeader', from: 3, to: 1, term: 1 } as const
    client.write(frame(FrameType.message, testCodec.encode(forwarded)))
    await until(() => node.recorder.received.length > 0, 'a request')
    expect(node.recorder.received).toEqual([forwarded])
    expect(client.isClosed).toBe(false)
  })
})

test('reports an exception from the handler and keeps the connection open', async () => {
  const [node1, node2] = await startPair()
  node2.recorder.onReceive = (message) => {
    if ('term' in message && message.term === 1) throw new Error('handler failed')
  }
  node1.transport.send([heartbeat(1, 2, 1), heartbeat(1, 2, 2)])
  await until(() => node2.recorder.heartbeatTerms.includes(2), 'the next message')
  expect(node2.errors).toMatchObject([{ code: 'ERR_TRANSPORT_HANDLER' }])
  expect(node2.errors[0]?.message).toContain('handler failed')
  expect(node1.recorder.unreachables).toEqual([])
})

test('ignores an exception from onError', async () => {
  const node = await startNode(1, {
    onError: () => {
      throw new Error('onError failed')
    },
  })
  const client = new RawClient(node.port)
  client.write('garbage')
  await until(() => client.isClosed, 'the connection to close')
})

function flipBit(bytes: Buffer): Buffer {
  const copy = Buffer.from(bytes)
  copy[20]! ^= 1
  return copy
}

const authority = await TestCa.create()
const tlsOf = await Promise.all([1, 2, 3].map((id) => authority.issue(`URI:quorate://test/${id}`)))

/** Opens `size` idle connections, each of which reconnects as soon as it is closed. */
async function startFlood(port: number, size: number): Promise<{ readonly evicted: number }> {
  const counts = { connected: 0, evicted: 0 }
  let isFinished = false
  onTestFinished(() => {
    isFinished = true
  })
  const open = (): void => {
    const socket = connect(port, '127.0.0.1', () => void counts.connected++)
    socket.on('error', () => {})
    socket.on('close', () => {
      counts.evicted++
      if (!isFinished) open()
    })
    onTestFinished(() => void socket.destroy())
  }
  for (let count = 0; count < size; count++) open()
  await until(() => counts.connected >= size, 'all connections')
  return counts
}

/** Sends until a message has arrived on both the control and the bulk stream. */
async function expectDelivery(from: TestNode, to: TestNode, term: number): Promise<void> {
  const before = to.recorder.received.length
  await until(() => {
    from.transport.send([append(from.id, to.id, 10, term), heartbeat(from.id, to.id, term)])
    const received = to.recorder.received.slice(before).filter((message) => message.from === from.id)
    return new Set(received.map(({ type }) => type)).size === 2
  }, `messages from node ${from.id}`)
}

test.each([
  ['plain', []],
  ['TLS', tlsOf],
])('a flood of idle connections does not lock out a node: %s', async (_, tls) => {
  const node = await startNode(1, { tls: tls[0] })
  const peers = new Map([[1, local(node.port)]])
  const member = await startNode(3, { tls: tls[2], peers })
  await expectDelivery(member, node, 1)

  const flood = await startFlood(node.port, 520)
  await until(() => flood.evicted > 100, 'evictions')
  const newcomer = await startNode(2, { tls: tls[1], peers })
  await expectDelivery(newcomer, node, 2)

  // Established connections are unaffected.
  await expectDelivery(member, node, 3)
  expect(member.recorder.unreachables).toEqual([])
  expect(node.errors[0]?.message).toMatch(
    /^Closed a connection from 127\.0\.0\.1: more than 512 pending handshakes/,
  )
})
