/** Divides the time of a graceful stop among its phases. */

import { assertPositive } from '../../base/validate.ts'
import type { Clock } from './clock.ts'

/**
 * The phases, in the order in which they run. A client has no leader tasks, no transfer and no snapshot.
 *
 * - `tasks`: Running jobs finish.
 * - `hooks`: The stop hooks run, which release locks, for example.
 * - `leaderTasks`: The `whileLeader` tasks end.
 * - `transfer`: A leader transfers its leadership.
 * - `requests`: Pending requests complete.
 * - `snapshot`: A snapshot that was long overdue at the node's start completes. Otherwise a node that always
 *   runs briefly would never compact its log.
 */
type StopPhase = 'tasks' | 'hooks' | 'leaderTasks' | 'transfer' | 'requests' | 'snapshot'

/** Returns the milliseconds that a phase may take from now on. */
export type StopBudget = (phase: StopPhase) => number

/**
 * The fraction of the timeout at which each phase ends. With one deadline for all, a job that never returns
 * would leave no time to release locks or to transfer leadership, and the cluster would wait for leases to
 * expire and for an election.
 */
const phaseEnds = { tasks: 2 / 3, hooks: 0.8, leaderTasks: 0.85, transfer: 0.95, requests: 1, snapshot: 1 }

const defaultMs = { tasks: 5000, hooks: 1000, leaderTasks: 1000, transfer: 1000, requests: 1000 }
const defaultTotalMs = Object.values(defaultMs).reduce((sum, ms) => sum + ms)

/**
 * Returns the budget of a stop that begins now. Without `timeoutMs`, each phase has its timeout in
 * `defaultMs`. The snapshot instead gets the unused part of their sum, because a large state needs longer.
 * @throws OptionsError if `timeoutMs` is invalid
 */
export function stopBudget(clock: Clock, timeoutMs: number | undefined): StopBudget {
  if (timeoutMs !== undefined && timeoutMs !== 0) assertPositive('timeoutMs', timeoutMs)
  const startedAt = clock.now()
  return (phase) => {
    if (timeoutMs === undefined && phase !== 'snapshot') return defaultMs[phase]
    return Math.max(0, startedAt + phaseEnds[phase] * (timeoutMs ?? defaultTotalMs) - clock.now())
  }
}
