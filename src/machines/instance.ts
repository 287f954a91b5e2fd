/** One machine on one replica: its state, its timers and its history. */

import { argumentError, describeCause, unexpectedArgumentError } from '../core/errors.ts'
import { isObject } from '../core/validate.ts'
import { parseValue, stringifyValue } from '../node/api/codecs.ts'
import { CommandRejectedError } from '../node/api/errors.ts'
import type { ApplyContext } from '../node/api/state-machine.ts'
import { isThenable } from '../node/util/async.ts'
import type { CommandContext, QueryContext, ResolvedMachine } from './definition.ts'
import { asyncAdvice } from './errors.ts'
import { History } from './history.ts'
import { clearTimer, createTimers, setTimer, takeDueTimer, type TimerOptions, type Timers } from './timers.ts'
import { WaitingWatchers } from './watchers.ts'

/** The data of a machine that is equal on all replicas. They may retain different numbers of events. */
export interface ReplicatedData {
  readonly state: unknown
  readonly timers: Timers
  readonly lastEvent: number
}

/** The part of a snapshot that belongs to one machine. */
export interface StoredMachine extends ReplicatedData {
  readonly isUsed: boolean
  readonly events: string
}

/** The callbacks through which an instance reaches its node. */
export interface InstanceOwner {
  timersChanged(): void
  failed(message: string, fields: { readonly machine: string; readonly err: unknown }): void
}

/** Bounds the time for which one entry blocks the event loop. The leader proposes another entry for the rest. */
const maxTimersPerEntry = 1000

export class Instance {
  readonly name: string
  readonly machine: ResolvedMachine
  readonly history: History
  readonly waiting: WaitingWatchers = new WaitingWatchers()
  readonly #owner: InstanceOwner
  #state: unknown
  #timers: Timers = createTimers()
  /** The entry that is being applied. */
  #entry: ApplyContext | null = null
  #isUsed = false
  #isInitial = true

  constructor(name: string, machine: ResolvedMachine, owner: InstanceOwner) {
    this.name = name
    this.machine = machine
    this.history = new History(machine.history)
    this.#owner = owner
    this.#state = this.#checkState(machine.state())
  }

  get timers(): Timers {
    return this.#timers
  }

  /** Whether a command or a migration has run. From then on, no member can do without the machine. */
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

  /** @throws CommandRejectedError if the command throws anything */
  apply(method: string, args: readonly unknown[], entry: ApplyContext): unknown {
    const command = this.machine.commands.get(method) as (...args: unknown[]) => unknown
    try {
      const result = command(this.#begin(entry), ...args)
      if (isThenable(result)) throw new TypeError(`it returned a promise. ${asyncAdvice}`)
      return result
    } catch (error) {
      if (error instanceof CommandRejectedError) throw error
      // The command is deterministic, so every replica has made the same changes before the same exception.
      const message = `The command ${this.name}.${method} threw: ${describeCause(error)}`
      this.#owner.failed(message, { machine: this.name, err: error })
      throw new CommandRejectedError('command-threw', { message })
    } finally {
      this.#entry = null
    }
  }

  fireTimers(entry: ApplyContext): void {
    for (let count = 0; count < maxTimersPerEntry; count++) {
      const key = takeDueTimer(this.#timers, entry)
      if (key === null) return
      this.#owner.timersChanged()
      try {
        this.machine.onTimer?.(this.#begin(entry), key)
      } catch (error) {
        const message = `The timer handler of ${this.name} threw: ${describeCause(error)}`
        this.#owner.failed(message, { machine: this.name, err: error })
      } finally {
        this.#entry = null
      }
    }
  }

  /** The version that adds the machine also runs the earlier migrations, because `state()` returns the state before them. */
  migrate(entry: ApplyContext): void {
    const { migrations, firstVersion } = this.machine
    for (const [version, migrate] of migrations)
      if (Math.max(version, firstVersion) === entry.version)
        this.#state = this.#checkState(migrate(this.#begin(entry)) ?? this.#state)
    this.#entry = null
  }

  /** Returns a copy of the result, through which the caller cannot change the state. */
  query(method: string, args: readonly unknown[], version: number): unknown {
    const query = this.machine.queries.get(method) as (...args: unknown[]) => unknown
    const result = query(new LazyQueryContext(this.#state, version, this.history), ...args)
    return isObject(result) || typeof result === 'function' ? parseValue(stringifyValue(result)) : result
  }

  /** It is live, and not a copy. */
  get data(): ReplicatedData {
    return { state: this.#state, timers: this.#timers, lastEvent: this.history.last }
  }

  /** @param stored - `undefined` if the snapshot is from before the first use of a machine that was added */
  restore(stored: StoredMachine | undefined): void {
    const next = this.history.last + 1
    this.#state = stored === undefined ? this.machine.state() : stored.state
    this.#isUsed = stored?.isUsed ?? false
    this.#isInitial = stored?.isUsed === false
    this.#timers = stored?.timers ?? createTimers()
    this.history.restore(stored?.lastEvent ?? 0, stored?.events ?? '[]')
    this.waiting.restored(next)
    this.#owner.timersChanged()
  }

  #begin(entry: ApplyContext): CommandContext<unknown> {
    const { term, revision, timestamp, elapsed, version } = entry
    this.#entry = entry
    this.#isUsed = true
    return {
      state: this.#state,
      emit: this.#emit,
      setTimer: this.#setTimer,
      clearTimer: this.#clearTimer,
      term,
      revision,
      timestamp,
      elapsed,
      version,
    }
  }

  readonly #emit = (event: unknown): void => {
    const entry = this.#currentEntry('emit')
    const key = this.machine.eventKey === undefined ? '' : this.machine.eventKey(event)
    if (typeof key !== 'string') throw unexpectedArgumentError('eventKey()', 'a string', '', key)
    this.history.emit(key, event, entry)
    this.waiting.emitted(key, this.history.last)
  }

  readonly #setTimer = (key: string, when: TimerOptions): void => {
    if (this.machine.onTimer === undefined)
      throw argumentError(`Cannot set a timer, because ${this.name} has no \`onTimer\``, 'Define it', key)
    if (setTimer(this.#timers, key, when, this.#currentEntry('setTimer'))) this.#owner.timersChanged()
  }

  readonly #clearTimer = (key: string): void => {
    this.#currentEntry('clearTimer')
    const { byKey } = this.#timers
    if (byKey.size === 0) return
    clearTimer(this.#timers, key)
    if (byKey.size === 0) this.#owner.timersChanged()
  }

  #currentEntry(method: string): ApplyContext {
    if (this.#entry !== null) return this.#entry
    throw argumentError(`Cannot call ${method}() after a command of ${this.name} has returned`, '', undefined)
  }

  #checkState(state: unknown): unknown {
    if (isObject(state) && !isThenable(state)) return state
    const expected = 'an object, which commands change in place'
    throw unexpectedArgumentError(`${this.name}.state`, expected, 'Wrap the value, as in { count: 0 }', state)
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
