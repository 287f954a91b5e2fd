import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { deflateRawSync } from 'node:zlib'
import { toFragment, serializeRun } from '../../examples/visualizer/session/link.ts'
import { pageAddress } from '../../examples/visualizer/url.ts'
import { randomConfig } from '../../src/sim/raw-node/config.ts'
import { shrink } from '../../src/sim/raw-node/shrink.ts'
import { simulateRawNode } from '../../src/sim/raw-node/simulate.ts'
import type { FailedSeed } from './batch.ts'

/** The number of trailing events written to the trace file. */
const maxTraceLines = 2000

/** Reruns a failed seed, optionally shrinks it, writes its trace to `folder` and returns the report. */
export function failureLines(
  { seed, invariant, message, atMs }: FailedSeed,
  options: { readonly seconds: number; readonly shrink: boolean; readonly maxRuns?: number },
  folder: string,
): readonly string[] {
  const lines = [
    `✗ seed ${seed}: ${invariant} after ${(atMs / 1000).toFixed(1)} s: ${message}`,
    `  reproduce: npm run sim -- --seed ${seed} --seconds ${options.seconds}`,
  ]
  if (invariant === 'Determinism') return lines
  const original = simulateRawNode({ ...randomConfig(seed), faultPhaseMs: options.seconds * 1000 })
  if (original.failure?.invariant !== invariant)
    return [...lines, '  the failure did not reproduce; the source may have changed during the run']
  const { config, excludedFaults, runs } = options.shrink
    ? shrink(original, { maxRuns: options.maxRuns })
    : { config: original.config, excludedFaults: new Set<string>(), runs: 0 }
  const events: string[] = []
  const replay = simulateRawNode(config, {
    excludedFaults,
    recordFaults: true,
    sink: (line) => {
      events.push(
        JSON.stringify(line, (_, value: unknown) => (value instanceof Uint8Array ? [...value] : value)),
      )
    },
  })
  mkdirSync(folder, { recursive: true })
  const file = join(folder, `seed-${seed}.ndjson`)
  writeFileSync(file, `${events.slice(-maxTraceLines).join('\n')}\n`)
  if (options.shrink)
    lines.push(
      `  shrunk in ${runs} runs to ${config.voters} voters, ${config.clients} clients, ${replay.faultNames.length} faults, ${replay.tracedSteps} steps (${events.length} trace events)`,
      `  ${replay.failure?.message ?? ''}`,
    )
  const recording = { config, excludedFaults: [...excludedFaults], script: [], checkRecovery: true }
  const hash = toFragment(deflateRawSync(serializeRun({ recording, at: null })))
  return [...lines, `  trace: ${file}`, `  replay: npm run visualizer, then ${pageAddress}#${hash}`]
}
