import dns from 'node:dns'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { AddressBook } from '../../../src/transport/tcp/address-book.ts'
import { lookup, parseAddress, maxUnknownPeers } from '../../../src/transport/tcp/address.ts'
import { decodeSources } from '../../../src/transport/tcp/sources.ts'

test.each([
  ['node-1:7000', { host: 'node-1', port: 7000 }],
  ['10.0.0.1:1', { host: '10.0.0.1', port: 1 }],
  ['[::1]:7000', { host: '::1', port: 7000 }],
  ['[fe80::1%eth0]:80', { host: 'fe80::1%eth0', port: 80 }],
])('parses %s', (text, address) => {
  expect(parseAddress(text)).toEqual(address)
})

test.each(['', 'host', 'host:', 'host:port', 'host:7000x', 'host:-1', 'host:1e3'])(
  'finds no port in "%s"',
  (text) => {
    expect(parseAddress(text).port).toBeNaN()
  },
)

describe('AddressBook', () => {
  const address = (port: number) => ({ host: '10.0.0.1', port })

  test('rotates through the membership, configured and advertised addresses', () => {
    // The function returns a new object on every call.
    const book = new AddressBook(() => address(2))
    book.setAdvertised(7, address(3))
    book.set(7, address(1))
    const ports: (number | undefined)[] = []
    for (let i = 0; i < 4; i++) {
      const candidate = book.find(7)
      ports.push(candidate?.port)
      // Extra lookups and concurrent failures must advance the rotation only once.
      book.find(7)
      book.reportDialFailure(7, candidate!)
      book.reportDialFailure(7, candidate!)
    }
    expect(ports).toEqual([1, 2, 3, 1])
    // A new membership address resets the rotation.
    book.set(7, address(4))
    expect(book.find(7)).toEqual(address(4))
  })

  test('forgets the oldest of too many unlisted peers, but nothing about a member', () => {
    const book = new AddressBook(new Map())
    book.setAdvertised(1, address(2))
    book.set(1, address(1))
    for (let id = 2; id <= maxUnknownPeers + 2; id++) book.setAdvertised(id, address(3))
    book.reportDialFailure(1, address(1))
    expect([1, 2, 3].map((id) => book.find(id))).toEqual([address(2), undefined, address(3)])
  })

  test('keeps using the membership address if the peers function throws', () => {
    const book = new AddressBook(() => {
      throw new Error('not in my table')
    })
    expect(() => book.find(7)).toThrow('not in my table')
    book.set(7, address(1))
    book.reportDialFailure(7, address(1))
    expect(book.find(7)).toEqual(address(1))
  })
})

describe('source addresses', () => {
  const name = { host: 'b.internal', port: 7100 }
  const source = (host: string, instanceId = 1) => ({ id: 2, instanceId, host, port: 7100 })

  /** Returns the hosts of four consecutive dials that fail. */
  function rotate(book: AddressBook): string[] {
    return Array.from({ length: 4 }, () => {
      const address = book.find(2)!
      book.reportDialFailure(2, address)
      return address.host
    })
  }

  test('follow the name without replacing it, and only the latest observed one is passed on', () => {
    const book = new AddressBook(new Map())
    book.set(2, name)
    book.setObserved(source('10.0.0.1'))
    book.setReported(source('10.0.0.2'))
    expect(rotate(book)).toEqual(['b.internal', '10.0.0.1', '10.0.0.2', 'b.internal'])
    book.setReported(source('10.0.0.3', 2))
    expect(book.find(2)?.host).toBe('10.0.0.3')
    book.setObserved(source('10.0.0.4', 3))
    expect(book.find(2)?.host).toBe('10.0.0.4')
    expect(book.observedSources()).toEqual([source('10.0.0.4', 3)])
    book.release(2)
    expect(book.observedSources()).toEqual([])
  })

  test.each([
    ['10.0.0.9', '10.0.0.1'],
    ['b.internal', '127.0.0.6'],
    ['b.internal', '::1'],
  ])('for a member at %s, %s is neither dialed nor passed on', (host, observed) => {
    const book = new AddressBook(new Map())
    book.set(2, { host, port: 7100 })
    book.setObserved(source(observed))
    expect([rotate(book), book.observedSources()]).toEqual([[host, host, host, host], []])
  })

  test.each([
    '{',
    '{}',
    '[null]',
    JSON.stringify([source('127.0.0.1'), source('::'), source('b.internal'), source('10.0.0.1', -1)]),
  ])('the report %s is ignored', (text) => {
    expect(decodeSources(Buffer.from(text))).toEqual([])
  })
})

type Callback = (error: NodeJS.ErrnoException | null, address?: string, family?: number) => void

/** DNS queries in flight. */
let queries: { readonly host: string; readonly respond: Callback }[]
beforeEach(() => {
  queries = []
  vi.useFakeTimers()
  vi.spyOn(dns, 'lookup').mockImplementation(((host: string, _: object, respond: Callback) => {
    queries.push({ host, respond })
  }) as unknown as typeof dns.lookup)
})
afterEach(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
})

const notFound = Object.assign(new Error('getaddrinfo EAI_AGAIN'), { code: 'EAI_AGAIN' })

/** Starts a lookup and returns an array that will receive its result. */
function dial(host: string): unknown[] {
  const results: unknown[] = []
  lookup(host, {}, (error, address) => void results.push(error?.code ?? address))
  return results
}

const hosts = (): readonly string[] => queries.map(({ host }) => host)

test('concurrent lookups of a host share one query', () => {
  const dials = [dial('a.one'), dial('a.one'), dial('b.one')]
  expect(hosts()).toEqual(['a.one', 'b.one'])
  queries[0]!.respond(null, '10.0.0.1', 4)
  expect(dials).toEqual([['10.0.0.1'], ['10.0.0.1'], []])
})

test('resolves previously slow hosts one at a time without delaying other hosts', () => {
  for (const host of ['a.two', 'b.two', 'c.two']) {
    const results = dial(host)
    vi.advanceTimersByTime(5000)
    queries.shift()!.respond(notFound)
    expect(results).toEqual(['EAI_AGAIN'])
  }
  const again = ['a.two', 'b.two', 'c.two'].map(dial)
  const healthy = dial('d.two')
  expect(hosts()).toEqual(['a.two', 'd.two'])
  queries[1]!.respond(null, '10.0.0.4', 4)
  expect(healthy).toEqual(['10.0.0.4'])
  queries[0]!.respond(null, '10.0.0.1', 4)
  expect(hosts()).toEqual(['a.two', 'd.two', 'b.two'])
  queries[2]!.respond(notFound)
  queries[3]!.respond(null, '10.0.0.3', 4)
  expect(again).toEqual([['10.0.0.1'], ['EAI_AGAIN'], ['10.0.0.3']])
})

test('does not treat a host whose lookup failed quickly as slow', () => {
  dial('gone.four')
  vi.advanceTimersByTime(5000)
  queries.shift()!.respond(notFound)
  dial('moved.four')
  queries.shift()!.respond(notFound)
  dial('gone.four')
  const again = dial('moved.four')
  expect(hosts()).toEqual(['gone.four', 'moved.four'])
  queries[1]!.respond(null, '10.0.0.9', 4)
  expect(again).toEqual(['10.0.0.9'])
})

test('falls back to the previous result when a lookup is slow or fails', () => {
  dial('a.three')
  queries.shift()!.respond(null, '10.0.0.1', 4)
  const late = dial('a.three')
  expect(late).toEqual([])
  vi.advanceTimersByTime(500)
  expect(late).toEqual(['10.0.0.1'])
  // A later caller joins the query that is still in flight.
  const next = dial('a.three')
  expect(hosts()).toEqual(['a.three'])
  queries.shift()!.respond(notFound)
  expect([late, next]).toEqual([['10.0.0.1'], ['10.0.0.1']])
  // A successful lookup replaces the previous result.
  const moved = dial('a.three')
  queries.shift()!.respond(null, '10.0.0.2', 4)
  expect(moved).toEqual(['10.0.0.2'])
})
