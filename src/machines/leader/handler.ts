/**
 * Runs a command or a timer handler as a transaction on the leader's draft, for draft.ts and timer-batch.ts.
 * The transaction changes no store, so an exception leaves nothing to undo.
 */

import { argumentError, unexpectedArgumentError } from '../../base/errors.ts'
import type { ApplyContext } from '../../common/state-machine.ts'
import type { CommandContext } from '../api/definition.ts'
import { refusePromise } from '../api/synchronous.ts'
import { Aliases } from '../data/aliases.ts'
import { noDowntime } from '../data/downtime.ts'
import { clearTimer, setTimer, storedDueAt } from '../data/timers.ts'
import { storedVersion } from '../releases/migrations.ts'
import { toOutcome } from '../replica/effect.ts'
import type { Instance } from '../replica/instance.ts'
import { type EncodedEvent, encodeEvent } from '../watch/history.ts'
import type { DraftState } from './draft-state.ts'
import { type Candidate, toCandidate } from './limit-guard.ts'

export function isBuiltIn({ machine: { kind } }: Instance): boolean {
  return kind === 'map' || kind === 'locks' || kind === 'scheduler'
}

/**
 * Returns the handler's result and change. The change also stores the initial values that the machine lacks.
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
  // The keys of a map also expire while the cluster is down (data/downtime.ts).
  const downtime = machine.kind === 'map' ? instance.downtime(store, entry) : noDowntime
  const elapsed = entry.elapsed + downtime.totalMs
  // The built-in machines store no shared object, so they skip that check.
  const aliases = isBuiltIn(instance) ? undefined : new Aliases()
  const transaction = instance.begin(store, draft.guard.assertInTime, aliases)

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
    // A handler sees the version that its data has reached, which may differ from the version in effect.
    version: storedVersion(store),
  }
  // A map uses these hidden properties to ignore a key that has expired, although its timer has yet to fire,
  // and to remove no more registered keys than fit into an effect.
  if (machine.kind === 'map')
    Object.assign(context, { isOverdue: (key: string) => storedDueAt(store, key) <= elapsed, maxEffectBytes })

  try {
    const outcome = toOutcome(refusePromise(handler(context)))
    const writes = transaction.writes()
    // The time of a new timer includes the downtime, which must therefore be recorded with it.
    const recordsDowntime = downtime.writes.length > 0 && writes.some(([table]) => table === 'timers')
    const preceding = recordsDowntime ? [...initialWrites, ...downtime.writes] : initialWrites
    const allWrites = preceding.length > 0 ? [...preceding, ...writes] : writes
    return toCandidate(outcome, [name, 'write', allWrites, events])
  } finally {
    isRunning = false
    transaction.close()
  }
}
