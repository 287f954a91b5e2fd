/** Names of peers, where a name server does not answer: libuv has two threads for all lookups of a process. */

import dns from 'node:dns'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { lookup } from '../../../src/transport/tcp/lookup.ts'

type Answer = (error: NodeJS.ErrnoException | null, address?: string, family?: number) => void

/** Lookups under way, by name. */
let asked: { readonly host: string; readonly answer: Answer }[]
beforeEach(() => {
  asked = []
  vi.useFakeTimers()
  vi.spyOn(dns, 'lookup').mockImplementation(((host: string, _: object, answer: Answer) => {
    asked.push({ host, answer })
  }) as unknown as typeof dns.lookup)
})
afterEach(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
})

const notFound = Object.assign(new Error('getaddrinfo EAI_AGAIN'), { code: 'EAI_AGAIN' })

/** What a dial gets to hear, in time. */
function dial(host: string): unknown[] {
  const heard: unknown[] = []
  lookup(host, {}, (error, address) => void heard.push(error?.code ?? address))
  return heard
}

const hosts = (): readonly string[] => asked.map(({ host }) => host)

// Broken: each attempt to reach a peer whose name server was gone held another thread, and healthy nodes did not find each other.
test('a name is asked for once at a time, however often it is dialled meanwhile', () => {
  const dials = [dial('a.one'), dial('a.one'), dial('b.one')]
  expect(hosts()).toEqual(['a.one', 'b.one'])
  asked[0]!.answer(null, '10.0.0.1', 4)
  expect(dials).toEqual([['10.0.0.1'], ['10.0.0.1'], []])
})

test('names that took long last time are asked for one after the other, and hold up nobody else', () => {
  for (const host of ['a.two', 'b.two', 'c.two']) {
    const heard = dial(host)
    vi.advanceTimersByTime(5000)
    asked.shift()!.answer(notFound)
    expect(heard).toEqual(['EAI_AGAIN'])
  }
  const again = ['a.two', 'b.two', 'c.two'].map(dial)
  const healthy = dial('d.two')
  expect(hosts()).toEqual(['a.two', 'd.two'])
  asked[1]!.answer(null, '10.0.0.4', 4)
  expect(healthy).toEqual(['10.0.0.4'])
  asked[0]!.answer(null, '10.0.0.1', 4)
  expect(hosts()).toEqual(['a.two', 'd.two', 'b.two'])
  asked[2]!.answer(notFound)
  asked[3]!.answer(null, '10.0.0.3', 4)
  expect(again).toEqual([['10.0.0.1'], ['EAI_AGAIN'], ['10.0.0.3']])
})

test('a name that is not known for a moment does not wait behind one whose server is gone', () => {
  dial('gone.four')
  vi.advanceTimersByTime(5000)
  asked.shift()!.answer(notFound)
  dial('moved.four')
  asked.shift()!.answer(notFound)
  dial('gone.four')
  const again = dial('moved.four')
  expect(hosts()).toEqual(['gone.four', 'moved.four'])
  asked[1]!.answer(null, '10.0.0.9', 4)
  expect(again).toEqual(['10.0.0.9'])
})

test('what a name led to before serves while it takes long to ask, and when that fails', () => {
  dial('a.three')
  asked.shift()!.answer(null, '10.0.0.1', 4)
  const late = dial('a.three')
  expect(late).toEqual([])
  vi.advanceTimersByTime(500)
  expect(late).toEqual(['10.0.0.1'])
  // And no second question is asked for who comes then.
  const next = dial('a.three')
  expect(hosts()).toEqual(['a.three'])
  asked.shift()!.answer(notFound)
  expect([late, next]).toEqual([['10.0.0.1'], ['10.0.0.1']])
  // A new address takes its place.
  const moved = dial('a.three')
  asked.shift()!.answer(null, '10.0.0.2', 4)
  expect(moved).toEqual(['10.0.0.2'])
})
