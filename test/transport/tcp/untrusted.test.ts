/** With TLS only the authority of the cluster counts. Whoever it has not signed for is told why he is not let in. */

import { connect, type TLSSocket } from 'node:tls'
import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { decodeReply, encodeHello, type Reply } from '../../../src/transport/tcp/handshake.ts'
import { Authority } from '../../support/certificates.ts'
import { beat, until } from '../../support/recorder.ts'
import { hello, local, type Running, startNode } from './nodes.ts'

const authority = new Authority()
const stranger = new Authority('somebody else')
const good = [1, 2].map((id) => authority.issue(`URI:quorate://test/${id}`))
const expired = authority.issue('URI:quorate://test/2', -1)
const foreign = stranger.issue('URI:quorate://test/2')
afterAll(() => {
  authority.remove()
  stranger.remove()
})

describe('a node whose certificate is no good', () => {
  test.each([
    ['has expired', expired, /shows a certificate that does not count here: CERT_HAS_EXPIRED/],
    [
      'is of another authority',
      { ...foreign, ca: good[0]!.ca },
      /shows a certificate that does not count here: UNABLE_TO_VERIFY_LEAF_SIGNATURE/,
    ],
  ])('%s: both sides say so, and from where it came', async (_, tls, why) => {
    const node = await startNode(1, { tls: good[0] })
    const other = await startNode(2, { tls, peers: new Map([[1, local(node.port)]]) })
    other.transport.send([beat(2, 1)])
    await until(() => node.errors.length > 0 && other.errors.length > 0, 'both to notice')
    expect(node.errors[0]).toMatchObject({ code: 'ERR_TRANSPORT_HANDSHAKE' })
    expect(node.errors[0]?.message).toMatch(why)
    expect(node.errors[0]?.message).toMatch(
      /^127\.0\.0\.1 shows .* signed by this cluster's `ca` and in date/,
    )
    expect(other.transport.status()[0]?.lastError).toMatch(/Node 1 has turned this node down \(identity\)/)
    expect(other.transport.status()[0]?.lastError).toMatch(why)
    expect(node.recorder.received).toEqual([])
  })
})

describe('somebody who trusts everybody, and claims to be node 2', () => {
  /** Connects, says hello, and answers what came back before the end, and how the same session is taken up again. */
  async function visit(node: Running, options: object): Promise<{ reply: Reply; session: Buffer }> {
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
    await until(() => isClosed, 'the stranger to be turned away')
    return { reply: decodeReply(reply), session }
  }

  test.each([
    [
      'with a certificate of another authority',
      { cert: foreign.cert, key: foreign.key },
      /does not count here/,
    ],
    ['without a certificate', {}, /shows no certificate/],
  ])('%s is turned away, and again when he takes up the session', async (_, credentials, why) => {
    const node = await startNode(1, { tls: good[0] })
    const { reply, session } = await visit(node, credentials)
    expect(reply).toMatchObject({ status: 'identity', text: expect.stringMatching(why) as string })
    expect(session.length).toBeGreaterThan(0)
    expect((await visit(node, { ...credentials, session })).reply).toEqual(reply)
    expect(node.errors.map(({ message }) => message)).toEqual([expect.stringMatching(why)])
  })
})

test('somebody who does not speak TLS is turned away, and said to', async () => {
  const node = await startNode(1, { tls: good[0] })
  const other = await startNode(2, { peers: new Map([[1, local(node.port)]]) })
  other.transport.send([beat(2, 1)])
  await until(() => node.errors.length > 0, 'an error')
  expect(node.errors[0]?.message).toMatch(/^A connection from 127\.0\.0\.1 was turned down by TLS/)
})
