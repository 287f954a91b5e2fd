/** A reader of events that does not read: a bounded amount is kept for it, and it is told later what it has missed. */

import { createServer } from 'node:http'
import type { NodeEvent, Status } from 'quorate'
import { EventFeed, type FeedLine } from 'quorate/events'
import { expect, onTestFinished, test } from 'vitest'
import { WebSocket } from 'ws'
import { EventSockets } from '../server/events.ts'

/** Of some 500 characters each, which together is more than the sockets of both ends hold. */
const count = 40_000
const data = new Uint8Array(300)

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

/** Tells many events at once, and then one at a time. */
async function* events(told: { all: boolean }, isRead: () => boolean): AsyncGenerator<NodeEvent> {
  for (let sequence = 1; ; sequence++) {
    // Ten of them are lost on the way, as when the loop that reads them is late.
    if (sequence === 1000) sequence += 10
    const at = { from: sequence, to: sequence, truncatedFrom: null }
    const entries = [{ type: 'EntryNormal' as const, term: 1, index: sequence, data }]
    yield { type: 'logAppended', node: 1, sequence, at: sequence, ...at, entries }
    if (sequence % 1000 === 0) await new Promise((resolve) => setImmediate(resolve))
    if (sequence <= count) continue
    told.all = true
    while (!isRead()) await pause(5)
    await pause(1)
  }
}

async function serve(
  feed: EventFeed,
): Promise<(query?: string, headers?: Record<string, string>) => WebSocket> {
  const server = createServer()
  const sockets = new EventSockets(feed, '')
  server.on('upgrade', (request, socket, head) => {
    sockets.take(request, socket, head)
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => {
    sockets.close()
    server.closeAllConnections()
    server.close()
  })
  const { port } = server.address() as { port: number }
  return (query = '', headers = {}) => {
    const socket = new WebSocket(`ws://127.0.0.1:${port}/events${query}`, { headers })
    onTestFinished(() => {
      socket.terminate()
    })
    return socket
  }
}

test('a client that stops reading events costs little memory, and gets a summary of what it missed', async () => {
  let isRead = false
  const produced = { all: false }
  const source = {
    id: 1,
    status: () => ({ role: 'leader' }) as Status,
    events: () => events(produced, () => isRead),
  }
  const connect = await serve(new EventFeed(source))
  const socket = connect()
  const tally = { events: 0, missed: 0, unseen: 0, last: 0, states: 0 }
  const told = new Promise<void>((resolve) => {
    socket.on('message', (text: Buffer) => {
      const line = JSON.parse(text.toString()) as FeedLine
      if (line.type === 'state') tally.states++
      else if (line.type === 'summary') {
        tally.missed += line.missed['logAppended'] ?? 0
        tally.unseen += line.unseen
        tally.last = line.to
      } else if (line.type !== 'hello') {
        tally.events++
        tally.last = line.sequence
      }
      if (tally.last > count) resolve()
    })
  })
  await new Promise((resolve) => socket.once('open', resolve))
  socket.pause()
  const before = process.memoryUsage.rss()
  while (!produced.all) await pause(20)
  expect(process.memoryUsage.rss() - before).toBeLessThan(150 * 2 ** 20)
  isRead = true
  socket.resume()
  await told
  // Most were left out, and each is accounted for: it came, or it is in a summary.
  expect(tally.missed).toBeGreaterThan(count / 4)
  expect(tally.unseen).toBe(10)
  expect(tally.events + tally.missed + tally.unseen).toBe(tally.last)
  // After each gap it is told what is so now.
  expect(tally.states).toBeGreaterThan(1)
})

test('who says anything, asks for nonsense, or is a page from somewhere else is turned away', async () => {
  const none = (): AsyncGenerator<NodeEvent> => events({ all: false }, () => false)
  const connect = await serve(new EventFeed({ id: 1, status: () => ({}) as Status, events: none }))
  const outcome = (socket: WebSocket): Promise<number> =>
    new Promise((resolve) => {
      socket.on('error', () => {})
      socket.on('unexpected-response', (_request, { statusCode }) => {
        resolve(statusCode ?? 0)
      })
      socket.on('open', () => {
        socket.send('{"type":"hello"}')
      })
      socket.on('close', (code) => {
        resolve(code)
      })
    })
  expect(await outcome(connect())).toBe(1008)
  expect(await outcome(connect('', { origin: 'http://localhost:5173' }))).toBe(1008)
  expect(await outcome(connect('', { origin: 'https://elsewhere.example' }))).toBe(403)
  expect(await outcome(connect('', { origin: 'null' }))).toBe(403)
  for (const query of [
    '?after=1',
    '?after=-1&life=x',
    '?after=1e3&life=x',
    `?after=${'9'.repeat(16)}&life=x`,
  ])
    expect(await outcome(connect(query))).toBe(400)
  expect(await outcome(connect('?after=999999999999999&life=x'))).toBe(1008)
})
