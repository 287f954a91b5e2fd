import type { VirtualClock } from '../common/env/virtual-clock.ts'

const steps = 10

/**
 * Calls `callback` once the process has had about `graceMs` in which to run. Returns a function that cancels
 * the call.
 *
 * Suppose that a checker used one timer of a second, and the process were paused for longer. The timer would
 * fire as soon as the process resumes, before the few turns of the event loop in which it catches up, and
 * report a fault that does not exist. With a chain of timers, a pause of any length uses up only one of them.
 */
export function afterGracePeriod(
  clock: Pick<VirtualClock, 'setTimer'>,
  callback: () => void,
  graceMs = 1000,
): () => void {
  const stepMs = graceMs / steps
  let remaining = steps
  const step = (): void => {
    if (--remaining === 0) callback()
    else cancel = clock.setTimer(stepMs, step)
  }
  let cancel = clock.setTimer(stepMs, step)
  return () => cancel()
}

/**
 * Calls `callback` once the graceful phases of a stop that begins now must have ended. Returns a function
 * that cancels the call.
 */
export function afterStopTimeout(
  clock: Pick<VirtualClock, 'setTimer'>,
  timeoutMs: number,
  callback: () => void,
): () => void {
  let cancel = clock.setTimer(timeoutMs, () => (cancel = afterGracePeriod(clock, callback, 10)))
  return () => cancel()
}
