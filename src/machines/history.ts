/**
 * The recent events of one machine. Every replica gives an event the same sequence number, and snapshots include the history,
 * so a watcher can resume on any member.
 */

import { encodeText } from '../codec/bytes.ts'
import { crc32 } from '../codec/crc32.ts'

/** The limits of a machine's history. The latest event is always retained. Members may have different limits. */
export interface HistoryOptions {
  /**
   * The maximum number of events.
   * @defaultValue 10,000
   */
  readonly maxEvents?: number | undefined
  /**
   * The maximum size of the encoded events, counted as one byte per character.
   * @defaultValue 8 MiB
   */
  readonly maxBytes?: number | undefined
}

interface StoredEvent {
  readonly key: string
  /** The encoded event, which later commands cannot change. */
  readonly text: string
  /** The revision and the timestamp of the command that emitted it. */
  readonly revision: number
  readonly timestamp: number
}

export interface StoredEvents {
  readonly keys: readonly string[]
  readonly texts: readonly string[]
  readonly revisions: readonly number[]
  readonly timestamps: readonly number[]
}

export const noEvents: StoredEvents = { keys: [], texts: [], revisions: [], timestamps: [] }

export class History {
  readonly #limits: { readonly maxEvents: number; readonly maxBytes: number }
  /** The retained events start at `#start`. The slots before it are empty. */
  #events: (StoredEvent | undefined)[] = []
  #start = 0
  #bytes = 0
  #last = 0

  constructor(limits: { readonly maxEvents: number; readonly maxBytes: number }) {
    this.#limits = limits
  }

  /** The sequence number of the latest event. The first event has number 1. */
  get last(): number {
    return this.#last
  }

  /** The sequence number of the oldest retained event. */
  get first(): number {
    return this.#last + 1 - (this.#events.length - this.#start)
  }

  /** Returns the retained events by column. A snapshot takes several times as long for an object as for its values. */
  save(): StoredEvents {
    const events = this.#events.slice(this.#start) as StoredEvent[]
    return {
      keys: events.map(({ key }) => key),
      texts: events.map(({ text }) => text),
      revisions: events.map(({ revision }) => revision),
      timestamps: events.map(({ timestamp }) => timestamp),
    }
  }

  /** Returns an event, if it is retained. */
  at(sequence: number): StoredEvent | undefined {
    return sequence < this.first ? undefined : this.#events[this.#start + sequence - this.first]
  }

  append(event: StoredEvent): void {
    const { maxEvents, maxBytes } = this.#limits
    const events = this.#events
    events.push(event)
    this.#last++
    this.#bytes += event.text.length
    for (let count = events.length - this.#start; count > 1; count--) {
      if (count <= maxEvents && this.#bytes <= maxBytes) break
      this.#bytes -= (events[this.#start] as StoredEvent).text.length
      events[this.#start++] = undefined
    }
    if (2 * this.#start < events.length) return
    this.#events = events.slice(this.#start)
    this.#start = 0
  }

  /** Replaces the history with events that end at the sequence number `last`. */
  restore(last: number, { keys, texts, revisions, timestamps }: StoredEvents): void {
    this.#events = []
    this.#start = 0
    this.#bytes = 0
    this.#last = last - keys.length
    for (const [i, key] of keys.entries())
      this.append({ key, text: texts[i], revision: revisions[i], timestamp: timestamps[i] } as StoredEvent)
  }

  /**
   * Returns the position after a retained event, or before the first one for 0.
   *
   * The sequence number alone is not enough. A cluster that is restored from a backup gives the numbers of the lost events to
   * new ones, and a watcher that had seen the lost events would silently skip the new ones. The revision and the checksum
   * identify the event itself, so they also reveal a position from another cluster or machine.
   */
  positionOf(sequence: number): string {
    if (sequence === 0) return '0'
    const { revision, timestamp, text } = this.at(sequence) as StoredEvent
    const checksum = crc32(encodeText(`${timestamp} ${text.slice(0, 256)}`))
    return `${sequence}-${revision}-${checksum.toString(36)}`
  }
}

/** Returns the sequence number in a position, or `null` if the position is malformed. */
export function sequenceOf(position: unknown): number | null {
  const isValid = typeof position === 'string' && /^(?:0|[1-9]\d{0,14}-\d+-\w+)$/.test(position)
  return isValid ? Number.parseInt(position, 10) : null
}
