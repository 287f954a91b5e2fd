import { EventEmitter } from 'node:events'
import type { NodeEvent, NodeStatus } from 'quorate'
import { startTestCluster } from 'quorate/testing'
import { afterEach, expect, onTestFinished, test, vi } from 'vitest'
import { EventFeed, type FeedOptions, type FeedRequest } from '../../feed/event-feed.ts'
import { type FeedLine, parseFeedLine } from '../../feed/format.ts'
import { trackRecentEntries } from '../../feed/recent-entries.ts'

/** A node whose events the test emits. */
class Source {
  readonly id = 7
  sequence = 0
  isSubscribed = false
  isBroken = false
  #push: (event: NodeEvent | null) => void = () => {}

  status(): NodeStatus {
    if (this.isBroken) throw new Error('the disk is gone')
    return { role: 'follower', commit: this.sequence } as NodeStatus
  }

  async *events({ signal }: { readonly signal: AbortSignal }): AsyncGenerator<NodeEvent> {
    const queue: (NodeEvent | null)[] = []
    let wake = (): void => {}
    this.isSubscribed = true
    this.#push = (event) => {
      queue.push(event)
      wake()
    }
    signal.addEventListener('abort', () => {
      this.#push(null)
    })
    for (;;) {
      while (queue.length === 0) await new Promise<void>((resolve) => (wake = resolve))
      const event = queue.shift() ?? null
      if (event === null) break
      yield event
    }
    this.isSubscribed = false
  }

  async emit(count: number, type: 'applied' | 'logCommitted' = 'applied'): Promise<void> {
    for (let i = 0; i < count; i++) {
      const sequence = ++this.sequence
      if (this.isSubscribed)
        this.#push({ type, node: 7, sequence, at: sequence, index: sequence, revision: sequence, term: 1 })
    }
    await settle()
  }

  async emitEvent(event: NodeEvent): Promise<void> {
    this.#push(event)
    await settle()
  }

  async end(): Promise<void> {
    this.#push(null)
    await settle()
  }
}

const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

/** A reader that applies backpressure while `isReading` is false. */
class Reader {
  readonly lines: FeedLine[] = []
  isEnded = false
  isReading = true
  readonly #written: (() => void)[] = []
  readonly close: () => void

  constructor(feed: EventFeed, request?: FeedRequest) {
    const sink = {
      write: (line: string, written: () => void) => {
        this.lines.push(JSON.parse(line) as FeedLine)
        if (this.isReading) written()
        else this.#written.push(written)
      },
      end: () => {
        this.isEnded = true
      },
    }
    this.close = feed.open(sink, request)
  }

  /** Resumes reading. */
  read(): void {
    this.isReading = true
    for (const written of this.#written.splice(0)) written()
  }

  /** The received lines in short form. */
  get summary(): string {
    const words = this.lines.map((line) => {
      if (line.type === 'summary') return `missed ${line.from}-${line.to}`
      return 'sequence' in line ? `${line.type === 'state' ? 'state ' : ''}${line.sequence}` : line.type
    })
    return words.join(', ')
  }
}

const options: Partial<FeedOptions> = {
  incarnation: 'a',
  now: () => 5,
  time: () => 1000,
  maxBufferedEvents: 10,
}

afterEach(() => {
  vi.useRealTimers()
})

async function started(
  more: Partial<FeedOptions> = {},
): Promise<{ source: Source; feed: EventFeed; first: Reader }> {
  const source = new Source()
  const feed = new EventFeed(source, { ...options, ...more })
  const first = new Reader(feed)
  await settle()
  return { source, feed, first }
}

test('a reader receives a hello, the state, and then each event in order', async () => {
  const { source, first } = await started()
  await source.emit(3)
  expect(first.summary).toBe('hello, state null, 1, 2, 3')
  expect(first.lines[0]).toEqual({
    v: 1,
    type: 'hello',
    node: 7,
    incarnation: 'a',
    resumed: false,
    at: 5,
    time: 1000,
  })
})

test.each([{ maxBufferedEvents: 0 }, { maxBufferedChars: 0 }])(
  'a feed without a buffer (%o) serves readers that keep up',
  async (more) => {
    const { source, first } = await started(more)
    await source.emit(3)
    expect(first.summary).toBe('hello, state null, 1, 2, 3')
  },
)

test('a new reader starts at the latest event', async () => {
  const { source, feed } = await started()
  await source.emit(3)
  const second = new Reader(feed)
  await source.emit(1)
  expect(second.summary).toBe('hello, state 3, 4')
  expect(second.lines[1]).toMatchObject({ status: { role: 'follower', commit: 3 } })
})

test('a reader that resumes within the buffer misses nothing', async () => {
  const { source, feed, first } = await started()
  await source.emit(4)
  first.close()
  await source.emit(4)
  const back = new Reader(feed, { after: { incarnation: 'a', sequence: 4 } })
  await source.emit(1)
  expect(back.summary).toBe('hello, 5, 6, 7, 8, 9')
  expect(back.lines[0]).toMatchObject({ resumed: true })
})

test('a reader that resumes too late receives a summary, the buffered events and the state', async () => {
  const { source, feed, first } = await started()
  await source.emit(4)
  first.close()
  await source.emit(20)
  const back = new Reader(feed, { after: { incarnation: 'a', sequence: 4 } })
  await source.emit(1)
  expect(back.summary).toBe('hello, missed 5-14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, state 24, 25')
  expect(back.lines[0]).toMatchObject({ resumed: false })
  expect(back.lines[1]).toMatchObject({ missed: {}, unseen: 10 })
})

test('a cursor from another incarnation does not resume', async () => {
  const { source, feed } = await started()
  await source.emit(4)
  const back = new Reader(feed, { after: { incarnation: 'b', sequence: 2 } })
  expect(back.summary).toBe('hello, state 4')
  expect(back.lines[0]).toMatchObject({ resumed: false, incarnation: 'a' })
})

test('a cursor beyond the latest event does not resume', async () => {
  const { source, feed } = await started()
  const early = new Reader(feed, { after: { incarnation: 'a', sequence: 1_000_000 } })
  await source.emit(4)
  const late = new Reader(feed, { after: { incarnation: 'a', sequence: Number.MAX_SAFE_INTEGER } })
  await source.emit(1)
  expect(early.summary).toBe('hello, state null, 1, 2, 3, 4, 5')
  expect(late.summary).toBe('hello, state 4, 5')
})

test('a slow reader receives the buffered events', async () => {
  const { source, first } = await started({ highWaterMark: 1 })
  first.isReading = false
  await source.emit(5)
  expect(first.summary).toBe('hello, state null, 1')
  first.read()
  expect(first.summary).toBe('hello, state null, 1, 2, 3, 4, 5')
})

test('a reader that falls behind the buffer receives a summary and the state', async () => {
  const { source, first } = await started({ highWaterMark: 1 })
  first.isReading = false
  await source.emit(8)
  await source.emit(4, 'logCommitted')
  await source.emit(8)
  first.read()
  await source.emit(1)
  expect(first.summary).toBe('hello, state null, 1, missed 2-20, state 20, 21')
  expect(first.lines[3]).toMatchObject({ missed: { applied: 15, logCommitted: 4 }, unseen: 0 })
})

test('a slow reader does not delay other readers', async () => {
  const { source, feed, first } = await started({ highWaterMark: 1 })
  const stuck = new Reader(feed)
  stuck.isReading = false
  await source.emit(30)
  expect(first.lines.length).toBe(2 + 30)
  expect(stuck.lines.length).toBe(3)
})

test('filters by type without reporting gaps, and ignores unknown types', async () => {
  const { source, feed } = await started()
  const some = new Reader(feed, { types: ['logCommitted', 'tea'] })
  await source.emit(2)
  await source.emit(1, 'logCommitted')
  await source.emit(1)
  expect(some.summary).toBe('hello, state null, 3')
})

test('events that the node dropped are reported as unseen', async () => {
  const { source, first } = await started()
  await source.emit(1)
  source.sequence += 5
  await source.emit(1)
  expect(first.summary).toBe('hello, state null, 1, missed 2-6, 7, state 7')
  expect(first.lines[3]).toMatchObject({ missed: {}, unseen: 5 })
})

test('unsubscribes lingerMs after the last reader has closed', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const { source, feed, first } = await started({ lingerMs: 1000 })
  await source.emit(3)
  first.close()
  vi.advanceTimersByTime(900)
  const second = new Reader(feed, { after: { incarnation: 'a', sequence: 3 } })
  second.close()
  expect(second.lines[0]).toMatchObject({ resumed: true })
  vi.advanceTimersByTime(1000)
  await settle()
  expect(source.isSubscribed).toBe(false)
  await source.emit(10)
  // The next event reveals the gap.
  const third = new Reader(feed, { after: { incarnation: 'a', sequence: 3 } })
  await settle()
  await source.emit(1)
  expect(third.summary).toBe('hello, state null, missed 4-13, 14, state 14')
})

test('delivers the last event and ends when the node stops', async () => {
  const { source, feed, first } = await started()
  const error = Object.assign(new Error('x'.repeat(5000)), { code: 'ERR_STORAGE' })
  source.isBroken = true
  await source.emitEvent({ type: 'fatal', node: 7, sequence: 1, at: 1, error })
  await source.end()
  expect(first.lines.at(-1)).toMatchObject({
    type: 'fatal',
    error: { name: 'Error', message: 'x'.repeat(1000), code: 'ERR_STORAGE' },
  })
  expect(first.isEnded).toBe(true)
  const late = new Reader(feed)
  expect(late).toMatchObject({ isEnded: true, lines: [] })
})

test('the state is null if the storage has failed', async () => {
  const { source, feed } = await started()
  source.isBroken = true
  expect(new Reader(feed).lines[1]).toMatchObject({ type: 'state', status: null })
})

test('truncates payloads and entry lists, and reports their length', async () => {
  const { source, first } = await started({ maxBytes: 4, maxEntries: 2 })
  const entries = [1, 2, 3].map((index) => ({
    type: 'EntryNormal' as const,
    term: 1,
    index,
    data: new Uint8Array([255, 0, 128, 7, 9]),
  }))
  const message = {
    type: 'MsgApp' as const,
    from: 7,
    to: 2,
    term: 1,
    session: null,
    prevLogIndex: 0,
    prevLogTerm: 0,
    commit: 0,
    entries,
  }
  await source.emitEvent({ type: 'messageSent', node: 7, sequence: 1, at: 1, message })
  const entry = { type: 'EntryNormal', term: 1, index: 1, data: { length: 5, base64: '/wCABw==' } }
  expect(first.lines.at(-1)).toMatchObject({
    v: 1,
    message: { type: 'MsgApp', entryCount: 3, entries: [entry, { ...entry, index: 2 }] },
  })
})

async function startCluster(size: number) {
  const stateMachine = () => ({ apply() {}, snapshot: () => new Uint8Array(0), restore() {} })
  const cluster = await startTestCluster<string, void>({ size, stateMachine })
  onTestFinished(() => cluster.stop())
  return cluster
}

test('streams the state and the events of a RaftNode', async () => {
  const node = await (await startCluster(1)).leader()
  const feed = new EventFeed(node, { recentEntries: trackRecentEntries(node, 2) })
  for (const command of ['a', 'b', 'c']) await node.propose(command)
  await settle()
  const reader = new Reader(feed)
  await node.propose('d')
  const index = node.status().applied
  await node.stop()
  await vi.waitUntil(() => reader.isEnded)
  expect(reader.lines[1]).toMatchObject({
    type: 'state',
    status: { role: 'leader', leader: node.id },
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
