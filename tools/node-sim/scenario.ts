import { copyCoverage } from './copies.ts'
import type { History } from './history.ts'
import { machineCoverage } from './machines/built-in.ts'
import { rolloutCoverage } from './rollout.ts'

/** A deployment, together with its clients, its faults and its final checks. */
export interface Scenario {
  /** Runs the fault phase and heals the deployment. */
  run(): Promise<void>
  histories(): readonly History[]
  /** Discards the state machines that are still running. */
  discard(): void
}

/** Situations that a large batch of runs must reach, with single nodes and with hosts. */
export const commonCoverage: readonly string[] = [
  ...copyCoverage,
  ...rolloutCoverage,
  ...machineCoverage,
  'address changed',
  'apply stalled',
  'backup verified',
  'command applied during serialize()',
  'command refused after the eviction of its result',
  'command refused after the eviction of its session',
  'corrupt directory set aside',
  'database resumed',
  'deposed leader with a slow clock called',
  'local read after a barrier',
  'DNS changed before the bootstrap',
  'fatal: WalError ERR_WAL_FAILED',
  'old data repaired',
  'fatal: WalError ERR_WAL_FULL',
  'key evicted by age',
  'key evicted by count',
  'key evicted by size',
  'new id taken without a restart',
  'read during a restore',
  'recovered from a lost packet',
  'recovered from a reset',
  'recovered from load: slowApply',
  'recovered from load: slowLink',
  'recovered from load: stalledDisk',
  'result evicted',
  'retry applied after the eviction of its key',
  'session evicted',
  'several commands in one entry',
  'snapshot installed',
  'snapshot transfer overlapped other work',
  'system state reloaded',
  'timestamp checked despite a wrong clock',
  'timestamp followed a majority of wrong clocks',
  'timestamp followed the clocks backward',
  'timestamp is current after the faults',
  'torn write dropped',
]
