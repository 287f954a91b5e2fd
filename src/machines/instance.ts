/** One machine on one replica. It runs each command as a transaction, and commits the effect to its store and its history. */

import { argumentError, describeCause, unexpectedArgumentError } from '../core/errors.ts'
import { isObject } from '../core/validate.ts'
import { parseValue, stringifyValue } from '../node/api/codecs.ts'
import { CommandRejectedError } from '../node/api/errors.ts'
import type { ApplyContext } from '../node/api/state-machine.ts'
import { isThenable } from '../node/util/async.ts'
import type { CommandContext, QueryContext, ResolvedMachine } from './definition.ts'
import { asyncAdvice } from './errors.ts'
import { type EncodedEvent, encodeEvent, History } from './history.ts'
import type { StoredMachine } from './snapshot.ts'
import { Store, type Write } from './store.ts'
import { clearTimer, dueTimer, setTimer, type TimerOptions } from './timers.ts'
import { Transaction } from './transaction.ts'
import { WaitingWatchers } from './watchers.ts'

/** Everything that a command changes, as plain data. */
interface Effect {
  readonly writes: readonly Write[]
  readonly events: readonly EncodedEvent[]
}

/** A command, a timer handler or a migration that is running. */
interface Evaluation {
  readonly entry: ApplyContext
  readonly transaction: Transaction
  readonly events: EncodedEvent[]
}

/** The callbacks through which an instance reaches its node. */
export interface InstanceOwner {
  timersChanged(): void
  /** Returns false if the message was not logged, as before the node has started. */
  log(level: 'warn' | 'error', message: string, fields: { machine: string; err?: unknown }): boolean
}

/** Bounds the time for which one entry blocks the event loop. The leader proposes another entry for the rest. */
const maxTimersPerEntry = 1000

export class Instance {
  readonly name: string
  readonly machine: ResolvedMachine
  readonly history: History
  readonly waiting: WaitingWatchers = new WaitingWatchers()
  readonly #owner: InstanceOwner
  #store: Store
  #evaluation: Evaluation | null = null
  #hasWarned = false
  #isUsed = false
  #isInitial = true

  constructor(name: string, machine: ResolvedMachine, owner: InstanceOwner) {
    this.name = name
    this.machine = machine
    this.history = new History(machine.history)
    this.#owner = owner
    this.#store = this.#initialStore()
  }

  get store(): Store {
    return this.#store
  }

  /** Whether a command or a migration has committed. From then on, every member must define the machine. */
  get isUsed(): boolean {
    return this.#isUsed
  }

  /**
   * Whether the cluster was created with this state, so that snapshots hold it even while it is unused. Otherwise an upgrade
   * that changes `state()` would give the upgraded members another state than the rest. A machine that was added later is in
   * no snapshot until it is used, because each member would store its initial state at another time.
   */
  get isInitial(): boolean {
    return this.#isInitial
  }

  /** @throws CommandRejectedError if the command throws anything. It has then changed nothing */
  apply(method: string, args: readonly unknown[], entry: ApplyContext): unknown {
    const command = this.machine.commands.get(method) as (...args: unknown[]) => unknown
    let result: unknown
    let effect: Effect
    try {
      effect = this.#evaluate(entry, (context) => {
        result = command(context, ...args)
        if (isThenable(result)) throw new TypeError(`it returned a promise. ${asyncAdvice}`)
      })
    } catch (error) {
      if (error instanceof CommandRejectedError) throw error
      const message = this.#logFailure(`The command ${this.name}.${method}`, error)
      throw new CommandRejectedError('command-threw', { message })
    }
    this.#commit(effect, entry)
    return result
  }

  fireTimers(entry: ApplyContext): void {
    for (let count = 0; count < maxTimersPerEntry; count++) {
      const key = dueTimer(this.#store, entry)
      if (key === undefined) return
      let effect: Effect
      try {
        effect = this.#evaluate(entry, (context) => {
          context.clearTimer(key)
          this.machine.onTimer?.(context, key)
        })
      } catch (error) {
        this.#logFailure(`The timer handler of ${this.name}`, error)
        // If the timer were rolled back too, it would fire forever.
        effect = this.#evaluate(entry, (context) => context.clearTimer(key))
      }
      this.#commit(effect, entry)
    }
  }

  /** The version that adds the machine also runs the earlier migrations, because `state()` returns the state before them. */
  migrate(entry: ApplyContext): void {
    const { migrations, firstVersion } = this.machine
    for (const [version, migrate] of migrations) {
      if (Math.max(version, firstVersion) !== entry.version) continue
      const effect = this.#evaluate(entry, (context, transaction) => {
        const state = migrate(context) ?? null
        if (state !== null) transaction.replaceState(`${this.name}.migrations[${version}]()`, state)
      })
      this.#commit(effect, entry)
    }
  }

  /** Returns a copy of the result, which does not refer to the tables. */
  query(method: string, args: readonly unknown[], version: number): unknown {
    const query = this.machine.queries.get(method) as (...args: unknown[]) => unknown
    const result = query(new LazyQueryContext(this.begin().state, version, this.history), ...args)
    return isObject(result) || typeof result === 'function' ? parseValue(stringifyValue(result)) : result
  }

  /** Returns a transaction, which is valid until the next command. */
  begin(): Transaction {
    return new Transaction(this.#store, this.#warnOfLargeField)
  }

  /** Later commands do not affect the result. */
  capture(): StoredMachine {
    const { history, isUsed } = this
    return { store: this.#store.clone(), events: history.retained(), lastEvent: history.last, isUsed }
  }

  /** @param stored - `undefined` if the snapshot is from before the first use of a machine that was added */
  restore(stored: StoredMachine | undefined): void {
    const next = this.history.last + 1
    this.#store = stored?.store ?? this.#initialStore()
    this.#isUsed = stored?.isUsed ?? false
    this.#isInitial = stored?.isUsed === false
    this.history.restore(stored?.lastEvent ?? 0, stored?.events ?? [])
    this.waiting.restored(next)
    this.#owner.timersChanged()
  }

  #initialStore(): Store {
    const store = new Store()
    const transaction = new Transaction(store, this.#warnOfLargeField)
    transaction.replaceState(`${this.name}.state()`, this.machine.state())
    store.apply(transaction.writes())
    return store
  }

  /** Runs the application's code. It changes neither the store nor the history, so an exception leaves nothing to undo. */
  #evaluate(
    entry: ApplyContext,
    run: (context: CommandContext<unknown>, transaction: Transaction) => void,
  ): Effect {
    const { term, revision, timestamp, elapsed, version } = entry
    const transaction = this.begin()
    const events: EncodedEvent[] = []
    this.#evaluation = { entry, transaction, events }
    const context = {
      state: transaction.state,
      emit: this.#emit,
      setTimer: this.#setTimer,
      clearTimer: this.#clearTimer,
      term,
      revision,
      timestamp,
      elapsed,
      version,
    }
    try {
      run(context, transaction)
      return { writes: transaction.writes(), events }
    } finally {
      this.#evaluation = null
    }
  }

  #commit({ writes, events }: Effect, { revision, timestamp }: ApplyContext): void {
    this.#isUsed = true
    this.#store.apply(writes)
    for (const { key, data, bytes } of events) {
      this.history.append({ key, data, bytes, revision, timestamp })
      this.waiting.emitted(key, this.history.last)
    }
    if (writes.some(([table]) => table === 'timers')) this.#owner.timersChanged()
  }

  readonly #emit = (event: unknown): void => {
    const { events } = this.#current('emit')
    const key = this.machine.eventKey === undefined ? '' : this.machine.eventKey(event)
    if (typeof key !== 'string') throw unexpectedArgumentError('eventKey()', 'a string', '', key)
    events.push(encodeEvent(key, event))
  }

  readonly #setTimer = (key: string, when: TimerOptions): void => {
    if (this.machine.onTimer === undefined)
      throw argumentError(`Cannot set a timer, because ${this.name} has no \`onTimer\``, 'Define it', key)
    const { transaction, entry } = this.#current('setTimer')
    setTimer(transaction, key, when, entry)
  }

  readonly #clearTimer = (key: string): void => clearTimer(this.#current('clearTimer').transaction, key)

  #current(method: string): Evaluation {
    if (this.#evaluation !== null) return this.#evaluation
    throw argumentError(`Cannot call ${method}() after a command of ${this.name} has returned`, '', undefined)
  }

  readonly #warnOfLargeField = (field: string): void => {
    if (this.#hasWarned) return
    const message =
      `The field ${field} of ${this.name} is large, and each command that uses it decodes and encodes all of it. ` +
      'Keep a large collection in a table()'
    this.#hasWarned = this.#owner.log('warn', message, { machine: this.name })
  }

  #logFailure(subject: string, error: unknown): string {
    const message = `${subject} threw: ${describeCause(error)}`
    this.#owner.log('error', message, { machine: this.name, err: error })
    return message
  }
}

/** Computes the position only for the queries that use it. */
class LazyQueryContext implements QueryContext<unknown> {
  readonly state: unknown
  readonly version: number
  readonly #history: History

  constructor(state: unknown, version: number, history: History) {
    this.state = state
    this.version = version
    this.#history = history
  }

  get position(): string {
    return this.#history.positionOf(this.#history.last)
  }
}
