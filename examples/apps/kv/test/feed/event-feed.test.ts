import { EventEmitter, on } from 'node:events'
import { setImmediate } from 'node:timers/promises'
import type { NodeEvent, NodeStatus } from 'quorate-raft/cluster'
import { startTestCluster } from 'quorate-raft/testing'
import { expect, onTestFinished, test, vi } from 'vitest'
import { EventFeed, type FeedRequest } from '../../feed/event-feed.ts'
import { type FeedLine, parseFeedLine, toJson } from '../../feed/format.ts'
import { trackRecentEntries } from '../../feed/recent-entries.ts'

/** A node whose events the test emits. */
class Source {
  readonly id = 7
  readonly emitter = new EventEmitter()
  sequence = 0
  isBroken = false

  status(): NodeStatus {
    if (this.isBroken) throw new Error('the disk is gone')
    return { role: 'follower' } as NodeStatus
  }

  async *events({ signal }: { readonly signal: AbortSignal }): AsyncGenerator<NodeEvent> {
    signal.addEventListener('abort', () => this.emitter.emit('close'))
    for await (const [event] of on(this.emitter, 'event', { close: ['close'] })) yield event as NodeEvent
  }

  async emit(count: number, type = 'applied'): Promise<void> {
    for (let i = 0; i < count; i++) this.emitter.emit('event', { type, node: 7, sequence: ++this.sequence })
    await setImmediate()
  }
}

/** A reader that flushes its lines only in `read`. */
class Reader {
  readonly lines: FeedLine[] = []
  isEnded = false
  readonly close: () => void
  readonly #written: (() => void)[] = []

  constructor(feed: EventFeed, request?: FeedRequest) {
    const write = (line: string, written: () => void): void => {
      this.lines.push(JSON.parse(line) as FeedLine)
      this.#written.push(written)
    }
    this.close = feed.open({ write, end: () => (this.isEnded = true) }, request)
  }

  /** Reads until the feed has nothing more to send. Returns all lines in short form. */
  read(): string {
    while (this.#written.length > 0) this.#written.shift()?.()
    const words = this.lines.map((line) => {
      if (line.type === 'hello') return line.resumed ? 'resumed' : 'hello'
      if (line.type === 'summary') return `missed ${line.from}-${line.to}`
      return `${line.type === 'state' ? 'state ' : ''}${line.sequence}`
    })
    return words.join(', ')
  }
}

/** Starts a feed whose first reader has received the events 1 to 4. */
async function start(options: ConstructorParameters<typeof EventFeed>[1] = {}) {
  const source = new Source()
  const feed = new EventFeed(source, { maxBufferedEvents: 4, ...options })
  const first = new Reader(feed)
  first.read()
  await source.emit(4)
  expect(first.read()).toBe('hello, state null, 1, 2, 3, 4')
  first.lines.length = 0
  const resume = (sequence: number, incarnation: string = feed.incarnation) =>
    new Reader(feed, { after: { incarnation, sequence } })
  return { source, feed, first, resume }
}

test.each([
  ['the latest event', 8, undefined, 'resumed, 9'],
  ['a buffered event', 4, undefined, 'resumed, 5, 6, 7, 8, 9'],
  ['a dropped event', 3, undefined, 'hello, missed 4-7, 8, state 8, 9'],
  ['a future event', Number.MAX_SAFE_INTEGER, undefined, 'hello, state 8, 9'],
  ['an event of another incarnation', 6, 'other', 'hello, state 8, 9'],
])('a reader resumes after %s', async (_, sequence, incarnation, expected) => {
  const { source, first, resume } = await start()
  first.close()
  await source.emit(4)
  const reader = resume(sequence, incarnation)
  await source.emit(1)
  expect(reader.read()).toBe(expected)
})

test.each([
  [{}, 5, '5, 6, 7, 8, 9'],
  [{}, 6, '5, missed 6-9, 10, state 10'],
  [{ maxBufferedEvents: 100, maxBufferedChars: 200 }, 6, '5, missed 6-9, 10, state 10'],
])('with %o, a reader stalls for %i events and does not delay another', async (limits, count, expected) => {
  const { source, feed, first } = await start({ highWaterMark: 1, ...limits })
  const other = new Reader(feed)
  for (let i = 0; i < count; i++) {
    other.read()
    await source.emit(1)
  }
  expect([first.lines.length, other.lines.length]).toEqual([1, 2 + count])
  expect(first.read()).toBe(expected)
})

test('filters by type without reporting gaps, and ignores unknown types', async () => {
  const { source, feed } = await start()
  const reader = new Reader(feed, { types: ['logCommitted', 'tea'] })
  for (const type of ['applied', 'logCommitted', 'applied']) await source.emit(1, type)
  expect(reader.read()).toBe('hello, state 4, 6')
})

test('omits an event type that is not part of the format, even if a reader asks for it', async () => {
  const { source, feed, first } = await start()
  const reader = new Reader(feed, { types: ['applied', 'tea'] })
  for (const type of ['applied', 'tea', 'applied']) await source.emit(1, type)
  expect([first.read(), reader.read()]).toEqual(['5, 7', 'hello, state 4, 5, 7'])
})

test('reports the events that the node dropped', async () => {
  const { source, first } = await start()
  source.sequence += 5
  await source.emit(1)
  expect(first.read()).toBe('missed 5-9, 10, state 10')
})

test('unsubscribes lingerMs after the last reader has closed', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  const { source, first, resume } = await start({ lingerMs: 1000 })
  first.close()
  vi.advanceTimersByTime(900)
  resume(4).close()
  vi.advanceTimersByTime(900)
  expect(source.emitter.listenerCount('event')).toBe(1)
  vi.advanceTimersByTime(100)
  expect(source.emitter.listenerCount('event')).toBe(0)
  await source.emit(10)
  const late = resume(4)
  await source.emit(1)
  expect(late.read()).toBe('hello, state null, 15')
})

test('delivers the last event after a storage failure, and ends when the node stops', async () => {
  const { source, feed } = await start()
  source.isBroken = true
  const reader = new Reader(feed)
  await source.emit(1, 'fatal')
  source.emitter.emit('close')
  await setImmediate()
  expect(reader).toMatchObject({ isEnded: true, lines: [{}, { status: null }, { type: 'fatal' }] })
  expect(new Reader(feed)).toMatchObject({ isEnded: true, lines: [] })
})

test('truncates payloads, entry lists and error messages', () => {
  const entries = Array.from({ length: 65 }, () => ({ data: Buffer.alloc(513, 0xff) }))
  const error = Object.assign(new Error('x'.repeat(5000)), { code: 'ERR_STORAGE' })
  const data = { length: 513, base64: Buffer.alloc(512, 0xff).toString('base64') }
  expect(toJson({ entries, error })).toMatchObject({
    entries: { length: 64, 0: { data } },
    entryCount: 65,
    error: { name: 'Error', message: 'x'.repeat(1000), code: 'ERR_STORAGE' },
  })
})

async function startCluster(size: number) {
  const stateMachine = () => ({ apply() {}, snapshot: () => new Uint8Array(0), restore() {} })
  const cluster = await startTestCluster<string, void>({ seed: 1, size, stateMachine })
  onTestFinished(() => cluster.stop())
  return cluster
}

test('streams the state and the events of a RaftNode', async () => {
  const cluster = await startCluster(1)
  const node = await cluster.leader()
  const feed = new EventFeed(node, { recentEntries: trackRecentEntries(node, 2) })
  for (const command of ['a', 'b', 'c']) await node.propose(command)
  await cluster.advance(1)
  const reader = new Reader(feed)
  await node.propose('d')
  const index = node.status().applied
  await node.stop()
  await vi.waitUntil(() => reader.isEnded, 30_000)
  expect(reader.lines[1]).toMatchObject({
    type: 'state',
    status: { role: 'leader', leader: node.name },
    entries: [{ index: index - 2 }, { index: index - 1 }],
  })
  const appended = reader.lines.find((line) => line.type === 'logAppended')
  expect(appended).toMatchObject({ from: index, to: index, entryCount: 1, entries: [{ index }] })
  expect(reader.lines).toContainEqual(expect.objectContaining({ type: 'applied', index }))
  for (const line of reader.lines) expect(parseFeedLine(JSON.stringify(line)).kind).toBe('line')
})

test('the recent entries exclude those that were overwritten or replaced by a snapshot', () => {
  const node = new EventEmitter()
  const recentEntries = trackRecentEntries(node as never)
  const entry = (index: number, term: number) => ({ type: 'EntryNormal', index, term, data: null })
  node.emit('logAppended', { from: 2, entries: [entry(2, 1), entry(3, 1), entry(4, 1)] })
  node.emit('logAppended', { from: 3, entries: [entry(3, 2)] })
  expect(recentEntries()).toEqual([entry(2, 1), entry(3, 2)])
  node.emit('snapshotInstalled', { index: 9, term: 2 })
  expect(recentEntries()).toEqual([])
})
