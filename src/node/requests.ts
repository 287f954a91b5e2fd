/** What callers ask of a node, whoever leads: done here if this node leads, else by asking the leader; tried again while nothing has happened yet. Proposals have a queue of their own. */

import type { LogIndex, NodeId } from '../core/types.ts'
import type { Call } from './call.ts'
import type { Engine } from './engine.ts'
import { OutcomeUnknownError, RefusedError } from './errors.ts'
import { isPassing } from './passing.ts'
import { type ControlQuestion, decodeAnswer, encodeQuestion } from './questions.ts'

/** A read that waits to hear which index it has to see; without `tell` it does not any more. */
interface Reader {
  tell: ((index: LogIndex) => void) | null
}

/** Reads, and whatever else only a leader can do. */
export class Requests<Command, Result, Query, QueryResult> {
  readonly #engine: Engine<Command, Result, Query, QueryResult>
  /** Whom the next question is for, by lease and by round. */
  readonly #waiting: [Reader[], Reader[]] = [[], []]

  constructor(engine: Engine<Command, Result, Query, QueryResult>) {
    this.#engine = engine
  }

  /**
   * Does `here` on the leader: if that is this node. Else asks the leader, which does the same. `here` answers null if it could not, and
   * nothing has happened: then it is tried again.
   */
  async onLeader<T>(call: Call, question: () => ControlQuestion, here: () => Promise<T | null>): Promise<T> {
    const engine = this.#engine
    const what = 'No leader has accepted the request'
    // Who has given up already hears that nothing has happened, and nothing does.
    await call.before(Promise.resolve(), what)
    for (;;) {
      engine.enter()
      const { leader } = engine
      if (leader === engine.options.id) {
        const done = await here()
        if (done !== null) return done
      } else if (leader !== null) {
        if (!engine.options.forward || engine.options.transport.request === undefined)
          throw new RefusedError('not-leader', `Node ${engine.options.id} is not the leader`, leader)
        const done = await this.#ask<T>(call, leader, question())
        if (done !== null) return done
      }
      await this.pause(call, what)
    }
  }

  /** The index that a read has to see which begins now (thesis §6.4). */
  readIndex(call: Call, requireQuorum: boolean): Promise<LogIndex> {
    this.#engine.enter()
    const reader: Reader = { tell: null }
    const index = new Promise<LogIndex>((tell) => (reader.tell = tell))
    this.#gather([reader], requireQuorum)
    return call.before(index, 'No leader has confirmed the read').finally(() => (reader.tell = null))
  }

  /** Until this node has applied `index`. */
  async applied(index: LogIndex, call: Call): Promise<void> {
    const { applied } = this.#engine
    if (applied.index >= index) return
    let reached = (): void => {}
    const wait = new Promise<void>((resolve) => (reached = resolve))
    applied.waiting.set(reached, index)
    const leave = (): void => void applied.waiting.delete(reached)
    await call.before(wait, `Index ${index} is not applied yet`).finally(leave)
  }

  /** Until the leader changes, or a moment has passed. */
  async pause(call: Call, what: string): Promise<void> {
    await call.before(this.#engine.leaderChange.next(), what)
  }

  /**
   * All reads that come in before the next pass of the loop share one question to the leader, and are asked for again together: thousands
   * that each did so would keep a node too busy to elect one.
   */
  #gather(readers: readonly Reader[], requireQuorum: boolean): void {
    const kind = requireQuorum ? 1 : 0
    const waiting = this.#waiting[kind]
    const isFirst = waiting.length === 0
    for (const reader of readers) if (reader.tell !== null) waiting.push(reader)
    if (!isFirst || waiting.length === 0) return
    this.#engine.beforeNextPass(() => (this.#waiting[kind] = []))
    void this.#askFor(waiting, requireQuorum)
  }

  async #askFor(readers: readonly Reader[], requireQuorum: boolean): Promise<void> {
    const index = await this.askIndex(requireQuorum)
    if (index === null) {
      await this.#engine.leaderChange.next()
      this.#gather(readers, requireQuorum)
    } else for (const { tell } of readers) tell?.(index)
  }

  /** The index that a read has to see, asked once, with the next pass: null if nobody has said it. */
  askIndex(requireQuorum: boolean): Promise<LogIndex | null> {
    return new Promise((resolve) => {
      this.#engine.beforeNextPass(() => {
        const { reads, raw, options } = this.#engine
        const ask = (context: Uint8Array) => raw.readIndex(context, requireQuorum).dropped === undefined
        resolve(reads.open(options.now(), ask))
      })
    })
  }

  async #ask<T>(call: Call, leader: NodeId, question: ControlQuestion): Promise<T | null> {
    const { transport } = this.#engine.options
    const what = `The request was forwarded to node ${leader}`
    try {
      const asked = call.calls.ask(transport, leader, encodeQuestion(question), call.deadline)
      return decodeAnswer(await call.after(asked, what), leader) as T
    } catch (error) {
      if (isPassing(error)) return null
      const isTold = (error as Partial<RefusedError>).applied !== undefined
      throw isTold ? error : new OutcomeUnknownError(`${what}, but no valid response arrived`, error)
    }
  }
}
