import type { History } from './history.ts'

/** A deployment, together with its clients, its faults and its final checks. */
export interface Scenario {
  /** Runs the fault phase and heals the deployment. */
  run(): Promise<void>
  histories(): readonly History[]
  /** Discards the state machines that are still running. */
  discard(): void
}
