/** Validates the options of the public methods. */

import { OptionsError } from '../../base/errors.ts'
import { assertKnownOptions, assertPositive } from '../../base/validate.ts'
import { checkSignal } from '../../common/time/async.ts'
import { abortCancellation, refusalError, type RequestContext } from '../../common/time/waiters.ts'
import type { CallOptions } from '../api/options.ts'
import type { NodeParts } from './node-parts.ts'
import { defaultWriteTimeoutMs } from './shutdown.ts'

/** Options of {@link RaftNode.stop}. */
export interface StopOptions {
  /**
   * Whether a leader transfers leadership first, so that the cluster does not wait for an election timeout. A
   * voter keeps its vote.
   * @defaultValue true
   */
  readonly transfer?: boolean | undefined
  /**
   * The total time in milliseconds for running jobs, locks, leader tasks, the transfer of the leadership and
   * pending requests. The node does not wait for work that outlasts its part of that time. 0 skips all of
   * these phases. `writeTimeoutMs` applies afterwards.
   * @defaultValue 5,000 for running jobs, and 1,000 for each other phase. A snapshot gets whatever remains of
   * the total of 9,000
   *
   * @remarks
   * Each phase ends as soon as its work is done, and at the latest when this part of the total has elapsed:
   *
   * 1. Running jobs finish: two thirds.
   * 2. Remaining jobs and the holders of locks are aborted, and finish: 80%.
   * 3. Leader tasks are aborted, and finish: 85%.
   * 4. A leader transfers leadership: 95%.
   * 5. Pending requests complete: 100%. The node also waits for a snapshot if it started with a log at
   *    least twice as long as the {@link SnapshotPolicy} allows, and does not lead other voters.
   */
  readonly timeoutMs?: number | undefined
  /**
   * Timeout in milliseconds for storage writes and state machine calls in flight. May be `Infinity`.
   * After this timeout, the directory stays locked until the write has ended. If the disk hangs, the process
   * needs `SIGKILL`, because even `process.exit` waits for file operations.
   * @defaultValue 10,000
   */
  readonly writeTimeoutMs?: number | undefined
}

export const callOptionNames: readonly string[] = ['signal', 'timeoutMs']

/**
 * Validates the options of a request, and returns its context: the deadline and the signal.
 * @param names - the options that the method accepts
 * @throws RefusedError if the signal is aborted or the node does not accept requests
 */
export function beginRequest(
  { config, lifecycle, tasks }: Pick<NodeParts, 'config' | 'lifecycle' | 'tasks'>,
  options: CallOptions,
  names: readonly string[] = callOptionNames,
  defaultTimeoutMs: number = config.timeoutMs,
): RequestContext {
  const context = requestContext(tasks, options, names, defaultTimeoutMs)
  lifecycle.assertServing()
  return context
}

/** Like {@link beginRequest}, but accepts the request even if the node is not serving. */
export function requestContext(
  tasks: NodeParts['tasks'],
  options: CallOptions,
  names: readonly string[],
  defaultTimeoutMs: number,
): RequestContext {
  assertKnownOptions('options', options, names)
  const { timeoutMs = defaultTimeoutMs } = options
  assertPositive('timeoutMs', timeoutMs)
  const signal = checkSignal(options.signal)
  if (signal?.aborted === true) throw refusalError('The request was not submitted', abortCancellation(signal))
  return tasks.context(timeoutMs, signal)
}

/** `stopBudget` validates `timeoutMs`. */
export function resolveStopOptions(options: StopOptions): {
  readonly transfer: boolean
  readonly writeTimeoutMs: number
} {
  assertKnownOptions('options', options, ['transfer', 'timeoutMs', 'writeTimeoutMs'])
  const { transfer = true, writeTimeoutMs = defaultWriteTimeoutMs } = options
  if (typeof transfer !== 'boolean') throw new OptionsError('transfer', 'true or false', transfer)
  assertPositive('writeTimeoutMs', writeTimeoutMs)
  return { transfer, writeTimeoutMs }
}
