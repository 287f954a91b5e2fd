/** Runs seeds and aggregates their results. */

import type { MachineKind } from './node/config.ts'
import { type SimulatorName, simulators } from './simulators.ts'

export interface FailedSeed {
  readonly seed: number
  readonly invariant: string
  readonly message: string
  readonly atMs: number
}

/** The number of runs that have a property, and the number of those to which it applies. */
interface Share {
  readonly runs: number
  readonly of: number
}

export interface Totals {
  seeds: number
  simulatedMs: number
  steps: number
  commits: number
  elections: number
  operations: number
  readonly shares: Record<string, Share>
  readonly faults: Record<string, number>
  readonly coverage: Record<string, number>
  /** The number of runs that have used each exemption. */
  readonly exemptions: Record<string, number>
  readonly failures: FailedSeed[]
}

export interface SeedOptions {
  readonly simulator: SimulatorName
  /** The length of the fault phase in simulated seconds. */
  readonly seconds: number
  /** The state machine of the full-stack simulator. By default the seed chooses it. */
  readonly machine?: MachineKind | undefined
  /** Whether to run each seed twice and compare the trace hashes. */
  readonly twice: boolean
}

export function emptyTotals(simulator: SimulatorName): Totals {
  const { faultKinds, requiredCoverage, exemptions } = simulators[simulator]
  return {
    seeds: 0,
    simulatedMs: 0,
    steps: 0,
    commits: 0,
    elections: 0,
    operations: 0,
    shares: {},
    faults: Object.fromEntries(faultKinds.map((kind) => [kind, 0])),
    coverage: Object.fromEntries(requiredCoverage.map((point) => [point, 0])),
    exemptions: Object.fromEntries(exemptions.map((name) => [name, 0])),
    failures: [],
  }
}

/** Runs one seed and adds its result to `totals`. */
export async function runSeed(
  totals: Totals,
  seed: number,
  { simulator, seconds, machine, twice }: SeedOptions,
): Promise<void> {
  const result = await simulators[simulator].run(seed, seconds, machine)
  totals.seeds++
  totals.simulatedMs += result.simulatedMs
  totals.steps += result.steps
  totals.commits += result.commits
  totals.elections += result.coverage.get('leader elected') ?? 0
  totals.operations += result.operations
  for (const [name, holds] of Object.entries(result.shares ?? {}))
    addShare(totals, name, { runs: Number(holds), of: 1 })
  for (const [kind, count] of result.faults) totals.faults[kind] = (totals.faults[kind] ?? 0) + count
  for (const [point, count] of result.coverage) totals.coverage[point] = (totals.coverage[point] ?? 0) + count
  for (const name of result.exemptions) totals.exemptions[name] = (totals.exemptions[name] ?? 0) + 1
  if (result.failure !== null) {
    const { invariant, message, atMs } = result.failure
    totals.failures.push({ seed, invariant, message, atMs })
  } else if (twice && !(await result.replays()))
    totals.failures.push({ seed, invariant: 'Determinism', message: 'two runs of the seed differ', atMs: 0 })
}

function addShare({ shares }: Totals, name: string, more: Share): void {
  const { runs, of } = shares[name] ?? { runs: 0, of: 0 }
  shares[name] = { runs: runs + more.runs, of: of + more.of }
}

/** The batch size from which missing coverage is a failure. */
export const minSeedsForCoverage = 1000

/** Returns the fault kinds and required coverage points that never occurred. */
export function missingCoverage({ faults, coverage }: Totals): readonly string[] {
  return [
    ...Object.keys(faults)
      .filter((kind) => faults[kind] === 0)
      .map((kind) => `fault: ${kind}`),
    ...Object.keys(coverage).filter((point) => coverage[point] === 0),
  ]
}

export function addTotals(totals: Totals, more: Totals): void {
  totals.seeds += more.seeds
  totals.simulatedMs += more.simulatedMs
  totals.steps += more.steps
  totals.commits += more.commits
  totals.elections += more.elections
  totals.operations += more.operations
  for (const [name, share] of Object.entries(more.shares)) addShare(totals, name, share)
  for (const [kind, count] of Object.entries(more.faults))
    totals.faults[kind] = (totals.faults[kind] ?? 0) + count
  for (const [point, count] of Object.entries(more.coverage))
    totals.coverage[point] = (totals.coverage[point] ?? 0) + count
  for (const [name, count] of Object.entries(more.exemptions))
    totals.exemptions[name] = (totals.exemptions[name] ?? 0) + count
  totals.failures.push(...more.failures)
}
