/**
 * The stream of events that the watchers of a client share. Each `RemoteWatcher` adds itself as a subscriber,
 * which sends a `watch` request to the member. This file tracks how far each subscriber has got, so that it
 * can repeat the request from there after a failover.
 *
 * A position identifies an event in the history of a machine, and is the same on every member.
 */

import { detach, type Encoded, fromReference } from '../common/encoding/encoded.ts'
import { type CallTime, revisionAt } from '../machines/watch/history.ts'
import type { MemberConnection } from './member-connection.ts'
import {
  decodeError,
  type EventBatch,
  eventWindow,
  type Progress,
  type PushedEvent,
  type Request,
} from './protocol.ts'

export interface Subscriber {
  readonly machine: string
  readonly request: Request
  readonly selection: { readonly key: string | undefined; readonly prefix: string | undefined }
  /** @param isLast - false if the same command has emitted a further event for this subscriber */
  onEvent(event: PushedEvent, isLast: boolean): void
  /** The subscriber has received all its events up to this position. */
  onProgress(position: string): void
  onError(error: Error): void
}

/** A subscriber receives the events after the position `after`. */
interface Position {
  readonly after: string
  /** When the application called `watch`. The member also sends the events from then up to `after`. */
  readonly since?: CallTime | undefined
}

/**
 * With `applied-state`, the subscriber starts after whatever the member has applied when it gets the request.
 */
export type Start = Position | 'applied-state'

interface Registration {
  readonly subscriber: Subscriber
  /** The id of the latest `watch` request, or `null` if the client had no connection to send one. */
  readonly requestId: number | null
  /**
   * Where a repeated request would start. After a request for the `applied-state`, that is `unknown` until
   * the member has reported a position, with an event or with `Progress`.
   */
  start: Start | 'unknown'
}

export class Subscription {
  readonly #registrations = new Map<Subscriber, Registration>()
  /** The registrations whose requests were sent on the current connection. */
  readonly #byRequestId = new Map<number, Registration>()
  #connection: MemberConnection | null = null
  /** The total length of the batches of events that the client has not acknowledged. See `eventWindow`. */
  #unacknowledgedLength = 0
  #pins = 0

  /**
   * Returns whether the client may leave a healthy member (`placement.ts`) for one that has applied the
   * commands up to number `revision`. That member would refuse a subscriber with a later position.
   */
  canMove(revision: number): boolean {
    const canResume = ({ start }: Registration): boolean =>
      isPosition(start) && revisionAt(start.after) <= revision
    return this.#pins === 0 && [...this.#registrations.values()].every(canResume)
  }

  /**
   * Keeps the client from moving until `ended` is aborted. A watcher fails if its position leaves the history
   * while the client reconnects, and a move must not cause a failure.
   */
  pin(ended: AbortSignal): void {
    this.#pins++
    ended.addEventListener('abort', () => this.#pins--)
  }

  add(subscriber: Subscriber, start: Start): void {
    const { request, machine, selection } = subscriber
    const position = isPosition(start) ? start : undefined
    const value = JSON.stringify([machine, { ...selection, after: position?.after }])
    // A `watch` request gets a response only if it fails.
    const onResponse = (_: unknown, error: Encoded): void => {
      this.delete(subscriber)
      subscriber.onError(decodeError(error))
    }
    const requestId =
      this.#connection?.send({ ...request, since: position?.since }, value, onResponse) ?? null

    const registration: Registration = { subscriber, requestId, start }
    this.#registrations.set(subscriber, registration)
    if (requestId === null) return
    this.#byRequestId.set(requestId, registration)
    if (start === 'applied-state') registration.start = 'unknown'
  }

  delete(subscriber: Subscriber): void {
    const requestId = this.#registrations.get(subscriber)?.requestId ?? null
    this.#registrations.delete(subscriber)
    if (requestId === null) return
    this.#byRequestId.delete(requestId)
    this.#connection?.cancel(requestId)
    this.#connection?.forget(requestId)
  }

  /**
   * Repeats the requests of all subscribers on a new connection. `null` means that the connection has ended.
   */
  setConnection(connection: MemberConnection | null): void {
    this.#connection = connection
    this.#byRequestId.clear()
    this.#unacknowledgedLength = 0
    if (connection === null) return
    connection.onEvents = (batch) => this.#deliver(batch)
    connection.onProgress = (text) => this.#advancePositions(JSON.parse(text) as Progress)
    for (const { subscriber, start } of this.#registrations.values()) {
      // A new start from the applied state would silently skip the events since the first start.
      if (start === 'unknown') {
        this.#registrations.delete(subscriber)
        subscriber.onError(new Error('The connection has ended before the watcher had a position'))
      } else this.add(subscriber, start)
    }
  }

  #deliver(batch: Encoded): void {
    const [text, attachments] = detach(batch)
    const { events: sent, deliveries } = JSON.parse(text) as EventBatch
    const events = sent.map(([position, data, version, row]): PushedEvent => {
      const event = fromReference(data, attachments)
      return [position, event, version, row === undefined ? undefined : fromReference(row, attachments)]
    })

    for (const [requestId, index, continues] of deliveries) {
      const registration = this.#byRequestId.get(requestId)
      if (registration === undefined) continue
      const event = events[index] as PushedEvent
      registration.start = { after: event[0] }
      registration.subscriber.onEvent(event, continues !== true)
    }

    // Acknowledging each quarter of the window lets the member keep sending.
    this.#unacknowledgedLength += batch.length
    if (this.#unacknowledgedLength < eventWindow / 4) return
    this.#connection?.acknowledge(this.#unacknowledgedLength)
    this.#unacknowledgedLength = 0
  }

  /**
   * Moves each subscriber that has all its events to the latest position. A member keeps only recent events,
   * so a subscriber that selects none of them could otherwise not resume after a failover.
   */
  #advancePositions(progress: Progress): void {
    const positions = new Map(progress.positions)
    const behind = new Set(progress.behind)
    for (const [requestId, registration] of this.#byRequestId) {
      // The member has not received this request yet, or has yet to send some of its events.
      if (requestId > progress.lastId || behind.has(requestId)) continue
      const after = positions.get(registration.subscriber.machine) as string
      registration.start = { after }
      registration.subscriber.onProgress(after)
    }
  }
}

function isPosition(start: Registration['start']): start is Position {
  return typeof start === 'object'
}
