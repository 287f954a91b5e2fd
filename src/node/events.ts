/** Events of RaftNode. They are delivered after the work that caused them, so listeners can call the node. */

import { attempt } from './attempt.ts'
import { EventEmitter } from 'eventemitter3'
import type { PeerMessage } from '../core/messages.ts'
import type { ConfState, Entry, LogIndex, NodeId, RoleName, Term } from '../core/types.ts'
import { Signal } from './signal.ts'

/** Maps each event name to its payload. */
export interface NodeEvents {
  /** The current term increased (§5.1). */
  termChanged: { readonly from: Term; readonly term: Term }
  /** The node's role changed. */
  roleChanged: { readonly from: RoleName; readonly to: RoleName; readonly term: Term }
  /** The node started an election or a pre-vote round. */
  electionStarted: { readonly term: Term; readonly preVote: boolean }
  /** The node granted a vote or pre-vote to a candidate. */
  voteGranted: { readonly to: NodeId; readonly term: Term; readonly preVote: boolean }
  /** The node learned the leader of `term`, which may be the node itself. */
  leaderElected: { readonly leader: NodeId; readonly term: Term }
  /** A message was passed to the transport. */
  messageSent: { readonly message: PeerMessage }
  /** A message arrived from a peer. */
  messageReceived: { readonly message: PeerMessage }
  /** Entries `from` to `to` were appended. `truncatedFrom` is the first overwritten index, or `null`. */
  logAppended: {
    readonly from: LogIndex
    readonly to: LogIndex
    readonly truncatedFrom: LogIndex | null
    readonly entries: readonly Entry[]
  }
  /** The commit index advanced to `index`. `term` is the node's current term. */
  logCommitted: { readonly index: LogIndex; readonly term: Term }
  /** The state machine applied all entries up to `index`. */
  applied: { readonly index: LogIndex }
  /** The node took a snapshot. */
  snapshotTaken: { readonly index: LogIndex; readonly term: Term }
  /** The node restored its state from the leader's snapshot. */
  snapshotInstalled: { readonly index: LogIndex; readonly term: Term }
  /** The node applied the configuration change at `index`. */
  membershipChanged: { readonly confState: ConfState; readonly index: LogIndex }
  /** The node stopped because of an unrecoverable error. */
  fatal: { readonly error: Error }
}

/** An event with its type, source node, sequence number and timestamp. */
export type NodeEvent = {
  [Type in keyof NodeEvents]: {
    readonly type: Type
    readonly node: NodeId
    /** Starts at 1 when the node starts and increases by 1 with each event. */
    readonly sequence: number
    /** Time on the node's monotonic clock, in milliseconds. */
    readonly at: number
  } & NodeEvents[Type]
}[keyof NodeEvents]

/** An async iterator over events. Leaving a `for await` loop or calling `return()` unsubscribes. */
export interface EventStream extends AsyncIterableIterator<NodeEvent> {
  /** Resolves with the next event. The stream ends when the node stops or the signal is aborted. */
  next(): Promise<IteratorResult<NodeEvent>>
  /** Ends the stream and resolves pending `next()` calls. */
  return(): Promise<IteratorResult<NodeEvent>>
  /** Returns this stream. */
  [Symbol.asyncIterator](): EventStream
}

type Listener<Type extends keyof NodeEvents> = (event: Extract<NodeEvent, { readonly type: Type }>) => void
type AnyListener = (event: NodeEvent) => void

/** What those listen to who want every event. */
export const every = '*'

/** Keeps events until the work at hand is done, then tells them. */
export class Announcer {
  readonly #emitter = new EventEmitter<Record<keyof NodeEvents | typeof every, AnyListener>>()
  readonly #node: NodeId
  readonly #now: () => number
  readonly #onListenerError: (error: unknown) => void
  readonly #guarded = new WeakMap<object, AnyListener>()
  readonly #waiting: NodeEvent[] = []
  #sequence = 0

  constructor(node: NodeId, now: () => number, onListenerError: (error: unknown) => void) {
    this.#node = node
    this.#now = now
    this.#onListenerError = onListenerError
  }

  /** Begins to tell a listener of a type of events, of the next one only, or ends it. */
  listen<Type extends keyof NodeEvents>(
    how: 'on' | 'once' | 'off',
    type: Type,
    listener: Listener<Type>,
  ): void
  listen(how: 'on' | 'off', type: typeof every, listener: AnyListener): void
  listen(how: 'on' | 'once' | 'off', type: keyof NodeEvents | typeof every, listener: unknown): void {
    this.#emitter[how](type, this.#guard(listener as AnyListener))
  }

  /** Notes an event, to be told with the next {@link Announcer.flush}. */
  note<Type extends keyof NodeEvents>(type: Type, event: NodeEvents[Type]): void {
    const sequence = ++this.#sequence
    if (this.#emitter.listenerCount(every) + this.#emitter.listenerCount(type) === 0) return
    const head = { type, node: this.#node, sequence, at: this.#now() }
    this.#waiting.push({ ...head, ...event } as unknown as NodeEvent)
  }

  /** Tells what was noted. Listeners may call the node: it is between two pieces of work. */
  flush(): void {
    while (this.#waiting.length > 0) {
      for (const event of this.#waiting.splice(0)) {
        this.#emitter.emit(event.type, event)
        this.#emitter.emit(every, event)
      }
    }
  }

  /** A listener that throws is its owner's business: the others hear of the event all the same. */
  #guard(listener: AnyListener): AnyListener {
    const known = this.#guarded.get(listener)
    if (known !== undefined) return known
    const guarded = (event: NodeEvent): void => {
      attempt(() => listener(event)).catch(this.#onListenerError)
    }
    this.#guarded.set(listener, guarded)
    return guarded
  }
}

/**
 * Every event from now on, in order, as long as the reader keeps up.
 * @param buffer - events that are kept for a slow reader; beyond that the oldest are lost, which shows in their `sequence`
 */
export function eventStream(
  announcer: Announcer,
  buffer: number,
  ended: Promise<void>,
  signal?: AbortSignal,
): EventStream {
  const queue: NodeEvent[] = []
  const change = new Signal()
  let isOver = false
  const listener = (event: NodeEvent): void => {
    if (queue.length >= buffer) queue.shift()
    queue.push(event)
    change.give()
  }
  announcer.listen('on', every, listener)
  const end = (): void => {
    isOver = true
    announcer.listen('off', every, listener)
    signal?.removeEventListener('abort', end)
    change.give()
  }
  signal?.addEventListener('abort', end)
  if (signal?.aborted === true) end()
  ended.then(end, end)
  return {
    async next() {
      for (;;) {
        const value = queue.shift()
        if (value !== undefined) return { done: false, value }
        if (isOver) return { done: true, value }
        await change.next()
      }
    },
    return() {
      // `ended` keeps all this for as long as the node runs.
      queue.length = 0
      end()
      return this.next()
    },
    [Symbol.asyncIterator]() {
      return this
    },
  }
}
