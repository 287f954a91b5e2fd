import { once } from 'node:events'
import { PassThrough } from 'node:stream'
import { setImmediate } from 'node:timers/promises'
import websocket from '@fastify/websocket'
import { fastify } from 'fastify'
import type { NodeEvent, NodeStatus } from 'quorate-raft/cluster'
import { expect, onTestFinished, test, vi } from 'vitest'
import { WebSocket } from 'ws'
import { EventFeed } from '../../feed/event-feed.ts'
import type { FeedLine } from '../../feed/format.ts'
import { eventRoutes } from '../../server/routes/events.ts'
import { eventually, TestCluster } from '../support/cluster.ts'

/** Serves the feed of a fake node. */
async function serve(): Promise<{
  emit: (event: NodeEvent) => void
  connect: (query?: string, options?: { autoPong: boolean }) => Promise<WebSocket>
}> {
  const source = new PassThrough({ objectMode: true })
  const feed = new EventFeed({
    id: 1,
    status: () => ({ role: 'leader' }) as NodeStatus,
    async *events() {
      yield* source as AsyncIterable<NodeEvent>
    },
  })
  const app = fastify()
  await app.register(websocket).register(eventRoutes, { feed })
  const url = await app.listen({ host: '127.0.0.1', port: 0 })
  onTestFinished(() => app.close())
  return {
    emit: (event) => source.write(event),
    async connect(query = '', options) {
      const socket = new WebSocket(`${url}/events${query}`, options)
      onTestFinished(() => socket.terminate())
      await once(socket, 'open')
      return socket
    },
  }
}

test('drops events for a slow client and accounts for them in a summary', async () => {
  // About 20 MB in total, which exceeds the socket buffers.
  const count = 40_000
  const data = new Uint8Array(300)
  const { emit, connect } = await serve()
  const socket = await connect()
  socket.pause()
  const totals = { received: 0, missed: 0 }
  let hasStateAfterSummary = false
  socket.on('message', (text: Buffer) => {
    const line = JSON.parse(text.toString()) as FeedLine
    if (line.type === 'logAppended') totals.received++
    if (line.type === 'state' && totals.missed > 0) hasStateAfterSummary = true
    if (line.type === 'summary') totals.missed += line.to - line.from + 1
  })

  for (let sequence = 1; sequence <= count; sequence++) {
    const entries = [{ type: 'EntryNormal' as const, term: 1, index: sequence, data }]
    emit({
      type: 'logAppended',
      node: 'n1',
      sequence,
      at: 0,
      from: sequence,
      to: sequence,
      truncatedFrom: null,
      entries,
    })
    if (sequence % 1000 === 0) await setImmediate()
  }
  socket.resume()

  await expect.poll(() => totals.received + totals.missed, { timeout: 20_000 }).toBe(count)
  expect(totals.missed).toBeGreaterThan(count / 4)
  await expect.poll(() => hasStateAfterSummary, { timeout: 20_000 }).toBe(true)
})

test('keeps a client that is far behind while it reads, and disconnects it when it stops', async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
  onTestFinished(() => void vi.useRealTimers())
  const { emit, connect } = await serve()
  const socket = await connect('', { autoPong: false })
  const frames: ('line' | 'ping')[] = []
  socket.on('message', () => frames.push('line')).on('ping', () => frames.push('ping'))
  for (let sequence = 1; sequence <= 1000; sequence++)
    emit({ type: 'applied', node: 'n1', sequence, at: 0, index: sequence, revision: sequence })
  while (frames.length < 1000) await once(socket, 'message')

  // The client takes three intervals to process these frames, and responds only to the pings among them.
  for (let interval = 0; interval < 3; interval++) {
    vi.advanceTimersByTime(15_000)
    if (frames.splice(0, 300).includes('ping')) socket.pong()
    // The response to this ping shows that the server has received the pong.
    socket.ping()
    await Promise.race([once(socket, 'pong'), once(socket, 'close')])
    expect(socket.readyState).toBe(WebSocket.OPEN)
  }

  vi.advanceTimersByTime(30_000)
  expect((await once(socket, 'close'))[0]).toBe(1006)
})

test('disconnects a client that sends a message', async () => {
  const socket = await (await serve()).connect()
  socket.send('hello')
  expect((await once(socket, 'close'))[0]).toBe(1008)
})

test('validates the resume cursor', async () => {
  const { connect } = await serve()
  await expect(connect('?after=1')).rejects.toThrow('400')
  for (const after of ['', '-1', '1e3', '9'.repeat(16)])
    await expect(connect(`?incarnation=x&after=${after}`)).rejects.toThrow('400')
  await connect(`?incarnation=x&after=${'9'.repeat(15)}`)
})

test('limits the number of subscribers', async () => {
  const { connect } = await serve()
  await Promise.all(Array.from({ length: 64 }, () => connect()))
  await expect(connect()).rejects.toThrow('503')
})

test('publishes a cluster mismatch, the state after bootstrapping, and the removal of the node', async () => {
  const cluster = await TestCluster.create(2, 1)
  cluster.startNode(1)
  await eventually(async () => (await cluster.request(1, 'GET', '/health')).status === 200)
  const socket = new WebSocket(`ws://${cluster.httpAddress(1)}/events?types=clusterMismatch,removed`)
  onTestFinished(() => socket.terminate())
  const lines: FeedLine[] = []
  socket.on('message', (text: Buffer) => lines.push(JSON.parse(text.toString()) as FeedLine))
  await once(socket, 'open')

  cluster.startNode(2, cluster.membersArg([1, 2, 3]))
  await eventually(() => lines.at(-1)?.type === 'clusterMismatch')
  await cluster.process(2).kill()
  cluster.startNode(2)
  await cluster.ready(2)
  await cluster.quorate(2, 'member', 'remove', 'n1')
  await eventually(() => lines.at(-1)?.type === 'removed')

  expect(lines).toMatchObject([
    { type: 'hello' },
    { type: 'state', status: { state: 'starting', clusterId: null } },
    { type: 'clusterMismatch', peer: 'n2' },
    { type: 'state', status: { state: 'running', confState: { voters: [1, 2] } } },
    { type: 'removed' },
  ])
})
