import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { WebSocket } from 'ws'
import type { Counters, NodeStatus } from '../../api.ts'
import { startHttpServer } from '../../server/http.ts'
import { Listener } from '../../server/listener.ts'
import { startService } from '../../server/service.ts'
import { eventually, type RequestArgs, TestCluster } from '../support/cluster.ts'
import { RawConnection, rawRequest, websocketHeaders } from '../support/raw-http.ts'

const cluster = await TestCluster.create(1, 0, afterAll)
const request = (...args: RequestArgs) => cluster.request(1, ...args)
const connect = (data: string) => new RawConnection(cluster.httpPort(1), data)

beforeAll(async () => {
  await cluster.startAll()
  await cluster.announced(1)
})

test('lists the routes of the README at /', async () => {
  const readme = readFileSync('examples/apps/kv/README.md', 'utf8')
  const documented = readme.match(/(?<=^\| `)[A-Z]+ \/[^`?]*/gm)!
  const { routes } = (await request('GET', '/')).json as { routes: string[] }
  expect(routes.toSorted()).toEqual(documented.toSorted())
})

describe('keys', () => {
  test('creates, reads, replaces and deletes a key', async () => {
    const created = await request('PUT', '/kv/key', 'first')
    expect(created).toMatchObject({ status: 201, json: { previous: null } })
    const version = created.json['version'] as number
    expect(await request('GET', '/kv/key')).toMatchObject({
      text: 'first',
      headers: { etag: `"${version}"` },
    })
    for (const tags of [`"${version}"`, `W/"${version}"`, `"0", "${version}"`, '*'])
      expect((await request('GET', '/kv/key', undefined, { 'if-none-match': tags })).status).toBe(304)
    expect((await request('GET', '/kv/key', undefined, { 'if-none-match': 'W/"0"' })).status).toBe(200)
    const replaced = await request('PUT', '/kv/key', 'second')
    expect(replaced).toMatchObject({ status: 200, json: { previous: version } })
    expect((await request('DELETE', '/kv/key')).json).toEqual({ deleted: replaced.json['version'] })
    expect((await request('GET', '/kv/key')).json['code']).toBe('ERR_NOT_FOUND')
    expect((await request('DELETE', '/kv/key')).status).toBe(404)
  })

  test('applies a write only if its precondition holds', async () => {
    const put = (value: string, headers: Record<string, string>) => request('PUT', '/kv/cas', value, headers)
    const version = (await put('a', { 'if-none-match': '*' })).json['version'] as number
    expect(await put('b', { 'if-none-match': '*' })).toMatchObject({
      status: 412,
      headers: { etag: `"${version}"` },
      json: { code: 'ERR_PRECONDITION', version },
    })
    expect((await put('b', { 'if-match': `"${version}"` })).status).toBe(200)
    expect((await put('c', { 'if-match': `"${version}"` })).status).toBe(412)
    expect((await put('', { 'if-value': btoa('wrong') })).status).toBe(412)
    expect((await put('', { 'if-value': btoa('b') })).status).toBe(200)
    expect((await put('d', { 'if-value': '' })).status).toBe(200)
    expect((await request('DELETE', '/kv/cas', undefined, { 'if-match': `"${version}"` })).status).toBe(412)
    expect((await request('DELETE', '/kv/cas', undefined, { 'if-match': '*' })).status).toBe(200)
    expect((await put('e', { 'if-match': '*' })).status).toBe(412)
  })

  test('answers a retry that has the same Idempotency-Key with the first response', async () => {
    const put = (value: string) => request('PUT', '/kv/once', value, { 'idempotency-key': 'k' })
    const { status, json } = await put('first')
    await request('PUT', '/kv/once', 'later')
    expect(await put('first')).toMatchObject({ status, json })
    expect((await put('other')).status).toBe(422)
    expect((await request('GET', '/kv/once')).text).toBe('later')
  })

  test.each(['linearizable', 'lease', 'local'])('serves a %s read', async (consistency) => {
    await request('PUT', '/kv/c', consistency)
    expect((await request('GET', `/kv/c?consistency=${consistency}`)).text).toBe(consistency)
  })

  test('accepts any UTF-8 key without normalizing it', async () => {
    for (const key of [
      'a/b/../c',
      '..',
      'ключ 🔑',
      '__proto__',
      '%',
      '%25',
      '/',
      '%2F',
      'a;b?c#d',
      'x'.repeat(1024),
    ]) {
      expect((await request('PUT', `/kv/${encodeURIComponent(key)}`, key)).status).toBe(201)
      expect((await request('GET', `/kv/${encodeURIComponent(key)}`)).text).toBe(key)
    }
  })

  test.each([0, 256, 2 ** 20])('stores %i bytes regardless of Content-Type', async (length) => {
    const value = Uint8Array.from({ length }, (_, i) => i)
    expect(
      (await request('PUT', `/kv/${length}`, value, { 'content-type': 'application/json' })).status,
    ).toBe(201)
    const response = await fetch(`http://${cluster.endpoints}/kv/${length}`)
    expect(Buffer.from(await response.arrayBuffer()).equals(value)).toBe(true)
  })

  test('lists a bounded page of the keys with a prefix, and deletes them in one entry', async () => {
    const status = async () => (await request('GET', '/status')).json as unknown as NodeStatus
    const before = await status()
    const puts = Array.from({ length: 1001 }, (_, i) => rawRequest(`PUT /kv/page/${1000 + i}`, [], 'x'))
    // Pipelined on eleven connections, which is much faster than a connection per key.
    const batches = Array.from({ length: 11 }, (_, i) => puts.slice(91 * i, 91 * (i + 1)).join(''))
    await Promise.all(batches.map((batch) => connect(batch).statuses(91)))
    const { json } = await request('GET', '/kv?prefix=page/&limit=5000')
    expect(json).toMatchObject({
      items: { length: 1000, 0: { key: 'page/1000', base64: 'eA==' } },
      more: true,
    })
    expect((await request('GET', '/kv?prefix=page/&after=page/1999&keysOnly=1')).json).toEqual({
      items: [{ key: 'page/2000', version: expect.any(Number) as number }],
      more: false,
    })
    const { commit } = await status()
    expect((await request('DELETE', '/kv?prefix=page/')).json).toEqual({ count: 1001 })
    expect(await status()).toMatchObject({ commit: commit + 1, keys: before.keys, bytes: before.bytes })
  })

  test('accepts an absolute URL as the request target', async () => {
    expect((await request('PUT', `http://${cluster.endpoints}/kv/absolute?timeout=5000`, 'x')).status).toBe(
      201,
    )
    expect((await request('GET', '/kv/absolute')).text).toBe('x')
  })
})

test('supports HEAD on GET routes', async () => {
  await request('PUT', '/kv/head', 'x')
  for (const path of ['/health', '/ready', '/status', '/members', '/kv/head', '/kv/missing']) {
    const { status, headers } = await request('GET', path)
    expect(await request('HEAD', path)).toMatchObject({
      status,
      text: '',
      headers: { 'content-type': headers['content-type'] },
    })
  }
})

const invalid = 'FST_ERR_VALIDATION'
const tooLarge = 'FST_ERR_CTP_BODY_TOO_LARGE'

/** Retries, because the query can exceed the time limit of a handler on a busy machine. */
function digest(): Promise<unknown> {
  return vi.waitFor(async () => {
    const { json } = await request('GET', '/status?digest=1')
    expect(json).toHaveProperty('digest')
    return json['digest']
  }, 30_000)
}

test.each<[name: string, args: RequestArgs, status: number, code: string | undefined]>([
  ['an empty key', ['PUT', '/kv/', 'x'], 400, 'ERR_INVALID_KEY'],
  ['an oversized key', ['PUT', `/kv/${'x'.repeat(1025)}`, 'x'], 400, 'ERR_INVALID_KEY'],
  ['a key that is not UTF-8', ['GET', '/kv/%ff'], 400, 'FST_ERR_BAD_URL'],
  ['an oversized value', ['PUT', '/kv/a', new Uint8Array(2 ** 20 + 1)], 413, tooLarge],
  ['an unknown consistency', ['GET', '/kv/a?consistency=maybe'], 400, invalid],
  ['a negative timeout', ['GET', '/kv/a?timeout=-1'], 400, invalid],
  ['an excessive timeout', ['GET', '/kv/a?timeout=60001'], 400, 'ERR_INVALID_TIMEOUT'],
  ['an unquoted If-Match', ['PUT', '/kv/a', 'x', { 'if-match': '12' }], 400, invalid],
  ['a list in If-Match', ['PUT', '/kv/a', 'x', { 'if-match': '"1", "2"' }], 400, invalid],
  ['an ETag in If-None-Match', ['PUT', '/kv/a', 'x', { 'if-none-match': '"1"' }], 400, invalid],
  ['invalid base64 in If-Value', ['PUT', '/kv/a', 'x', { 'if-value': '###' }], 400, invalid],
  [
    'two preconditions',
    ['PUT', '/kv/a', 'x', { 'if-match': '*', 'if-value': '' }],
    400,
    'ERR_INVALID_CONDITION',
  ],
  ['oversized headers', ['PUT', '/kv/a', 'x', { 'if-value': 'eHh4'.repeat(5000) }], 431, undefined],
  ['a deletion with an empty prefix', ['DELETE', '/kv?prefix='], 400, 'ERR_INVALID_KEY'],
  ['a deletion without a prefix', ['DELETE', '/kv'], 400, invalid],
  [
    'a precondition on a prefix',
    ['DELETE', '/kv?prefix=', undefined, { 'if-match': '*' }],
    400,
    'ERR_INVALID_CONDITION',
  ],
  ['a limit of zero', ['GET', '/kv?prefix=&limit=0'], 400, invalid],
  ['a misspelled parameter of a write', ['PUT', '/kv/a?timout=9', 'x'], 400, invalid],
  ['an unsupported method', ['POST', '/kv/a'], 404, 'ERR_ROUTE'],
  ['an unknown path', ['GET', '/unknown'], 404, 'ERR_ROUTE'],
  ['/events without an upgrade', ['GET', '/events'], 426, 'ERR_UPGRADE'],
])('rejects %s', async (_, args, expectedStatus, code) => {
  const before = await digest()
  const { status, json } = await request(...args)
  expect([status, json['code'], typeof json['error']]).toEqual([expectedStatus, code, 'string'])
  expect(await digest()).toBe(before)
})

test('lists a page of shortened values in /overview', async () => {
  for (let i = 10; i < 22; i++) await request('PUT', `/kv/overview/${i}`, 'abc'.repeat(10 * i - 100))
  await request('PUT', '/kv/overview/21', 'abc'.repeat(1000))
  const { keys, applied } = (await request('GET', '/status')).json
  const first = (await request('GET', '/overview?prefix=overview/')).json
  expect(first).toMatchObject({ keys, applied, more: true, members: [{ name: 'n1' }] })
  expect(first['items']).toHaveLength(10)
  expect((await request('GET', '/overview?prefix=overview/&after=overview/19')).json).toMatchObject({
    items: [
      { key: 'overview/20', length: 300, base64: btoa('abc'.repeat(100)) },
      { key: 'overview/21', length: 3000, base64: btoa('abc'.repeat(100)) },
    ],
    more: false,
  })
})

test('reports requests in /status and /metrics', async () => {
  await request('PUT', '/kv/counted', 'x')
  const { json } = await request('GET', '/status')
  expect(json).toMatchObject({ name: 'n1', health: 'ready', role: 'leader', leader: 'n1', voters: ['n1'] })
  expect(json).toMatchObject({ vote: 'n1', progress: [{ name: 'n1', match: json['commit'] }] })
  const { requests, latencySeconds, latencyBuckets } = json['counters'] as Counters
  expect(requests).toBeGreaterThan(0)
  expect(latencySeconds / requests).toSatisfy((average: number) => average > 0 && average < 11)
  expect(latencyBuckets.at(-1)).toBe(requests)
  const { text } = await request('GET', '/metrics')
  expect(text).toMatch(/^quorate_is_leader 1$/m)
  expect(text).toMatch(/^quorate_kv_requests_total\{operation="put",outcome="ok"\} [1-9]/m)
  expect(text).toMatch(/^quorate_kv_request_duration_seconds_count\{operation="put"\} [1-9]/m)
})

test('streams the requested event types, with entry data in base64', async () => {
  const socket = new WebSocket(`ws://${cluster.endpoints}/events?types=logAppended,applied`)
  onTestFinished(() => socket.terminate())
  const events: { type: string; entries?: { data: { base64: string } }[] }[] = []
  socket.on('message', (data: Buffer) => events.push(JSON.parse(data.toString()) as (typeof events)[number]))
  await once(socket, 'open')
  await request('PUT', '/kv/streamed', 'payload')
  await eventually(() => events.some(({ type }) => type === 'applied'))
  expect(new Set(events.map(({ type }) => type))).toEqual(
    new Set(['hello', 'state', 'logAppended', 'applied']),
  )
  // The state line includes the entries from before the subscription.
  expect(events.find(({ type }) => type === 'state')).toMatchObject({
    entries: expect.arrayContaining([expect.anything()]) as unknown,
  })
  expect(atob(events.find(({ type }) => type === 'logAppended')!.entries![0]!.data.base64)).toContain(
    btoa('payload'),
  )
})

describe('connections', () => {
  test.each([
    ['data that is not HTTP', '\0\0 garbage\r\n\r\n'],
    ['a request without Host', 'GET /kv/a HTTP/1.1\r\n\r\n'],
    ['a malformed chunk', `${rawRequest('PUT /kv/a', ['Transfer-Encoding: chunked'])}zz\r\n`],
  ])('rejects %s', async (_, data) => {
    expect(await connect(data).statuses()).toEqual([400])
  })

  test('discards a write with a truncated body', async () => {
    const connection = connect(rawRequest('PUT /kv/truncated', [], '1234').slice(0, -2))
    await once(connection.socket.end(), 'close')
    expect((await request('GET', '/kv/truncated')).status).toBe(404)
  })

  test('responds to a client that half-closes the connection', async () => {
    const connection = connect(rawRequest('PUT /kv/half-closed', [], 'x'))
    connection.socket.end()
    expect(await connection.statuses()).toEqual([201])
  })

  const mebibyte = 'x'.repeat(2 ** 20)
  test.each([
    [`Content-Length: ${20 * 2 ** 20}`, mebibyte, ''],
    ['Transfer-Encoding: chunked', `100000\r\n${mebibyte}\r\n`, '0\r\n\r\n'],
  ])(
    'rejects an oversized upload early without a connection reset (%s)',
    async (header, chunk, terminator) => {
      const connection = connect(rawRequest('PUT /kv/large', [header]) + chunk.repeat(2))
      expect(await connection.statuses(1)).toEqual([413])
      connection.socket.write(chunk.repeat(18) + terminator + rawRequest('GET /kv/large'))
      expect(await connection.statuses(2)).toEqual([413, 404])
      expect(connection.errors).toEqual([])
    },
  )

  test('responds with 503 while draining, then closes idle and unresponsive connections', async () => {
    const layout = await TestCluster.create(1)
    const service = await startService({
      name: 'n1',
      directory: layout.dataDirectory(1),
      wal: { segmentSize: 2 ** 20 },
    })
    onTestFinished(() => service.node.stop())
    await service.node.waitForLeader()
    const port = layout.httpPort(1)
    const server = await startHttpServer(service, await Listener.open({ host: '127.0.0.1', port }), [])
    const active = new RawConnection(port, rawRequest('GET /kv/a'))
    const idle = new RawConnection(port, rawRequest('GET /kv/a'))
    const subscriber = new RawConnection(port, rawRequest('GET /events', websocketHeaders))
    const early = new RawConnection(port, rawRequest('GET /kv/a'))
    for (const connection of [active, idle, subscriber, early]) await connection.statuses(1)

    const drained = server.drain()
    early.socket.write(rawRequest('PUT /kv/b', [], 'x'))
    expect(await early.statuses()).toEqual([404, 201])
    await drained
    active.socket.write(rawRequest('PUT /kv/a', [], 'x'))
    expect(await active.statuses()).toEqual([404, 503])
    expect(idle.socket.closed).toBe(false)

    const closed = server.close()
    expect(await idle.statuses()).toEqual([404])
    expect(await subscriber.statuses()).toEqual([101])
    await closed
  })
})
