/** Tests over real sockets that nodes verify each other's cluster, id, version and certificate. */

import { generateKeyPairSync } from 'node:crypto'
import { connect as connectTcp, createServer } from 'node:net'
import { connect, type TLSSocket } from 'node:tls'
import { type TcpOptions, TcpTransport } from 'quorate-raft/tcp'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { decodeReply, encodeHello, encodeReply, type Reply } from '../../../src/transport/tcp/handshake.ts'
import { TestCa } from '../../../tools/support/certificates.ts'
import { freePorts } from '../../../tools/support/ports.ts'
import { heartbeat, Recorder, until } from '../../support/recorder.ts'
import { skipOn } from '../../support/runtimes.ts'
import { testCodec } from '../../support/test-codec.ts'
import { hello, local, startNode, startPair, type TestNode } from './nodes.ts'

const authority = await TestCa.create()
const foreignCa = await TestCa.create('foreign CA')
const tlsOf = {
  1: await authority.issue('URI:quorate://test/1'),
  2: await authority.issue('URI:quorate://test/2, DNS:localhost'),
  foreign: await foreignCa.issue('URI:quorate://test/2'),
  expired: await authority.issue('URI:quorate://test/2', -1),
}

/** Starts node 1 with `port` as the address of node 2, sends a message and waits for an error. */
async function dialUntilError(port: number, options: Partial<TcpOptions> = {}): Promise<TestNode> {
  const node = await startNode(1, { peers: new Map([[2, local(port)]]), ...options })
  node.transport.send([heartbeat(1, 2)])
  await until(() => node.errors.length > 0, 'an error')
  return node
}

describe('handshake validation', () => {
  test('rejects a node of another cluster', async () => {
    const peer = await startNode(2, { cluster: 'other' })
    const node = await dialUntilError(peer.port)
    expect(node.errors[0]).toMatchObject({ code: 'ERR_TRANSPORT_HANDSHAKE' })
    expect(node.errors[0]?.message).toMatch(/rejected the handshake \(cluster\).*"test".*"other"/)
    expect(peer.errors[0]?.message).toMatch(/is in cluster "test", but node 2 is in "other"/)
    await until(() => node.recorder.unreachables.includes(2), 'the report that node 2 is unreachable')
    expect(peer.recorder.received).toEqual([])
  })

  test('rejects a connection meant for another node', async () => {
    const peer = await startNode(3)
    const node = await dialUntilError(peer.port)
    expect(node.errors[0]?.message).toMatch(/dialed node 2, but this is node 3/)
    expect(peer.recorder.received).toEqual([])
  })

  test('rejects a connection from a node to itself', async () => {
    const [port = 0] = await freePorts(1)
    const node = await dialUntilError(port, { listen: { port } })
    expect(node.errors.map(({ message }) => message).join()).toMatch(/Node 1 connected to itself/)
  })

  test('rejects another process with the same node id', async () => {
    const first = await startNode(1)
    const second = await dialUntilError(first.port)
    expect(second.errors[0]?.message).toMatch(/Another process claims to be node 1/)
  })

  test('reports a version rejection from a newer listener', async () => {
    const server = createServer((socket) => {
      socket.on('error', () => {})
      // Reply like a release that supports only versions 4 and 5.
      socket.once('data', () =>
        socket.end(encodeReply({ status: 'version', text: 'node 2 supports 4 to 5' })),
      )
    })
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const node = await dialUntilError((server.address() as { port: number }).port)
    expect(node.errors[0]?.message).toMatch(/rejected the handshake \(version\).*4 to 5/)
    await node.transport.stop()
    server.close()
  })

  test('rejects a dialer with only newer protocol versions', async () => {
    const node = await startNode(1)
    const socket = connectTcp(node.port, '127.0.0.1')
    socket.write(encodeHello({ ...hello, min: 4, max: 5 }))
    await until(() => node.errors.length > 0, 'an error')
    expect(node.errors[0]?.message).toMatch(/supports protocol versions 4 to 5, but node 1 supports 2 to 2/)
    socket.destroy()
  })

  test('reports a repeated rejection once on each side and keeps it in the status', async () => {
    const peer = await startNode(3)
    const node = await dialUntilError(peer.port)
    await until(() => {
      node.transport.send([heartbeat(1, 2)])
      return node.recorder.unreachables.length >= 5
    }, 'several attempts')
    expect([node.errors.length, peer.errors.length]).toEqual([1, 1])
    expect(node.transport.status()).toMatchObject([
      { id: 2, isConnected: false, lastError: node.errors[0]?.message },
    ])
  })

  test('reports a rejection again if a connection has worked in between', async () => {
    const rejecting = await startNode(3)
    const listen = { port: rejecting.port }
    const node = await dialUntilError(listen.port)
    const sendUntil = (condition: () => boolean, description: string): Promise<void> =>
      until(() => {
        node.transport.send([heartbeat(1, 2)])
        return condition()
      }, description)
    await rejecting.transport.stop()

    const accepting = await startNode(2, { listen })
    await sendUntil(() => accepting.recorder.received.length > 0, 'a message')
    await accepting.transport.stop()

    // The same error is reported at most once a minute.
    const now = performance.now.bind(performance)
    const spy = vi.spyOn(performance, 'now').mockImplementation(() => now() + 60_000)
    onTestFinished(() => spy.mockRestore())
    await startNode(3, { listen })
    await sendUntil(() => node.errors.length > 1, 'another error')
    expect(node.errors[1]?.message).toMatch(/dialed node 2, but this is node 3/)
  })
})

describe('with TLS', () => {
  test('rejects a listener with the certificate of another node', async () => {
    const peer = await startNode(2, { tls: tlsOf[1] })
    const node = await dialUntilError(peer.port, { tls: tlsOf[1] })
    expect(node.errors[0]?.message).toMatch(
      /Expected a certificate for quorate:\/\/test\/2, got one for quorate:\/\/test\/1/,
    )
    expect(peer.recorder.received).toEqual([])
  })

  test('rejects a dialer with the certificate of another node', async () => {
    const peer = await startNode(2, { tls: tlsOf[2] })
    // Node 3 presents the certificate of node 1.
    const impostor = await startNode(3, { tls: tlsOf[1], peers: new Map([[2, local(peer.port)]]) })
    impostor.transport.send([heartbeat(3, 2)])
    await until(() => impostor.errors.length > 0 && peer.errors.length > 0, 'errors')
    expect(impostor.errors[0]?.message).toMatch(/rejected the handshake \(identity\)/)
    expect(peer.errors[0]?.message).toMatch(/quorate:\/\/test\/3, got one for quorate:\/\/test\/1/)
    expect(peer.recorder.received).toEqual([])
  })

  test('rejects a listener with a certificate from another CA', async () => {
    const peer = await startNode(2, { tls: tlsOf.foreign })
    const node = await dialUntilError(peer.port, { tls: tlsOf[1] })
    expect(node.errors[0]).toMatchObject({ code: 'ERR_TRANSPORT_HANDSHAKE' })
    expect(node.errors[0]?.message).toMatch(/TLS handshake with node 2 failed/)
  })

  test.each([
    ['a plaintext dialer cannot connect to a TLS listener', { 1: undefined, 2: tlsOf[2] }],
    ['a TLS dialer cannot connect to a plaintext listener', { 1: tlsOf[1], 2: undefined }],
  ])('%s', async (_, { 1: dialerTls, 2: listenerTls }) => {
    const peer = await startNode(2, { tls: listenerTls, connectTimeoutMs: 300 })
    const node = await startNode(1, {
      tls: dialerTls,
      connectTimeoutMs: 300,
      peers: new Map([[2, local(peer.port)]]),
    })
    node.transport.send([heartbeat(1, 2)])
    await until(() => node.recorder.unreachables.length > 0 && peer.errors.length > 0, 'both to notice')
    expect(peer.recorder.received).toEqual([])
  })

  const [ca, otherCa] = [tlsOf[1].ca as string, tlsOf.foreign.ca as string]
  test.each([
    ['a CA that is not PEM', { ca: 'garbage' }, 'tls.ca'],
    ['a truncated CA bundle', { ca: otherCa + ca.slice(0, 200) }, 'tls.ca'],
    [
      'a key of another type',
      { key: generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }) },
      'tls',
    ],
  ])('rejects %s', async (_, change, option) => {
    await expect(startNode(1, { tls: { ...tlsOf[1], ...change } })).rejects.toMatchObject({ option })
  })

  test('rejects an option of node:tls that it would ignore', async () => {
    const tls = { ...tlsOf[1], crl: 'a revocation list' }
    const refusal = { code: 'ERR_INVALID_OPTION', option: 'tls.crl' }
    await expect(startNode(1, { tls })).rejects.toMatchObject(refusal)

    const { transport } = await startNode(1, { tls: tlsOf[1] })
    expect(() => transport.setTls(tls)).toThrow(expect.objectContaining(refusal))
  })

  test('dials with the current contents of a `tls` object that an earlier transport has used', async () => {
    const peer = await startNode(2, { tls: tlsOf[2] })
    const tls = { ...tlsOf[1], ca: otherCa }
    await (await dialUntilError(peer.port, { tls })).transport.stop()

    tls.ca = ca
    const node = await startNode(1, { tls, peers: new Map([[2, local(peer.port)]]) })
    expect(await node.transport.request(2, Uint8Array.of(7))).toEqual(Buffer.of(7))
  })

  test('setTls applies to the listener of a transport that is starting', async () => {
    const transport = new TcpTransport({ cluster: 'test', listen: { port: 0 }, tls: tlsOf.foreign })
    onTestFinished(() => transport.stop())
    const starting = transport.start(2, new Recorder())
    transport.setTls(tlsOf[2])
    await starting

    const node = await startNode(1, { tls: tlsOf[1], peers: new Map([[2, transport.address!]]) })
    expect(await node.transport.request(2, Uint8Array.of(7))).toEqual(Buffer.of(7))
  })

  test('setTls reads credentials from getters', async () => {
    const [node, peer] = await startPair((id) => ({ tls: tlsOf[id as 1 | 2] }))
    const getters = Object.entries(tlsOf[1]).map(([name, value]) => [name, { get: () => value as unknown }])
    node.transport.setTls(Object.defineProperties({}, Object.fromEntries(getters) as never) as never)
    expect(await node.transport.request(peer.id, Uint8Array.of(7))).toEqual(Buffer.of(7))
  })

  test('accepts a CA bundle with comments', async () => {
    const bundle = `# old\n${otherCa}\n# new\n${ca}`
    const [node, peer] = await startPair((id) => ({ tls: { ...tlsOf[id as 1 | 2], ca: bundle } }))
    node.transport.send([heartbeat(1, 2, 5)])
    await until(() => peer.recorder.heartbeatTerms.includes(5), 'a message')
  })

  test('setTls replaces the certificate of a running node', async () => {
    const [node, peer] = await startPair((id) => ({ tls: id === 1 ? tlsOf[1] : tlsOf.foreign }))
    node.transport.send([heartbeat(1, 2)])
    await until(() => node.errors.length > 0, 'an error')
    peer.transport.setTls(tlsOf[2])
    await until(() => {
      node.transport.send([heartbeat(1, 2, 3)])
      return peer.recorder.heartbeatTerms.includes(3)
    }, 'a message')
  })
})

describe('without TLS', () => {
  const options: TcpOptions = { cluster: 'test', listen: { port: 0 }, peers: new Map(), codec: testCodec }
  const remote = { host: '192.0.2.1', port: 7000 }

  test('requires `insecure` to listen on a non-loopback address', () => {
    expect(() => new TcpTransport({ ...options, listen: { host: '0.0.0.0', port: 0 } })).toThrow(
      /Cannot listen without TLS: 0\.0\.0\.0.*`insecure: true`/s,
    )
    expect(
      () => new TcpTransport({ ...options, listen: { host: '0.0.0.0', port: 0 }, insecure: true }),
    ).not.toThrow()
    expect(
      () => new TcpTransport({ ...options, listen: { host: '::', port: 0 }, tls: tlsOf[1] }),
    ).not.toThrow()
  })

  test('requires `insecure` to dial a non-loopback address', async () => {
    const insecure = { code: 'ERR_TRANSPORT_INSECURE' }
    expect(() => new TcpTransport({ ...options, peers: new Map([[2, remote]]) })).toThrow(
      expect.objectContaining(insecure),
    )
    const transport = new TcpTransport(options)
    expect(() => transport.setPeer(2, remote)).toThrow(expect.objectContaining(insecure))
    const node = await startNode(1, { peers: () => remote })
    node.transport.send([heartbeat(1, 2)])
    await until(() => node.errors.length > 0, 'an error')
    expect(node.errors).toMatchObject([insecure])
  })

  test('dials localhost', async () => {
    const peer = await startNode(2)
    const node = await startNode(1, { peers: new Map([[2, { host: 'localhost', port: peer.port }]]) })
    node.transport.send([heartbeat(1, 2, 4)])
    await until(() => peer.recorder.heartbeatTerms.includes(4), 'a message')
  })
})

describe('a dialer with an untrusted certificate', () => {
  test.each([
    ['expired', tlsOf.expired, /presented an untrusted certificate: CERT_HAS_EXPIRED/],
    [
      'foreign CA',
      { ...tlsOf.foreign, ca: tlsOf[1].ca },
      /presented an untrusted certificate: UNABLE_TO_VERIFY_LEAF_SIGNATURE/,
    ],
  ])('is rejected, and both sides report the reason: %s', async (_, tls, reason) => {
    const node = await startNode(1, { tls: tlsOf[1] })
    const node2 = await startNode(2, { tls, peers: new Map([[1, local(node.port)]]) })
    node2.transport.send([heartbeat(2, 1)])
    await until(() => node.errors.length > 0 && node2.errors.length > 0, 'both to notice')
    expect(node.errors[0]).toMatchObject({ code: 'ERR_TRANSPORT_HANDSHAKE' })
    expect(node.errors[0]?.message).toMatch(reason)
    expect(node.errors[0]?.message).toMatch(
      /^127\.0\.0\.1 presented .* a valid certificate from this cluster's `ca`/,
    )
    expect(node2.transport.status()[0]?.lastError).toMatch(/node 1: it rejected the handshake \(identity\)/)
    expect(node2.transport.status()[0]?.lastError).toMatch(reason)
    expect(node.recorder.received).toEqual([])
  })
})

describe('a raw TLS client that claims to be node 2', () => {
  /** Sends a hello, waits for the connection to close, and returns the reply and the TLS session ticket. */
  async function attemptHandshake(
    node: TestNode,
    options: object,
  ): Promise<{ reply: Reply; session: Buffer }> {
    const socket: TLSSocket = connect({
      port: node.port,
      host: '127.0.0.1',
      rejectUnauthorized: false,
      ...options,
    })
    onTestFinished(() => void socket.destroy())
    let reply: Buffer = Buffer.alloc(0)
    let session: Buffer = Buffer.alloc(0)
    let isClosed = false
    socket.on('error', () => {})
    socket.on('secureConnect', () => void socket.write(encodeHello(hello)))
    socket.on('session', (ticket: Buffer) => {
      session = ticket
    })
    socket.on('data', (chunk: Buffer) => {
      reply = Buffer.concat([reply, chunk])
    })
    socket.on('close', () => {
      isClosed = true
    })
    await until(() => isClosed, 'the connection to close')
    return { reply: decodeReply(reply), session }
  }

  test.each([
    [
      'with a certificate from another CA',
      { cert: tlsOf.foreign.cert, key: tlsOf.foreign.key },
      /an untrusted certificate/,
    ],
    ['without a certificate', {}, /presented no certificate/],
  ])('is rejected %s, even on a resumed session', async (_, credentials, reason) => {
    const node = await startNode(1, { tls: tlsOf[1] })
    const { reply, session } = await attemptHandshake(node, credentials)
    expect(reply).toMatchObject({ status: 'identity', text: expect.stringMatching(reason) as string })

    skipOn('Bun', 'on Bun, this client receives no session ticket with which to resume')
    expect(session.length).toBeGreaterThan(0)
    expect((await attemptHandshake(node, { ...credentials, session })).reply).toEqual(reply)
    expect(node.errors.map(({ message }) => message)).toEqual([expect.stringMatching(reason)])
  })
})

test('a TLS listener reports a plaintext dialer', async () => {
  const node = await startNode(1, { tls: tlsOf[1] })
  const node2 = await startNode(2, { peers: new Map([[1, local(node.port)]]) })
  node2.transport.send([heartbeat(2, 1)])
  await until(() => node.errors.length > 0, 'an error')
  expect(node.errors[0]?.message).toMatch(/^127\.0\.0\.1 connected without TLS/)
})
