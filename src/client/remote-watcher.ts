/**
 * The stream that a client's `watch` returns. It determines where to start, subscribes (`subscription.ts`),
 * and queues the events until the application reads them.
 *
 * A watcher with a full queue is paused: it leaves the subscription, so that it delays no other watcher. It
 * subscribes again once the application has emptied the queue.
 */

import { onAbort } from '../common/time/async.ts'
import type { Clock } from '../common/time/clock.ts'
import { withoutBarrier, type Watched, type WatchOptions } from '../machines/api/watch.ts'
import { BaseWatcher } from '../machines/watch/base-watcher.ts'
import { convertEvent, type EventVersions } from '../machines/watch/conversion.ts'
import { eventOf, revisionAt } from '../machines/watch/history.ts'
import { checkWatchOptions } from '../machines/watch/watchers.ts'
import type { Calls } from './calls.ts'
import type { ClientLifecycle } from './lifecycle.ts'
import type { Link } from './link.ts'
import { eventWindow, type PushedEvent } from './protocol.ts'
import type { Start, Subscriber, Subscription } from './subscription.ts'

/** How often a waiting watcher with `failIfStale` checks whether the client has lost its member. */
const stalenessCheckMs = 500
/**
 * A watcher is paused above this length. The limit exceeds `eventWindow`, the characters that a member may
 * initially send unacknowledged, because those can arrive before even a fast consumer runs.
 */
const maxQueuedCharacters = 2 * eventWindow

/** `isLast` marks this watcher's last event from one command. */
type QueuedEvent = [event: PushedEvent, isLast: boolean]

/** The parts of the client that its watchers use. */
export interface RemoteSource {
  readonly clock: Clock
  readonly calls: Calls
  readonly subscription: Subscription
  readonly link: Pick<Link, 'callTime' | 'staleness'>
  readonly lifecycle: Pick<ClientLifecycle, 'onStop'>
}

export class RemoteWatcher extends BaseWatcher<Watched<unknown>> {
  readonly #source: RemoteSource
  readonly #definition: EventVersions
  readonly #subscriber: Subscriber
  readonly #failsIfStale: boolean
  readonly #queue: QueuedEvent[] = []
  #queuedCharacters = 0
  #isPaused = false
  /** The point in the machine's history up to which the application has read its events. */
  #position: string | undefined
  /** A position that the member has reported after the queued events. It becomes `#position` after them. */
  #progress: string | null = null
  /** Ends the stream after the queued events. */
  #failure: Error | null = null

  constructor(source: RemoteSource, machine: string, definition: EventVersions, options: WatchOptions) {
    super(machine)
    checkWatchOptions(options)
    const { key, prefix, signal, failIfStale = false } = options
    const { minVersion, version } = definition

    this.#source = source
    this.#definition = definition
    this.#failsIfStale = failIfStale
    this.#position = options.after
    this.#subscriber = {
      machine,
      request: { type: 'watch', minVersion, version },
      selection: { key, prefix },
      onEvent: (event, isLast) => this.#enqueue(event, isLast),
      onProgress: (position) => {
        if (this.#queue.length === 0) this.#position = position
        else this.#progress = position
      },
      onError: (error) => {
        this.#failure = error
        this.notify()
      },
    }

    // After `close()`, the failure is `null`, so the stream ends without an error.
    const ignoreStop = source.lifecycle.onStop((failure) => this.end(failure))
    const ignoreAbort = onAbort(signal, () => this.end(null))
    this.ended.addEventListener('abort', () => {
      source.subscription.delete(this.#subscriber)
      ignoreStop()
      ignoreAbort()
    })

    if (signal?.aborted === true) this.end(null)
    else this.#start(options)
  }

  /** Subscribes for the first time, normally after asking the member for its present position. */
  #start(options: WatchOptions): void {
    const { calls, subscription, link } = this.#source
    const { machine, request } = this.#subscriber
    const { after } = options
    // With this hidden option, the watchers of the built-in machines skip that request.
    if (withoutBarrier in options) return this.#subscribe(after === undefined ? 'applied-state' : { after })

    // Keep the client from leaving a healthy member: the watcher fails if its next event is dropped from the
    // history while the client reconnects. The built-in machines replace a failed watcher instead.
    subscription.pin(this.ended)

    // Without `after`, the stream starts at the member's present position. Other processes may cause events
    // before the member responds, so `since` extends the stream backward to this moment.
    const since = after === undefined ? link.callTime() : undefined
    // The member catches up with the leader before it responds. That is needed even with `after`, which may
    // come from a member that is further ahead.
    calls
      .call({ ...request, type: 'position' }, [machine], { signal: this.ended, timeoutMs: Infinity })
      .then((present) => this.#subscribe({ after: after === undefined ? (present as string) : after, since }))
      .catch((error: unknown) => this.end(error))
  }

  get position(): string | undefined {
    return this.#position
  }

  /** Yields the first queued event, or waits for one. A failed conversion ends the stream there. */
  async next(): Promise<IteratorResult<Watched<unknown>>> {
    while (!this.ended.aborted && this.#queue.length === 0) await this.#wait()
    if (this.ended.aborted) return this.finalResult()

    const [[position, data, version, row], isLast] = this.#dequeue()
    try {
      const revision = revisionAt(position)
      const watched = { event: eventOf({ data, row }), position, revision, isLast, version }
      const value = convertEvent(this.#definition, watched)
      // The position moves only after the conversion, so that it stays before an event that fails.
      this.#position = this.#queue.length === 0 ? (this.#progress ?? position) : position
      return { done: false, value }
    } catch (error) {
      this.end(error)
      return this.finalResult()
    }
  }

  #subscribe(start: Start): void {
    this.#isPaused = false
    if (!this.ended.aborted) this.#source.subscription.add(this.#subscriber, start)
  }

  #enqueue(event: PushedEvent, isLast: boolean): void {
    // The new event is not counted yet, because one large event is no sign of a slow consumer.
    if (this.#queuedCharacters > maxQueuedCharacters) {
      this.#isPaused = true
      this.#source.subscription.delete(this.#subscriber)
    }
    this.#queue.push([event, isLast])
    this.#progress = null
    this.#queuedCharacters += lengthOf(event)
    this.notify()
  }

  /** Removes the first event. If no other is queued, a paused watcher subscribes again, after that event. */
  #dequeue(): QueuedEvent {
    const [event, isLast] = this.#queue.shift() as QueuedEvent
    const [position] = event
    this.#queuedCharacters -= lengthOf(event)
    if (this.#isPaused && this.#queue.length === 0) this.#subscribe({ after: position })
    return [event, isLast]
  }

  /** Waits for a change while the queue is empty, or ends the stream if the watcher has failed. */
  async #wait(): Promise<void> {
    const error = this.#failure ?? (this.#failsIfStale ? this.#source.link.staleness() : null)
    if (error !== null) return this.end(error)
    if (!this.#failsIfStale) return this.changed()
    const cancel = this.#source.clock.setTimer(stalenessCheckMs, () => this.notify())
    return this.changed().finally(cancel)
  }
}

function lengthOf([position, data, , row = '']: PushedEvent): number {
  return position.length + data.length + row.length
}
