import { MemStorage, type NodeEvent, OptionsError, type Status, UsageError } from 'quorate'
import { EventFeed, type FeedLine, type FeedOptions, type FeedRequest, parseFeedLine } from 'quorate/events'
import { afterEach, expect, test, vi } from 'vitest'
import { DriverCluster } from '../support/driver-cluster.ts'

/** A node that says what it is told to. */
class Source {
  readonly id = 7
  sequence = 0
  isHeard = false
  isBroken = false
  #tell: (event: NodeEvent | null) => void = () => {}

  status(): Status {
    if (this.isBroken) throw new Error('the disk is gone')
    return { role: 'follower', commit: this.sequence } as Status
  }

  async *events({ signal }: { readonly signal: AbortSignal }): AsyncGenerator<NodeEvent> {
    const queue: (NodeEvent | null)[] = []
    let wake = (): void => {}
    this.isHeard = true
    this.#tell = (event) => {
      queue.push(event)
      wake()
    }
    signal.addEventListener('abort', () => {
      this.#tell(null)
    })
    for (;;) {
      while (queue.length === 0) await new Promise<void>((resolve) => (wake = resolve))
      const event = queue.shift() ?? null
      if (event === null) break
      yield event
    }
    this.isHeard = false
  }

  /** Events of which nobody makes anything. */
  async tell(count: number, type: 'applied' | 'logCommitted' = 'applied'): Promise<void> {
    for (let i = 0; i < count; i++) {
      const sequence = ++this.sequence
      if (this.isHeard) this.#tell({ type, node: 7, sequence, at: sequence, index: sequence, term: 1 })
    }
    await settle()
  }

  async fall(event: NodeEvent): Promise<void> {
    this.#tell(event)
    await settle()
  }

  async end(): Promise<void> {
    this.#tell(null)
    await settle()
  }
}

const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

/** A reader that takes as many lines as it is told to. */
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

  /** Takes what was sent to it, and all that follows. */
  read(): void {
    this.isReading = true
    for (const written of this.#written.splice(0)) written()
  }

  /** What came, in short. */
  get told(): string {
    const words = this.lines.map((line) => {
      if (line.type === 'summary') return `missed ${line.from}-${line.to}`
      return 'sequence' in line ? `${line.type === 'state' ? 'state ' : ''}${line.sequence}` : line.type
    })
    return words.join(', ')
  }
}

const options: FeedOptions = { incarnation: 'a', now: () => 5, time: () => 1000, maxBufferedEvents: 10 }

afterEach(() => {
  vi.useRealTimers()
})

async function started(more: FeedOptions = {}): Promise<{ source: Source; feed: EventFeed; first: Reader }> {
  const source = new Source()
  const feed = new EventFeed(source, { ...options, ...more })
  const first = new Reader(feed)
  await settle()
  return { source, feed, first }
}

test('a reader is greeted, told the state, and then each event in order', async () => {
  const { source, first } = await started()
  await source.tell(3)
  expect(first.told).toBe('hello, state null, 1, 2, 3')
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
  'a feed that keeps nothing (%o) tells those who keep up',
  async (more) => {
    const { source, first } = await started(more)
    await source.tell(3)
    expect(first.told).toBe('hello, state null, 1, 2, 3')
  },
)

test('a second reader begins at the present', async () => {
  const { source, feed } = await started()
  await source.tell(3)
  const second = new Reader(feed)
  await source.tell(1)
  expect(second.told).toBe('hello, state 3, 4')
  expect(second.lines[1]).toMatchObject({ status: { role: 'follower', commit: 3 } })
})

test('who comes back within the window misses nothing', async () => {
  const { source, feed, first } = await started()
  await source.tell(4)
  first.close()
  await source.tell(4)
  const back = new Reader(feed, { after: { incarnation: 'a', sequence: 4 } })
  await source.tell(1)
  expect(back.told).toBe('hello, 5, 6, 7, 8, 9')
  expect(back.lines[0]).toMatchObject({ resumed: true })
})

test('who comes back too late is told how much is gone, then what is kept, then the state', async () => {
  const { source, feed, first } = await started()
  await source.tell(4)
  first.close()
  await source.tell(20)
  const back = new Reader(feed, { after: { incarnation: 'a', sequence: 4 } })
  await source.tell(1)
  expect(back.told).toBe('hello, missed 5-14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, state 24, 25')
  expect(back.lines[0]).toMatchObject({ resumed: false })
  expect(back.lines[1]).toMatchObject({ missed: {}, unseen: 10 })
})

test('who comes back after the node has begun another incarnation starts anew', async () => {
  const { source, feed } = await started()
  await source.tell(4)
  const back = new Reader(feed, { after: { incarnation: 'b', sequence: 2 } })
  expect(back.told).toBe('hello, state 4')
  expect(back.lines[0]).toMatchObject({ resumed: false, incarnation: 'a' })
})

test('who claims to have seen the future gets the present', async () => {
  const { source, feed } = await started()
  const early = new Reader(feed, { after: { incarnation: 'a', sequence: 1_000_000 } })
  await source.tell(4)
  const late = new Reader(feed, { after: { incarnation: 'a', sequence: Number.MAX_SAFE_INTEGER } })
  await source.tell(1)
  expect(early.told).toBe('hello, state null, 1, 2, 3, 4, 5')
  expect(late.told).toBe('hello, state 4, 5')
})

test('a reader that is slow gets what is kept for it when it reads on', async () => {
  const { source, first } = await started({ highWaterMark: 1 })
  first.isReading = false
  await source.tell(5)
  expect(first.told).toBe('hello, state null, 1')
  first.read()
  expect(first.told).toBe('hello, state null, 1, 2, 3, 4, 5')
})

test('a reader that is slower than that is brought to the present, with the count of what it missed', async () => {
  const { source, first } = await started({ highWaterMark: 1 })
  first.isReading = false
  await source.tell(8)
  await source.tell(4, 'logCommitted')
  await source.tell(8)
  first.read()
  await source.tell(1)
  expect(first.told).toBe('hello, state null, 1, missed 2-20, state 20, 21')
  expect(first.lines[3]).toMatchObject({ missed: { applied: 15, logCommitted: 4 }, unseen: 0 })
})

test('what a slow reader misses does not hurt the others', async () => {
  const { source, feed, first } = await started({ highWaterMark: 1 })
  const stuck = new Reader(feed)
  stuck.isReading = false
  await source.tell(30)
  expect(first.lines.length).toBe(2 + 30)
  expect(stuck.lines.length).toBe(3)
})

test('only the types that were asked for come; a gap in the numbers is then no loss, and an unknown type no error', async () => {
  const { source, feed } = await started()
  const some = new Reader(feed, { types: ['logCommitted', 'tea'] })
  await source.tell(2)
  await source.tell(1, 'logCommitted')
  await source.tell(1)
  expect(some.told).toBe('hello, state null, 3')
})

test('events that the node itself has lost on the way are told as unseen', async () => {
  const { source, first } = await started()
  await source.tell(1)
  source.sequence += 5
  await source.tell(1)
  expect(first.told).toBe('hello, state null, 1, missed 2-6, 7, state 7')
  expect(first.lines[3]).toMatchObject({ missed: {}, unseen: 5 })
})

test('a reader whose connection throws is forgotten, one that calls back twice is not counted twice', async () => {
  const { source, feed, first } = await started({ highWaterMark: 200 })
  feed.open({
    write: () => {
      throw new Error('closed')
    },
    end: () => {
      throw new Error('closed')
    },
  })
  let count = 0
  feed.open({
    write: (_line, written) => {
      count++
      written()
      written()
    },
  })
  await source.tell(5)
  expect(feed.size).toBe(2)
  expect(count).toBe(7)
  expect(first.told).toBe('hello, state null, 1, 2, 3, 4, 5')
})

test('without readers the node is listened to for a while longer, and then not at all', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const { source, feed, first } = await started({ lingerMs: 1000 })
  await source.tell(3)
  first.close()
  vi.advanceTimersByTime(900)
  const second = new Reader(feed, { after: { incarnation: 'a', sequence: 3 } })
  second.close()
  expect(second.lines[0]).toMatchObject({ resumed: true })
  vi.advanceTimersByTime(1000)
  await settle()
  expect(source.isHeard).toBe(false)
  await source.tell(10)
  // What happened meanwhile nobody has seen, which shows with the next event.
  const third = new Reader(feed, { after: { incarnation: 'a', sequence: 3 } })
  await settle()
  await source.tell(1)
  expect(third.told).toBe('hello, state null, missed 4-13, 14, state 14')
})

test('when the node stops its last event comes, and the end', async () => {
  const { source, feed, first } = await started()
  const error = Object.assign(new Error('x'.repeat(5000)), { code: 'ERR_STORAGE' })
  source.isBroken = true
  await source.fall({ type: 'fatal', node: 7, sequence: 1, at: 1, error })
  await source.end()
  expect(first.lines.at(-1)).toMatchObject({
    type: 'fatal',
    error: { name: 'Error', message: 'x'.repeat(1000), code: 'ERR_STORAGE' },
  })
  expect(first.isEnded).toBe(true)
  const late = new Reader(feed)
  expect(late).toMatchObject({ isEnded: true, lines: [] })
})

test('a node whose storage has failed is told as one of which nothing is known', async () => {
  const { source, feed } = await started()
  source.isBroken = true
  expect(new Reader(feed).lines[1]).toMatchObject({ type: 'state', status: null, log: null })
})

test('payloads and lists of entries are shown up to a limit, with their length', async () => {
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
  await source.fall({ type: 'messageSent', node: 7, sequence: 1, at: 1, message })
  const entry = { type: 'EntryNormal', term: 1, index: 1, data: { length: 5, base64: '/wCABw==' } }
  expect(first.lines.at(-1)).toMatchObject({
    v: 1,
    message: { type: 'MsgApp', entryCount: 3, entries: [entry, { ...entry, index: 2 }] },
  })
})

test('the state tells the end of the log, and where the log begins', async () => {
  const storage = MemStorage.bootstrap({ voters: [7] })
  const entries = [2, 3, 4].map((index) => ({ type: 'EntryNormal' as const, term: 2, index, data: null }))
  storage.append({ hardState: null, entries, snapshot: null, mustSync: true })
  const { first } = await started({ log: storage, maxEntries: 2 })
  expect(first.lines[1]).toMatchObject({
    log: { compacted: { index: 1, term: 1 }, lastIndex: 4, entries: [{ index: 3 }, { index: 4 }] },
  })
})

test.each([
  ['types', { types: 'applied' }],
  ['types', { types: [1] }],
  ['incarnation', { after: { sequence: 1 } }],
  ['sequence', { after: { incarnation: 'a', sequence: -1 } }],
  ['sequence', { after: { incarnation: 'a', sequence: 1.5 } }],
  ['sequence', { after: { incarnation: 'a', sequence: 2 ** 60 } }],
])('a request with wrong %s is refused: %j', async (_, request) => {
  const { feed } = await started()
  expect(() => new Reader(feed, request as unknown as FeedRequest)).toThrow(UsageError)
  expect(feed.size).toBe(1)
})

test('options out of range and unknown ones are refused', () => {
  const source = new Source()
  for (const bad of [
    { maxBufferedEvents: -1 },
    { highWaterMark: 0 },
    { maxBytes: Infinity },
    { colour: 'red' },
  ])
    expect(() => new EventFeed(source, bad)).toThrow(OptionsError)
})

test('a real node tells its election and a write, from the first event to the applied one', async () => {
  const cluster = await DriverCluster.start(1)
  try {
    const node = cluster.node(1)
    const feed = new EventFeed(node, { log: cluster.storages.get(1) })
    const reader = new Reader(feed)
    await settle()
    const { index } = await node.propose({ add: 1, to: 'x' })
    await vi.waitFor(() => {
      expect(reader.lines.some((line) => line.type === 'applied' && line.index === index)).toBe(true)
    })
    expect(reader.lines[1]).toMatchObject({ type: 'state', status: { role: 'leader', leader: 1 } })
    const appended = reader.lines.find((line) => line.type === 'logAppended')
    expect(appended).toMatchObject({ from: index, to: index, entryCount: 1, entries: [{ index }] })
    for (const line of reader.lines) expect(parseFeedLine(JSON.stringify(line)).kind).toBe('line')
    await cluster.stop()
    await vi.waitFor(() => {
      expect(reader.isEnded).toBe(true)
    })
  } finally {
    await cluster.stop()
  }
})
