/** Cursors and their index, against a plain list of all events. */

import * as fc from 'fast-check'
import { describe, expect, test, vi } from 'vitest'
import { PositionError } from '../../../src/machines/api/errors.ts'
import { Cursor, CursorIndex } from '../../../src/machines/watch/cursor.ts'
import { History, type StoredEvent } from '../../../src/machines/watch/history.ts'
import { range } from '../../cluster/helpers.ts'
import { countCalls } from '../../support/count-calls.ts'

type Selector = { readonly key: string } | { readonly prefix: string }

/** The approximate size of an event in the history. */
const eventBytes = 210

/** The events of a cluster, and the history that one member has of them. */
class TestFeed {
  readonly name = 'machine'
  readonly history: History
  readonly cursors = new CursorIndex()
  /** The event with the sequence number 1 comes first. */
  readonly events: StoredEvent[] = []

  constructor(retainedEvents: number) {
    this.history = new History(retainedEvents * eventBytes)
  }

  emit(key: string): void {
    this.history.append(this.#record(key))
    this.cursors.emitted(key, this.history.last)
  }

  /** Restores the snapshot of a member that has applied `missedKeys`, and retains that many events. */
  restore(missedKeys: readonly string[], retainedEvents: number): void {
    const firstMissed = this.history.last + 1
    for (const key of missedKeys) this.#record(key)
    this.history.restore(this.events.length, this.events.slice(-retainedEvents))
    this.cursors.restored(this.history, firstMissed)
  }

  /** A member's watcher skips other keys as soon as it is resumed. A client's watcher does so later. */
  open(selector: Selector, side: 'member' | 'client', onResume = (): void => {}): Cursor {
    const cursor: Cursor = new Cursor(this, selector, () => {
      if (side === 'member') cursor.skipOtherKeys()
      onResume()
    })
    return cursor
  }

  /** Opens a cursor that waits for the next event. */
  openWaiting(...options: Parameters<TestFeed['open']>): Cursor {
    const cursor = this.open(...options)
    cursor.resume(this.history.last + 1)
    cursor.skipOtherKeys()
    return cursor
  }

  #record(key: string): StoredEvent {
    const event = { key, data: '', revision: this.events.length + 1, timestamp: 0, version: 1 }
    this.events.push(event)
    return event
  }
}

/** The maps of the index are private, but only an empty index handles an event without a lookup. */
function isEmpty(cursors: CursorIndex): boolean {
  return countCalls(Map.prototype, 'get', () => cursors.emitted('a', 1)) === 0
}

describe.each(['member', 'client'] as const)('the cursors of a %s', (side) => {
  const count = 200
  const selectors = {
    key: (i: number) => ({ key: `watched/${i}/` }),
    prefix: (i: number) => ({ prefix: `watched/${i}/` }),
  }

  describe.each(['key', 'prefix'] as const)('with a %s', (kind) => {
    function startWatching() {
      const feed = new TestFeed(100_000)
      const cursors = range(count).map((i) => feed.openWaiting(selectors[kind](i), side))
      return { feed, cursors, reads: vi.spyOn(feed.history, 'at').mock.calls }
    }

    test('do not search the events after their last event', () => {
      const { feed, cursors, reads } = startWatching()
      for (const i of range(count)) feed.emit(`watched/${i}/`)
      for (const _ of range(count)) feed.emit('other')

      expect(cursors.map((cursor) => cursor.take())).toEqual(range(count).map((i) => i + 1))
      expect(cursors.every((cursor) => cursor.isWaiting)).toBe(true)
      expect(reads.length).toBeLessThanOrEqual(2 * count)
    })

    test('share one search of the events in a snapshot', () => {
      const { feed, cursors, reads } = startWatching()
      feed.restore([...range(count).map(() => 'other'), 'watched/0/'], Infinity)

      expect(cursors.flatMap((cursor) => cursor.take() ?? [])).toEqual([count + 1])
      expect(reads.length).toBeLessThanOrEqual(2 * count)
    })

    test('are not resumed again while their consumers do not read', () => {
      const feed = new TestFeed(100_000)
      const onResume = vi.fn<() => void>()
      feed.openWaiting(selectors[kind](0), side, onResume)
      feed.emit('watched/0/')
      onResume.mockClear()
      const at = vi.spyOn(feed.history, 'at')

      for (const _ of range(count)) feed.emit('watched/0/')
      expect([onResume.mock.calls, at.mock.calls]).toEqual([[], []])
    })

    test('expire if a snapshot lacks a missed event', () => {
      const { feed, cursors } = startWatching()
      feed.restore(['other', 'other'], 1)
      for (const cursor of cursors) expect(() => cursor.take()).toThrow(PositionError)
    })
  })

  test('return each selected event once and in order, or expire, and leave the index when closed', async () => {
    const property = fc.property(fc.constantFrom(3, 10, 1000), steps, (retainedEvents, list) => {
      const model = new Model(new TestFeed(retainedEvents), side)
      for (const next of list) model.perform(next)
      model.finish()
    })
    await fc.assert(property, { numRuns: 1000 })
  })
})

const key = fc.constantFrom('a', 'ab', 'abc', 'b', 'ba', 'c')

const step = fc.oneof(
  { weight: 4, arbitrary: fc.record({ type: fc.constant('emit'), key }) },
  {
    weight: 3,
    arbitrary: fc.record({
      type: fc.constant('open'),
      selector: fc.oneof(fc.record({ key }), fc.record({ prefix: fc.constantFrom('', 'a', 'ab', 'b') })),
      /** The number of existing events before which the cursor starts. */
      behind: fc.constantFrom(0, 0, 1, 5),
    }),
  },
  { weight: 4, arbitrary: fc.record({ type: fc.constant('read'), reader: fc.nat() }) },
  { weight: 1, arbitrary: fc.record({ type: fc.constant('close'), reader: fc.nat() }) },
  {
    weight: 2,
    arbitrary: fc.record({
      type: fc.constant('restore'),
      missedKeys: fc.array(key, { maxLength: 6 }),
      /** Stands for the option `history.maxBytes` of the member that has taken the snapshot. */
      retainedEvents: fc.constantFrom(1, 3, 1000),
    }),
  },
)

const steps = fc.array(step, { maxLength: 50, size: 'max' })

interface Reader {
  readonly cursor: Cursor
  readonly selector: Selector
  /** The sequence number of the first event that the reader has not passed. */
  next: number
  /** Whether the reader has certainly learned that no existing event is left for it. */
  isCaughtUp: boolean
}

/** Compares what each cursor returns with the list of all events. */
class Model {
  readonly #feed: TestFeed
  readonly #side: 'member' | 'client'
  readonly #readers: Reader[] = []

  constructor(feed: TestFeed, side: 'member' | 'client') {
    this.#feed = feed
    this.#side = side
  }

  perform(next: typeof step extends fc.Arbitrary<infer Step> ? Step : never): void {
    const feed = this.#feed
    if (next.type === 'emit') {
      const idle = this.#readers.filter((reader) => reader.isCaughtUp)
      feed.emit(next.key)
      for (const reader of idle) this.#passOtherKeys(reader)
    } else if (next.type === 'restore') {
      const firstMissed = feed.events.length + 1
      feed.restore(next.missedKeys, next.retainedEvents)
      for (const reader of this.#readers.filter(({ isCaughtUp }) => isCaughtUp)) {
        if (firstMissed >= feed.history.first) this.#passOtherKeys(reader)
        else reader.isCaughtUp = false
      }
    } else if (next.type === 'open') {
      this.#open(next.selector, Math.max(0, feed.events.length - next.behind))
    } else if (this.#readers.length > 0) {
      const reader = this.#readers[next.reader % this.#readers.length]!
      if (next.type === 'read') this.#read(reader)
      else this.#close(reader)
    }
  }

  /** Reads all remaining events, and closes the cursors. */
  finish(): void {
    for (const reader of this.#readers.slice()) {
      while (this.#read(reader));
      this.#close(reader)
    }
    expect(isEmpty(this.#feed.cursors)).toBe(true)
  }

  #open(selector: Selector, after: number): void {
    const { history } = this.#feed
    const cursor = this.#feed.open(selector, this.#side)
    if (after > 0 && after < history.first) {
      expect(() => cursor.resumeAfter(`${after}-${after}-0`)).toThrow(PositionError)
      return
    }
    cursor.resumeAfter(history.positionOf(after))
    this.#readers.push({ cursor, selector, next: after + 1, isCaughtUp: false })
  }

  /** Returns whether the cursor has returned an event. */
  #read(reader: Reader): boolean {
    const expected = this.#nextSelected(reader)
    // A consumer sleeps while its cursor waits, and would never read the event.
    if (expected !== null) expect(reader.cursor.isWaiting).toBe(false)

    let sequence: number | null
    try {
      sequence = reader.cursor.take()
    } catch (error) {
      expect(error).toMatchObject({ reason: 'expired' })
      expect(reader.next).toBeLessThan(this.#feed.history.first)
      return false
    }

    expect(sequence).toBe(expected)
    if (sequence !== null) {
      expect(this.#feed.history.at(sequence)).toBe(this.#feed.events[sequence - 1])
      reader.next = sequence + 1
    }
    this.#passOtherKeys(reader)
    return sequence !== null
  }

  #close(reader: Reader): void {
    reader.cursor.close()
    this.#readers.splice(this.#readers.indexOf(reader), 1)
  }

  /** The events of other keys that a reader has passed must not make that reader expire. */
  #passOtherKeys(reader: Reader): void {
    const selected = this.#nextSelected(reader)
    reader.next = selected ?? this.#feed.events.length + 1
    reader.isCaughtUp = selected === null
  }

  #nextSelected({ selector, next }: Reader): number | null {
    const index = this.#feed.events.findIndex(
      (event, i) =>
        i + 1 >= next &&
        ('key' in selector ? event.key === selector.key : event.key.startsWith(selector.prefix)),
    )
    return index === -1 ? null : index + 1
  }
}
