/**
 * The stream of events that the watchers of a client share. After a failover, each watcher continues from its
 * position.
 */

import { detach, type Encoded, fromReference } from '../common/encoded.ts'
import type { CallTime } from '../machines/watch/history.ts'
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
  /** @param isLast - whether the event is the last one of its command that the subscriber has selected */
  onEvent(event: PushedEvent, isLast: boolean): void
  onError(error: Error): void
}

interface Registration {
  /** The id of the latest `watch` request, or 0 if none has been sent for lack of a connection. */
  id: number
  /** The subscriber has received all its events up to this position. */
  after: string | undefined
  /** While this is set, the subscriber also awaits the events between its call and `after`. */
  since: CallTime | undefined
}

export class Subscription {
  readonly #registrations = new Map<Subscriber, Registration>()
  readonly #byId = new Map<number, Subscriber>()
  #connection: MemberConnection | null = null
  #unacknowledgedLength = 0
  /** The number of watchers that keep the client from moving. */
  #pins = 0

  /** Whether the client may leave a healthy member (`placement.ts`). */
  get canMove(): boolean {
    return this.#pins === 0 && [...this.#registrations.values()].every(({ after }) => after !== undefined)
  }

  /**
   * Keeps the client from moving until `ended` is aborted. A watcher fails if its position leaves the history
   * while the client reconnects, and a move must not cause a failure.
   */
  pin(ended: AbortSignal): void {
    this.#pins++
    ended.addEventListener('abort', () => this.#pins--)
  }

  /** @param after - with `undefined`, the subscriber starts from the applied state of the member */
  add(subscriber: Subscriber, after: string | undefined, since?: CallTime): void {
    const { request, machine, selection } = subscriber
    const value = JSON.stringify([machine, { ...selection, after }])
    // A `watch` request gets a response only if it fails.
    const id = this.#connection?.send({ ...request, since }, value, (_, error) => {
      this.delete(subscriber)
      subscriber.onError(decodeError(error))
    })
    this.#registrations.set(subscriber, { id: id ?? 0, after, since })
    if (id !== undefined) this.#byId.set(id, subscriber)
  }

  delete(subscriber: Subscriber): void {
    const registration = this.#registrations.get(subscriber)
    if (registration === undefined) return
    this.#registrations.delete(subscriber)
    this.#byId.delete(registration.id)
    this.#connection?.cancel(registration.id)
    this.#connection?.forget(registration.id)
  }

  setConnection(connection: MemberConnection | null): void {
    this.#connection = connection
    this.#byId.clear()
    this.#unacknowledgedLength = 0
    if (connection === null) return
    connection.onEvents = (batch) => this.#deliver(batch)
    connection.onProgress = (text) => this.#advancePositions(JSON.parse(text) as Progress)
    for (const [subscriber, { id, after, since }] of this.#registrations) {
      // A new start from the applied state would silently skip the events since the first start.
      if (id !== 0 && after === undefined) {
        this.#registrations.delete(subscriber)
        subscriber.onError(new Error('The connection has ended before the watcher had a position'))
      } else this.add(subscriber, after, since)
    }
  }

  #deliver(batch: Encoded): void {
    const [text, attachments] = detach(batch)
    const { events: sent, deliveries } = JSON.parse(text) as EventBatch
    const events = sent.map(([position, data, version, row]): PushedEvent => {
      const event = fromReference(data, attachments)
      return row === undefined
        ? [position, event, version]
        : [position, event, version, fromReference(row, attachments)]
    })
    for (const [id, index, continues] of deliveries) {
      const subscriber = this.#byId.get(id)
      if (subscriber === undefined) continue
      const registration = this.#registrations.get(subscriber) as Registration
      const event = events[index] as PushedEvent
      registration.after = event[0]
      registration.since = undefined
      subscriber.onEvent(event, continues !== true)
    }
    this.#unacknowledgedLength += batch.length
    if (this.#unacknowledgedLength < eventWindow / 4) return
    this.#connection?.acknowledge(this.#unacknowledgedLength)
    this.#unacknowledgedLength = 0
  }

  #advancePositions(progress: Progress): void {
    const positions = new Map(progress.positions)
    const behind = new Set(progress.behind)
    for (const [{ machine }, registration] of this.#registrations) {
      if (registration.id > progress.lastId || behind.has(registration.id)) continue
      registration.after = positions.get(machine)
      registration.since = undefined
    }
  }
}
