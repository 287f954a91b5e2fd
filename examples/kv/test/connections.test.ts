/** How connections end: behind a body that is too large, and when the server stops. */

import { connect, type Socket } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { HttpServer } from '../server/http.ts'
import { Meter } from '../server/meter.ts'
import type { Service } from '../server/service.ts'
import { freePorts } from '../../../test/support/tcp-network.ts'
import { eventually } from './processes.ts'

/** The server of a node that has no keys, and where it listens. */
async function serve(readMs = 0): Promise<{ http: HttpServer; port: number }> {
  const read = (): Promise<unknown> => (readMs === 0 ? Promise.resolve(null) : pause(readMs).then(() => null))
  const node = { id: 1, status: () => ({}), async *events() {}, read }
  const service = { node, options: { http: '' }, isMember: true, meter: new Meter() } as unknown as Service
  const [port] = (await freePorts(1)) as [number]
  return { http: await HttpServer.listen(service, { host: '127.0.0.1', port }), port }
}

/** A connection, and what has come back on it. */
interface Line {
  readonly socket: Socket
  readonly errors: readonly Error[]
  text: string
}

function open(port: number): Line {
  const socket = connect(port, '127.0.0.1')
  onTestFinished(() => void socket.destroy())
  const errors: Error[] = []
  const line: Line = { socket, errors, text: '' }
  socket.on('data', (data: Buffer) => (line.text += data.toString()))
  socket.on('error', (error) => errors.push(error))
  return line
}

const head = (what: string, header: string): string => `${what} HTTP/1.1\r\nHost: x\r\n${header}\r\n\r\n`
const until = (condition: () => boolean): Promise<void> => eventually(() => Promise.resolve(condition()))
const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

const megabyte = 'x'.repeat(2 ** 20)

test.each([
  ['of a known length', `Content-Length: ${20 * 2 ** 20}`, megabyte, ''],
  ['in chunks', 'Transfer-Encoding: chunked', `100000\r\n${megabyte}\r\n`, '0\r\n\r\n'],
])(
  'a body of 20 MB %s is refused while it comes, and can be sent to its end',
  async (_, header, piece, end) => {
    const { http, port } = await serve()
    const line = open(port)
    line.socket.write(head('PUT /kv/large', header) + piece + piece)
    await until(() => line.text.endsWith('}\n'))
    expect(line.text).toMatch(/^HTTP\/1\.1 413 [^]*ERR_TOO_LARGE/)
    // More than the sockets of both ends hold.
    const failure = await new Promise((resolve) => line.socket.write(piece.repeat(18) + end, resolve))
    await until(() => line.socket.closed)
    expect([failure ?? null, line.errors]).toEqual([null, []])
    http.beginStop()
    await http.endStop()
  },
)

test('who sends a body that is too large bit by bit is cut off after two seconds', async () => {
  const { http, port } = await serve()
  const line = open(port)
  const begin = performance.now()
  line.socket.write(head('PUT /kv/large', 'Content-Length: 5000000'))
  const bits = setInterval(() => line.socket.write('x'), 50)
  await until(() => line.socket.closed)
  clearInterval(bits)
  expect(line.text).toMatch(/^HTTP\/1\.1 413 /)
  // Without that it goes on for half a minute.
  expect(performance.now() - begin).toBeLessThan(10_000)
  http.beginStop()
  await http.endStop()
})

// Broken: idle connections ended while the node still stopped, and who was just sending did not know whether it was done.
test('what comes while a node stops is answered, and who asks nothing is let go when it has stopped', async () => {
  const { http, port } = await serve()
  const plain = head('GET /kv/a', 'Accept: */*')
  const all = [open(port), open(port), open(port), open(port)] as const
  const [express, expressIdle, other, otherIdle] = all
  for (const { socket } of [express, expressIdle]) socket.write(plain)
  // A request in two pieces takes its connection to node:http.
  for (const { socket } of [other, otherIdle]) {
    socket.write(plain.slice(0, 20))
    await pause(20)
    socket.write(plain.slice(20))
  }
  const answers = (): number[] => all.map(({ text }) => text.split('ERR_NOT_FOUND').length - 1)
  await until(() => answers().join() === '1,1,1,1')
  http.beginStop()
  await pause(200)
  expect(all.some(({ socket }) => socket.closed)).toBe(false)
  for (const { socket } of [express, other]) socket.write(plain)
  await until(() => express.socket.closed && other.socket.closed)
  const stopped = http.endStop()
  await until(() => all.every(({ socket }) => socket.closed))
  expect(answers()).toEqual([2, 1, 2, 1])
  for (const { text } of [express, other]) expect(text).toMatch(/^connection: close\r$/im)
  await stopped
})

test('who closes his side behind a request gets the answer, also where node:http gives it', async () => {
  const { http, port } = await serve(50)
  const line = open(port)
  const plain = head('GET /kv/a', 'Accept: */*')
  line.socket.write(plain.slice(0, 20))
  await pause(20)
  line.socket.end(plain.slice(20))
  await until(() => line.socket.closed)
  expect(line.text).toContain('ERR_NOT_FOUND')
  http.beginStop()
  await http.endStop()
})
