/** The short way for plain requests: what goes through it, what is handed to node:http, and that no client can tell the difference. */

import { createServer } from 'node:http'
import { connect, type Socket } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { json } from '../server/answer.ts'
import { ExpressLane } from '../server/express-lane.ts'
import { ExpressReader } from '../server/express-reader.ts'
import type { Request } from '../server/request.ts'

const plain = 'PUT /kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\n\r\nabc'

test('a plain request is read with its path, query, headers and body', async () => {
  const bytes =
    'PUT /kv/a%2Fb?timeout=5 HTTP/1.1\r\nhost: x\r\nIf-Match:  "1" \r\nContent-Length: 3\r\n\r\nabc'
  const request = new ExpressReader().read(Buffer.from(bytes)) as Request
  expect([request.method, request.path, request.query.get('timeout')]).toEqual(['PUT', '/kv/a%2Fb', '5'])
  expect([request.header('if-match'), request.header('if-none-match')]).toEqual(['"1"', undefined])
  expect(Buffer.from(await request.body(3)).toString()).toBe('abc')
  expect(() => request.body(2)).toThrow(/more than 2 bytes/)
})

test.each([
  ['half a head', plain.slice(0, 30)],
  ['half a body', plain.slice(0, -1)],
  ['two requests at once', plain + plain],
  ['another method', plain.replace('PUT', 'POST')],
  ['another path', plain.replace('/kv/', '/status')],
  ['a host before the path', plain.replace('/kv/', 'http://x/kv/')],
  ['another version', plain.replace('1.1', '1.0')],
  ['no host', plain.replace('Host: x\r\n', '')],
  ['two hosts', plain.replace('Host: x', 'Host: x\r\nHost: y')],
  ['two lengths', plain.replace('Content-Length: 3', 'Content-Length: 3\r\nContent-Length: 4')],
  ['a length that is no number', plain.replace(': 3', ': 0x3')],
  ['chunks', plain.replace('Content-Length: 3', 'Transfer-Encoding: chunked')],
  ['both a length and chunks', plain.replace('Host: x', 'Host: x\r\nTransfer-Encoding: chunked')],
  ['an expectation', plain.replace('Host: x', 'Host: x\r\nExpect: 100-continue')],
  ['an upgrade', plain.replace('Host: x', 'Host: x\r\nConnection: Upgrade\r\nUpgrade: h2c')],
  ['an end of the connection', plain.replace('Host: x', 'Host: x\r\nConnection: close')],
  ['a folded header', plain.replace('Host: x', 'Host: x\r\nA: b\r\n c')],
  ['a space before the colon', plain.replace('Host: x', 'Host : x')],
  ['lines that end in \\n only', plain.replaceAll('\r\n', '\n')],
  ['a \\n within a header', plain.replace('Host: x', 'Host: x\nA: b')],
  ['a control character in the path', plain.replace('/kv/a', '/kv/\0a')],
  ['a head that is too long', plain.replace('Host: x', `Host: ${'x'.repeat(9000)}`)],
  // It is said at once: an expression that tries all ways to match takes minutes for it, while the node answers nobody.
  ['a header of spaces and a control character', plain.replace('Host: x', `A:${' '.repeat(7000)}\x01`)],
  ['no HTTP', '\0\0 nonsense\r\n\r\n'],
])('%s is left to node:http', (_name, bytes) => {
  const reader = new ExpressReader()
  expect(reader.read(Buffer.from(bytes))).toBeNull()
  // Also behind one whose headers are remembered.
  expect(reader.read(Buffer.from(plain))).not.toBeNull()
  expect(reader.read(Buffer.from(bytes))).toBeNull()
})

test('each request of a connection has its own headers, whatever came before and after it', () => {
  const reader = new ExpressReader()
  const conditions = ['If-Match: "1"\r\n', 'If-Match: "1"\r\n', 'If-Match: "2"\r\n', '']
  const requests = conditions.map((line) => reader.read(Buffer.from(plain.replace('Host', `${line}Host`))))
  expect(requests.map((request) => request?.header('if-match'))).toEqual(['"1"', '"1"', '"2"', undefined])
})

/** A server that says back who has read the request, and its body. */
async function serve(
  answer?: (body: string) => Promise<string | void>,
): Promise<{ socket: Socket; lane: ExpressLane; said: () => string }> {
  const server = createServer((message, response) => {
    const chunks: Buffer[] = []
    message.on('data', (chunk: Buffer) => chunks.push(chunk))
    message.on('end', () => response.end(`http ${Buffer.concat(chunks).toString()}\n`))
  })
  const take = server.listeners('connection') as ((socket: Socket) => void)[]
  server.removeAllListeners('connection')
  const lane = new ExpressLane({
    answer: async ({ body }) => {
      const text = Buffer.from(await body(100)).toString()
      return { ...json(200, null), body: `express ${(await answer?.(text)) ?? text}\n` }
    },
    toHttp: (socket) => take[0]!.call(server, socket),
  })
  server.on('connection', (socket) => lane.take(socket))
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const socket = connect((server.address() as { port: number }).port, '127.0.0.1')
  onTestFinished(() => {
    socket.destroy()
    server.closeAllConnections()
    server.close()
  })
  let text = ''
  socket.on('data', (data: Buffer) => (text += data.toString()))
  return { socket, lane, said: () => [...text.matchAll(/^(?:express|http) .*$/gm)].join(' ') }
}

const until = (condition: () => boolean): Promise<void> =>
  expect.poll(condition, { timeout: 5000, interval: 5 }).toBe(true)

test('a connection goes on here as long as its requests are plain, and for good in node:http once one is not', async () => {
  const { socket, said } = await serve()
  socket.write(plain)
  await until(() => said() === 'express abc')
  socket.write(plain.replace('abc', 'def'))
  await until(() => said() === 'express abc express def')
  socket.write(plain.slice(0, 40))
  await new Promise((resolve) => setTimeout(resolve, 20))
  socket.write(plain.slice(40))
  await until(() => said() === 'express abc express def http abc')
  socket.write(plain.replace('abc', 'ghi'))
  await until(() => said() === 'express abc express def http abc http ghi')
})

test('requests that do not wait for answers are answered in their order', async () => {
  let release: () => void = () => {}
  const isReleased = new Promise<void>((resolve) => (release = resolve))
  let isAsked = false
  const { socket, said } = await serve(() => {
    isAsked = true
    return isReleased
  })
  socket.write(plain)
  await until(() => isAsked)
  socket.write(plain.replace('abc', 'def') + plain.replace('abc', 'ghi'))
  await new Promise((resolve) => setTimeout(resolve, 20))
  expect(said()).toBe('')
  release()
  await until(() => said() === 'express abc http def http ghi')
})

test('a server that stops answers what it was asked, and ends the connection behind it', async () => {
  let release: () => void = () => {}
  const isReleased = new Promise<void>((resolve) => (release = resolve))
  let isAsked = false
  const { socket, lane, said } = await serve(() => {
    isAsked = true
    return isReleased
  })
  const ended = new Promise((resolve) => socket.once('end', resolve))
  socket.write(plain)
  await until(() => isAsked)
  lane.beginStop()
  release()
  await ended
  expect(said()).toBe('express abc')
})

test('a client that ends its side after a request gets its answer, and the connection ends at once', async () => {
  const { socket, said } = await serve(() => new Promise((resolve) => setTimeout(resolve, 20)))
  socket.end(plain)
  await until(() => socket.closed)
  expect(said()).toBe('express abc')
  const idle = await serve()
  idle.socket.write(plain)
  await until(() => idle.said() === 'express abc')
  idle.socket.end()
  await until(() => idle.socket.closed)
})

test('what comes behind the last answer is not done', async () => {
  const done: string[] = []
  let release: () => void = () => {}
  const isReleased = new Promise<void>((resolve) => (release = resolve))
  const { socket, lane, said } = await serve(async (body) => {
    done.push(body)
    await isReleased
  })
  // Without allowHalfOpen this side would answer the end with its own.
  socket.allowHalfOpen = true
  socket.write(plain)
  await until(() => done.length === 1)
  // One waits already, and one comes later.
  socket.write(plain.replace('abc', 'def'))
  lane.beginStop()
  await new Promise((resolve) => setTimeout(resolve, 20))
  release()
  await until(() => said() === 'express abc')
  socket.end(plain.replace('abc', 'ghi'))
  await until(() => socket.closed)
  expect(done).toEqual(['abc'])
})

test('a client that asks and does not read is answered no more than fits on the way, and the rest when it reads', async () => {
  let count = 0
  const { socket } = await serve(() => {
    count++
    return Promise.resolve('x'.repeat(1024 * 1024))
  })
  let end = ''
  socket.removeAllListeners('data')
  socket.on('data', (data: Buffer) => (end = data.toString('latin1', Math.max(0, data.length - 9))))
  socket.pause()
  for (let asked = 1; asked <= 60 && count === asked - 1; asked++) {
    socket.write(plain)
    await expect
      .poll(() => count, { timeout: 200, interval: 2 })
      .toBe(asked)
      .catch(() => {})
  }
  expect(count).toBeLessThan(30)
  const before = count
  socket.resume()
  await until(() => count === before + 1 && end === 'xxxxxxxx\n')
})

test('a connection on which nothing happens for long is ended, unless it waits for its answer', async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
  onTestFinished(() => void vi.useRealTimers())
  let release: () => void = () => {}
  const isReleased = new Promise<void>((resolve) => (release = resolve))
  const idle = await serve()
  const waiting = await serve(() => isReleased)
  waiting.socket.write(plain)
  idle.socket.write(plain)
  await new Promise((resolve) => setTimeout(resolve, 30))
  vi.advanceTimersByTime(30_000)
  expect(idle.socket.closed).toBe(false)
  vi.advanceTimersByTime(10_000)
  vi.useRealTimers()
  await until(() => idle.socket.closed)
  expect([idle.said(), waiting.socket.closed]).toEqual(['express abc', false])
  release()
  await until(() => waiting.said() === 'express abc')
})
