/** Tests of `discover` over real sockets, with every combination of credentials. */

import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { connect as connectTls, createServer as createTlsServer } from 'node:tls'
import { inspect } from 'node:util'
import { type TcpOptions, TcpTransport, type TransportError } from 'quorate-raft/tcp'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { encodeReply } from '../../../src/transport/tcp/handshake.ts'
import { deriveKeys, dialerOptions } from '../../../src/transport/tcp/tls.ts'
import { TestCa } from '../../../tools/support/certificates.ts'
import { until } from '../../support/recorder.ts'
import { skipSecretOnBun } from '../../support/runtimes.ts'
import { generousTimeouts } from '../../support/tcp-network.ts'
import { startNode } from './nodes.ts'

const authority = await TestCa.create()
const shared = await authority.issue('URI:quorate://test/*')

const secret = 'correct horse battery staple'
const otherSecret = 'incorrect horse battery staple'
const unknownSecrets = [1, 2, 3].map((number) => `${secret} ${number}`)

function createTransport(options: Partial<TcpOptions> = {}): TcpTransport {
  const transport = new TcpTransport({
    cluster: 'test',
    listen: { port: 0 },
    ...generousTimeouts,
    ...options,
  })
  onTestFinished(() => transport.stop())
  return transport
}

async function startMember(options: Partial<TcpOptions> = {}) {
  const node = await startNode(1, { name: 'app-0', ...options })
  Object.assign(node.recorder, { describe: () => Buffer.from('description') })
  return { ...node, address: `127.0.0.1:${node.port}` }
}

async function listen(server: Server): Promise<string> {
  const sockets: Socket[] = []
  server.on('connection', (socket) => sockets.push(socket.on('error', () => {})))
  onTestFinished(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

function failureOf(discovery: Promise<unknown>): Promise<TransportError> {
  return discovery.then(
    () => expect.unreachable('The discovery succeeded'),
    (error: unknown) => error as TransportError,
  )
}

test.each([
  ['a secret', { secret }, { secret }],
  ["any of the listener's secrets", { secret: [otherSecret, secret] }, { secret }],
  ["any of the dialer's secrets", { secret }, { secret: [otherSecret, secret] }],
  ['the last of four secrets', { secret: [otherSecret, secret] }, { secret: [...unknownSecrets, secret] }],
  ['a shared certificate', { tls: shared }, { tls: shared, name: 'app-1' }],
  [
    'a certificate, but no name or id yet',
    { tls: shared },
    { tls: await authority.issue('URI:quorate://test/2') },
  ],
])('succeeds with %s', async (_, listener, dialer) => {
  skipSecretOnBun(listener, dialer)
  const member = await startMember(listener)
  expect(String(await createTransport(dialer).discover(member.address))).toBe('description')
  expect(member.errors).toEqual([])
})

describe('fails permanently, and both sides report the cause', async () => {
  const foreign = await authority.issue('URI:quorate://other/*')
  test.each<[string, Partial<TcpOptions>, Partial<TcpOptions>, RegExp, RegExp?]>([
    ['another cluster', {}, { cluster: 'other' }, /expects cluster "other", but node app-0 is in "test"/],
    ['a wrong secret', { secret }, { secret: otherSecret }, /has a different `secret`/],
    [
      'lists with no secret in common',
      { secret: [secret, otherSecret] },
      { secret: unknownSecrets },
      /has a different `secret`/,
    ],
    ['a dialer without a secret', { secret }, {}, /without TLS, but the listening node requires a `secret`/],
    ['a listener without a secret', {}, { secret }, /has neither `secret` nor `tls`/],
    ['a dialer without a certificate', { tls: shared }, {}, /the listening node requires `tls`/],
    [
      'a secret instead of a certificate',
      { tls: shared },
      { secret },
      /presented a certificate, but this node uses a `secret`/,
      /uses a `secret`, but this node uses `tls`/,
    ],
    [
      'a certificate instead of a secret',
      { secret },
      { tls: shared },
      /Pass the same `secret` on all nodes, or `tls` on all nodes/,
      /does not use a `secret`/,
    ],
    [
      'a certificate for another cluster',
      { tls: shared },
      { tls: foreign },
      /got one for quorate:\/\/other\/\*/,
    ],
  ])('%s', async (_, listener, dialer, dialerReason, listenerReason = dialerReason) => {
    skipSecretOnBun(listener, dialer)
    const member = await startMember(listener)
    const error = await failureOf(createTransport(dialer).discover(member.address))
    expect(error).toMatchObject({ code: 'ERR_TRANSPORT_HANDSHAKE', isPermanent: true })
    expect(error.message).toMatch(dialerReason)
    expect(error.message).toContain(member.address)
    await until(() => member.errors.length > 0, 'the listener to report')
    expect(member.errors.map(({ message }) => message)).toEqual([expect.stringMatching(listenerReason)])
    expect(inspect([error, member.errors], { depth: 9, showHidden: true })).not.toContain('horse')
  })
})

describe('fails permanently', () => {
  test.each([
    ['in plaintext', {}, /did not send a quorate handshake/],
    ['with a secret', { secret }, /is not a quorate node/],
  ])('at an HTTP server, %s', async (_, options, reason) => {
    skipSecretOnBun(options)
    const address = await listen(createHttpServer())
    const error = await failureOf(createTransport(options).discover(address))
    expect(error.isPermanent).toBe(true)
    expect(error.message).toMatch(reason)
    expect(error.message).toContain(address)
  })

  test('if the certificate of the listener does not cover its name', async () => {
    const member = await startMember({ tls: await authority.issue('URI:quorate://test/app-9') })
    const error = await failureOf(createTransport({ tls: shared }).discover(member.address))
    expect(error.isPermanent).toBe(true)
    expect(error.message).toContain('Expected a certificate for quorate://test/app-0')
  })

  test('if the handler has no `describe`', async () => {
    const { port } = await startNode(1)
    const error = await failureOf(createTransport().discover(`127.0.0.1:${port}`))
    expect(error.isPermanent).toBe(true)
    expect(error.message).toContain('(unsupported)')
  })

  test.each([
    ['localhost', 'ERR_INVALID_OPTION'],
    ['192.0.2.1:7000', 'ERR_TRANSPORT_INSECURE'],
  ])('for the address %s', async (address, code) => {
    expect(await failureOf(createTransport().discover(address))).toMatchObject({ code, isPermanent: true })
  })
})

describe('a listener that stalls', () => {
  const reply = encodeReply({
    status: 'accepted',
    version: 2,
    from: 1,
    instanceId: 1,
    cluster: 'test',
    name: 'app-0',
  })

  test.each([
    ['before its reply', Buffer.alloc(0), /timed out after 100 ms/],
    ['after its reply', reply, /Cannot read the description .* timed out after 100 ms/],
  ])('%s causes a transient timeout', async (_, bytes, reason) => {
    const address = await listen(createServer((socket) => socket.write(bytes)))
    // On a busy machine, the timeout may expire before the reply arrives.
    await vi.waitFor(async () => {
      const error = await failureOf(createTransport({ connectTimeoutMs: 100 }).discover(address))
      expect(error.isPermanent).toBe(false)
      expect(error.message).toMatch(reason)
    }, 30_000)
  })

  test.each(['abort', 'stop'])('is disconnected on %s', async (action) => {
    const server = createServer((socket) => socket.resume().write(reply))
    const address = await listen(server)
    const transport = createTransport({ connectTimeoutMs: 600_000 })
    const controller = new AbortController()
    const failure = failureOf(transport.discover(address, controller.signal))
    const [socket] = (await once(server, 'connection')) as [Socket]
    if (action === 'abort') controller.abort(new Error('aborted by the test'))
    else await transport.stop()
    expect((await failure).message).toMatch(action === 'abort' ? /aborted by the test/ : /was stopped/)
    await until(() => socket.destroyed, 'the connection to close')
  })
})

describe('a secret', () => {
  test('is not replaced by a server certificate from a trusted CA', async () => {
    skipSecretOnBun({ secret })
    const address = await listen(createTlsServer({ cert: shared.cert, key: shared.key }))
    const port = Number(address.split(':')[1])
    // `ca` stands in for the public CAs that Node trusts by default.
    const options = { ...dialerOptions(deriveKeys(secret)), ca: shared.ca as string }
    const socket = connectTls({ host: '127.0.0.1', port, ...options, secureContext: undefined })
    onTestFinished(() => void socket.destroy())
    await expect(once(socket, 'secureConnect')).rejects.toThrow('did not use the pre-shared key')
  })

  test.each([
    ['too short', { secret: 'horse' }, /at least 16 characters/],
    ['too short in a list', { secret: [secret, 'horse'] }, /at least 16 characters for each/],
    ['listed with a missing one', { secret: [secret, undefined] }, /a list of strings/],
    ['an empty list', { secret: [] }, /at least 16 characters/],
    ['one of too many', { secret: [...unknownSecrets, secret, otherSecret] }, /1 to 4 secrets/],
    ['combined with `tls`', { secret, tls: shared }, /omitted if `tls` is set/],
    ['misspelled', { secrets: secret }, /Unknown option `secrets`/],
  ])('is not revealed if it is %s', (_, options, reason) => {
    let error: unknown
    try {
      createTransport(options as Partial<TcpOptions>)
    } catch (caught) {
      error = caught
    }
    expect(inspect(error, { depth: 9 })).not.toContain('horse')
    skipSecretOnBun(options)
    expect(String(error)).toMatch(reason)
  })

  test('allows non-loopback addresses', () => {
    skipSecretOnBun({ secret })
    const transport = createTransport({ secret, listen: { host: '0.0.0.0', port: 0 } })
    expect(() => transport.validateAddress(2, 'app-1.internal:7000')).not.toThrow()
  })
})

test.each([
  ['plaintext', {}],
  ['a secret', { secret }],
])('does not report a port probe: %s', async (_, options) => {
  skipSecretOnBun(options)
  const member = await startMember(options)
  // By the end of the second probe, the member has handled the end of the first.
  for (let i = 0; i < 2; i++) await once(connect(member.port, '127.0.0.1').end().resume(), 'close')
  expect(member.errors).toEqual([])
})

test('advertises the `advertise` option, or else the bound address unless it is a wildcard', async () => {
  const everywhere = { listen: { host: '0.0.0.0', port: 0 }, insecure: true }
  const bound = await startNode(1)
  expect(bound.transport.advertisedAddress).toBe(`127.0.0.1:${bound.port}`)
  expect((await startNode(1, everywhere)).transport.advertisedAddress).toBeNull()
  const advertise = { host: 'fd00::1', port: 7000 }
  expect((await startNode(1, { ...everywhere, advertise })).transport.advertisedAddress).toBe(
    '[fd00::1]:7000',
  )
})
