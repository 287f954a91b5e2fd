/** Applies what is committed to the state machine, once each, and says what came of it (§5.3, thesis §6.3). */

import type { ConfState, EntryNormal, LogIndex } from '../core/types.ts'
import { unseal, type RequestId } from './envelope.ts'
import { StateMachineError } from './errors.ts'
import type { Codecs, ResolvedNodeOptions } from './options.ts'
import type { Participants } from './roll-call.ts'
import type { Sessions } from './sessions.ts'
import type { StateMachine } from './state-machine.ts'

/** What an applied entry has come to. */
export type Outcome<Result> =
  | { readonly type: 'result'; readonly result: Result }
  /** A command of a session that is not open, or whose answer is not kept any more. */
  | { readonly type: 'session-expired' }
  | { readonly type: 'membership'; readonly confState: ConfState }
  /** A membership change that was not possible from the membership of then. */
  | { readonly type: 'impossible'; readonly why: string }
  | { readonly type: 'nothing' }

/** The state machine, and the sessions beside it. */
export class Applier<Command, Result, Query, QueryResult> {
  readonly #machine: StateMachine<Command, Result, Query, QueryResult>
  readonly #codecs: Codecs<Command, Result>
  readonly #sessions: Sessions
  readonly #participants: Participants

  constructor(
    {
      stateMachine,
      codecs,
    }: Pick<ResolvedNodeOptions<Command, Result, Query, QueryResult>, 'stateMachine' | 'codecs'>,
    { sessions, participants }: { readonly sessions: Sessions; readonly participants: Participants },
  ) {
    this.#machine = stateMachine
    this.#codecs = codecs
    this.#sessions = sessions
    this.#participants = participants
  }

  /** Applies the entry. Throws StateMachineError if that fails: then nothing may follow. */
  apply({ index, term, data }: EntryNormal): Outcome<Result> {
    if (data === null) return { type: 'nothing' }
    let envelope
    try {
      envelope = unseal(data)
    } catch (cause) {
      throw new StateMachineError(`decoding entry ${index}`, cause)
    }
    switch (envelope.type) {
      case 'openSession':
        this.#sessions.open(index)
        return { type: 'nothing' }
      case 'closeSession':
        this.#sessions.close(envelope.session)
        return { type: 'nothing' }
      case 'present':
        for (const id of envelope.nodes) this.#participants.add(id)
        return { type: 'nothing' }
      case 'command':
        return envelope.requestId === null
          ? { type: 'result', result: this.#run(envelope.command, { index, term }) }
          : this.#runOnce(envelope.requestId, envelope.command, { index, term })
    }
  }

  query(query: Query): QueryResult {
    if (this.#machine.query === undefined)
      throw new StateMachineError('query', new Error('the state machine has no query method'))
    return this.#machine.query(query)
  }

  #runOnce(
    requestId: RequestId,
    command: Uint8Array,
    at: { index: LogIndex; term: number },
  ): Outcome<Result> {
    const answer = this.#sessions.recall(requestId)
    if (answer === 'new') {
      const result = this.#run(command, at)
      this.#sessions.remember(requestId, this.#written(result))
      return { type: 'result', result }
    }
    try {
      if (answer !== null) return { type: 'result', result: this.#codecs.result.decode(answer) }
    } catch {
      // As where it cannot be written. The state is right, and a node that stopped would stop again after each restart.
    }
    return { type: 'session-expired' }
  }

  /** `null` if the codec cannot: the command is applied, on every node, and only its answer cannot be told again. */
  #written(result: Result): Uint8Array | null {
    try {
      return this.#codecs.result.encode(result)
    } catch {
      return null
    }
  }

  #run(bytes: Uint8Array, at: { index: LogIndex; term: number }): Result {
    try {
      const result = this.#machine.apply(this.#codecs.command.decode(bytes), at)
      // The next command would not wait for it, nor would a snapshot.
      if (result instanceof Promise) {
        result.catch(() => {})
        throw new TypeError('apply returned a promise, but must be synchronous')
      }
      return result
    } catch (cause) {
      throw new StateMachineError(`apply, at index ${at.index}`, cause)
    }
  }
}
