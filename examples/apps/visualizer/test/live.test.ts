import type { ConfState, PeerMessage } from 'quorate-raft'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { FeedLine } from '../../kv/feed/format.ts'
import { parseCommand } from '../session/command.ts'
import { LiveApi } from '../source/live-api.ts'
import { LiveNode } from '../source/live-node.ts'
import { LiveSource } from '../source/live.ts'
import { MessageTracker } from '../source/message-tracker.ts'
import { slotAt } from '../trace/log.ts'
import { reduce } from '../trace/reduce.ts'
import { formatStore, type StoreView } from '../trace/store.ts'
import { formatBytes } from '../trace/text.ts'
import { TimeSeries } from '../trace/time-series.ts'
import { emptyView, isStale } from '../trace/view.ts'

const heartbeat = { type: 'MsgHeartbeat', from: 1, to: 2 } as PeerMessage
const second = 1_000_000

function createTracker(): [MessageTracker, string[]] {
  const events: string[] = []
  const record = (name: string) => (id: number) => void events.push(`${name} ${id}`)
  const sink = { sent() {}, arrived: record('arrived'), received: record('received'), lost: record('lost') }
  return [new MessageTracker(sink), events]
}

test('matches a received message that has a fingerprint and another order of fields', () => {
  const [tracker, events] = createTracker()
  tracker.sent(heartbeat, 0, 0)
  tracker.received({ fingerprint: 7, to: 2, from: 1, type: 'MsgHeartbeat' } as never, 0)
  tracker.settle(10 * second, () => 'observed')
  expect(events).toEqual(['arrived 1', 'received 1'])
})

test('matches equal messages whose receives are reported before their sends', () => {
  const [tracker, events] = createTracker()
  for (let i = 0; i < 2; i++) tracker.received(heartbeat, 0)
  for (let i = 0; i < 3; i++) tracker.sent(heartbeat, 0, 0)
  tracker.settle(10 * second, () => 'observed')
  expect(events).toEqual(['arrived 1', 'received 1', 'arrived 2', 'received 2', 'lost 3'])
})

test('keeps a delayed message in flight, then queues it while its receiver is paused', () => {
  const [tracker, events] = createTracker()
  tracker.sent(heartbeat, 0, second)
  tracker.settle(second - 1, () => 'paused')
  expect(events).toEqual([])
  for (const now of [second, 60 * second]) tracker.settle(now, () => 'paused')
  tracker.settle(61 * second, () => 'observed')
  expect(events).toEqual(['arrived 1'])
  tracker.received(heartbeat, 61 * second)
  tracker.settle(61 * second, () => 'observed')
  expect(events).toEqual(['arrived 1', 'received 1'])
})

test('does not lower the durable index when a node responds to a deposed leader', () => {
  const synced: number[] = []
  const node = new LiveNode(2, {
    emit: (record) => void (record.type === 'synced' && synced.push(record.lastIndex)),
    sent() {},
    received() {},
  })
  for (const match of [5, 0]) {
    const message = { type: 'MsgAppResp', from: 2, to: 1, reject: false, match }
    node.handleLine({ type: 'messageSent', message } as FeedLine)
  }
  expect(synced).toEqual([5])
})

test('shows a node that has no feed only while it is a member', () => {
  let view = emptyView
  const configure = (changes: Partial<ConfState>): void => {
    const confState = { ...emptyView.config, ...changes }
    view = reduce(view, { type: 'configured', at: 0, node: 1, index: 1, confState })
  }
  const deliverHeartbeat = (): void => {
    view = reduce(view, { type: 'received', at: 0, id: 1, node: heartbeat.to, message: heartbeat })
  }
  const shownIds = (): number[] => view.nodes.map(({ id }) => id)

  configure({ voters: [1, 2, 3] })
  deliverHeartbeat()
  expect(shownIds()).toEqual([2])

  // Node 2 has lost its disk, and node 77 replaces it.
  configure({ voters: [1, 77, 3], votersOutgoing: [1, 2, 3] })
  expect(shownIds()).toEqual([2])
  configure({ voters: [1, 77, 3] })
  expect(shownIds()).toEqual([])

  // This heartbeat was in flight during the change.
  deliverHeartbeat()
  expect(shownIds()).toEqual([])
})

const query = { prefix: '', after: '' }

function storeOf(applied: number, ...pairs: [key: string, value: string, version?: number][]): StoreView {
  const items = pairs.map(([key, value, version = 1]) => ({ key, value, version, fullLength: null }))
  return { query, applied, keys: items.length, items, more: false }
}

test.each([
  ['0 keys', storeOf(1)],
  ['x=1 y=2', storeOf(1, ['x', '1'], ['y', '2'])],
  ['2 keys', storeOf(1, ['x', '1'], ['y', 'a long value'])],
  ['x=日本語…', storeOf(1, ['x', '日本語のテキスト'])],
  ['x=12345…', storeOf(1, ['x', '12345👩‍👩‍👧'])],
])('summarizes a store as "%s"', (text, store) => {
  expect(formatStore(store, 10)).toBe(text)
})

test.each([
  ['a\nb', String.raw`"a\nb"`],
  [String.raw`a\nb`, String.raw`a\nb`],
  [String.raw`"a\nb"`, String.raw`"\"a\\nb\""`],
  [Uint8Array.of(0xff, 0), '0xff00'],
  ['0xff00', '"0xff00"'],
  ['a ', '"a "'],
  ['a\u00a0b', String.raw`"a\u00a0b"`],
  ['a\u200db\u202e', String.raw`"a\u200db\u202e"`],
  ['{"path": "C:\\\\"} 👩‍👩‍👧 ❤️', '{"path": "C:\\\\"} 👩‍👩‍👧 ❤️'],
])('shows the value %j unlike any other', (value, text) => {
  expect(formatBytes(Buffer.from(value), false)).toBe(text)
})

test('marks a store as old only if a node that has applied more entries has other values', () => {
  const stores = [storeOf(5, ['x', '1', 1]), storeOf(6, ['x', '2', 2]), storeOf(7, ['x', '2', 2])]
  let view = emptyView
  for (const [node, store] of stores.entries()) {
    const log = { firstIndex: 1, entries: [], snapshot: null }
    view = reduce(view, { type: 'started', at: 0, node, applied: store.applied, recovery: 'intact', log })
    view = reduce(view, { type: 'stored', at: 0, node, store })
  }
  expect(view.nodes.map((node) => isStale(node, view))).toEqual([true, false, false])
})

test('counts one election per term, and no pre-votes', () => {
  const series = new TimeSeries()
  const starts = [
    [1, true],
    [1, true],
    [2, false],
    [2, false],
    [3, false],
    [3, true],
  ] as const
  for (const [at, [term, preVote]] of starts.entries()) {
    const event = { type: 'electionStarted', node: 1, term, preVote, reason: 'timeout' } as const
    series.add({ type: 'traced', at, node: 1, event })
  }
  expect([...series.elections.values()]).toEqual([2, 4])
})

test('sends faults to a connected node that has not yet reported its faults', () => {
  const socket = Object.assign(new EventTarget(), { close() {} })
  vi.stubGlobal('WebSocket', function () {
    return socket
  })
  const faults = vi.spyOn(LiveApi.prototype, 'faults').mockResolvedValue(null)
  const source = new LiveSource(['node'], () => {})
  onTestFinished(() => {
    source.close()
    faults.mockRestore()
    vi.unstubAllGlobals()
  })
  const data = '{"v":1,"type":"hello","node":1,"incarnation":"a","resumed":false,"at":1,"time":1}'
  socket.dispatchEvent(new MessageEvent('message', { data }))

  expect(source.act({ kind: 'crash', node: 1 }, () => {})).toBeNull()
  expect(source.act({ kind: 'delay', delay: 5000 }, () => {})).toBeNull()
  expect(faults.mock.calls).toEqual([[{ failed: true }], [{ delayMs: 5 }]])
})

test.each([
  [false, /^live, third silent for \d+ s$/],
  [true, /^live, 1 of 3 nodes reachable, third silent for \d+ s$/],
])('shows a silent node in the badge, while another has failed: %s', async (failed, text) => {
  const sockets: EventTarget[] = []
  vi.stubGlobal('WebSocket', function () {
    sockets.push(Object.assign(new EventTarget(), { close() {} }))
    return sockets.at(-1)
  })
  vi.stubGlobal('fetch', (url: string) =>
    Promise.resolve(Response.json({ failed: failed && url.includes('second'), paused: false, delayMs: 0 })),
  )
  const source = new LiveSource(['first', 'second', 'third'], () => {})
  onTestFinished(() => {
    source.close()
    vi.unstubAllGlobals()
  })
  for (const [index, to] of ['leader', 'follower'].entries()) {
    const head = { v: 1, node: index + 1, sequence: 1, at: 1 }
    for (const line of [
      { type: 'hello', incarnation: 'a', resumed: true, time: 1 },
      { type: 'roleChanged', from: 'candidate', to, term: 3 },
    ])
      sockets[index]!.dispatchEvent(
        new MessageEvent('message', { data: JSON.stringify({ ...head, ...line }) }),
      )
  }

  await vi.waitFor(() => expect(source.faults).toHaveLength(2))
  expect(source.badge().state).toBe('warning')
  expect(source.badge().text).toMatch(text)
})

test('disconnects from an idle node only while it does not respond', async () => {
  vi.useFakeTimers()
  const sockets: EventTarget[] = []
  vi.stubGlobal('WebSocket', function () {
    sockets.push(Object.assign(new EventTarget(), { close() {} }))
    return sockets.at(-1)
  })
  vi.stubGlobal('fetch', () => new Promise(() => {}))
  const responds = vi.spyOn(LiveApi.prototype, 'responds').mockResolvedValue(true)
  const source = new LiveSource(['node'], () => {})
  onTestFinished(() => {
    source.close()
    responds.mockRestore()
    vi.unstubAllGlobals()
    vi.useRealTimers()
  })
  const elect = (socket: EventTarget): void => {
    const line = { v: 1, node: 1, sequence: 1, at: 1, type: 'roleChanged', from: 'candidate', to: 'leader' }
    socket.dispatchEvent(new MessageEvent('message', { data: JSON.stringify({ ...line, term: 3 }) }))
  }

  elect(sockets[0]!)
  await vi.advanceTimersByTimeAsync(60_000)
  expect(source.badge().state).toBe('live')

  // A request can fail while the feed works, as when the browser has too many connections to the node.
  responds.mockImplementation(() => Promise.resolve(elect(sockets[0]!)).then(() => false))
  await vi.advanceTimersByTimeAsync(60_000)
  expect([source.badge().state, sockets.length]).toEqual(['live', 1])

  responds.mockResolvedValue(false)
  await vi.advanceTimersByTimeAsync(5000)
  expect(source.badge().text).toMatch(/^stale/)

  // The old connection closes only when the node runs again.
  elect(sockets[1]!)
  sockets[0]!.dispatchEvent(new Event('close'))
  expect(source.badge().state).toBe('live')
})

test('discards old records without losing the picture or the connection', () => {
  const socket = Object.assign(new EventTarget(), { close: vi.fn() })
  vi.stubGlobal('WebSocket', function () {
    return socket
  })
  vi.stubGlobal('fetch', () => new Promise(() => {}))
  const source = new LiveSource(['node'], () => {})
  onTestFinished(() => {
    source.close()
    vi.unstubAllGlobals()
  })
  const receive = (fields: object): void => {
    const data = JSON.stringify({ v: 1, node: 1, sequence: 1, at: 1, ...fields })
    socket.dispatchEvent(new MessageEvent('message', { data }))
  }
  const append = (index: number): void => {
    const entries = [{ type: 'EntryNormal', term: 3, index, data: null }]
    receive({ type: 'logAppended', from: index, to: index, truncatedFrom: null, entries, entryCount: 1 })
  }

  receive({ type: 'roleChanged', from: 'candidate', to: 'leader', term: 3 })
  for (let index = 1; index <= 1500; index++) append(index)
  while (source.trace.records.length <= 150_000)
    source.trace.push({ type: 'raw', at: source.endTime, node: 1, text: '' })
  append(1501)
  source.advance()

  const { trace } = source
  expect(socket.close).not.toHaveBeenCalled()
  expect(trace.records.length).toBeLessThan(80_000)
  expect(trace.series.terms).toEqual([{ at: trace.start, value: 3 }])
  for (const t of [trace.start, trace.end])
    expect(trace.view(t).nodes).toMatchObject([{ isUp: true, status: { role: 'leader' } }])
  const { log } = trace.view(trace.end).nodes[0]!
  expect([500, 501, 1501].map((index) => slotAt(log, index)?.index)).toEqual([undefined, 501, 1501])
})

test.each([
  ['name=Alice', '/kv/name', 'Alice'],
  ['greeting=hello', '/kv/greeting', 'hello'],
  ['Ü/a?b= x=1 ', '/kv/%C3%9C%2Fa%3Fb', ' x=1 '],
  ['"a=b"=c=d', '/kv/a%3Db', 'c=d'],
  ['"a\\nb"="c"', '/kv/a%0Ab', '"c"'],
  ['"a=b', '/kv/%22a', 'b'],
  ['1.50=01234', '/kv/1.50', '01234'],
])('stores the command "%s" exactly as typed', async (text, path, body) => {
  const fetch = vi.spyOn(globalThis, 'fetch').mockResolvedValue(new Response('{}'))
  onTestFinished(() => fetch.mockRestore())
  const action = parseCommand('submit', text)
  if (action?.kind !== 'submit') throw new Error('the command was refused')
  expect(await new LiveApi('node').write(action.key, action.value)).toEqual({ status: 'done' })
  expect(fetch).toHaveBeenCalledWith(
    `http://node${path}?timeout=9000`,
    expect.objectContaining({ method: 'PUT', body }),
  )
})

test.each([
  [413, {}, 'lost', 'the reason'],
  [503, { applied: 'no' }, 'lost', 'the reason'],
  [500, {}, 'unknown', 'the reason'],
  [504, { applied: 'unknown' }, 'unknown', 'The cluster has not confirmed it'],
])('reports the reason of a write that gets %i', async (code, details, status, reason) => {
  const response = Response.json({ error: 'the reason', ...details }, { status: code })
  const fetch = vi.spyOn(globalThis, 'fetch').mockResolvedValue(response)
  onTestFinished(() => fetch.mockRestore())
  expect(await new LiveApi('node').write('x', '1')).toEqual({ status, reason })
})
