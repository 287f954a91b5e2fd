/**
 * Runs a command or a timer handler as a transaction. The transaction changes no store, so an exception
 * leaves nothing to undo.
 */

import { argumentError, unexpectedArgumentError } from '../../base/errors.ts'
import type { ApplyContext } from '../../common/state-machine.ts'
import type { CommandContext, ResolvedMachine } from '../api/definition.ts'
import { refusePromise } from '../api/synchronous.ts'
import type { Write } from '../data/store.ts'
import { clearTimer, setTimer } from '../data/timers.ts'
import type { Transaction } from '../data/transaction.ts'
import { type Outcome, toOutcome } from '../replica/effect.ts'
import { type EncodedEvent, encodeEvent } from '../watch/history.ts'

export interface HandlerOutput {
  readonly outcome: Outcome
  readonly writes: readonly Write[]
  readonly events: readonly EncodedEvent[]
}

/**
 * @throws whatever the handler throws, or a UsageError if a value that the handler has changed cannot
 * be stored
 */
export function runHandler(
  { name, machine }: { readonly name: string; readonly machine: ResolvedMachine },
  transaction: Transaction,
  entry: ApplyContext,
  handler: (context: CommandContext<unknown>) => unknown,
  maxEffectBytes: number,
): HandlerOutput {
  const { term, revision, timestamp, elapsed, version } = entry
  const events: EncodedEvent[] = []
  let isRunning = true
  const assertRunning = (method: string): void => {
    if (!isRunning)
      throw argumentError(`Cannot call ${method}() after a handler of ${name} has returned`, '', undefined)
  }

  const context: CommandContext<unknown> = {
    state: transaction.state,
    emit(event) {
      assertRunning('emit')
      const key = machine.eventKey === undefined ? '' : refusePromise(machine.eventKey(event), 'eventKey()')
      if (typeof key !== 'string') throw unexpectedArgumentError('eventKey()', 'a string', '', key)
      events.push(encodeEvent(key, event))
    },
    setTimer(key, when) {
      assertRunning('setTimer')
      if (machine.onTimer === undefined)
        throw argumentError(`Cannot set a timer, because ${name} has no \`onTimer\``, 'Define it', key)
      setTimer(transaction, key, when, { timestamp, elapsed, maxEffectBytes })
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
    const outcome = toOutcome(refusePromise(handler(context)))
    return { outcome, writes: transaction.writes(), events }
  } finally {
    isRunning = false
    transaction.close()
  }
}
