/** Reads and writes `detections.ndjson`, which holds the run or the test that last detected each mutant. */

import { readFileSync, writeFileSync } from 'node:fs'
import type { FaultKind, MachineKind } from '../node/config.ts'
import { mutants } from './catalog.ts'

/** A simulator run. With equal `seed` and `settings` and nothing else, it is that seed of `npm run sim`. */
export interface Run {
  /** Determines the timing and the individual faults. */
  readonly seed: number
  /** The seed that chooses the cluster size, the options, the limits and the fault rates. */
  readonly settings: number
  /** Full stack only. By default, `settings` chooses it. */
  readonly machine?: MachineKind
  /** Full stack only. By default, `settings` chooses them. */
  readonly faults?: readonly FaultKind[]
}

export interface Test {
  /** Path relative to the repository root. */
  readonly file: string
  /** The title, preceded by those of the enclosing suites. */
  readonly title: string
}

export interface Detection {
  readonly run?: Run
  readonly test?: Test
}

const file = new URL('detections.ndjson', import.meta.url)

/** Returns the recorded detections by the id of their mutant. */
export function readDetections(): Map<string, Detection> {
  const lines = readFileSync(file, 'utf8').split('\n').filter(Boolean)
  const records = lines.map((line) => JSON.parse(line) as Detection & { readonly id: string })
  return new Map(records.map(({ id, ...detection }) => [id, detection]))
}

/** Replaces the record of one mutant, and drops those of mutants that are no longer in the catalog. */
export function recordDetection(mutantId: string, detection: Detection): void {
  const detections = readDetections().set(mutantId, detection)
  const recorded = mutants.filter(({ id }) => detections.has(id))
  writeFileSync(file, recorded.map(({ id }) => `${JSON.stringify({ id, ...detections.get(id) })}\n`).join(''))
}
