/**
 * Runs a command or a timer handler as a transaction on the draft: the leader's state, including the commands
 * in flight. The transaction only collects writes, so an exception leaves nothing to undo.
 */

import { argumentError, unexpectedArgumentError } from '../../base/errors.ts'
import type { ApplyContext } from '../../common/api/state-machine.ts'
import type { Encoded } from '../../common/encoding/encoded.ts'
import type { CommandContext } from '../api/definition.ts'
import { refusePromise } from '../api/synchronous.ts'
import { Aliases } from '../data/aliases.ts'
import { clearTimer, isDue, setTimer } from '../data/timers.ts'
import { reachedVersion } from '../releases/migrations.ts'
import { toOutcome } from '../replica/effect.ts'
import type { Instance } from '../replica/instance.ts'
import { type EncodedEvent, encodeEvent } from '../watch/history.ts'
import type { DraftState } from './draft-state.ts'
import { type Candidate, toCandidate } from './limit-guard.ts'

/**
 * Returns the handler's result, writes and events, which the log stores in place of the command. The writes
 * include the initial values from `state()` that the machine's data lacks.
 * @throws whatever the handler throws, or UsageError if a value that it has changed cannot be stored
 */
export function runHandler(
  draft: DraftState,
  instance: Instance,
  entry: ApplyContext,
  handler: (context: CommandContext<unknown>) => unknown,
): Candidate {
  const { name, machine } = instance
  const { maxEffectBytes } = draft.limits
  const { term, revision, timestamp } = entry
  const [store, initialWrites] = draft.withInitialValues(instance, entry)
  // `entry.elapsed` is the cluster's running time. A machine's clock may add the time that it omits, such as
  // an outage of all members. The wall clocks measure that (data/expiry.ts), and `clockWrites` record it.
  const maySetTimer = true
  const { elapsed, writes: clockWrites } = instance.clock.read(store, entry, maySetTimer)
  // `Aliases` detects an object that is shared between rows. Built-in machines are trusted not to share any.
  const aliases = machine.isBuiltIn ? undefined : new Aliases()
  const transaction = instance.begin(store, draft.guard.assertInTime, aliases)

  const events: EncodedEvent[] = []
  let isRunning = true
  const assertRunning = (method: string): void => {
    if (!isRunning)
      throw argumentError(`Cannot call ${method}() after a handler of ${name} has returned`, '', undefined)
  }

  const context: CommandContext<unknown> = {
    state: transaction.state,
    emit(event, row?: Encoded) {
      assertRunning('emit')
      const key = machine.eventKey === undefined ? '' : refusePromise(machine.eventKey(event), 'eventKey()')
      if (typeof key !== 'string') throw unexpectedArgumentError('eventKey()', 'a string', '', key)
      // If the event takes its value from a written `row`, the log holds that value only once.
      events.push(encodeEvent(key, event, machine.rowForm === 'value' ? undefined : row))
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
    // The version up to which the data needs no migration. It may differ from the cluster's active version.
    version: reachedVersion(store),
  }
  if (machine.isBuiltIn)
    Object.assign(context, { isOverdue: (key: string) => isDue(store, key, elapsed), maxEffectBytes })

  try {
    const outcome = toOutcome(refusePromise(handler(context)))
    const writes = transaction.writes()
    // The due time of a new timer includes the downtime, so both must be stored together. Other writes store
    // the downtime too, so that a backward jump of the wall clocks is noticed even before the first timer.
    const downtimeWrites = writes.length > 0 ? clockWrites : []
    return toCandidate(outcome, [name, 'write', [...initialWrites, ...downtimeWrites, ...writes], events])
  } finally {
    isRunning = false
    transaction.close()
  }
}
