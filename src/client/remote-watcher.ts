/**
 * The stream that a client's `watch` returns. It determines where to start, subscribes (`subscription.ts`),
 * and queues the events until the application reads them.
 *
 * A watcher with a full queue is paused: it leaves the subscription, so that it delays no other watcher. It
 * subscribes again once the application has emptied the queue.
 */

import { onAbort } from '../common/async.ts'
import type { Clock } from '../common/clock.ts'
import { withoutBarrier, type Watched, type WatchOptions } from '../machines/api/watch.ts'
import { convertEvent, type EventVersions } from '../machines/watch/conversion.ts'
import { type CallTime, eventOf, revisionAt } from '../machines/watch/history.ts'
import { WatchStream } from '../machines/watch/watch-stream.ts'
import { checkWatchOptions } from '../machines/watch/watchers.ts'
import type { Calls } from './calls.ts'
import { eventWindow, type PushedEvent } from './protocol.ts'
import type { Start, Subscriber, Subscription } from './subscription.ts'

/** How often a waiting watcher with `failIfStale` checks whether the client has lost its member. */
const stalenessCheckMs = 500
/** A whole `eventWindow` may arrive before even a fast consumer runs. */
const maxQueuedCharacters = 2 * eventWindow

/** The parts of the client that its watchers use. */
export interface RemoteSource {
  readonly clock: Clock
  readonly calls: Calls
  readonly subscription: Subscription
  /** Returns the present moment, as far as the client knows it. */
  callTime(): CallTime
  /** Returns the error for `failIfStale`, or `null`. */
  staleness(): Error | null
  /**
   * Calls `listener` once the client has stopped: with `null` after `close()`, and otherwise with the error.
   */
  onEnd(listener: (error: Error | null) => void): () => void
}

export class RemoteWatcher extends WatchStream<Watched<unknown>> {
  readonly #source: RemoteSource
  readonly #definition: EventVersions
  readonly #subscriber: Subscriber
  readonly #failsIfStale: boolean
  readonly #queue: [event: PushedEvent, isLast: boolean][] = []
  #queuedCharacters = 0
  #isPaused = false
  /** Ends the stream after the queued events. */
  #failure: Error | null = null

  constructor(source: RemoteSource, machine: string, definition: EventVersions, options: WatchOptions) {
    super(machine)
    checkWatchOptions(options)
    const { after, key, prefix, signal, failIfStale = false } = options
    const { calls, subscription } = source
    const versions = { minVersion: definition.minVersion, version: definition.version }

    this.#source = source
    this.#definition = definition
    this.#failsIfStale = failIfStale
    this.#subscriber = {
      machine,
      request: { type: 'watch', ...versions },
      selection: { key, prefix },
      onEvent: (event, isLast) => this.#enqueue(event, isLast),
      onError: (error) => {
        this.#failure = error
        this.notify()
      },
    }

    const abort = (): void => this.end(null)
    const unsubscribe = source.onEnd((error) => this.end(error))
    const ignoreAbort = onAbort(signal, abort)
    this.ended.addEventListener('abort', () => {
      subscription.delete(this.#subscriber)
      unsubscribe()
      ignoreAbort()
    })

    if (signal?.aborted === true) {
      abort()
    } else if (withoutBarrier in options) {
      // The built-in machines replace such a watcher unnoticed if it fails, so it needs no pin.
      this.#subscribe(after === undefined ? 'applied-state' : { after })
    } else {
      subscription.pin(this.ended)
      // The member's position may be after events that other processes cause from now on. Without `after`,
      // `since` therefore extends the stream backward to this moment.
      const since = after === undefined ? source.callTime() : undefined
      // The member catches up before it responds with its position. That is needed even with `after`, which
      // may come from a member that is ahead of the client's member.
      calls
        .call({ type: 'position', ...versions }, [machine], { signal: this.ended, timeoutMs: Infinity })
        .then((present) =>
          this.#subscribe({ after: after === undefined ? (present as string) : after, since }),
        )
        .catch((error: unknown) => this.end(error))
    }
  }

  async next(): Promise<IteratorResult<Watched<unknown>>> {
    while (!this.ended.aborted) {
      const item = this.#queue.shift()
      if (item === undefined) await this.#wait()
      else {
        const [event, isLast] = item
        const [position, data, version, row] = event
        this.#queuedCharacters -= lengthOf(event)
        if (this.#isPaused && this.#queue.length === 0) this.#subscribe({ after: position })
        try {
          const revision = revisionAt(position)
          const watched = { event: eventOf({ data, row }), position, revision, isLast, version }
          return { done: false, value: convertEvent(this.#definition, watched) }
        } catch (error) {
          this.end(error)
        }
      }
    }
    return this.finalResult()
  }

  #subscribe(start: Start): void {
    this.#isPaused = false
    if (!this.ended.aborted) this.#source.subscription.add(this.#subscriber, start)
  }

  #enqueue(event: PushedEvent, isLast: boolean): void {
    // The new event is not counted yet, because one large event is no sign of a slow consumer.
    this.#isPaused = this.#queuedCharacters > maxQueuedCharacters
    if (this.#isPaused) this.#source.subscription.delete(this.#subscriber)
    this.#queue.push([event, isLast])
    this.#queuedCharacters += lengthOf(event)
    this.notify()
  }

  /** Waits for a change while the queue is empty, or ends the stream if the watcher has failed. */
  async #wait(): Promise<void> {
    const error = this.#failure ?? (this.#failsIfStale ? this.#source.staleness() : null)
    if (error !== null) return this.end(error)
    if (!this.#failsIfStale) return this.changed()
    const cancel = this.#source.clock.setTimer(stalenessCheckMs, () => this.notify())
    return this.changed().finally(cancel)
  }
}

function lengthOf([position, data, , row = '']: PushedEvent): number {
  return position.length + data.length + row.length
}
