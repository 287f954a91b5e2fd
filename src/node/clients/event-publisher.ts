/**
 * Pushes events to the watchers of one client. The watchers share one **window**, which limits the
 * unacknowledged events (event-window.ts), so that events cannot fill the connection and delay the responses
 * to calls. Events that do not fit stay in their machine's history, a bounded list of recent events, in which
 * each watcher has a position.
 */

import {
  type Channel,
  encodeError,
  encodeMessage,
  type EventBatch,
  type Progress,
} from '../../client/protocol.ts'
import { overloadedError } from '../../common/api/errors.ts'
import { attach, type Encoded, toReference } from '../../common/encoding/encoded.ts'
import { sleep } from '../../common/time/async.ts'
import type { Clock } from '../../common/time/clock.ts'
import type { TimeSlice } from '../../common/time/time-slice.ts'
import type { WatchOptions } from '../../machines/api/watch.ts'
import { assertKnownEvent, type EventVersions } from '../../machines/watch/conversion.ts'
import { Cursor, type Feed } from '../../machines/watch/cursor.ts'
import { type CallTime, sequenceOf, type StoredEvent } from '../../machines/watch/history.ts'
import { checkWatchOptions } from '../../machines/watch/watchers.ts'
import { EventWindow, maxEventWeight } from './event-window.ts'

const maxWatcherBytes = 32 * 2 ** 20
/** The approximate memory of a watcher in bytes, without its key or prefix. */
const watcherOverhead = 512
/** The approximate length of a delivery or a position in a batch. */
const itemLength = 24

interface Watcher {
  readonly cursor: Cursor
  /** @throws RefusedError if the client would misread the event */
  readonly checkVersion: (event: StoredEvent) => void
}

export class EventPublisher {
  readonly #channel: Channel
  readonly #slice: TimeSlice
  readonly #clock: Clock
  readonly #window: EventWindow
  /** By the id of the `watch` request. */
  readonly #watchers = new Map<number, Watcher>()
  /** The machines that the client has watched. */
  readonly #feeds = new Set<Feed>()
  /** The watchers that may have unsent events, in the order of their turns. */
  readonly #behind = new Set<number>()
  /** The id of the latest accepted `watch` request. */
  #lastId = 0
  #bytes = 0
  #isPublishing = false
  #lastSentProgress = ''

  constructor(channel: Channel, slice: TimeSlice, clock: Clock) {
    this.#channel = channel
    this.#slice = slice
    this.#clock = clock
    this.#window = new EventWindow(clock)
  }

  /** The memory of the watchers, approximately. */
  get bytes(): number {
    return this.#bytes
  }

  /**
   * @param version - the version of the client's definition of the machine
   * @param since - when the client called `watch`. The watcher also gets the events since then, even those
   * before `options.after`
   * @throws OptionsError, PositionError, or RefusedError if the client has too many watchers
   */
  add(
    id: number,
    feed: Feed & { readonly machine: EventVersions },
    version: number,
    options: WatchOptions,
    since?: CallTime,
  ): void {
    checkWatchOptions(options)
    this.delete(id)
    if (this.#bytes >= maxWatcherBytes) {
      throw overloadedError(
        `Cannot watch ${feed.name}, because the client has ${this.#watchers.size} watchers`,
      )
    }
    const cursor = new Cursor(feed, options, () => {
      this.#behind.add(id)
      if (!this.#isPublishing) void this.#publish()
    })
    if (options.after === undefined) cursor.resume(feed.history.last + 1)
    else cursor.resumeAfter(options.after)
    if (since !== undefined) cursor.resume(feed.history.firstSince(since, sequenceOf(options.after) ?? 0))
    // The client pauses a watcher whose queue is full, and later resumes it with `after`. If it pauses again,
    // the events in flight are wasted, so the window returns to its initial size.
    if (options.after !== undefined) this.#window.reset()
    const checkVersion = (event: StoredEvent): void => assertKnownEvent(feed.machine, version, event)
    this.#watchers.set(id, { cursor, checkVersion })
    this.#feeds.add(feed)
    this.#bytes += sizeOf(cursor)
    this.#lastId = id
  }

  delete(id: number): void {
    const cursor = this.#watchers.get(id)?.cursor
    if (cursor === undefined) return
    cursor.close()
    this.#watchers.delete(id)
    this.#behind.delete(id)
    this.#bytes -= sizeOf(cursor)
  }

  close(): void {
    for (const id of this.#watchers.keys()) this.delete(id)
  }

  /** Records that the client has received batches of this total length. */
  acknowledge(length: number): void {
    this.#window.acknowledge(length)
    if (!this.#isPublishing) void this.#publish()
  }

  /**
   * Sends the latest position of each watched machine. The position of a watcher that gets no events would
   * otherwise drop out of the history, and the watcher could not continue on another member.
   */
  reportProgress(): void {
    if (this.#watchers.size === 0) return
    const progress = JSON.stringify({
      positions: Array.from(this.#feeds, ({ name, history }) => [name, history.positionOf(history.last)]),
      lastId: this.#lastId,
      behind: [...this.#behind],
    } satisfies Progress)
    if (progress !== this.#lastSentProgress) this.#channel.send(encodeMessage({ type: 'progress' }, progress))
    this.#lastSentProgress = progress
  }

  async #publish(): Promise<void> {
    this.#isPublishing = true
    // The node may be applying entries. Waiting for a microtask lets their events share a batch.
    await Promise.resolve()
    while (this.#behind.size > 0 && !this.#window.isFull) {
      const room = this.#window.room(this.#channel.queuedBytes)
      // Polls, because a channel does not report that its queue has drained.
      if (room <= 0) await sleep(this.#clock, 1)
      else if (this.#slice.isOver()) await this.#slice.next()
      else this.#sendBatch(room)
    }
    this.#isPublishing = false
  }

  /** Takes one event of each watcher in turn, so that a busy watcher does not delay a quiet one. */
  #sendBatch(maxLength: number): void {
    const batch: EventBatch = { events: [], deliveries: [] }
    const attachments: Uint8Array[] = []
    // An event that several watchers select is sent once. This is its index in `batch.events`.
    const indexes = new Map<StoredEvent, number>()
    const errors: Encoded[] = []
    let room = maxLength
    // The window also limits the number of events, by counting each as at most `maxEventWeight` long. This is
    // the length that it leaves uncounted.
    let excessLength = 0
    // The iterator of a set also visits the ids that are added again.
    for (const id of this.#behind) {
      const watcher = this.#watchers.get(id) as Watcher
      const { cursor } = watcher
      const sequence = this.#take(id, watcher, errors)
      if (sequence !== null) {
        const { history } = cursor.feed
        const event = history.at(sequence) as StoredEvent
        if (!indexes.has(event)) {
          indexes.set(event, batch.events.length)
          const { data, row, version } = event
          const pushed = [history.positionOf(sequence), toReference(data, attachments), version] as const
          // The event of a map carries its value separately, as `row`.
          batch.events.push(row === undefined ? pushed : [...pushed, toReference(row, attachments)])
          const length = data.length + (row?.length ?? 0)
          room -= itemLength + length
          excessLength += Math.max(0, length - maxEventWeight)
        }
        const index = indexes.get(event) as number
        // `true` tells the client that the next event of this watcher is from the same command.
        batch.deliveries.push(cursor.isLast(event) ? [id, index] : [id, index, true])
        room -= itemLength
      }
      if (room <= 0 || this.#slice.isOver()) break
    }
    if (batch.events.length > 0) {
      const value = attach(JSON.stringify(batch), attachments)
      this.#window.recordSent(value.length, value.length - excessLength)
      this.#channel.send(encodeMessage({ type: 'events' }, value))
    }
    // The client drops the events of a watcher that has failed, so the errors follow the batch.
    for (const error of errors) this.#channel.send(error)
  }

  /**
   * Returns the sequence number of the watcher's next event, if any. Ends a watcher that fails, and adds its
   * response to `errors`.
   */
  #take(id: number, { cursor, checkVersion }: Watcher, errors: Encoded[]): number | null {
    this.#behind.delete(id)
    try {
      const sequence = cursor.take()
      if (sequence !== null) checkVersion(cursor.feed.history.at(sequence) as StoredEvent)
      if (!cursor.isWaiting) this.#behind.add(id)
      return sequence
    } catch (error) {
      this.delete(id)
      errors.push(encodeMessage({ id, outcome: 'error' }, encodeError(error)))
      return null
    }
  }
}

/** A character takes up to two bytes. */
function sizeOf({ selector }: Cursor): number {
  return watcherOverhead + 2 * selector.length
}
