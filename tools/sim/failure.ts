import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { deflateRawSync } from 'node:zlib'
import type { FailedSeed, SeedOptions } from './batch.ts'
import { randomConfig } from './core/config.ts'
import { shrink } from './core/shrink.ts'
import { simulateRawNode } from './core/simulate.ts'
import { configOf, faultKinds } from './node/config.ts'
import { builtInApplication } from './node/counters.ts'
import * as fullStack from './node/run.ts'
import { toFragment, serializeRun } from './run-link.ts'
import { pageAddress } from './visualizer-address.ts'

/** The number of trailing events written to the trace file. */
const maxTraceLines = 2000
/** The number of trailing faults and operator actions in a report. */
const maxTimelineLines = 25

interface ReportOptions extends Omit<SeedOptions, 'twice'> {
  readonly shrink: boolean
  readonly maxRuns?: number
}

const notReproduced = '  the failure did not reproduce, so the run is not deterministic'

/** Reruns a failed seed, optionally shrinks it, writes its trace to `folder` and returns the report. */
export async function failureLines(
  failed: FailedSeed,
  options: ReportOptions,
  folder: string,
): Promise<readonly string[]> {
  const { seed, invariant, message, atMs } = failed
  const isRawNode = options.simulator === 'raw-node'
  const machine = options.machine === undefined ? '' : ` --machine ${options.machine}`
  const flags = `${machine}${isRawNode ? ' --raw-node' : ''}${invariant === 'Determinism' ? ' --twice' : ''}`
  const lines = [
    `✗ seed ${seed}: ${invariant} after ${(atMs / 1000).toFixed(1)} s: ${message}`,
    `  reproduce: npm run sim -- --seed ${seed} --seconds ${options.seconds}${flags}`,
  ]
  if (invariant === 'Determinism') return lines
  mkdirSync(folder, { recursive: true })
  return [
    ...lines,
    ...(isRawNode ? rawNodeLines(failed, options, folder) : await fullStackLines(seed, options, folder)),
  ]
}

async function fullStackLines(
  seed: number,
  options: ReportOptions,
  folder: string,
): Promise<readonly string[]> {
  const chosen = configOf(seed, options.seconds, options.machine)
  const app = builtInApplication(chosen)
  const original = await fullStack.run(chosen, app)
  if (original.failure === null) return [notReproduced]
  const { config, excludedFaults } = options.shrink ? await fullStack.shrink(original, app) : original
  const log: string[] = []
  const { failure, timeline } = await fullStack.run(config, app, excludedFaults, (line) => log.push(line))
  const file = join(folder, `${options.simulator}-${seed}.log`)
  writeFileSync(file, `${log.join('\n')}\n`)
  const kinds = faultKinds.filter((kind) => config.faults[kind] > 0)
  const shrunk = [
    `  shrunk to ${config.voters} voters, ${config.clients} clients and ${config.faultPhaseMs} ms of the faults [${kinds.join(', ')}]`,
    ...timeline.slice(-maxTimelineLines).map((line) => `  ${line}`),
    `  ${failure?.message ?? ''}`,
  ]
  return [...(options.shrink ? shrunk : []), `  log: ${file}`]
}

function rawNodeLines(
  { seed, invariant }: FailedSeed,
  options: ReportOptions,
  folder: string,
): readonly string[] {
  const lines: string[] = []
  const original = simulateRawNode({ ...randomConfig(seed), faultPhaseMs: options.seconds * 1000 })
  if (original.failure?.invariant !== invariant) return [notReproduced]
  const { config, excludedFaults, runs } = options.shrink
    ? shrink(original, options.maxRuns)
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
