import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { spawnSync } from '../../../../../tools/support/sync-processes.ts'
import { type RequestArgs, TestCluster } from '../support/cluster.ts'
import { RawConnection, rawRequest, websocketHeaders } from '../support/raw-http.ts'

const cluster = await TestCluster.create(1, 0, afterAll)
const request = (...args: RequestArgs) => cluster.request(1, ...args)
const connect = (data: string) => new RawConnection(cluster.httpPort(1), data)

beforeAll(async () => {
  await cluster.startAll('--advertise-http=node.example:80', '--allow-host=kv.example')
  await request('PUT', '/kv/secret', 'value')
})

describe('request smuggling', () => {
  // More headers than Node keeps by default.
  const padding = Array.from({ length: 1100 }, () => 'a: b')

  test.each([
    ['an h2c upgrade', ['Connection: Upgrade', 'Upgrade: h2c'], 400],
    ['a WebSocket upgrade', websocketHeaders, 400],
    ['no upgrade', [], 201],
  ])('does not run the body as a request after 1,100 headers and %s', async (_, headers, status) => {
    const smuggled = rawRequest('PUT /kv/smuggled', [], 'x')
    const connection = connect(rawRequest('PUT /kv/a', [...headers, ...padding], smuggled))
    connection.socket.end()
    const statuses = await connection.statuses()
    expect((await request('GET', '/kv/smuggled')).status).toBe(404)
    expect(statuses).toEqual([status])
  })

  test.each([
    ['Origin: http://evil.example', 403],
    ['If-None-Match: *', 412],
  ])('honors "%s" after 1,100 other headers', async (header, status) => {
    expect(await connect(rawRequest('PUT /kv/secret', [...padding, header], 'x')).statuses(1)).toEqual([
      status,
    ])
  })

  test.each(['Transfer-Encoding: chunked', 'Content-Length: 0'])(
    'rejects a Content-Length that conflicts with "%s"',
    async (header) => {
      const body = `0\r\n\r\n${rawRequest('DELETE /kv/secret')}`
      expect(await connect(rawRequest('PUT /kv/b', [header], body)).statuses()).toEqual([400])
    },
  )
})

describe('rejected upgrades', () => {
  const upgrade = (path: string, ...headers: string[]) =>
    rawRequest(`GET ${path}`, [...websocketHeaders, ...headers])

  test.for([
    ['a foreign origin', upgrade('/events', 'Origin: http://evil.example')],
    ['an invalid query', upgrade('/events?after=1')],
    ['an invalid handshake', rawRequest('GET /events', websocketHeaders.slice(0, 2))],
    ['an unknown path', upgrade('/unknown')],
    ['a malformed URL', upgrade('/%ff')],
    ['a request still pending', rawRequest('GET /kv/secret') + upgrade('/events')],
  ] as const)('releases the file descriptor of an upgrade with %s', async ([, data], { skip }) => {
    skip(process.platform !== 'linux', 'requires /proc')
    const before = openSockets()
    const connection = connect(data)
    connection.socket.allowHalfOpen = true
    await connection.statuses(1)
    // An unread byte hides the end of the stream from a server that has stopped reading.
    connection.socket.end('x')
    await expect
      .poll(() => openSockets().filter((socket) => !before.includes(socket)), { timeout: 10_000 })
      .toEqual([])
  })

  /** Lists the server's socket descriptors by inode. */
  function openSockets(): string[] {
    const { stdout } = spawnSync('ls', ['-l', `/proc/${cluster.process(1).child.pid}/fd`], {
      encoding: 'utf8',
    })
    return stdout.match(/socket:\[\d+\]/g)!
  }

  test('keeps an accepted WebSocket open beyond the upgrade timeout', async () => {
    const connection = connect(upgrade('/events', 'Origin: http://localhost:7117'))
    expect(await connection.statuses(1)).toEqual([101])
    // Only the timeout closes this later connection.
    await connect(upgrade('/%ff')).statuses()
    expect(connection.socket.closed).toBe(false)
  })
})

describe('Host and Origin', () => {
  test.each<Record<string, string>>([
    { host: 'evil.example', origin: 'http://evil.example' },
    { host: 'evil.example:8001' },
    { host: '127.0.0.1.evil.example' },
    { origin: 'http://evil.example' },
    { origin: 'http://localhost.evil.example' },
    { origin: 'http://203.0.113.1' },
    { origin: 'null' },
  ])('rejects %j on every route', async (headers) => {
    for (const path of ['/kv/secret', '/status', '/members', '/overview', '/metrics', '/events'])
      expect((await request('GET', path, undefined, headers)).status, path).toBe(403)
    expect((await request('PUT', '/kv/secret', 'x', headers)).status).toBe(403)
    expect((await request('POST', '/snapshot', undefined, headers)).status).toBe(403)
  })

  test.each<Record<string, string>>([
    { host: 'localhost:8001' },
    { host: '[::1]:8001' },
    { host: '10.0.0.1:8000' },
    { host: 'NODE.example' },
    { host: 'kv.example', origin: 'https://kv.example' },
    { origin: 'http://127.0.0.1:7117' },
  ])('accepts %j', async (headers) => {
    expect((await request('GET', '/kv/secret', undefined, headers)).status).toBe(200)
  })

  test.each([
    ['http://127.0.0.1:7117', 204, 'http://127.0.0.1:7117'],
    ['http://evil.example', 403, undefined],
  ])('responds to a preflight request from %s with %i', async (origin, status, allowed) => {
    const response = await request('OPTIONS', '/kv/secret', undefined, { origin })
    expect([response.status, response.headers['access-control-allow-origin']]).toEqual([status, allowed])
  })
})

describe('pipelining', () => {
  test('runs pipelined requests in order', async () => {
    const requests = rawRequest('PUT /kv/p', [], 'x') + rawRequest('DELETE /kv/p') + rawRequest('GET /kv/p')
    expect(await connect(requests.repeat(20)).statuses(60)).toEqual(
      Array.from({ length: 20 }, () => [201, 200, 404]).flat(),
    )
  })

  test('completes a pipelined request whose body arrives later', async () => {
    const connection = connect(
      rawRequest('PUT /kv/first', [], 'x') + rawRequest('PUT /kv/second', [], '1234').slice(0, -2),
    )
    await connection.statuses(1)
    connection.socket.write('34')
    expect(await connection.statuses(2)).toEqual([201, 201])
    expect((await request('GET', '/kv/second')).text).toBe('1234')
  })

  test('closes a connection that queues too many requests', async () => {
    expect((await connect(rawRequest('GET /kv/secret').repeat(500)).statuses()).length).toBeLessThan(500)
  })
})
