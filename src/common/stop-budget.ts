/** Divides the time of a graceful stop among its phases. */

import { assertPositive } from '../base/validate.ts'
import type { Clock } from './clock.ts'

/** In the order in which they run. A client has no leader tasks and no transfer. */
type StopPhase = 'tasks' | 'hooks' | 'leaderTasks' | 'transfer' | 'requests'

/** Returns the milliseconds that a phase may take from now on. */
export type StopBudget = (phase: StopPhase) => number

/**
 * The fraction of the timeout at which each phase ends. With one deadline for all, a job that never returns
 * would leave no time to release locks or to transfer leadership, and the cluster would wait for leases to
 * expire and for an election.
 */
const phaseEnds = { tasks: 2 / 3, hooks: 0.8, leaderTasks: 0.85, transfer: 0.95, requests: 1 }

/**
 * Returns the budget of a stop that begins now. Without `timeoutMs`, each phase has a timeout of its own.
 * @throws OptionsError if `timeoutMs` is invalid
 */
export function stopBudget(clock: Clock, timeoutMs: number | undefined): StopBudget {
  if (timeoutMs === undefined) return (phase) => (phase === 'tasks' ? 5000 : 1000)
  if (timeoutMs !== 0) assertPositive('timeoutMs', timeoutMs)
  const startedAt = clock.now()
  return (phase) => Math.max(0, startedAt + phaseEnds[phase] * timeoutMs - clock.now())
}
