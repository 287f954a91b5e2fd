/** Command-line parsing for `npm run sim`. */

import { availableParallelism } from 'node:os'
import { ArgumentError, catchArgumentError, parseFlags, parseInteger } from '../../examples/arguments.ts'
import { type MachineKind, machineKinds } from '../../src/sim/full-stack/config.ts'
import type { SeedOptions } from './batch.ts'
import type { SimulatorName } from './simulators.ts'

export interface SimOptions extends Omit<SeedOptions, 'simulator'> {
  readonly kind: 'run'
  /** Each one runs all seeds. */
  readonly simulators: readonly SimulatorName[]
  /** The first of `count` consecutive seeds. */
  readonly first: number
  readonly count: number
  readonly workers: number
  readonly json: boolean
  readonly shrink: boolean
}

const flags = {
  seeds: { type: 'string' },
  seed: { type: 'string' },
  seconds: { type: 'string' },
  machine: { type: 'string' },
  nodes: { type: 'boolean' },
  hosts: { type: 'boolean' },
  'raw-node': { type: 'boolean' },
  workers: { type: 'string' },
  json: { type: 'boolean' },
  'no-shrink': { type: 'boolean' },
  twice: { type: 'boolean' },
  help: { type: 'boolean', short: 'h' },
} as const

export const help = `Usage: npm run sim -- [options]

Runs simulated clusters with random faults and checks every invariant. By default, each seed
runs once with single RaftNodes and once with RaftHosts.

  --nodes         run only single RaftNodes
  --hosts         run only RaftHosts, which have several groups
  --raw-node      run the RawNode simulator instead of the full stack
  --seeds N       number of seeds (default: 100, or 1 with --seed)
  --seed S        first seed (default: 1)
  --seconds T     length of the fault phase in simulated seconds (default: 10,
                  or 20 with --raw-node)
  --machine M     state machine of the full stack: sync, async, disk or machines
                  (default: chosen by the seed)
  --workers W     number of worker processes (default: one per core)
  --twice         run each seed twice and compare the traces
  --no-shrink     do not shrink failing runs
  --json          print the summary of each batch as one line of JSON
  -h, --help      show this help

A batch of 1,000 or more seeds must reach every fault kind and required coverage point,
unless --machine is given.

Exit code: 0 on success, 1 on a violation or missing coverage, 2 on invalid arguments.`

export function parseSimOptions(
  args: readonly string[],
): SimOptions | { kind: 'help' } | { kind: 'error'; message: string } {
  return catchArgumentError((): SimOptions | { kind: 'help' } => {
    const { values } = parseFlags(args, flags)
    if (values.help === true) return { kind: 'help' }
    const count = parseInteger(
      '--seeds',
      values.seeds ?? (values.seed === undefined ? '100' : '1'),
      1,
      10_000_000,
    )
    const isRawNode = values['raw-node'] === true
    const selected = (['nodes', 'hosts'] as const).filter((name) => values[name] === true)
    if (isRawNode && selected.length > 0)
      throw new ArgumentError(`Expected --${selected[0]} without --raw-node`)
    const machine = values.machine as MachineKind | undefined
    if (machine !== undefined && (isRawNode || !machineKinds.includes(machine)))
      throw new ArgumentError(
        `Expected --machine to be one of ${machineKinds.join(', ')}, without --raw-node, got '${machine}'`,
      )
    return {
      kind: 'run',
      machine,
      simulators: isRawNode ? ['raw-node'] : selected.length > 0 ? selected : ['nodes', 'hosts'],
      first: parseInteger('--seed', values.seed ?? '1', 0, 2 ** 32 - 1),
      count,
      seconds: parseInteger('--seconds', values.seconds ?? (isRawNode ? '20' : '10'), 1, 1_000_000),
      workers: Math.min(
        count,
        parseInteger('--workers', values.workers ?? `${availableParallelism()}`, 1, 256),
      ),
      json: values.json === true,
      shrink: values['no-shrink'] !== true,
      twice: values.twice === true,
    }
  })
}
