/** One request of a caller: until when it is waited for, and what the caller hears when it is given up. */

import { assertPositive } from '../core/validate.ts'
import type { NodeId } from '../core/types.ts'
import type { Transport } from '../transport/transport.ts'
import { OutcomeUnknownError, RefusedError } from './errors.ts'
import type { Clock } from './ticker.ts'

/** Limits how long a request waits. */
export interface CallOptions {
  /** Stops waiting when aborted. A proposal that was already submitted may still be applied. */
  readonly signal?: AbortSignal | undefined
  /**
   * Timeout in milliseconds. Must be greater than 0.
   * @defaultValue {@link RaftNodeOptions.timeoutMs}
   */
  readonly timeoutMs?: number | undefined
}

/** Something that is waited for. */
export interface Pending {
  readonly deadline: number
  /** @param why - null if the time is over, else why the node stops */
  giveUp(why: unknown): void
}

/**
 * How often the signal of a question serves another one: in Node 20 each has a hidden class of its own, which slows down all that touches
 * it. Not for ever, since a transport may leave a listener on it, and of more than ten Node warns.
 */
const reuses = 7

/** The requests of a node that wait. Their time is looked at with every tick, which is exact enough and costs no timer for each. */
export class Calls {
  readonly #now: Clock
  readonly #usual: number
  /** What ends the listening to the signal of each, if it has one: a signal that is listened to lives on. */
  readonly #pending = new Map<Pending, (() => void) | null>()
  /** No deadline is before it. */
  #earliest = Infinity
  #stopped: Error | null = null
  /** Of questions that nobody gave up, each with the number of those that it has served. */
  readonly #spare: [AbortController, number][] = []

  constructor(now: Clock, usual: number) {
    this.#now = now
    this.#usual = usual
  }

  get size(): number {
    return this.#pending.size
  }

  /** @throws RefusedError if its signal is aborted already */
  begin({ signal, timeoutMs }: CallOptions): Call {
    const limit = timeoutMs ?? this.#usual
    assertPositive('timeoutMs', limit)
    const call = new Call(this, this.#now() + limit, signal ?? null, limit)
    if (signal?.aborted === true)
      throw call.refusal(signal.reason ?? undefined, 'The request was not submitted')
    return call
  }

  /** Milliseconds until then. */
  until(deadline: number): number {
    return deadline - this.#now()
  }

  /** Gives it up when its time is over, its signal is aborted, or the node stops; at once if that has happened. */
  add(one: Pending, signal: AbortSignal | null = null): void {
    const abort = (): void => {
      // `null` would say that the time is over.
      one.giveUp(signal?.reason ?? undefined)
    }
    this.#pending.set(one, signal && (() => signal.removeEventListener('abort', abort)))
    if (one.deadline < this.#earliest) this.#earliest = one.deadline
    if (this.#stopped !== null) one.giveUp(this.#stopped)
    else if (signal?.aborted === true) abort()
    else signal?.addEventListener('abort', abort)
  }

  remove(one: Pending): void {
    this.#pending.get(one)?.()
    this.#pending.delete(one)
  }

  /** Those whose time is over hear so. */
  expire(): void {
    const now = this.#now()
    if (now < this.#earliest) return
    this.#earliest = Infinity
    for (const one of this.#pending.keys()) {
      if (one.deadline <= now) one.giveUp(null)
      else if (one.deadline < this.#earliest) this.#earliest = one.deadline
    }
  }

  /** Nothing more comes: everybody hears why. */
  stop(why: Error): void {
    this.#stopped = why
    for (const one of this.#pending.keys()) one.giveUp(why)
  }

  /** Asks another node something, for as long as somebody waits for what it was asked. */
  async ask(transport: Transport, node: NodeId, question: Uint8Array, deadline: number): Promise<Uint8Array> {
    const [over, served] = this.#spare.pop() ?? [new AbortController(), 0]
    const pending: Pending = {
      deadline,
      giveUp: () => {
        over.abort()
      },
    }
    this.add(pending)
    try {
      return (await transport.request?.(node, question, over.signal)) ?? new Uint8Array()
    } finally {
      this.remove(pending)
      if (!over.signal.aborted && served < reuses) this.#spare.push([over, served + 1])
    }
  }

  /** Waits until `promise` settles, the time is over, the signal is aborted, or the node stops. */
  race<T>(call: Call, promise: Promise<T>, onGivenUp: (why: unknown) => Error): Promise<T> {
    return new Promise((resolve, reject) => {
      const pending: Pending = {
        deadline: call.deadline,
        giveUp: (why) => {
          this.remove(pending)
          reject(onGivenUp(why))
        },
      }
      this.add(pending, call.signal)
      const leave = (): void => {
        this.remove(pending)
      }
      promise.finally(leave).then(resolve, reject)
    })
  }
}

/** One of them. */
export class Call {
  readonly calls: Calls
  readonly deadline: number
  readonly signal: AbortSignal | null
  readonly limit: number

  constructor(calls: Calls, deadline: number, signal: AbortSignal | null, limit: number) {
    this.calls = calls
    this.deadline = deadline
    this.signal = signal
    this.limit = limit
  }

  /** Milliseconds for a node that is asked on behalf of this one: fewer than are left, so that it is heard what it says at their end. */
  get share(): number {
    // For JSON there is no Infinity.
    return Math.min(Math.max(1, 0.9 * this.calls.until(this.deadline)), 1e9)
  }

  /** Waits for something without which nothing has happened yet. */
  before<T>(promise: Promise<T>, what: string): Promise<T> {
    return this.calls.race(this, promise, (why) => this.refusal(why, what))
  }

  /** Waits for what is handed over: if that is given up, nobody knows. */
  after<T>(promise: Promise<T>, what: string): Promise<T> {
    return this.calls.race(this, promise, (why) => this.unknown(why, what))
  }

  /** What who gives up hears while nothing has happened. */
  refusal(why: unknown, what: string): RefusedError {
    if (why instanceof RefusedError) return why
    const reason = why === null ? 'timeout' : 'aborted'
    return new RefusedError(reason, `${what}: ${this.#over(why)}`, null, why ?? undefined)
  }

  /** What who gives up hears after it was handed over. */
  unknown(why: unknown, what: string): OutcomeUnknownError {
    return new OutcomeUnknownError(
      `${what}, but its outcome is unknown: ${this.#over(why)}`,
      why ?? undefined,
    )
  }

  #over(why: unknown): string {
    if (why === null) return `timed out after ${this.limit} ms`
    return why instanceof RefusedError ? 'the node stopped' : 'the signal was aborted'
  }
}
