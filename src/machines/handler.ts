/** Runs a command or a timer handler as a transaction. It changes no store, so an exception leaves nothing to undo. */

import { argumentError, unexpectedArgumentError } from '../core/errors.ts'
import type { ApplyContext } from '../node/api/state-machine.ts'
import { isThenable } from '../node/util/async.ts'
import type { CommandContext, ResolvedMachine } from './definition.ts'
import { asyncAdvice } from './errors.ts'
import { type EncodedEvent, encodeEvent } from './history.ts'
import type { Write } from './store.ts'
import { clearTimer, setTimer } from './timers.ts'
import type { Transaction } from './transaction.ts'

export interface HandlerOutput {
  readonly result: unknown
  readonly writes: readonly Write[]
  readonly events: readonly EncodedEvent[]
}

/** @throws whatever the handler throws, or a UsageError if a value that it has changed cannot be stored */
export function runHandler(
  name: string,
  machine: ResolvedMachine,
  transaction: Transaction,
  entry: ApplyContext,
  handler: (context: CommandContext<unknown>) => unknown,
): HandlerOutput {
  const { term, revision, timestamp, elapsed, version } = entry
  const events: EncodedEvent[] = []
  let isRunning = true
  const assertRunning = (method: string): void => {
    if (!isRunning)
      throw argumentError(`Cannot call ${method}() after a command of ${name} has returned`, '', undefined)
  }
  const context: CommandContext<unknown> = {
    state: transaction.state,
    emit(event) {
      assertRunning('emit')
      const key = machine.eventKey === undefined ? '' : machine.eventKey(event)
      if (typeof key !== 'string') throw unexpectedArgumentError('eventKey()', 'a string', '', key)
      events.push(encodeEvent(key, event))
    },
    setTimer(key, when) {
      assertRunning('setTimer')
      if (machine.onTimer === undefined)
        throw argumentError(`Cannot set a timer, because ${name} has no \`onTimer\``, 'Define it', key)
      setTimer(transaction, key, when, entry)
    },
    clearTimer(key) {
      assertRunning('clearTimer')
      clearTimer(transaction, key)
    },
    term,
    revision,
    timestamp,
    elapsed,
    version,
  }
  try {
    const result = handler(context)
    if (isThenable(result)) throw new TypeError(`it returned a promise. ${asyncAdvice}`)
    return { result, writes: transaction.writes(), events }
  } finally {
    isRunning = false
  }
}
