/** What a node tells its surroundings: notifications, after the fact. Nothing here can hold the protocol up. */

import { attempt } from './attempt.ts'
import { EventEmitter } from 'eventemitter3'
import type { PeerMessage } from '../core/messages.ts'
import type { ConfState, Entry, LogIndex, NodeId, RoleName, Term } from '../core/types.ts'
import { Signal } from './signal.ts'

/** The events of a node by name, each with what it carries. */
export interface NodeEvents {
  /** A later term has begun for this node (§5.1). */
  termChanged: { readonly from: Term; readonly term: Term }
  /** The role has changed. */
  roleChanged: { readonly from: RoleName; readonly to: RoleName; readonly term: Term }
  /** This node stands for election, or asks around first. */
  electionStarted: { readonly term: Term; readonly preVote: boolean }
  /** This node has given its vote. */
  voteGranted: { readonly to: NodeId; readonly term: Term; readonly preVote: boolean }
  /** Somebody leads, as far as this node knows: itself, or another. */
  leaderElected: { readonly leader: NodeId; readonly term: Term }
  messageSent: { readonly message: PeerMessage }
  messageReceived: { readonly message: PeerMessage }
  /** The log goes on to `to`. What it had from `truncatedFrom` on was thrown away for that; `null` for nothing. */
  logAppended: {
    readonly from: LogIndex
    readonly to: LogIndex
    readonly truncatedFrom: LogIndex | null
    readonly entries: readonly Entry[]
  }
  /** Everything up to `index` is committed, as this node has learned in `term`. */
  logCommitted: { readonly index: LogIndex; readonly term: Term }
  /** The state machine has applied everything up to `index`. */
  applied: { readonly index: LogIndex }
  /** This node has made a snapshot of its own. */
  snapshotTaken: { readonly index: LogIndex; readonly term: Term }
  /** A snapshot of the leader has replaced the state. */
  snapshotInstalled: { readonly index: LogIndex; readonly term: Term }
  membershipChanged: { readonly confState: ConfState; readonly index: LogIndex }
  /** The node has stopped itself. */
  fatal: { readonly error: Error }
}

/** One event as a value: what feeds, dashboards and logs take. */
export type NodeEvent = {
  [Type in keyof NodeEvents]: {
    readonly type: Type
    readonly node: NodeId
    /** Counts the events of this node's life, from 1, without gaps. */
    readonly sequence: number
    /** Milliseconds of the node's monotonic clock. */
    readonly at: number
  } & NodeEvents[Type]
}[keyof NodeEvents]

/** Events as they come. Whoever leaves a `for await` over it, or calls `return`, is told no more. */
export interface EventStream extends AsyncIterableIterator<NodeEvent> {
  /** The next event, as soon as there is one; done when the node has stopped, or the signal was aborted. */
  next(): Promise<IteratorResult<NodeEvent>>
  /** Ends it, also for who waits for an event. */
  return(): Promise<IteratorResult<NodeEvent>>
  /** Itself. */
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
