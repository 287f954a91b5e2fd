/**
 * Evaluates the command `fireTimers`, which fires a batch of due timers, of any machines. Each handler runs
 * as a transaction of its own on the draft, the leader's state including the commands in flight. It adds one
 * change to the batch's effect, which the log stores in place of the command.
 */

import { withoutFix } from '../../common/api/errors.ts'
import type { ApplyContext } from '../../common/api/state-machine.ts'
import { timeSliceMs } from '../../common/time/clock.ts'
import { needsRevisions } from '../api/call.ts'
import type { CommandContext } from '../api/definition.ts'
import { refusePromise } from '../api/synchronous.ts'
import { type DueTimer, dueTimer, retryTimer } from '../data/timers.ts'
import { firesTimers } from '../replica/due-work.ts'
import { type Change, encodeEffect, noResult, toOutcome } from '../replica/effect.ts'
import type { Instance } from '../replica/instance.ts'
import type { DraftState } from './draft-state.ts'
import { runHandler } from './handler.ts'
import { type Candidate, toCandidate } from './limit-guard.ts'

/**
 * Bounds the time for which a replica applies one effect. The leader proposes another command for the
 * remaining timers.
 */
const maxChanges = 1000
const maxLoggedKeyLength = 100

interface Batch {
  readonly changes: Change[]
  readonly failed: Set<Instance>
  /**
   * The machines in which a handler has read `revision`, the command's unique number. That handler may use it
   * as an id, so the other timers of its machine must wait for another batch.
   */
  readonly usedRevision: Set<Instance>
}

/**
 * Returns the effect of the batch. Its result is the number of changes, or {@link needsRevisions} if due
 * timers are left only because their machines have used the revision.
 */
export function fireDueTimers(draft: DraftState, entry: ApplyContext): Uint8Array {
  const { clock } = draft.limits
  const startedAt = clock.now()
  const batch: Batch = { changes: [], failed: new Set(), usedRevision: new Set() }
  const hasRoom = fillBatch(draft, entry, batch, startedAt + timeSliceMs)
  // Retries pause in proportion to the batch's duration, so that failing timers cannot occupy the leader.
  for (const { failures } of batch.failed) failures.timerRetries.pause(entry.elapsed, clock.now() - startedAt)
  const isLimitedByRevision = hasRoom && batch.usedRevision.size > 0 && nextTimer(draft, entry) !== null
  return encodeEffect(toOutcome(isLimitedByRevision ? needsRevisions : batch.changes.length), batch.changes)
}

/**
 * Adds changes to the batch and to the draft. Returns whether the batch still has room, which is false if it
 * has reached its limit of changes, bytes or time.
 */
function fillBatch(draft: DraftState, entry: ApplyContext, batch: Batch, endsAt: number): boolean {
  const { clock, maxEffectBytes } = draft.limits
  const { changes } = batch
  let bytes = 0

  // Some machines' timers count the cluster's downtime (data/expiry.ts), so that is recorded first.
  for (const instance of draft.instances.values()) {
    const { store } = draft.rowsOf(instance)
    const writes = instance.clock.needsDowntime(store) ? instance.clock.read(store, entry).writes : []
    if (writes.length === 0) continue
    const candidate = toCandidate(noResult, [instance.name, 'write', writes, []])
    bytes += draft.apply(instance, candidate).length
    changes.push(candidate.change)
  }

  while (changes.length < maxChanges) {
    const next = nextTimer(draft, entry, batch.usedRevision)
    if (next === null) return true
    const candidate = runTimer(draft, entry, batch, next)
    bytes += candidate.effect.length
    // A change that does not fit is dropped. Its timer stays due, and runs again in a later batch.
    if (changes.length > 0 && bytes > maxEffectBytes) break
    draft.apply(next.instance, candidate)
    changes.push(candidate.change)
    if (clock.now() >= endsAt) break
  }
  return false
}

type MachineTimer = DueTimer & { readonly instance: Instance }

/**
 * Returns the timer that has been due for the longest time, so that a busy machine cannot delay the timers of
 * other machines.
 */
function nextTimer(draft: DraftState, entry: ApplyContext, skipped?: Set<Instance>): MachineTimer | null {
  let next: MachineTimer | null = null
  for (const instance of draft.instances.values()) {
    const rows = draft.rowsOf(instance)
    if (skipped?.has(instance) === true || !firesTimers(instance, rows, entry.version)) continue
    const timer = dueTimer(rows.store, entry, instance.failures.timerRetries.resumesAt)
    if (timer !== undefined && (next === null || timer.lateMs > next.lateMs)) next = { instance, ...timer }
  }
  return next
}

/** Runs the handler of one timer. If the handler fails, the returned change only schedules the retry. */
function runTimer(draft: DraftState, entry: ApplyContext, batch: Batch, timer: MachineTimer): Candidate {
  const { instance, key, dueAt } = timer
  const label = `The timer handler of ${instance.name}`
  const readRevision = (): number => {
    batch.usedRevision.add(instance)
    return entry.revision
  }
  const handler = (context: CommandContext<unknown>): number => {
    // The timers of the built-in machines do not use the revision as an id, so they may share it.
    if (!instance.machine.isBuiltIn) Object.defineProperty(context, 'revision', { get: readRevision })
    context.clearTimer(key)
    refusePromise(instance.machine.onTimer?.(context, key))
    // This result is used only to check the size. It is the longest result that a batch can have, so a
    // change that passes the check also fits into a batch of its own.
    return maxChanges
  }

  try {
    const run = (): Candidate => draft.guard.check(label, runHandler(draft, instance, entry, handler))
    return draft.guard.retryIfSlow(instance.failures, `timer ${dueAt} ${key}`, run)
  } catch (error) {
    batch.failed.add(instance)
    const problem = withoutFix(error)
    const message = `${label} has failed for the key ${JSON.stringify(key.slice(0, maxLoggedKeyLength))}, and will be retried: ${problem}`
    instance.failures.timerRetries.log(entry.elapsed, () => instance.logError(message, error))
    const transaction = instance.begin(draft.rowsOf(instance).store)
    retryTimer(transaction, key, problem, entry)
    return toCandidate(noResult, [instance.name, 'write', transaction.writes(), []])
  }
}
